"""Sends the generated requests to a node, and checks what each of them costs."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple
from uuid import UUID

from harness.protocol.peer import Peer, Topic
from harness.waiting import wait_until

from long_runs.wide_requests.frames import TOPIC, Target, filled_frame
from long_runs.wide_requests.node import MeasuredNode
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.server.dispatch.request_limits import (
    MAX_ENTRIES,
    SMALL,
    Strategy,
    limits_of,
)
from minikafka.server.settings.keys.requests import DEFAULT_MAX_REQUEST_ELEMENTS

MAX_BLOCKED_S = 2.0
MAX_REFUSAL_S = 0.5
USERS = ("nobody", "admin")
_SURROUNDING_ELEMENTS = 10
"""An upper bound for the elements of a request that are outside the filled array."""


class Outcome(NamedTuple):
    """What one request cost the node. The times are CPU seconds."""

    what: str
    is_answered: bool
    blocked_s: float
    total_s: float
    peak_mib: float
    object_count: int


class Run:
    """Sends requests to one node. `faults` describes each violation of the bounds."""

    def __init__(self, node: MeasuredNode, topic_id: UUID) -> None:
        self.node = node
        self._topic_id = topic_id
        self.outcomes: list[Outcome] = []
        self.faults: list[str] = []

    def fill(self, target: Target, count: int, *, distinct: bool, users: tuple[str, ...]) -> None:
        """Send a request whose array has at most `count` elements, and expect a response."""
        count = min(count, DEFAULT_MAX_REQUEST_ELEMENTS) - _SURROUNDING_ELEMENTS
        frame = filled_frame(target, count, self._topic_id, distinct=distinct)
        for user in users:
            what = f"{target} x {count} {'distinct' if distinct else 'repeated'} as {user}"
            if not self.send(what, frame, user, target.on_controller).is_answered:
                self.faults.append(f"{what}: the connection was closed")

    def overfill(self, target: Target, count: int) -> None:
        """Send a request that is far above the limit, and expect a quick refusal."""
        if target.path[-1].type_name == "Int8":
            count *= 16
        frame = filled_frame(target, count, self._topic_id, distinct=False)
        for user in USERS:
            self.expect_refusal(f"{target} x {count} as {user}", frame, user, target.on_controller)

    def expect_refusal(self, what: str, frame: bytes, user: str, on_controller: bool) -> None:
        outcome = self.send(what, frame, user, on_controller)
        if outcome.is_answered or outcome.total_s > MAX_REFUSAL_S:
            self.faults.append(f"no quick refusal: {outcome}")

    def send(self, what: str, frame: bytes, user: str, on_controller: bool) -> Outcome:
        with self.node.log_in(user, on_controller=on_controller) as peer:
            self.node.read_meter()
            try:
                peer.ask(frame)
                is_answered = True
            except ConnectionError:
                is_answered = False
        outcome = Outcome(what, is_answered, *self.node.read_meter())
        self.outcomes.append(outcome)
        if outcome.total_s > 1:  # These lines show the progress of a long run.
            sys.stderr.write(f"{outcome}\n")
        if outcome.blocked_s > MAX_BLOCKED_S:
            self.faults.append(f"the event loop was blocked: {outcome}")
        return outcome


def limit_of(target: Target) -> int:
    """Return the number of elements in the target array up to which a request is served."""
    is_raft_fetch = target.on_controller and target.key == ApiKey.FETCH
    limits = SMALL if is_raft_fetch else limits_of(target.key)
    if limits.strategy is Strategy.SPLIT:
        is_split = sum(field.is_array for field in target.path) <= limits.depth
        return DEFAULT_MAX_REQUEST_ELEMENTS if is_split else MAX_ENTRIES
    if limits.is_command and len(target.path) == 1:
        return MAX_ENTRIES
    return limits.atomic_max if limits.strategy is Strategy.ATOMIC else DEFAULT_MAX_REQUEST_ELEMENTS


@contextmanager
def running(directory: Path, settings: dict[str, str] | None = None) -> Iterator[Run]:
    """Start a node that has a topic and its coordinators. At the end, check the node's log."""
    with MeasuredNode(directory, {"auto.create.topics.enable": "false"} | (settings or {})) as node:
        with Peer(node.host, node.port) as peer:
            topic_id = Topic.create(peer, TOPIC, 4).topic_id
            for key_type, key in enumerate(("group", "transaction", f"group:{'A' * 21}Q:0")):
                request = FindCoordinatorRequest(key_type=key_type, coordinator_keys=[key])
                wait_until(lambda r=request: not peer.call(r, 6).coordinators[0].error_code)
        run = Run(node, topic_id)
        yield run
        node.assert_alive()
        for line in node.output_file.read_text().splitlines():
            if "] ERROR " in line or "broker 0 is fenced" in line:
                run.faults.append(line)
