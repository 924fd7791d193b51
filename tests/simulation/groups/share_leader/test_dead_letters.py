"""The broker writes dead letters for share groups (KIP-1191), and retries temporary failures."""

import asyncio
import logging

import pytest
from harness.protocol.share_worker import ACCEPT, REJECT, RELEASE, SETTINGS, Queue, queue_scenario
from harness.waiting import eventually
from simulation.security.rights.stage import acl, simulated

from minikafka.operations.dead_letters.formats import parse_dead_letter
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import (
    initialize_share_group_state,
    produce,
    read_share_group_state,
)
from minikafka.records.batch import HEADER_BYTES, rewrite_crc
from minikafka.records.builder import build_batch
from minikafka.records.compression import Codec
from minikafka.runtime.clock import WallClock
from minikafka.server.security.authorizer.permissions import Permission
from minikafka.sim.node import PORT
from minikafka_client import Admin, BrokerError, Consumer, NewTopic, Producer, ResourceType

NAME = "errors.deadletterqueue.topic.name"
COPY = "errors.deadletterqueue.copy.record.enable"
ENABLE = "errors.deadletterqueue.group.enable"
REJECTED, EXHAUSTED = "Offset rejected by client.", "Offset delivery count exceeded the threshold."
ARCHIVING = 3
REPLICATED = {
    "share.coordinator.state.topic.replication.factor": "3",
    "share.coordinator.state.topic.min.isr": "2",
}


async def name_topic(queue, topic=None, *, copy=False, configs=None, **options):
    """Give the group a dead-letter topic, which is created unless its name is given."""
    async with Admin(queue.bootstrap) as admin:
        if topic is None:
            topic, configs = f"dlq.{queue.name}", {ENABLE: "true", **(configs or {})}
            await admin.create_topic(NewTopic(topic, configs=configs, **options))
        own = {NAME: topic, COPY: str(copy)}
        await admin.alter_configs(ResourceType.GROUP, queue.name, own)
    await queue.configure()


async def letters(queue):
    """Return (source offset, delivery count, message, value) for each dead letter."""
    async with Consumer(queue.bootstrap, f"dlq.{queue.name}", start="earliest") as consumer:
        found = [(dict(each.headers), each.value) async for each in consumer.records(1500)]
    return [
        (
            int(headers["__dlq.errors.offset"]),
            int(headers["__dlq.errors.delivery.count"]),
            headers["__dlq.errors.message"].decode(),
            value,
        )
        for headers, value in found
    ]


async def until_finished(queue, count):
    await eventually(queue.finished, lambda finished: finished == count, timeout_s=100)


async def fill_the_window(queue):
    """Add enough records that those before them no longer wait for an unusable topic."""
    await queue.put(2000)


async def reject_all(queue, count):
    worker = await queue.worker()
    assert await worker.take() == [(0, count - 1, 1)]
    assert await worker.acknowledge((0, count - 1, REJECT)) == ErrorCode.NONE
    return worker


@pytest.mark.parametrize("end", ["release", "timeout", "close", "disconnect", "reject"])
@queue_scenario()
async def test_every_end_of_the_last_delivery_makes_a_dead_letter(queue, world, end):
    await queue.create(delivery_count_limit=2, record_lock_duration_ms=2000)
    await name_topic(queue)
    await queue.put(1)
    worker = await queue.worker()
    await worker.take()
    await worker.acknowledge((0, 0, RELEASE))
    assert await worker.take() == [(0, 0, 2)]
    if end in ("release", "reject"):
        await worker.acknowledge((0, 0, RELEASE if end == "release" else REJECT))
    elif end == "close":
        await worker.acknowledge(share_session_epoch=-1)
    elif end == "disconnect":
        worker.channel.close()
    await until_finished(queue, 1)
    assert await letters(queue) == [(0, 2, REJECTED if end == "reject" else EXHAUSTED, None)]


