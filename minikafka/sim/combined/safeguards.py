"""Meets the situations in which a node's defaults keep what Apache Kafka's would lose.

Most of these losses are allowed, but only on nodes that emulate Kafka. The other rules of
docs/reference/emulating-kafka.md are checked throughout a run: flushing by `World` and the
partition checker, and old timestamps by `audit`.
"""

import asyncio
from contextlib import closing
from typing import Final

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages import produce
from minikafka.records.builder import build_batch
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S
from minikafka.sim.combined.file_actions import stopped
from minikafka.sim.combined.world import World
from minikafka.sim.runner import Part
from minikafka.sim.transactions.client import Call, ProtocolClient, Route
from minikafka_client import Admin, NewTopic, ResourceType, ShareConsumer, TopicPartition

PART: Final = "safeguards"
CHECK_MS: Final = 300
"""The interval at which brokers look for expired offsets and producers."""
REPLICATED: Final = "a new topic has a replica on up to three brokers, and needs two of three"
REMEMBERED: Final = "a producer that has just written survives the next expiry check"
LETTER_WAITS: Final = "a dead letter waits for a topic that is created late"
OFFSETS_KEPT: Final = "a paused group keeps an offset until the log's start has passed it"
OFFSETS_EXPIRE: Final = "a paused group loses an offset that the log's start has passed"
MOVES_FREELY: Final = "a partition with one replica takes records while it is moved"
STOPS_CLEANLY: Final = "a partition's only replica refuses no record that it has stored"
BRANCHES: Final = (
    "retry with an old timestamp recognized",
    *(
        f"{each} {end}"
        for each in ("late dead letter", "paused offset")
        for end in ("kept", "lost")
    ),
)
_TOPIC: Final = "archive"
_WEEKLY: Final = TopicPartition("weekly", 0)
_SINGLE: Final = TopicPartition("single", 0)
_DEAD_LETTERS: Final = f"dlq.{_TOPIC}"
_WORKERS: Final = "archivists"
_PAUSE_S: Final = 8 * 86_400
_RETRY_COUNT: Final = 3


