"""A registry of this process's clusters that have been started and not yet closed."""

from __future__ import annotations

from contextlib import ExitStack
from typing import Final

from minikafka.testing.ipc.shared_files import EventLog

RUNNING: Final[dict[EventLog, tuple[object, str]]] = {}
"""Maps each event log to its cluster and bootstrap address. The reference keeps the cluster from
being garbage collected, which would stop its nodes.
"""

EVENTS_OF_ERROR: Final = "_minikafka_events"
"""The name of the exception attribute that holds the events of the clusters that were closed
because of that exception.
"""


def register_cluster(cluster: object, bootstrap: str, events: EventLog, until: ExitStack) -> None:
    """Register a cluster as running until the exit stack `until` is closed.

    A registered cluster is not garbage collected, and failure reports can find it.
    """
    RUNNING[events] = cluster, bootstrap
    until.callback(RUNNING.pop, events)


def attach_events(events: EventLog, error: object) -> None:
    """Attach a cluster's events to `error`, the exception that is leaving the cluster's `with`
    block, if there is one.
    """
    if isinstance(error, BaseException):
        vars(error).setdefault(EVENTS_OF_ERROR, []).append((RUNNING[events][1], events.read()))
