"""Measures the cost of heartbeats and the duration of rebalances in KIP-848 consumer groups."""

import time
from typing import Any

from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Peer, framed

from bench.coordinators.traffic import GROUP, find_coordinator, retry_until_ready
from bench.scenario import Figure, Figures, Scenario
from bench.storage.traffic import connect
from minikafka.experiments.lab.meters import Stopwatch
from minikafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest

PARTITIONS = 12
_LEAVING = -1
_ERROR_AT = 13  # after the size, correlation id, tagged fields and throttle time


class Member:
    """A group member that acknowledges each new assignment immediately.

    The member subscribes to the topic that has the same name as its group.
    """

    def __init__(self, peer: Peer, group: str, number: int) -> None:
        self.peer = peer
        self.group = group
        self.member_id = f"member-{number:05}"
        self.epoch = 0
        self.partitions: list[int] = []
        self.due_at = 0.0
        self.heartbeat(
            subscribed_topic_names=[group], topic_partitions=[], rebalance_timeout_ms=300_000
        )

    def request(self, **fields: Any) -> ConsumerGroupHeartbeatRequest:
        return ConsumerGroupHeartbeatRequest(
            group_id=self.group, member_id=self.member_id, member_epoch=self.epoch, **fields
        )

    def heartbeat(self, **fields: Any) -> None:
        response = retry_until_ready(self.peer.call, self.request(**fields), 1)
        self.epoch = response.member_epoch
        self.due_at = time.monotonic() + response.heartbeat_interval_ms / 1000
        if response.assignment is not None:
            owned = response.assignment.topic_partitions
            self.partitions = [index for topic in owned for index in topic.partitions]
            self.heartbeat(topic_partitions=owned)

    def leave(self) -> None:
        self.epoch = _LEAVING
        self.heartbeat()


def _is_balanced(members: list[Member]) -> bool:
    counts = [len(member.partitions) for member in members]
    return sum(counts) == PARTITIONS and max(counts) - min(counts) <= 1


def _prepare(broker: RunningBroker, topic: str) -> None:
    with connect(broker) as peer:
        peer.create_topic(topic, PARTITIONS)
        find_coordinator(peer, GROUP)


class Heartbeats(Scenario):
    """Sends heartbeats from a stable group of 1,000 members, each on a separate connection."""

    name = "heartbeats"
    figures = (
        Figure("cpu_us", "broker CPU, group of 1,000 members", "µs/heartbeat"),
        Figure("per_s", "throughput", "heartbeats/s"),
    )
    MEMBERS = 1_000
    HEARTBEATS_PER_MEMBER = 20

    def __init__(self) -> None:
        self._groups: dict[RunningBroker, list[Member]] = {}

    def prepare(self, broker: RunningBroker) -> None:
        _prepare(broker, self.name)
        members = [Member(connect(broker), self.name, number) for number in range(self.MEMBERS)]
        time.sleep(1.1)  # Wait until group.consumer.assignment.interval.ms has passed.
        for member in members * 3:
            member.heartbeat()
        assert _is_balanced(members)
        self._groups[broker] = members

    def run(self, broker: RunningBroker) -> Figures:
        sent = [(each.peer.socket, framed(each.request(), 1)) for each in self._groups[broker]]
        watch = Stopwatch([broker.pid])
        for _ in range(self.HEARTBEATS_PER_MEMBER):
            for connection, frame in sent:
                connection.send(frame)
            for connection, _ in sent:
                response = connection.recv(256)
                assert int.from_bytes(response[:4]) == len(response) - 4, response
                assert response[_ERROR_AT : _ERROR_AT + 2] == b"\0\0", response
        usage = watch.read()
        count = self.HEARTBEATS_PER_MEMBER * self.MEMBERS
        return {"cpu_us": usage.broker_cpu_s / count * 1e6, "per_s": count / usage.elapsed_s}

    def finish(self, broker: RunningBroker) -> None:
        for member in self._groups.pop(broker):
            member.leave()
            member.peer.socket.close()


class Rebalances(Scenario):
    """Times the rebalance of 12 partitions when a third member joins, leaves or times out.

    The members send heartbeats at the interval that the broker returns.
    """

    name = "rebalances"
    fresh = True
    figures = (
        Figure("join_s", "rebalance time after a third member joins", "s"),
        Figure("leave_s", "rebalance time after a member leaves", "s"),
        Figure("death_s", "rebalance time after a member stops heartbeating", "s"),
    )

    def run(self, broker: RunningBroker) -> Figures:
        _prepare(broker, self.name)
        with connect(broker) as peer:
            staying = [Member(peer, self.name, number) for number in range(2)]
            _settle(staying)
            third = Member(peer, self.name, 2)
            join_s = _settle([*staying, third])
            third.leave()
            leave_s = _settle(staying)
            _settle([*staying, Member(peer, self.name, 3)])
            return {"join_s": join_s, "leave_s": leave_s, "death_s": _settle(staying)}


def _settle(members: list[Member]) -> float:
    """Send heartbeats until the members share all partitions evenly. Return the seconds elapsed."""
    started = time.monotonic()
    while not _is_balanced(members):
        assert time.monotonic() - started < 120, "the group did not rebalance within 120 s"
        member = min(members, key=lambda each: each.due_at)
        time.sleep(max(0, member.due_at - time.monotonic()))
        member.heartbeat()
    return time.monotonic() - started
