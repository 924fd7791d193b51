"""Builds up state on a node, and measures the requests and background jobs that then meet it."""

import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from harness.protocol.peer import Peer, Topic, batch_of, framed
from harness.waiting import wait_until

from long_runs.wide_requests.run import USERS, Run
from minikafka.protocol.messages.create_topics import (
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
)
from minikafka.protocol.schema import fields_of
from minikafka.protocol.types import Message, Struct

MAX_TURN_S = 0.1
MAX_PEAK_GROWTH_MIB = 150
MAX_KEPT_OBJECTS = 150_000
"""The objects that may outlive a request, about 10 MiB. A full authorizer cache has 100,000."""
_PIPELINED = 50
_TOPICS_PER_REQUEST = 500


class Stage:
    """A node for one product. `peer` is a connection of a super user, for building up state."""

    def __init__(self, run: Run, peer: Peer, max_turn_s: float) -> None:
        self.node = run.node
        self.peer = peer
        self._faults = run.faults
        self._max_turn_s = max_turn_s

    def call(self, request: Message, version: int) -> Any:
        """Send a request that builds up state, and check that all of it succeeds."""
        response = self.peer.call(request, version)
        assert not any(error_codes(response)), str(response)[:1000]
        return response

    def call_all(self, requests: Iterable[Message], version: int) -> list[Any]:
        """Pipeline requests that build up state, and check that all of them succeed."""
        responses, sent_count = [], 0
        for sent_count, request in enumerate(requests, 1):
            self.peer.send(request, version)
            if sent_count > _PIPELINED:
                responses.append(self.peer.receive())
        responses += [self.peer.receive() for _ in range(sent_count - len(responses))]
        for response in responses:
            assert not any(error_codes(response)), str(response)[:1000]
        return responses

    def create_topics(
        self, count: int, partition_count: int = 1, configs: dict[str, str] | None = None
    ) -> list[str]:
        """Create topics, wait until the last one accepts writes, and return their names."""
        names = [f"topic-{number:05}" for number in range(count)]
        given = [CreatableTopicConfig(name=k, value=v) for k, v in (configs or {}).items()]
        topics = [
            CreatableTopic(
                name=name, num_partitions=partition_count, replication_factor=1, configs=given
            )
            for name in names
        ]
        for some in chunks(topics, _TOPICS_PER_REQUEST):
            self.call(CreateTopicsRequest(topics=some, timeout_ms=300_000), 4)
        last, batch = Topic(self.peer, names[-1]), batch_of(b"x")
        wait_until(
            lambda: not last.produce(batch, partition=partition_count - 1).error_code, timeout_s=300
        )
        return names

    def ask(
        self,
        request: Message,
        version: int,
        *,
        users: Sequence[str] = USERS,
        on_controller: bool = False,
    ) -> None:
        """Measure a request as each of `users`. The responses are not decoded."""
        frame, title = framed(request, version), type(request).__name__.removesuffix("Request")
        for user in users:
            with (
                self.measuring(f"{title} as {user}"),
                self.node.log_in(user, on_controller=on_controller) as peer,
            ):
                peer.ask(frame)

    def await_job(self, what: str, is_done: Callable[[], object]) -> None:
        """Measure the node until a background job has had its effect."""
        with self.measuring(what):
            wait_until(is_done, timeout_s=300)

    @contextmanager
    def measuring(self, what: str, *, stores: bool = False) -> Iterator[None]:
        """Print and check what the block costs the node. If the block `stores` state, the objects
        that remain after it are not limited.
        """
        _, _, peak_before_mib, objects_before = self.node.read_meter()
        yield
        self.peer.api_versions()  # After a round trip, the node has seen closed connections.
        turn_s, total_s, peak_mib, objects = self.node.read_meter()
        growth_mib, kept = peak_mib - peak_before_mib, objects - objects_before
        line = (
            f"{turn_s * 1000:8.0f} ms turn {total_s * 1000:7.0f} ms in all {growth_mib:5.0f} MiB "
            f"more at the peak {kept:9,} objects kept  {what}"
        )
        sys.stdout.write(line + "\n")
        sys.stdout.flush()
        if (
            turn_s > self._max_turn_s
            or growth_mib > MAX_PEAK_GROWTH_MIB
            or (kept > MAX_KEPT_OBJECTS and not stores)
        ):
            self._faults.append(line)


def chunks(items: list[Any], size: int) -> list[list[Any]]:
    return [items[at : at + size] for at in range(0, len(items), size)]


def error_codes(struct: Struct) -> Iterator[int]:
    """Yield the error codes at all levels of a response."""
    for field in fields_of(type(struct)):
        value = getattr(struct, field.name)
        if field.name in ("error_code", "partition_error_code"):
            yield value
        elif field.is_array and field.struct:
            for element in value or ():
                yield from error_codes(element)