@queue_scenario()
async def test_a_compressed_batch_is_copied_only_if_it_fits_when_decompressed(queue, world):
    await queue.create()
    await name_topic(queue, copy=True, configs={"max.message.bytes": "5000"})
    async with Producer(queue.bootstrap, compression="gzip") as producer:
        await producer.partitions(queue.name)
        for size in (100, 3000):
            await producer.send_many(queue.name, [bytes(size)] * 2)
    await reject_all(queue, 4)
    await until_finished(queue, 4)
    assert [each[3] for each in await letters(queue)] == [bytes(100), bytes(100), None, None]


@queue_scenario(simulated="1", settings={"minikafka.trust.compressed.batches": "true"})
async def test_a_batch_that_cannot_be_decompressed_gets_dead_letters_without_copies(queue, world):
    await queue.create()
    await name_topic(queue, copy=True)
    batch = bytearray(build_batch([(WallClock().now_ms(), None, b"job", ())], codec=Codec.GZIP))
    batch[HEADER_BYTES:] = bytes(len(batch) - HEADER_BYTES)
    rewrite_crc(memoryview(batch))
    data = [produce.PartitionProduceData(records=bytes(batch))]
    topic = produce.TopicProduceData(topic_id=queue.topic_id, partition_data=data)
    await queue.ask(produce.ProduceRequest(acks=1, topic_data=[topic]))
    await reject_all(queue, 1)
    await until_finished(queue, 1)
    assert await letters(queue) == [(0, 1, REJECTED, None)]


@pytest.mark.parametrize("leader", [1, 2], ids=["the topic's limit", "its leader's limit"])
@queue_scenario(simulated="1+3", settings=REPLICATED)
async def test_a_copy_has_the_records_headers_unless_only_they_do_not_fit(queue, world, leader):
    await queue.create(NewTopic(queue.name, assignments={0: [1]}))
    limit = {"max.message.bytes": "2000"} if leader == 1 else {}
    await name_topic(queue, copy=True, configs=limit, assignments={0: [leader]})
    await world.admin.alter_configs(ResourceType.BROKER, 2, {"message.max.bytes": "2000"})
    own = (("tenant", b"a"), ("tenant", None), ("dead-letter.topic", b"earlier"))
    async with Producer(queue.bootstrap) as producer:
        await producer.send(queue.name, b"0", headers=[("__dlq.errors.offset", b"9"), *own])
        await producer.send(queue.name, b"1", key=b"k", headers={"large": bytes(1850)})
    await reject_all(queue, 2)
    await until_finished(queue, 2)
    async with Consumer(queue.bootstrap, f"dlq.{queue.name}", start="earliest") as consumer:
        whole, cut = [each async for each in consumer.records(1500)]
    assert (whole.value, tuple(whole.headers[:-6])) == (b"0", own)
    assert (cut.key, cut.value, len(cut.headers)) == (b"k", b"1", 6)
    letter = parse_dead_letter(whole)
    assert (letter.is_from_broker, letter.origin.offset, letter.headers) == (True, 0, own)
    failed_again = whole._replace(headers=(*whole.headers[3:], own[2]))
    assert parse_dead_letter(failed_again).origin.topic == "earlier"


@pytest.mark.parametrize(
    ("topic", "remedy"),
    [("dead", "begins with 'dlq.'"), ("dlq.x", ENABLE), ("dlq.a b", "another name")],
)
@queue_scenario(simulated="1")
async def test_naming_an_unusable_topic_is_refused(queue, world, topic, remedy):
    await queue.create()
    await world.admin.create_topic(NewTopic("dlq.x"))
    with pytest.raises(BrokerError, match=remedy) as caught:
        await name_topic(queue, topic)
    assert caught.value.code == ErrorCode.INVALID_CONFIG


@queue_scenario(simulated="1", settings={"minikafka.emulate.kafka": "true"})
async def test_an_emulating_node_stores_any_name(queue, world):
    await queue.create()
    await name_topic(queue, "dead")
    assert (await world.admin.describe_configs(ResourceType.GROUP, queue.name))[
        NAME
    ].value == "dead"


@queue_scenario(simulated="1")
async def test_an_unchanged_name_blocks_no_other_change(queue, world):
    await queue.create()
    await name_topic(queue, "dlq.x")
    await world.admin.create_topic(NewTopic("dlq.x"))
    await name_topic(queue, "dlq.x", copy=True)
    assert (await world.admin.describe_configs(ResourceType.GROUP, queue.name))[
        COPY
    ].value == "true"


