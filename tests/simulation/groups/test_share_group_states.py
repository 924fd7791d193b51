"""Share group state across coordinators on three simulated nodes, and the internal topics of
streams groups.
"""

import asyncio

from simulation.security.rights.stage import simulated

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import alter_share_group_offsets as alter
from minikafka.protocol.messages import delete_share_group_offsets as delete
from minikafka.protocol.messages import describe_share_group_offsets as describe
from minikafka.protocol.messages import streams_group_heartbeat as streams
from minikafka.protocol.messages.delete_groups import DeleteGroupsRequest
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from minikafka.sim.node import PORT
from minikafka_client import Admin, NewTopic, Producer
from minikafka_client.admin.types import TopicPartition

SETTINGS = {
    "offsets.topic.replication.factor": "3",
    "share.coordinator.state.topic.num.partitions": "3",
    "group.share.assignment.interval.ms": "0",
    "group.streams.initial.rebalance.delay.ms": "0",
}


class Operator:
    """A client that sends requests to the current coordinator of the group `g`."""

    def __init__(self, stage):
        self.stage = stage
        self.epoch = 0
        self.partitions = []

    @property
    def host(self):
        return next(name for name, node in self.stage.nodes.items() if node.is_serving)

    async def coordinator(self):
        client = await self.stage.connect(host=self.host)
        for _ in range(100):
            found = (await client.ask(FindCoordinatorRequest(coordinator_keys=["g"]))).coordinators
            await asyncio.sleep(0.5)
            if not found[0].error_code:
                return found[0].host
        raise AssertionError("no coordinator")

    async def ask(self, request):
        return await (await self.stage.connect(host=await self.coordinator())).ask(request)

    async def beat(self, epoch=None):
        epoch = self.epoch if epoch is None else epoch
        response = await self.ask(
            ShareGroupHeartbeatRequest(
                group_id="g", member_id="m", member_epoch=epoch, subscribed_topic_names=["t"]
            )
        )
        assert not response.error_code, response
        self.epoch = max(response.member_epoch, 0)
        assigned = response.assignment.topic_partitions if response.assignment else []
        self.partitions = [index for each in assigned for index in each.partitions]

    async def work(self):
        for _ in range(4):
            await self.beat()

    async def offsets(self, partitions=None):
        """Return (start offset, lag) for each partition."""
        topic = describe.DescribeShareGroupOffsetsRequestTopic(
            topic_name="t", partitions=partitions
        )
        group = describe.DescribeShareGroupOffsetsRequestGroup(
            group_id="g", topics=None if partitions is None else [topic]
        )
        (found,) = (
            await self.ask(describe.DescribeShareGroupOffsetsRequest(groups=[group]))
        ).groups
        answers = [each for topic in found.topics for each in topic.partitions]
        assert not any(each.error_code for each in (found, *answers))
        return {each.partition_index: (each.start_offset, each.lag) for each in answers}

    async def alter(self, offsets):
        partitions = [
            alter.AlterShareGroupOffsetsRequestPartition(partition_index=index, start_offset=offset)
            for index, offset in offsets.items()
        ]
        topic = alter.AlterShareGroupOffsetsRequestTopic(topic_name="t", partitions=partitions)
        answer = await self.ask(alter.AlterShareGroupOffsetsRequest(group_id="g", topics=[topic]))
        return answer.error_code or [each.error_code for each in answer.responses[0].partitions]

    async def forget(self):
        topics = [delete.DeleteShareGroupOffsetsRequestTopic(topic_name="t")]
        answer = await self.ask(delete.DeleteShareGroupOffsetsRequest(group_id="g", topics=topics))
        return answer.error_code or answer.responses[0].error_code

    async def delete_group(self):
        return (await self.ask(DeleteGroupsRequest(groups_names=["g"]))).results[0].error_code


async def with_topic(stage):
    """Create the topic `t` with three partitions of ten records each, and return an operator."""
    async with Admin(f"b1:{PORT}") as admin, Producer(f"b1:{PORT}") as producer:
        await admin.create_topic(NewTopic("t", partitions=3, replication_factor=3))
        for number in range(30):
            await producer.send("t", b"job", partition=number % 3)
    return Operator(stage)


