"""Builds the sections with cluster events for the report of a failed test."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from minikafka.testing.defaults import DEFAULTS
from minikafka.testing.ipc.shared_files import Event, EventLog, format_events
from minikafka.testing.running import EVENTS_OF_ERROR, RUNNING

if TYPE_CHECKING:
    from minikafka.testing.cluster import Cluster


def sections(
    error: BaseException | None, own: Cluster | None, since_s: float, left_open: Mapping[str, str]
) -> Iterator[tuple[str, str]]:
    """Yield a (title, text) report section for each cluster that is relevant to a failed test.

    The relevant clusters are the test's `own` cluster, any other running cluster with events since
    `since_s`, and any cluster that was closed because `error` was raised in its `with` block.
    `left_open` maps a client id to the test that left that client connected.
    """
    for log, (cluster, bootstrap) in list(RUNNING.items()):
        if cluster is own:
            yield from _section("", _with_start(log, log.read()), left_open)
        elif events := log.read(since_s):
            yield from _section(f" ({bootstrap})", _with_start(log, events), left_open)
    for bootstrap, events in getattr(error, "__dict__", {}).get(EVENTS_OF_ERROR, ()):
        yield from _section(f" ({bootstrap})", events, left_open)


def _with_start(log: EventLog, events: Sequence[Event]) -> list[Event]:
    return [*log.start_log, *(each for each in events if each not in log.start_log)]


def _section(
    suffix: str, events: Sequence[Event], left_open: Mapping[str, str]
) -> Iterator[tuple[str, str]]:
    if events:
        event_text = " ".join(each.text for each in events).replace(",", " ").replace(":", " ")
        lines = [format_events(events, whole=DEFAULTS.whole_log)] + [
            f"{test} left the client {client!r} open"
            for client, test in left_open.items()
            if f" {client} " in f" {event_text} "
        ]
        yield f"Kafka cluster events{suffix}", "\n".join(lines)
