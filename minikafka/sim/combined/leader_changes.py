"""Restarts, isolates and moves replicas in the ways in which Apache Kafka's defaults lose records.

These losses are allowed only on nodes that emulate Kafka (docs/reference/emulating-kafka.md). A
move must not renew the retention on any node, and no replica may rejoin the ISR with deleted
records. The part runs when the faults are over, so the followers are healthy.
"""

import asyncio
from contextlib import closing, suppress
from itertools import count
from typing import Final

from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages import produce
from minikafka.records.builder import build_batch
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S
from minikafka.sim.cluster.watcher import partitions_of
from minikafka.sim.combined.doubt import isolated
from minikafka.sim.combined.file_actions import stopped
from minikafka.sim.combined.safeguards import PART
from minikafka.sim.combined.world import World
from minikafka.sim.runner import Part
from minikafka.sim.transactions.client import Call, ProtocolClient, Route
from minikafka_client import Admin, ClientError, NewTopic, TopicPartition
from minikafka_client.offsets import EARLIEST

HANDS_OVER: Final = "a planned change of leader loses no record with acks=1"
REFUSES_ACKS_1: Final = "an isolated leader stops acknowledging acks=1"
NOT_RENEWED: Final = "a move does not renew the retention of a partition's records"
STAYS_DELETED: Final = "no deletion succeeds while an eligible leader replica has the records"
REJOINS_WITHOUT: Final = "a replica rejoins the ISR only without the records that were deleted"
BRANCHES: Final = tuple(
    f"{each} {end}"
    for each in ("record at a handover", "record in an isolation", "deletion")
    for end in ("kept", "lost")
)
_WRITER_COUNT: Final = 3
_RETENTION_S: Final = 4.0
_TIMEOUT_MS: Final = 5_000
"""With this timeout, a leader waits longer for its followers than `ProtocolClient` waits for it."""