@queue_scenario()
async def test_a_group_may_receive_its_own_dead_letters(queue, world):
    queue.name = f"dlq.{queue.name}"
    await queue.create(NewTopic(queue.name, 1, configs={ENABLE: "true"}))
    await name_topic(queue, queue.name)
    await queue.put(1)
    assert await (await reject_all(queue, 1)).take() == [(1, 1, 1)]


@queue_scenario(simulated="1")
async def test_a_compacted_topic_refuses_only_the_dead_letters_without_a_key(queue, world, caplog):
    await queue.create()
    await name_topic(queue, copy=True, configs={"cleanup.policy": "compact"})
    async with Producer(queue.bootstrap) as producer:
        for key in (b"a", None, None, b"d"):
            await producer.send(queue.name, b"job", key=key)
    await reject_all(queue, 4)
    await fill_the_window(queue)
    await until_finished(queue, 4)
    assert [each[0] for each in await letters(queue)] == [0, 3]
    assert "offsets 1 to 2: archived without a dead letter" in caplog.text


@pytest.mark.parametrize(
    ("topic", "advice"),
    [("dead", "begins with 'dlq.'"), ("dlq.missing", "create it")],
)
@queue_scenario(simulated="1+3")  # Its controller does not know the brokers' prefix.
async def test_an_unusable_topic_is_logged_and_blocks_nothing(queue, world, caplog, topic, advice):
    await queue.create()
    await name_topic(queue, topic)
    await queue.put(3)
    await reject_all(queue, 3)
    await asyncio.sleep(5)
    (delayed,) = (each for each in caplog.messages if "will be retried" in each)
    assert advice in delayed
    await fill_the_window(queue)
    await until_finished(queue, 3)
    (logged,) = (each for each in caplog.records if each.levelno == logging.ERROR)
    assert "offsets 0 to 2: archived without a dead letter" in logged.getMessage()
    assert advice in logged.getMessage()


@queue_scenario(simulated="1")
async def test_deleted_records_get_a_dead_letter_only_if_a_worker_holds_them(queue, world):
    await queue.create()
    await name_topic(queue, copy=True)
    await queue.put(2, 2, 1)
    worker = await queue.worker()
    assert await worker.take(max_records=2) == [(0, 1, 1)]
    await world.admin.delete_records({world.first: 4})
    assert await worker.take() == [(4, 4, 1)]
    await worker.acknowledge((0, 0, RELEASE), (1, 1, REJECT), (4, 4, ACCEPT))
    assert await worker.fetch() == []
    await until_finished(queue, 5)
    assert await letters(queue) == [(1, 1, REJECTED, None)]


@queue_scenario(simulated="1")
async def test_stored_archiving_records_are_not_delivered_at_share_version_1(queue, world):
    await queue.create()
    await name_topic(queue)
    await queue.put(2)
    assert await queue.store(0, (0, 0, ARCHIVING, 1)) == ErrorCode.NONE
    await world.admin.update_features({"share.version": 1}, downgrade=True)
    worker = await queue.worker()
    assert await worker.take() == [(1, 1, 1)]
    await worker.acknowledge((1, 1, REJECT))
    await until_finished(queue, 2)
    assert await letters(queue) == [(0, 1, REJECTED, None)]


async def reject_during_an_outage(queue, world):
    """Fill the window with rejected records while the dead-letter topic's only broker is down."""
    await queue.create(NewTopic(queue.name, assignments={0: [1]}), partition_max_record_locks=100)
    await name_topic(queue, copy=True, assignments={0: [3]})
    await queue.put(100, 1)
    world.nodes[2].crash(power=True)
    await asyncio.sleep(20)
    worker = await reject_all(queue, 100)
    await asyncio.sleep(70)  # Apache Kafka gives up sooner.
    assert (await queue.finished(), await worker.fetch()) == (0, [])
    return worker