@simulated("3", SETTINGS)
async def test_alter_and_delete_share_group_offsets_and_group(stage):
    operator = await with_topic(stage)
    assert await operator.alter({0: 2, 1: 10, 7: 0}) == [
        ErrorCode.NONE,
        ErrorCode.NONE,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ]
    assert await operator.offsets() == {0: (2, 8), 1: (10, 0)}
    async with Admin(f"b1:{PORT}") as admin:
        await admin.delete_records({TopicPartition("t", 0): 6})
    assert await operator.offsets([0, 7]) == {0: (2, 4), 7: (-1, -1)}, (
        "deleted records do not count as lag"
    )
    await operator.work()
    assert operator.partitions == [0, 1, 2]
    assert (await operator.offsets())[2] == (-1, -1), (
        "an original partition starts where the config says"
    )
    refusals = await operator.alter({0: 0}), await operator.forget(), await operator.delete_group()
    assert refusals == (ErrorCode.NON_EMPTY_GROUP,) * 3
    await operator.beat(-1)
    assert [await operator.forget(), await operator.forget()] == [
        ErrorCode.NONE,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ]
    assert (await operator.offsets(), await operator.offsets([1])) == ({}, {1: (-1, -1)})
    assert await operator.alter({1: 4}) == [ErrorCode.NONE]
    assert [await operator.delete_group(), await operator.delete_group()] == [
        ErrorCode.NONE,
        ErrorCode.GROUP_ID_NOT_FOUND,
    ]
    assert await operator.offsets([1]) == {1: (-1, -1)}


@simulated("3", SETTINGS)
async def test_added_partition_starts_at_its_first_record(stage):
    """This holds even if the partition was added while the group was empty (KAFKA-20742)."""
    operator = await with_topic(stage)
    await operator.work()
    await operator.beat(-1)
    async with Admin(f"b1:{PORT}") as admin:
        await admin.create_partitions("t", 4)
    async with Producer(f"b1:{PORT}") as producer:
        await producer.send("t", b"job", partition=3)
    await operator.work()
    assert await operator.offsets([2, 3]) == {2: (-1, -1), 3: (0, 1)}


@simulated("3", SETTINGS | {"share.coordinator.state.topic.min.isr": "3"})
async def test_new_coordinator_finishes_pending_initialization(stage):
    operator = await with_topic(stage)
    coordinator = await operator.coordinator()
    bystander = next(name for name in stage.nodes if name != coordinator)
    # Without this broker, the state topic is below min.insync.replicas.
    stage.nodes[bystander].crash(power=False)
    await asyncio.sleep(15)
    await operator.work()
    assert operator.partitions == []
    stage.nodes[coordinator].crash(power=False)
    await stage.start(bystander, coordinator)
    await asyncio.sleep(15)
    await operator.work()
    await operator.work()
    assert operator.partitions == [0, 1, 2]


@simulated("3", SETTINGS)
async def test_streams_internal_topics_are_created_or_failure_is_reported(stage):
    operator = await with_topic(stage)
    compacted = [streams.KeyValue(key="cleanup.policy", value="compact")]
    changelogs = [
        streams.TopicInfo(name="log", replication_factor=2, topic_configs=compacted),
        streams.TopicInfo(name="wide", replication_factor=4),
    ]
    subtopology = streams.Subtopology(source_topics=["t"], state_changelog_topics=changelogs)
    joining = streams.StreamsGroupHeartbeatRequest(
        group_id="g",
        member_id="m",
        rebalance_timeout_ms=1000,
        topology=streams.Topology(subtopologies=[subtopology]),
        **{f"{role}_tasks": [] for role in ("active", "standby", "warmup")},
    )
    await operator.ask(joining)
    text = (await operator.ask(joining)).status[-1].status_detail
    assert text.startswith("Internal topics are missing: wide; Creation failed: wide (Unable to")
    image = stage.image()
    assert [len(each.replicas) for each in image.topics["log"].partitions.values()] == [2, 2, 2]
    assert image.topic_configs("log") == {"cleanup.policy": "compact"}
