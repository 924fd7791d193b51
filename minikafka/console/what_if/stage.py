"""Where a scene plays: a topic of its own on the real cluster, and the picture of it."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import asdict
from itertools import count
from typing import Final

from minikafka.console.asking import Json, Refusal, long
from minikafka.console.reading.entries import entries_of
from minikafka.console.views.cluster import describe_brokers
from minikafka.console.watching.history import Happening
from minikafka.console.watching.logs import describe_partitions, marks_at_once
from minikafka.console.watching.topology import Topology
from minikafka.console.watching.visit import Visit
from minikafka.console.what_if.clients import Clients
from minikafka.console.what_if.damage import HARMS, Damage
from minikafka.testing.cluster import Cluster
from minikafka_client import ClientError, LogMark, NewTopic, PartitionInfo, TopicPartition

_LOOK_EVERY_S: Final = 0.1
_PATIENCE_S: Final = 60.0


class Stage:
    """Owns all that a scene brings into the cluster, and takes it away at `close`.

    `controller` is the one that the scene has found, `others` are the other nodes, voters first.
    Methods raise ClientError and ClusterError, and Refusal if what is waited for does not come.
    """

    def __init__(self, visit: Visit, cluster: Cluster, found: Topology) -> None:
        if found.quorum is None or len(found.live) < len(cluster.addresses):
            raise Refusal("A scene begins on a cluster whose brokers are all up.")
        names = (f"what-if-{number}" if number > 1 else "what-if" for number in count(1))
        self.topic = next(name for name in names if name not in found.topics)
        self.nodes = sorted(cluster.addresses)
        self.controller = found.quorum.leader_id
        self.voters = sorted(voter.replica_id for voter in found.quorum.voters)
        self.others = [node for node in self.nodes if node != self.controller]
        self.clients = Clients(visit, self.topic)
        self.damage = Damage(cluster, visit.scope)
        self.handovers: list[Json] = []
        self.seen = found
        """The topology when a wait has last looked."""
        self._visit = visit
        self._found = found
        self._has_topic = False
        self._min_in_sync: int | None = None

    def partition(self, number: int = 0) -> PartitionInfo:
        """As last seen."""
        return self.seen.topic(self.topic).partitions[number]

    async def create_topic(self, replicas: Sequence[Sequence[int]], min_in_sync: int) -> None:
        """With these brokers for each partition, the leader first."""
        self._min_in_sync, self._has_topic = min_in_sync, True
        configs = {"min.insync.replicas": min_in_sync, "unclean.leader.election.enable": False}
        topic = NewTopic(self.topic, configs=configs, assignments=dict(enumerate(replicas)))
        await (await self._visit.admin()).create_topic(topic)
        await self.until("the topic is there", lambda: self.topic in self.seen.topics)

    async def spread_topic(self, partition_count: int) -> None:
        """Up to three replicas of each partition, of which one may fail, on the nodes in turn."""
        ring, copies = self.nodes * (partition_count + 3), min(3, len(self.nodes))
        replicas = [ring[first : first + copies] for first in range(partition_count)]
        await self.create_topic(replicas, max(1, copies - 1))

    async def harm(self, node: int, how: str) -> None:
        """Do one of `HARMS` to a node, and say so in the timeline."""
        label, why = HARMS[how]
        self.note(Happening("bad", f"Broker {node} is {label}.", why))
        await self.damage.harm(node, how)

    async def bring_back(self, node: int) -> None:
        """Undo `harm`."""
        self.note(Happening("good", f"Broker {node} is brought back."))
        await self.damage.heal(node)

    async def elect(self, *, unclean: bool = False) -> None:
        """The preferred leaders of the topic, or any replica where there is no leader."""
        admin = await self._visit.admin()
        await admin.elect_leaders(self._places(self.seen), unclean=unclean)

    async def until(self, what: str, has_come: Callable[[], object]) -> None:
        """Look at the cluster until `has_come()`; `what` completes "waited in vain until"."""

        async def check() -> bool:
            self.seen = await self._visit.look()
            return bool(has_come())

        await _wait(what, check)

    async def until_log_end(self, offset: int, *nodes: int) -> None:
        """Wait until these replicas of the first partition end at this offset."""
        place = TopicPartition(self.topic, 0)

        async def check() -> bool:
            self.seen = await self._visit.look()
            ends = await marks_at_once(self._visit, self.seen, [place], LogMark.LOG_END)
            return all(ends.get((node, place)) == offset for node in nodes)

        await _wait(f"the log ends at {offset}", check)

    async def mark_lost(self) -> list[str]:
        """Read the first partition; returns the acknowledged letters that are not there."""
        place, admin = TopicPartition(self.topic, 0), await self._visit.admin("records")
        batches = await admin.read_batches(place, 0)
        stored = {each.record.value for batch in batches for each in entries_of(place, batch)}
        letters = self.clients.letters.values()
        lost = [s for s in letters if s.state == "acknowledged" and s.name.encode() not in stored]
        for letter in lost:
            letter.state = "lost"
        return [letter.name for letter in lost]

    async def picture(self) -> Json:
        """The stage as it is now."""
        visit, load = self._visit, self.clients.load
        visit.readings.peek(visit.topology_question)
        topology = visit.history.topology or self.seen  # not waited for: all nodes may be down
        places = [] if self.handovers else self._places(topology)
        return {
            "brokers": describe_brokers(visit, topology),
            "faults": dict(self.damage.labels),
            "partitions": await describe_partitions(visit, topology, places, None),
            "minInSync": self._min_in_sync,
            "letters": [
                {
                    "name": each.name,
                    "acks": each.acks,
                    "state": each.state,
                    "offset": long(each.offset),
                    "isRead": each.is_read,
                }
                for each in self.clients.letters.values()
            ],
            "load": load and asdict(load),
            "hasReader": self.clients.has_reader,
            "handovers": self.handovers,
        }

    async def still(self) -> Json:
        """A picture to keep, in which every replica has answered."""
        taken: Json = {}

        async def check() -> bool:
            taken.update(await self.picture())
            (partition,) = taken["partitions"]
            ends = [each["logEnd"] for each in partition["replicas"]]
            return None not in (partition["highWatermark"], *ends)

        await _wait("every replica answers", check)
        return taken

    def note(self, happening: Happening) -> None:
        """Add to the timeline what only the scene knows."""
        self._visit.history.timeline.add(self._visit.now_ms(), happening)

    async def close(self) -> None:
        """Every node runs, topic and groups are gone, and preferred leaders lead as they did."""
        await self.clients.stop()
        admin = await self._visit.admin()
        try:
            await self.damage.heal_all()
        finally:
            try:
                await self.clients.close()
            finally:
                if self._has_topic:
                    await admin.delete_topic(self.topic, if_exists=True)
        before = self._found.partitions
        moved = [
            place
            for place, now in (await self._visit.look()).partitions.items()
            if now.leader != now.replicas[0]
            and (place not in before or before[place].leader == now.replicas[0])
        ]
        if moved:
            await admin.elect_leaders(moved)

    def _places(self, topology: Topology) -> list[TopicPartition]:
        topic = topology.topics.get(self.topic)
        return [TopicPartition(self.topic, number) for number in topic.partitions] if topic else []


async def _wait(what: str, check: Callable[[], Awaitable[bool]]) -> None:
    now_s = asyncio.get_running_loop().time
    until_s, reason = now_s() + _PATIENCE_S, ""
    while now_s() < until_s:
        try:
            if await check():
                return
        except ClientError as error:  # the node that was asked may be the one that was harmed
            reason = f" ({error})"
        await asyncio.sleep(_LOOK_EVERY_S)
    raise Refusal(f"The scene has waited in vain until {what}{reason}.")