class Safeguards(Part):
    """A late part of a run. It does nothing unless the run has the part `PART`."""

    def __init__(self, world: World) -> None:
        self._world = world

    async def check(self) -> None:
        world = self._world
        # After a part has turned the checkers off, `world.image` is stale.
        if PART in world.parts and world.loop.watch is not None:
            task = world.loop.machine(PART).start(self._use_a_new_topic)
            await world.cluster.within(2 * RECOVERY_TIMEOUT_S, [task], f"the {PART} do not finish")

    async def _use_a_new_topic(self) -> None:
        async with Admin(self._world.cluster.bootstrap) as admin:
            topic = NewTopic(_TOPIC, 1, configs={"retention.ms": "-1"})
            await admin.create_topic(topic, if_not_exists=True)
            self._check_replication()
            with closing(ProtocolClient(self._world.cluster, "importer")) as client:
                for sequence in range(_RETRY_COUNT):
                    await self._retry_an_old_record(client, sequence)
            await self._reject_a_job_too_early(admin)
            await self._pause_a_group(admin)
            await self._use_a_single_replica(admin)

    def _check_replication(self) -> None:
        """Check a new topic. Three voters that do not emulate Kafka have no settings for this."""
        world = self._world
        count = len(world.image.topics[_TOPIC].partitions[0].replicas)
        minimum = world.cluster.partitions.min_isr(world.image, _TOPIC)
        is_safe = count == min(3, len(world.brokers)) and (
            minimum == min(2, count) or "change min ISR" in world.parts
        )
        world.findings.require(is_safe, REPLICATED, f"{_TOPIC} needs {minimum} of {count} replicas")

    async def _retry_an_old_record(self, client: ProtocolClient, sequence: int) -> None:
        """Send a batch twice, so soon that at most one expiry check lies between the two."""
        world, now = self._world, asyncio.get_running_loop().time
        batch = build_batch(
            [(0, None, b"job", ())], producer_id=10**9, producer_epoch=0, base_sequence=sequence
        )
        call = _produce(_TOPIC, batch)
        began, first = now(), _result(await client.call(call)).base_offset
        await asyncio.sleep(0.6 * CHECK_MS / 1000)
        second = _result(await client.call(call)).base_offset
        if now() - began < 0.9 * CHECK_MS / 1000:
            world.findings.require(first == second, REMEMBERED, f"{first} is repeated at {second}")
            world.findings.reach("retry with an old timestamp recognized")

    async def _reject_a_job_too_early(self, admin: Admin) -> None:
        world, configs = self._world, {"errors.deadletterqueue.topic.name": _DEAD_LETTERS}
        await admin.alter_configs(ResourceType.GROUP, _WORKERS, configs)
        async with ShareConsumer(
            world.cluster.bootstrap, _TOPIC, group=_WORKERS, max_records=1
        ) as worker:
            worker.reject((await worker.next_batch())[0])
            await worker.commit()
            await asyncio.sleep(0.1)
            enabled = {"errors.deadletterqueue.group.enable": "true"}
            await admin.create_topic(NewTopic(_DEAD_LETTERS, 1, 1, enabled), if_not_exists=True)
            log = world.cluster.partitions.log((world.image.topics[_DEAD_LETTERS].topic_id, 0))
            deadline = world.loop.now + (0.5 if world.emulates_kafka else RECOVERY_TIMEOUT_S)
            while not log.end_offset and world.loop.now < deadline:  # noqa: ASYNC110  # The time is virtual.
                await asyncio.sleep(0.1)
        self._judge("late dead letter", LETTER_WAITS, is_kept=log.end_offset > 0)

    async def _pause_a_group(self, admin: Admin) -> None:
        """Pause two groups on a topic with the default retention. One is behind the log's start."""
        world = self._world
        await admin.create_topic(NewTopic(_WEEKLY.topic, 1), if_not_exists=True)
        with closing(ProtocolClient(world.cluster, "reports")) as client:
            await client.call(_produce(_WEEKLY.topic, build_batch([(-1, None, b"report", ())])))
        start = (await admin.delete_records({_WEEKLY: -1}))[_WEEKLY]
        await admin.alter_group_offsets("paused", {_WEEKLY: start})
        await admin.alter_group_offsets("overtaken", {_WEEKLY: start - 1})
        world.log_event(f"{_PAUSE_S} s pass on the clocks of all nodes")
        for node in world.cluster.nodes.values():
            node.machine.wall_offset_s += _PAUSE_S
        await asyncio.sleep(2 * CHECK_MS / 1000)
        deadline = world.loop.now + RECOVERY_TIMEOUT_S / 2
        while await admin.list_group_offsets("overtaken"):
            world.findings.require(world.loop.now < deadline, OFFSETS_EXPIRE, f"{start - 1} stays")
            await asyncio.sleep(CHECK_MS / 1000)
        is_kept = await admin.list_group_offsets("paused") == {_WEEKLY: start}
        self._judge("paused offset", OFFSETS_KEPT, is_kept=is_kept)

    async def _use_a_single_replica(self, admin: Admin) -> None:
        """Restart and move a partition's only replica, while a producer writes to it."""
        world, source, target = self._world, self._world.brokers[0], self._world.brokers[-1]
        topic = NewTopic(_SINGLE.topic, assignments={0: [source]})
        await admin.create_topic(topic, if_not_exists=True)
        writer = world.loop.create_task(self._write_to_the_single_replica(source))
        await asyncio.sleep(0.1)
        async with stopped(world, [source]):
            pass
        await world.cluster.until(RECOVERY_TIMEOUT_S, world.describe_unrecovered)
        await admin.alter_partition_reassignments({_SINGLE: [target]})
        await asyncio.sleep(0.1)
        writer.cancel()

    async def _write_to_the_single_replica(self, node_id: int) -> None:
        world, batch = self._world, build_batch([(-1, None, b"order", ())])
        with closing(ProtocolClient(world.cluster, "orders")) as client:
            next_offset = 0
            while True:
                try:
                    response = await client.call_at(node_id, _produce(_SINGLE.topic, batch))
                except KafkaError as error:
                    is_held_up = error.code is ErrorCode.NOT_ENOUGH_REPLICAS
                    world.findings.require(not is_held_up, MOVES_FREELY, str(error))
                    client.unanswered += error.code is ErrorCode.REQUEST_TIMED_OUT
                    await asyncio.sleep(0.02)
                    continue
                # A request without an answer may have been stored, but a refused one was not.
                offset = _result(response).base_offset
                is_expected = offset <= next_offset + client.unanswered
                world.findings.require(is_expected, STOPS_CLEANLY, f"{offset} follows a refusal")
                next_offset, client.unanswered = offset + 1, 0

    def _judge(self, subject: str, guarantee: str, *, is_kept: bool) -> None:
        self._world.judge_safeguard(subject, guarantee, is_kept=is_kept)


def _produce(topic: str, batch: bytes) -> Call:
    data = [produce.PartitionProduceData(index=0, records=batch)]
    topics = [produce.TopicProduceData(name=topic, partition_data=data)]
    request = produce.ProduceRequest(acks=-1, timeout_ms=500, topic_data=topics)
    return Call(Route(topic, 0), request, 9, lambda response: _result(response).error_code)


def _result(response: produce.ProduceResponse) -> produce.PartitionProduceResponse:
    return response.responses[0].partition_responses[0]