class LeaderChanges(Part):
    """A late part of a run with three brokers. It does nothing unless the run has `PART`."""

    def __init__(self, world: World) -> None:
        self._world = world

    async def check(self) -> None:
        world = self._world
        # After a part has turned the checkers off, `world.image` is stale.
        if PART in world.parts and world.loop.watch is not None and len(world.brokers) >= 3:
            task = world.loop.machine("changer").start(self._change_leaders)
            await world.cluster.within(4 * RECOVERY_TIMEOUT_S, [task], "the leaders do not change")

    async def _change_leaders(self) -> None:
        with closing(ProtocolClient(self._world.cluster, "hasty")) as client:
            for scene in (
                self._restart_a_leader,
                self._isolate_a_leader,
                self._delete_behind_a_replica,
                self._move_a_replica,
                self._rejoin_after_a_deletion,
            ):
                await self._until_recovered()
                await scene(client)
        await self._until_recovered()

    async def _until_recovered(self) -> None:
        await self._world.cluster.until(RECOVERY_TIMEOUT_S, self._world.describe_unrecovered)

    async def _create(
        self, client: ProtocolClient, topic: str, replicas: list[int], configs: dict[str, str]
    ) -> None:
        """Create a topic with one committed record."""
        async with Admin(self._world.cluster.bootstrap) as admin:
            wanted = NewTopic(topic, assignments={0: replicas}, configs=configs)
            await admin.create_topic(wanted, if_not_exists=True)
        await client.call(self._produce(topic, b"first", acks=-1))

    async def _restart_a_leader(self, client: ProtocolClient) -> None:
        world, topic, acknowledged = self._world, "handover", set[bytes]()
        await self._create(client, topic, world.brokers[:3], {})
        leader, numbers = client.leader_of(Route(topic, 0)), count()

        async def write_until_refused() -> None:
            with closing(ProtocolClient(world.cluster, "hasty")) as writer, suppress(KafkaError):
                for number in numbers:
                    await writer.call_at(leader, self._produce(topic, value := b"%d" % number))
                    acknowledged.add(value)

        writers = [world.loop.create_task(write_until_refused()) for _ in range(_WRITER_COUNT)]
        await asyncio.sleep(0.02)
        async with stopped(world, [leader]):
            await asyncio.gather(*writers)
        await self._until_recovered()
        await client.call(self._produce(topic, b"last", acks=-1))
        stored = world.cluster.partitions.log((world.image.topics[topic].topic_id, 0)).values
        is_kept = acknowledged <= set(stored.values())
        world.judge_safeguard("record at a handover", HANDS_OVER, is_kept=is_kept)

    async def _isolate_a_leader(self, client: ProtocolClient) -> None:
        world, topic, is_refused = self._world, "isolation", False
        await self._create(client, topic, world.brokers[:3], {})
        leader = client.leader_of(Route(topic, 0))
        async with isolated(world, leader):
            try:
                await client.call_at(leader, self._produce(topic, b"late", timeout_ms=100))
            except KafkaError:
                is_refused = True
        world.judge_safeguard("record in an isolation", REFUSES_ACKS_1, is_kept=is_refused)

    async def _delete_behind_a_replica(self, client: ProtocolClient) -> None:
        """Delete a record while the follower is away, and again when it is back."""
        world, where, is_reported = self._world, TopicPartition("deletion", 0), False
        await self._create(client, where.topic, world.brokers[:2], {"min.insync.replicas": "2"})
        (follower,) = set(world.brokers[:2]) - {client.leader_of(Route(*where))}
        # The operator's client must not wait for the broker that is stopped.
        bootstrap = world.cluster.nodes[client.leader_of(Route(*where))].address
        async with Admin(bootstrap) as admin:
            async with stopped(world, [follower]):
                is_eligible = follower in world.image.topics[where.topic].partitions[0].elr
                try:
                    await admin.delete_records({where: 1}, timeout_ms=_TIMEOUT_MS)
                except ClientError:
                    is_reported = True
            await self._until_recovered()
            await admin.delete_records({where: 1})
        if is_eligible:
            world.judge_safeguard("deletion", STAYS_DELETED, is_kept=is_reported)

    async def _move_a_replica(self, client: ProtocolClient) -> None:
        """Move a record shortly before it expires."""
        world, where = self._world, TopicPartition("moved", 0)
        source, target = world.brokers[:2]
        configs = {"retention.ms": str(int(1000 * _RETENTION_S))}
        await self._create(client, where.topic, [source], configs)
        await asyncio.sleep(_RETENTION_S - 1)
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.alter_partition_reassignments({where: [target]})
            await world.cluster.until(
                RECOVERY_TIMEOUT_S,
                lambda: "" if client.leader_of(Route(*where)) == target else "the move goes on",
            )
            settings = world.cluster.nodes[target].settings
            await asyncio.sleep(1.5 + settings.log_retention_check_interval_ms / 1000)
            start = (await admin.list_offsets({where: EARLIEST}))[where].offset
        world.findings.require(start > 0, NOT_RENEWED, "the expired record is still stored")

    async def _rejoin_after_a_deletion(self, client: ProtocolClient) -> None:
        """Delete a record while a follower is away, and watch that follower return."""
        world, where = self._world, TopicPartition("rejoined", 0)
        await self._create(client, where.topic, world.brokers[:3], {"min.insync.replicas": "1"})
        await self._until_recovered()
        leader = client.leader_of(Route(*where))
        follower = min(set(world.brokers[:3]) - {leader})
        async with stopped(world, [follower]), Admin(world.cluster.nodes[leader].address) as admin:
            await admin.delete_records({where: 1})
        await world.cluster.until(
            RECOVERY_TIMEOUT_S,
            lambda: (
                ""
                if follower in world.image.topics[where.topic].partitions[0].isr
                else "the replica does not rejoin"
            ),
        )
        broker = world.cluster.nodes[follower].broker
        for replica in partitions_of(broker) if broker else ():
            if replica.topic == where.topic:
                start = replica.log.log_start_offset
                world.findings.require(start == 1, REJOINS_WITHOUT, f"its log starts at {start}")

    def _produce(
        self, topic: str, value: bytes, acks: int = 1, timeout_ms: int = _TIMEOUT_MS
    ) -> Call:
        batch = build_batch([(self._world.loop.outside.machine.wall_ms(), None, value, ())])
        data = [produce.PartitionProduceData(index=0, records=batch)]
        topics = [produce.TopicProduceData(name=topic, partition_data=data)]
        request = produce.ProduceRequest(acks=acks, timeout_ms=timeout_ms, topic_data=topics)
        return Call(Route(topic, 0), request, 9, _produce_error)


def _produce_error(response: produce.ProduceResponse) -> int:
    return response.responses[0].partition_responses[0].error_code
