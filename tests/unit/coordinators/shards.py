"""Test helpers that run group coordinator shards on real `__consumer_offsets` logs."""

import asyncio
from pathlib import Path
from random import Random
from typing import Any, cast
from uuid import UUID

from harness.waiting import TIMEOUT_S

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from minikafka.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from minikafka.protocol.messages.offset_fetch import OffsetFetchRequestGroup
from minikafka.runtime.clock import AgeClock, WallClock
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.slices import run_to_completion
from minikafka.server.coordinators.group.classic import joining
from minikafka.server.coordinators.group.classic.member import Client
from minikafka.server.coordinators.group.coordinator_shard import GroupCoordinatorShard
from minikafka.server.coordinators.group.offsets import commits, fetches
from minikafka.server.coordinators.runtime.coordinator_context import CoordinatorContext
from minikafka.server.coordinators.runtime.interfaces import BrokerParts, CoordinatorConfig
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.metadata.image import MetadataImage
from minikafka.server.metadata.topic_image import PartitionImage
from minikafka.server.replication.appending import RecordAppender
from minikafka.server.replication.partition import Partition
from minikafka.server.replication.purgatory import Purgatory
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.topic import TopicSettings

ME, OTHER = 1, 2


class RecordingWaiter:
    """A `Waiter` that stores its response or error."""

    def __init__(self) -> None:
        self.response: Any = None
        self.error: ErrorCode | None = None
        self.answered = asyncio.Event()

    def answer(self, response: Any) -> None:
        self.response = response
        self.answered.set()

    def fail(self, error: KafkaError) -> None:
        self.error = error.code
        self.answered.set()

    async def wait(self) -> None:
        async with asyncio.timeout(TIMEOUT_S):
            await self.answered.wait()


class ShardEnvironment:
    """One partition of `__consumer_offsets` with a real log, on which tests can create shards."""

    def __init__(self, directory: Path, index: int = 0, **settings: str) -> None:
        self.settings = BrokerSettings.parse(
            {
                "node.id": "1",
                "process.roles": "broker,controller",
                "controller.listener.names": "CONTROLLER",
                "controller.quorum.voters": "1@127.0.0.1:9093",
                "listeners": "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093",
                "log.flush.interval.messages": str(2**63 - 1),  # No flusher runs here.
            }
            | {key.replace("_", "."): value for key, value in settings.items()}
        )
        self.log = PartitionLog.open(
            LocalDisk(),
            str(directory / f"__consumer_offsets-{index}"),
            topic="__consumer_offsets",
            partition=index,
            settings=TopicSettings.resolve({"cleanup.policy": "compact"}, self.settings),
            wall_ms=0,
            clean=True,
            producer_expiration_ms=86_400_000,
        )
        self.partition = Partition(ME, "__consumer_offsets", UUID(int=7), index, self.log)
        self.partition.flush_soon = lambda _: None
        self.lead([ME])
        self.loop = asyncio.get_running_loop()
        self.purgatory = Purgatory(self.loop)
        self.wall_clock = WallClock()
        self.failures: list[OSError] = []
        image, replicas = MetadataImage(), cast("Any", self)
        self.broker = BrokerParts(
            image=image,
            replicas=replicas,
            appender=RecordAppender(
                replicas=replicas,
                purgatory=self.purgatory,
                image=image,
                wall_clock=self.wall_clock,
            ),
            purgatory=self.purgatory,
            loop=self.loop,
            wall_clock=self.wall_clock,
            age_clock=AgeClock(self.loop, self.wall_clock),
        )
        self.config = CoordinatorConfig(
            write_timeout_ms=50, codec=0, expiration_interval_ms=3_600_000
        )

    def lead(self, isr: list[int], epoch: int = 0) -> None:
        self.partition.apply(
            PartitionImage(
                replicas=isr, isr=isr, leader=ME, leader_epoch=epoch, partition_epoch=epoch
            )
        )

    def shard(self) -> CoordinatorContext[GroupCoordinatorShard]:
        """Create a shard and run its first loading step."""
        made = CoordinatorContext("test", self.partition, self.make_shard, self.broker, self.config)
        run_to_completion(made.load_piece())
        return made

    def make_shard(self) -> GroupCoordinatorShard:
        return GroupCoordinatorShard(self.settings, Random(1), self.broker.image)

    def storage_failed(self, partition: Any, error: OSError) -> None:
        self.failures.append(error)


def commit(
    shard: CoordinatorContext[GroupCoordinatorShard],
    offset: int,
    partitions: int = 1,
    metadata: str = "",
    group_id: str = "g",
) -> RecordingWaiter:
    request = OffsetCommitRequest(
        group_id=group_id,
        topics=[
            OffsetCommitRequestTopic(
                name="t",
                partitions=[
                    OffsetCommitRequestPartition(
                        partition_index=index, committed_offset=offset, committed_metadata=metadata
                    )
                    for index in range(partitions)
                ],
            )
        ],
    )
    waiter = RecordingWaiter()
    shard.write(
        waiter,
        lambda groups, decision, now: commits.commit(
            groups.state, request, 9, waiter, decision, now
        ),
    )
    return waiter


def join(shard: CoordinatorContext[GroupCoordinatorShard], group_id: str) -> RecordingWaiter:
    """Send the JoinGroup of a new group's first member, which waits for the initial delay."""
    request = JoinGroupRequest(
        group_id=group_id,
        session_timeout_ms=10_000,
        protocol_type="consumer",
        protocols=[JoinGroupRequestProtocol(name="range", metadata=b"")],
    )
    waiter, client = RecordingWaiter(), Client("c", "/127.0.0.1", 3)
    shard.write(
        waiter,
        lambda groups, decision, now: joining.join(
            groups.state, request, client, waiter, decision, now
        ),
    )
    return waiter


def fetch(shard: CoordinatorContext[GroupCoordinatorShard]) -> RecordingWaiter:
    waiter = RecordingWaiter()
    wanted = OffsetFetchRequestGroup(group_id="g", topics=None)
    shard.read(waiter, lambda groups: fetches.fetch(groups.state, wanted, require_stable=False))
    return waiter


def committed(waiter: RecordingWaiter) -> list[int]:
    return [
        partition.committed_offset
        for topic in waiter.response.topics
        for partition in topic.partitions
    ]
