"""Records whose new keys are hashed together keep their partitions, order and outcomes."""

import pytest
from harness.sdk.sdk_topics import committed_records, new_topic

from minikafka_client import Admin, BufferFull, NewTopic, Producer, RecordsLost
from minikafka_client.cluster.metadata import TopicChange
from minikafka_client.producer.key_hashes import murmur2

KEYS = [b"customer-%d" % number for number in range(1500)]


def partition_of(key):
    return (murmur2(key) & 0x7FFFFFFF) % 3


async def test_records_keep_their_partitions_and_their_order(shared_broker):
    topics = [await new_topic(shared_broker, 3) for _ in range(2)]
    sent = []
    async with Producer(shared_broker.bootstrap) as producer:

        def send(topic, key, partition=None):
            value = b"%d" % len(sent)
            delivery = producer.send(topic, value, key=key, partition=partition)
            sent.append((topic, partition or partition_of(key), value, delivery))

        for topic in topics:
            await producer.partitions(topic)
        for number, key in enumerate(KEYS):
            send(topics[0], key)
            if number % 100 == 50:
                send(topics[0], key)
            elif number == 100:
                send(topics[0], key, partition=1)
            elif number == 200:
                send(topics[1], key)
    for topic in topics:
        mine = sorted((each for each in sent if each[0] == topic), key=lambda each: each[1])
        stored = await committed_records(shared_broker, topic)
        expected = [(partition, value, (await it).offset) for _, partition, value, it in mine]
        assert [(each.partition, each.value, each.offset) for each in stored] == expected


async def test_records_follow_a_topic_that_is_recreated_with_fewer_partitions(shared_broker):
    topic = await new_topic(shared_broker, 12)
    async with (
        Admin(shared_broker.bootstrap) as admin,
        Producer(shared_broker.bootstrap, delivery_timeout_ms=40_000) as producer,
        Producer(shared_broker.bootstrap) as observer,
    ):
        await producer.partitions(topic)
        await admin.delete_topic(topic)
        await admin.create_topic(NewTopic(topic, 1))
        await observer.partitions(topic)
        for key in KEYS[:100]:
            producer.post(topic, b"", key=key)
        # The new metadata arrives in the same iteration of the event loop.
        info = producer._open().cluster.topics[topic] = observer._open().cluster.topics[topic]
        producer._open()._on_change(TopicChange(topic, info, deleted=False, recreated=True))
        await producer.flush()
    stored = await committed_records(shared_broker, topic)
    assert sorted(each.key for each in stored) == sorted(KEYS[:100])


async def test_the_buffer_stays_bounded(shared_broker):
    topic = await new_topic(shared_broker, 3)
    async with Producer(shared_broker.bootstrap, buffer_bytes=20_000, batch_bytes=1000) as producer:

        def fill():
            for key in KEYS:
                producer.post(topic, bytes(100), key=key)

        await producer.partitions(topic)
        with pytest.raises(BufferFull):
            fill()
        assert producer.metrics()["buffer-used-bytes"] <= 20_000 + 3 * 1000
        await producer.flush()
        assert producer.metrics()["buffer-used-bytes"] == 0


async def test_closing_at_once_reports_every_record(shared_broker):
    topic = await new_topic(shared_broker, 3)
    async with Producer(shared_broker.bootstrap) as producer:
        await producer.partitions(topic)
        for key in KEYS[:100]:
            producer.post(topic, b"", key=key)
        with pytest.raises(RecordsLost, match="100 "):
            await producer.close(0)


async def test_a_transaction_includes_exactly_its_own_records(shared_broker):
    topic = await new_topic(shared_broker, 3)
    async with Producer(shared_broker.bootstrap, transactional_id=topic) as producer:
        await producer.partitions(topic)
        for keys, end in (
            (KEYS[:100], producer.abort_transaction),
            (KEYS[100:200], producer.commit_transaction),
        ):
            await producer.begin_transaction()
            for key in keys:
                producer.post(topic, b"", key=key)
            await end()
    stored = await committed_records(shared_broker, topic)
    assert sorted(each.key for each in stored) == sorted(KEYS[100:200])
