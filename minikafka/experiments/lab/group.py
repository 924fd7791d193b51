"""A simulated consumer group that measures the disruption caused by rebalances.

It counts how often partitions move to another member, and how long they have no consumer.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from minikafka.experiments.lab.simulated_cluster import SimulatedCluster
from minikafka_client import Consumer, TopicPartition

PROTOCOLS: Final[Mapping[str, Mapping[str, Any]]] = {
    "range": {"assignors": ["range"]},
    "round-robin": {"assignors": ["roundrobin"]},
    "sticky": {"assignors": ["sticky"]},
    "cooperative-sticky": {"assignors": ["cooperative-sticky"]},
    "KIP-848": {"group_protocol": "consumer"},
}
DISRUPTION: Final = {
    "moved": "partitions moved",
    "idle_s": "time without a consumer (partition-seconds)",
}

_STABLE_AFTER_S: Final = 7.0
"""The time without assignment changes after which the group counts as stable.

It is longer than the heartbeat intervals of both the classic protocol and KIP-848.
"""
_FETCH_WAIT_MS: Final = 20_000
"""The time for which a fetch waits for records.

It is long, because frequent empty fetches from hundreds of members would slow the simulation down.
"""


@dataclass
class Member:
    """The state of one member of a simulated consumer group.

    `revoke_s` is the time that the member needs to finish its work when partitions are revoked.
    """

    revoke_s: float
    partitions: set[TopicPartition] = field(default_factory=set)
    frozen: bool = False
    removal_count: int = 0
    leaving: asyncio.Event = field(default_factory=asyncio.Event)


class Group:
    """A consumer group whose members can join, leave, crash and freeze.

    A partition counts as having a consumer from the `on_assigned` callback until the start of the
    `on_revoked` callback, unless the member that owns it is frozen or dead.
    """

    def __init__(
        self, cluster: SimulatedCluster, topics: Mapping[str, int], revoke_s: float = 1.0
    ) -> None:
        self.members: dict[str, Member] = {}
        self._cluster = cluster
        self._loop = cluster.loop
        self._topics = topics
        self._revoke_s = revoke_s
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._last_owners: dict[TopicPartition, str] = {}
        self._unserved_count = sum(topics.values())
        self._changed_s = self._idle_s = 0.0
        self._moved_count = 0

    async def form(self, members: Mapping[str, Mapping[str, Any]]) -> None:
        """Create the topics, start the members, and wait until the group is stable.

        `members` maps each member's name to its consumer options.
        """
        for topic, partitions in self._topics.items():
            await self._cluster.create_topic(topic, partitions)
        for name, options in members.items():
            self.join(name, options)
        await self.settle()

    def join(self, name: str, options: Mapping[str, Any]) -> None:
        """Start a consumer that joins the group, on the simulated machine called `name`."""
        self.members[name] = Member(self._revoke_s)
        machine = self._loop.machines.get(name) or self._loop.machine(name)
        self._tasks[name] = machine.start(lambda: self._consume(name, options))

    async def leave(self, name: str) -> None:
        """Close a member's consumer gracefully and stop its process."""
        self.members[name].leaving.set()
        await self._tasks[name]
        self.kill(name)

    def kill(self, name: str) -> None:
        """Kill a member's process without letting it leave the group."""
        self._loop.machines[name].crash(power=False)
        del self.members[name], self._tasks[name]
        self._account()

    async def freeze(self, name: str, duration_s: float) -> None:
        """Pause a member's process for `duration_s`, as a long garbage collection would."""
        machine, member = self._loop.machines[name], self.members[name]
        machine.pause()
        member.frozen = True
        self._account()
        await asyncio.sleep(duration_s)
        machine.resume()
        member.frozen = False
        self._account()

    async def settle(self) -> dict[str, float]:
        """Wait until every partition has a consumer and the group's assignment has stopped
        changing.

        Return two totals for the time since the previous call. "moved" is the number of times that
        a partition moved to another member. "idle_s" is the time without a consumer, summed over
        all partitions.
        """
        self._account()
        while True:
            await asyncio.sleep(1)
            if not self._unserved_count and self._loop.now - self._changed_s > _STABLE_AFTER_S:
                break
        disruption = {"moved": self._moved_count, "idle_s": self._idle_s}
        self._moved_count, self._idle_s = 0, 0.0
        return disruption

    def _account(self) -> None:
        self._idle_s += self._unserved_count * (self._loop.now - self._changed_s)
        self._changed_s = self._loop.now
        served = set().union(*(m.partitions for m in self.members.values() if not m.frozen))
        self._unserved_count = sum(self._topics.values()) - len(served)

    async def _consume(self, name: str, options: Mapping[str, Any]) -> None:
        member = self.members[name]

        async def assigned(partitions: list[TopicPartition]) -> None:
            self._moved_count += sum(self._last_owners.get(p, name) != name for p in partitions)
            self._last_owners.update(dict.fromkeys(partitions, name))
            member.partitions.update(partitions)
            self._account()

        def release(partitions: list[TopicPartition]) -> None:
            member.partitions.difference_update(partitions)
            self._account()

        async def lost(partitions: list[TopicPartition]) -> None:
            release(partitions)
            member.removal_count += 1

        async def revoked(partitions: list[TopicPartition]) -> None:
            release(partitions)
            if partitions:
                await asyncio.sleep(member.revoke_s)

        # Avoid `async with`, because a killed process must not leave the group gracefully.
        consumer = Consumer(
            self._cluster.bootstrap,
            *self._topics,
            group="workers",
            start="earliest",
            isolation_level="read_uncommitted",
            auto_commit_ms=None,
            fetch_max_wait_ms=_FETCH_WAIT_MS,
            on_assigned=assigned,
            on_revoked=revoked,
            on_lost=lost,
            **options,
        )
        await consumer.start()
        await member.leaving.wait()
        await consumer.close()
