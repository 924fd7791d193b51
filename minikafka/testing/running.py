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
"""The name of the attribute in which an exception carries the events of the clusters that it
closed.
"""


def register_cluster(cluster: object, bootstrap: str, events: EventLog, until: ExitStack) -> None:
    """Register a cluster until `until` closes, which keeps it alive and visible to
    failure reports.
    """
    RUNNING[events] = cluster, bootstrap
    until.callback(RUNNING.pop, events)


def attach_events(events: EventLog, error: object) -> None:
    """Attach a cluster's events to `error`, if an exception is about to close the cluster."""
    if isinstance(error, BaseException):
        vars(error).setdefault(EVENTS_OF_ERROR, []).append((RUNNING[events][1], events.read()))
