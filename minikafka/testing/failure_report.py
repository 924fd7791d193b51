"""Reports a cluster's events after a failed or interrupted test, or after `minikafka up -- …`."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import TYPE_CHECKING, Final

from minikafka.testing.defaults import DEFAULTS
from minikafka.testing.ipc.shared_files import format_events
from minikafka.testing.ipc.specs import FIXTURE_CLIENTS
from minikafka.testing.running import RUNNING, History, attached_histories

if TYPE_CHECKING:
    from minikafka.testing.cluster import Cluster

_OBSTACLES: Final = ("error", "connection", "fault")
"""The kinds of events that may explain why a client did no work."""
_TROUBLES: Final = (*_OBSTACLES, "broker", "log", "registry")
_LAST_EVENTS: Final = 20


def sections(
    error: BaseException | None,
    own: Cluster | None,
    fixtures: Collection[object],
    since_s: float,
    left_open: Mapping[str, str],
) -> Iterator[tuple[str, str]]:
    """Yield a (title, text) report section for each cluster that is relevant to a failed test.

    The relevant clusters are the test's `own` cluster, those among the values of its `fixtures`,
    any other running cluster with events since `since_s`, and any cluster that was closed because
    `error` was raised in its `with` block.
    `left_open` maps a client id to the test that left that client connected.
    """
    for cluster, running in list(RUNNING.items()):
        suffix = f" ({running.bootstrap})"
        if cluster is own:
            yield from _section("", running.history(), left_open)
        elif any(cluster is each for each in fixtures):
            yield from _section(suffix, running.history(since_s), left_open)
        elif running.nodes.events.read(since_s):
            # The cluster may belong to other tests, so nobody had to connect to it.
            yield from _section(suffix, running.history(since_s), left_open, expects_clients=False)
    for history in attached_histories(error):
        yield from _section(f" ({history.bootstrap})", history, left_open)


def command_report(cluster: Cluster, *, has_failed: bool) -> Iterator[str]:
    """Yield what only the cluster knows about a command that has ended."""
    history = RUNNING[cluster].history()
    if has_failed and history.events:
        # A whole suite has run, so routine and repeated events must not displace an early error.
        distinct = {each[1:]: each for each in history.events}.values()
        last = sorted(distinct, key=lambda each: (each.kind in _TROUBLES, each.time_s))
        shown = sorted(last[-_LAST_EVENTS:], key=lambda each: each.time_s)
        yield f"The cluster's last events were:\n{format_events(shown)}"
    for node in sorted(RUNNING[cluster].nodes.exited):
        yield f"Broker {node} exited while the command ran."
    yield from _remarks_on_clients(history, "while the command ran", names_idle=has_failed)


def _section(
    suffix: str, history: History, left_open: Mapping[str, str], *, expects_clients: bool = True
) -> Iterator[tuple[str, str]]:
    events = history.events
    event_text = " ".join(each.text for each in events).replace(",", " ").replace(":", " ")
    lines = [format_events(events, whole=DEFAULTS.whole_log)] if events else []
    lines += [
        f"{test} left the client {client!r} open"
        for client, test in left_open.items()
        if f" {client} " in f" {event_text} "
    ]
    if expects_clients:
        lines += _remarks_on_clients(history, "during this test")
    if lines:
        yield f"Kafka cluster events{suffix}", "\n".join(lines)


def _remarks_on_clients(history: History, when: str, *, names_idle: bool = True) -> Iterator[str]:
    own = {name: used for name, used in history.clients.items() if name not in FIXTURE_CLIENTS}
    if not own:
        besides = ", apart from the test kit's fixtures" if history.clients else ""
        yield (
            f"No client connected to {history.bootstrap} {when}{besides}. "
            "If your code should have, check that it ran and that it uses this address."
        )
    idle = sorted(name or "a client without an id" for name in own if not own[name])
    if idle and names_idle:
        was_hindered = any(each.kind in _OBSTACLES for each in history.events)
        opening = "Unless the events above explain that, a" if was_hindered else "A"
        yield (
            f"{', '.join(idle)} connected, but neither sent nor requested records {when}. "
            f"{opening} producer may need a flush, and a consumer must subscribe and poll."
        )
