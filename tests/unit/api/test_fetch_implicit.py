"""A consumer without a fetch session gets the same bytes whether or not the broker keeps one."""

import asyncio
from random import Random

import pytest
from unit.api.both_ways import Wire, answered_alike

from minikafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from minikafka.protocol.records.metadata.partition_change_record import PartitionChangeRecord

PARTITIONS = 12


class Consumer:
    """Of two topics, on a connection of its own."""

    def __init__(self, both, version=16):
        self.both, self.version = both, version
        self.ids = {t: both.do(lambda c, t=t: c.add_topic(t, PARTITIONS)) for t in ("a", "b" * 200)}
        self.offsets = {(topic, index): 0 for topic in self.ids for index in range(PARTITIONS)}
        self.wire = type("OwnWire", (Wire,), {"connection": Wire.connection()})

    def send(self, keys, **fields):
        topics = []
        for topic, index in keys:
            if not topics or topics[-1].topic != topic:
                topics.append(FetchTopic(topic=topic, topic_id=self.ids[topic]))
            offset = self.offsets.get((topic, index), 0)
            wanted = FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=150)
            topics[-1].partitions.append(wanted)
        request = FetchRequest(topics=topics, min_bytes=1, max_bytes=250, **fields)
        return self.both.send(request, self.version, wire=self.wire)

    def change(self, key, action):
        for way in (self.both.single, self.both.general):
            action(way.cluster)
            way.cluster.services.purgatory.changed(way.cluster.replicas.partition(*key))

    def append(self, key):
        self.change(key, lambda cluster: cluster.append(key[0], 1, index=key[1]))

    def move_leader(self, key, to):
        record = PartitionChangeRecord(topic_id=self.ids[key[0]], partition_id=key[1], leader=to)
        self.change(key, lambda cluster: cluster.replay(record))


@pytest.mark.parametrize("version", [4, 7, 11, 12, 13, 16, 18])
async def test_any_sequence_of_fetches_is_answered_alike(both, version):
    consumer, random = Consumer(both, version), Random(version)
    for turn in range(60):
        keys = list(consumer.offsets)
        key = random.choice(keys)
        consumer.append(random.choice(keys))
        for read in random.sample(keys, 5):
            consumer.offsets[read] = both.general.cluster.replicas.partition(*read).high_watermark
        consumer.offsets[random.choice(keys)] = 0  # a seek, to bytes that were sent before
        keys = keys[turn % len(keys) :] + keys[: turn % len(keys)]  # as librdkafka rotates them
        match turn % 10:
            case 2:
                keys.remove(key)
            case 3:
                keys = [each for each in keys if each[0] == key[0]]
            case 4:
                keys.insert(3, ("a", 99))
            case 5:
                random.shuffle(keys)
            case 6:
                consumer.move_leader(key, to=2)
            case 8:
                keys[keys.index(key) - 1] = key
        assert answered_alike(consumer.send(keys, isolation_level=turn // 25 % 2)).responses
        consumer.move_leader(key, to=1)
    assert both.single.decoded_count == 6, "only those that name a partition twice"


async def test_only_the_partition_that_wakes_a_fetch_is_read(both):
    consumer = Consumer(both)
    answered_alike(consumer.send(consumer.offsets))
    wires = consumer.send(consumer.offsets, max_wait_ms=60_000)
    assert wires[0].data is None
    consumer.append(("a", 7))
    await asyncio.sleep(0)
    partitions = answered_alike(wires).responses[0].partitions
    assert [each.partition_index for each in partitions if each.records] == [7]
    (session,) = both.single.cluster.services.implicit_fetch_sessions.values()
    assert [fetch.index for fetch in session.to_read(False)] == [7]


async def test_a_partition_that_is_no_longer_named_wakes_no_fetch(both):
    consumer = Consumer(both)
    dropped, *others = consumer.offsets
    consumer.send([dropped, *others], max_wait_ms=60_000)
    both.do(lambda cluster: cluster.services.purgatory.expire_all())
    wires = consumer.send(others, max_wait_ms=60_000)
    consumer.append(dropped)
    await asyncio.sleep(0)
    assert wires[0].data is None
    both.do(lambda cluster: cluster.services.purgatory.expire_all())
    assert answered_alike(wires).responses


async def test_the_session_ends_with_its_connection(both):
    consumer, cluster = Consumer(both), both.single.cluster
    consumer.send(consumer.offsets)
    assert cluster.replicas.partition("a", 0).watchers
    consumer.wire.connection.on_lost()
    assert not cluster.replicas.partition("a", 0).watchers
    assert not cluster.services.implicit_fetch_sessions


async def test_an_overlong_name_is_not_kept(both):
    consumer, name = Consumer(both, 12), "x" * 1000
    consumer.ids[name] = consumer.ids["a"]
    response = answered_alike(consumer.send([(name, index) for index in range(20)]))
    assert {each.error_code for each in response.responses[0].partitions} == {3}
    assert not both.single.cluster.services.implicit_fetch_sessions
