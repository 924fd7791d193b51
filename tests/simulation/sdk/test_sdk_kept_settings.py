"""Another client's constants and settings keep their meaning here, or cause a warning."""

import pytest
from simulation.sdk_world import simulated

from minikafka_client import (
    EARLIEST,
    LATEST,
    Admin,
    Consumer,
    NewTopic,
    Producer,
    ResourceType,
    Service,
    ShareConsumer,
    TopicPartition,
    blocking,
)
from minikafka_client.options.translation import _warn_of_partitioner

FIRST, SECOND, THIRD = (TopicPartition("t", number) for number in range(3))
QUEUES = {
    "share.coordinator.state.topic.num.partitions": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
}
CONFIG = {"bootstrap.servers": "127.0.0.1:1"}


async def fill(world):
    """Give the first of three partitions the offsets 3 to 9."""
    await world.create([1], [1], [1])
    async with Producer(world.bootstrap) as producer, Admin(world.bootstrap) as admin:
        await producer.send_many("t", [b""] * 10, partition=0)
        await admin.delete_records({FIRST: 3})


@simulated(1)
async def test_assign_takes_only_earliest_as_the_start(world):
    await fill(world)
    async with Consumer(world.bootstrap, group="g", start="latest") as consumer:
        await consumer.commit({FIRST: 5})
        for offset, position in (EARLIEST, 3), (LATEST, 10), (EARLIEST, 3), (-3, 10):
            consumer.assign({FIRST: offset})
            assert await consumer.position(FIRST) == position


@simulated(1)
async def test_another_negative_offset_repeats_an_earlier_reset(world):
    await fill(world)
    async with Consumer(world.bootstrap, start="latest") as consumer:
        consumer.assign({FIRST: EARLIEST})
        consumer.seek_to_start()
        for offset, position in (7, 7), (LATEST, 3), (-1001, 3):
            consumer.assign({FIRST: offset})
            assert await consumer.position(FIRST) == position


@simulated(1, QUEUES)
async def test_groups_are_rewound_to_the_start(world):
    await fill(world)
    async with Admin(world.bootstrap) as admin:
        await admin.alter_group_offsets("g", {("t", 0): EARLIEST, SECOND: 7})
        assert await admin.list_group_offsets("g") == {FIRST: 3, SECOND: 7}
        await admin.alter_share_group_offsets("q", {FIRST: EARLIEST})
    async with ShareConsumer(world.bootstrap, "t", group="q") as jobs:
        assert [job.offset for job in await jobs.next_batch(30_000)] == list(range(3, 10))


@pytest.mark.parametrize("create", [Producer, blocking.Producer])
def test_an_omitted_partitioner_warns_once(create, caplog):
    option, value = "partitioner", "murmur2_random"
    _warn_of_partitioner.cache_clear()
    create("127.0.0.1:1")
    create({"bootstrap_servers": "127.0.0.1:1"})
    create(CONFIG | {option: value})
    Admin(CONFIG)
    Consumer(CONFIG)
    Service(print, CONFIG, "t", group="g")
    ShareConsumer(CONFIG, "t", group="q")
    assert not caplog.messages
    create(CONFIG)
    create(CONFIG)
    (warning,) = caplog.messages
    assert f"omits {option}" in warning
    assert f"{value!r} to keep" in warning


@simulated(1)
async def test_an_anchored_pattern_warns_of_the_names_that_it_only_begins(world, caplog):
    async with Admin(world.bootstrap) as admin:
        for name in "orders", "orders-eu":
            await admin.create_topic(NewTopic(name))
        await admin.list_group_offsets("creates an internal topic")
    async with Consumer(world.bootstrap, pattern="^orders") as consumer:
        assert consumer.subscription == ["orders"]
        assert "omits 1 topic(s), such as orders-eu:" in caplog.text
        for pattern in "orders", "^orders$", "^orders.*", "^__", "^orders-":
            caplog.clear()
            await consumer.subscribe(pattern=pattern)
            assert ("whole name" in caplog.text) == (pattern == "^orders-")


@simulated(1, QUEUES)
async def test_a_queue_warns_when_latest_replaces_its_setting(world, caplog):
    await world.create([1])
    async with Admin(world.bootstrap) as admin:
        for reset, warns in ("latest", False), ("earliest", False), ("latest", True):
            config = {"bootstrap.servers": world.bootstrap, "auto.offset.reset": reset}
            async with ShareConsumer(config, "t", group="q"):
                assert ("has changed share.auto.offset.reset" in caplog.text) == warns
            configs = await admin.describe_configs(ResourceType.GROUP, "q")
            assert configs["share.auto.offset.reset"].value == reset
