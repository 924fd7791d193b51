"""The clusters of this process that are started and not closed, whoever refers to them."""

from __future__ import annotations

from contextlib import ExitStack
from typing import Final

from minikafka.testing.ipc.shared_files import EventLog

RUNNING: Final[dict[EventLog, tuple[object, str]]] = {}
"""By its event log, each cluster and its address. Collected, it would take its nodes along."""

EVENTS_OF_ERROR: Final = "_minikafka_events"
"""An attribute of an exception that has ended a cluster's `with` block: the events by then."""


def hold(cluster: object, bootstrap: str, events: EventLog, until: ExitStack) -> None:
    """Keep the cluster alive, and known to the reports of failing tests."""
    RUNNING[events] = cluster, bootstrap
    until.callback(RUNNING.pop, events)


def leave_events(events: EventLog, error: object) -> None:
    """Give a cluster's events to the exception, if any, for which it is about to be closed."""
    if isinstance(error, BaseException):
        vars(error).setdefault(EVENTS_OF_ERROR, []).append((RUNNING[events][1], events.read()))