@queue_scenario(simulated="1+3", settings=REPLICATED)
async def test_dead_letters_outlast_an_outage_and_their_workers(queue, world, caplog):
    (await reject_during_an_outage(queue, world)).channel.close()
    assert caplog.text.count("100 dead letter(s) cannot be written") == 2
    await world.admin.delete_records({world.first: 50})
    world.nodes[2].start()
    await until_finished(queue, 100)
    assert await letters(queue) == [
        (n, 1, REJECTED, b"job" if n >= 50 else None) for n in range(100)
    ]


@queue_scenario(simulated="1+3", settings=REPLICATED)
async def test_removing_the_topic_name_ends_the_retries_and_wakes_workers(queue, world, caplog):
    worker = await reject_during_an_outage(queue, world)
    waiting = asyncio.ensure_future(worker.fetch(max_wait_ms=30_000))
    await name_topic(queue, "")
    async with asyncio.timeout(5):
        assert await waiting == [(100, 100, 1)]
    assert "pending dead letter(s) are discarded" in caplog.text


@queue_scenario(simulated="1+3", settings=REPLICATED)
async def test_a_lower_size_limit_of_the_topics_leader_loses_no_dead_letter(queue, world):
    await queue.create(NewTopic(queue.name, assignments={0: [1]}))
    await name_topic(queue, copy=True, assignments={0: [2]})
    await world.admin.alter_configs(ResourceType.BROKER, 2, {"message.max.bytes": "2000"})
    values = [bytes(1000), bytes(1000), bytes(3000), b"small"]
    async with Producer(queue.bootstrap) as producer:
        await producer.send_many(queue.name, values)
    await reject_all(queue, 4)
    await until_finished(queue, 4)
    assert [each[3] for each in await letters(queue)] == [*values[:2], None, b"small"]


@pytest.mark.parametrize("leader", [1, 2], ids=["on the same broker", "on another broker"])
@queue_scenario(simulated="1+3", settings=REPLICATED)
async def test_a_record_is_finished_only_when_its_dead_letter_is_replicated(queue, world, leader):
    await queue.create(NewTopic(queue.name, assignments={0: [1]}))
    await name_topic(queue, configs={"min.insync.replicas": "2"}, assignments={0: [leader, 3]})
    await queue.put(1)
    world.nodes[2].crash(power=True)
    await asyncio.sleep(20)
    await reject_all(queue, 1)
    await asyncio.sleep(20)
    assert await queue.finished() == 0
    world.nodes[2].start()
    await until_finished(queue, 1)
    assert await letters(queue) == [(0, 1, REJECTED, None)]


@pytest.mark.parametrize("is_denied", [False, True])
@simulated(None, SETTINGS | {"super.users": "", "allow.everyone.if.no.acl.found": "true"})
async def test_acls_apply_to_the_brokers_principal(stage, caplog, is_denied):
    async with Queue(f"b1:{PORT}", "jobs") as queue:
        await queue.create()
        await name_topic(queue)
        await stage.grant(
            acl("ANONYMOUS", Permission.READ_TOPIC, "dlq.jobs"),
            acl("ANONYMOUS", Permission.WRITE_TOPIC, "dlq.jobs", deny=is_denied),
        )
        await queue.put(1)
        await reject_all(queue, 1)
        await fill_the_window(queue)
        await until_finished(queue, 1)
        assert len(await letters(queue)) == (0 if is_denied else 1)
        assert ("TOPIC_AUTHORIZATION_FAILED" in caplog.text) == is_denied


@queue_scenario()
async def test_the_coordinator_rejects_negative_epochs(queue, world):
    await queue.create()
    results = [
        await queue.ask_coordinator(
            ApiKey.INITIALIZE_SHARE_GROUP_STATE,
            initialize_share_group_state.PartitionData(state_epoch=-1),
        ),
        await queue.ask_coordinator(
            ApiKey.READ_SHARE_GROUP_STATE, read_share_group_state.PartitionData(leader_epoch=-1)
        ),
    ]
    codes = [await queue.store(0, **{epoch: -1}) for epoch in ("state_epoch", "leader_epoch")]
    assert codes + [each.error_code for each in results] == 4 * [ErrorCode.INVALID_REQUEST]
