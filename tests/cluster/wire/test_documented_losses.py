"""Causes the losses of guarantees.md that need processes or third-party clients.

With MINIKAFKA_INTEROP_TARGET=kafka, they show that these clients behave alike on Apache Kafka.
"""

import asyncio
import os
import shutil
import subprocess
import sys
from contextlib import ExitStack, asynccontextmanager, closing

import confluent_kafka
import pytest
from harness.brokers.broker import Software, new_id, target
from harness.promises import shows
from harness.schemas.registry_stand_in import standing_in
from harness.third_party.aio_consumer import AioConsumer
from harness.tools.commands import Commands
from harness.waiting import TIMEOUT_S, eventually

from minikafka.server.log.directories.journal import JOURNAL_FOLDER
from minikafka_client import (
    Admin,
    ClientError,
    Consumer,
    NewTopic,
    Producer,
    RecordsLost,
    ResourceType,
    TopicPartition,
)
from minikafka_client.schema_registry.json_schema import JsonSchemaSerializer

each_library = pytest.mark.parametrize("library", ["librdkafka", "aiokafka"])


class Librdkafka:
    """The few calls of confluent-kafka's consumer that the tests need, in aiokafka's terms."""

    def __init__(self, topic, **options):
        self.client = confluent_kafka.Consumer({k.replace("_", "."): v for k, v in options.items()})
        self.topic = topic

    async def start(self):
        self.client.subscribe([self.topic])

    async def stop(self):
        await asyncio.to_thread(self.client.close)

    async def commit(self):
        self.client.commit(asynchronous=False)


class Stage:
    """A topic and a group of the same name."""

    def __init__(self, broker):
        self.bootstrap, self.name = broker.bootstrap, f"losses{new_id()}"
        self.first = TopicPartition(self.name, 0)

    async def create(self, **configs):
        async with Admin(self.bootstrap) as admin:
            await admin.create_topic(NewTopic(self.name, 1, configs=configs))

    async def write(self, *values):
        async with Producer(self.bootstrap) as producer:
            for value in values:
                await producer.send(self.name, value)

    async def stored(self):
        async with Consumer(self.bootstrap, self.name, start="earliest", until="end") as consumer:
            return [record.value async for record in consumer]

    async def committed(self):
        async with Admin(self.bootstrap) as admin:
            return (await admin.list_group_offsets(self.name)).get(self.first)

    @asynccontextmanager
    async def member(self, library, **options):
        options = {"auto_offset_reset": "earliest", "auto_commit_interval_ms": 50} | options
        options |= {"bootstrap_servers": self.bootstrap, "group_id": self.name}
        kind = AioConsumer if library == "aiokafka" else Librdkafka
        consumer = kind(self.name, **{k: v for k, v in options.items() if v is not None})
        await consumer.start()
        try:
            yield consumer
        finally:
            await consumer.stop()


async def poll(consumer):
    """Return the next value, or None if none arrives soon."""
    if isinstance(consumer, AioConsumer):
        fetched = await consumer.getmany(timeout_ms=100, max_records=1)
        return next((records[0].value for records in fetched.values()), None)
    consumer.last = message = await asyncio.to_thread(consumer.client.poll, 0.1)
    return None if message is None or message.error() else message.value()


async def take(consumer):
    return await eventually(lambda: poll(consumer))


@pytest.fixture
def stage(shared_broker):
    return Stage(shared_broker)


@shows("A record fails later", "Check each record's result.")
async def test_librdkafka_reports_a_refused_record_only_in_its_result(stage):
    await stage.create(**{"max.message.bytes": "100"})
    errors, producer = [], confluent_kafka.Producer({"bootstrap.servers": stage.bootstrap})
    producer.produce(stage.name, bytes(200), on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(TIMEOUT_S) == 0
    assert ([each.name() for each in errors], await stage.stored()) == (["MSG_SIZE_TOO_LARGE"], [])


async def test_a_flush_reports_a_refused_schema(stage):
    await stage.create()
    async with standing_in(max_lag_ms=0) as (_, registry):
        serializer = JsonSchemaSerializer(registry, "{}", auto_register_schemas=False)
        async with Producer(stage.bootstrap, value_serializer=serializer) as producer:
            producer.post(stage.name, {})
            with pytest.raises(RecordsLost):
                await producer.flush()
            with pytest.raises(ClientError):
                await producer.send(stage.name, {})
    assert await stage.stored() == []


PROGRAM = """
import os, sys
from minikafka_client import RecordsLost
from minikafka_client.blocking import Producer
bootstrap, topic, ending = sys.argv[1:]
producer = Producer(bootstrap, linger_ms=60_000)
producer.post(topic, ending.encode())
if "flush" in ending:
    producer.flush()
if "kill" in ending:
    os._exit(0)
"""


@shows("A producer that is neither flushed nor closed", "Flush before you report success.")
def test_a_process_that_ends_during_an_outage_loses_its_queue(own_broker):
    stage = Stage(own_broker)
    asyncio.run(stage.create())
    own_broker.stop()
    with ExitStack() as stack:
        programs = {}
        for ending in "exit", "kill", "flush and exit", "flush and kill":
            words = [sys.executable, "-c", PROGRAM, stage.bootstrap, stage.name, ending]
            programs[ending] = stack.enter_context(subprocess.Popen(words))
            stack.callback(programs[ending].kill)
        assert [programs[each].wait(TIMEOUT_S) for each in ("exit", "kill")] == [0, 0]
        own_broker.start()
        assert [each.wait(TIMEOUT_S) for each in programs.values()] == [0] * 4
    assert sorted(asyncio.run(stage.stored())) == [b"flush and exit", b"flush and kill"]


@shows(
    "Damage goes unnoticed", "Give librdkafka `check.crcs=true`, which covers a batch's records."
)
async def test_librdkafka_notices_damage_only_if_it_checks_crcs(own_broker):
    stage = Stage(own_broker)
    await stage.create()
    await stage.write(b"100 euros")
    (segment,) = own_broker.log_dir.glob(f"{stage.name}-0/*.log")
    with segment.open("r+b") as file:
        file.seek(segment.read_bytes().index(b"100 euros"))
        file.write(b"9")
    async with stage.member("librdkafka", enable_auto_commit=False) as consumer:
        assert await take(consumer) == b"900 euros"
    async with stage.member("librdkafka", check_crcs=True) as consumer:
        assert consumer.client.poll(TIMEOUT_S).error().name() == "_BAD_MSG"


@shows("A consumer starts at the end", "Use `auto.offset.reset=earliest`.")
@pytest.mark.parametrize("reset", [None, "earliest"])
@each_library
async def test_a_new_group_starts_at_the_end(stage, library, reset):
    async def write_and_poll():
        await stage.write(b"new")
        return await poll(consumer)

    await stage.create()
    await stage.write(b"old")
    async with stage.member(library, auto_offset_reset=reset) as consumer:
        assert await eventually(write_and_poll) == (b"old" if reset else b"new")


async def recreate(stage, *values):
    async with Admin(stage.bootstrap) as admin:
        await admin.delete_topic(stage.name)
    await eventually(stage.create, lambda _: True, tolerate=ClientError)
    await stage.write(*values)


@shows("A topic is deleted and recreated", "Stop the consumers first,")
@pytest.mark.parametrize("is_stopped", [False, True])
@each_library
async def test_a_running_consumer_keeps_its_position_in_a_recreated_topic(
    stage, library, is_stopped
):
    await stage.create()
    await stage.write(b"old")
    async with stage.member(library) as consumer:
        assert await take(consumer) == b"old"
        if not is_stopped:
            # A fetch while the new log is still short would reset the position.
            async with paused(consumer):
                await recreate(stage, b"first", b"second")
            assert await take(consumer) == b"second"
    if is_stopped:
        await recreate(stage, b"first", b"second")
        async with stage.member(library) as consumer:
            assert await take(consumer) == b"first"


@asynccontextmanager
async def paused(consumer):
    if isinstance(consumer, AioConsumer):
        consumer.pause(*consumer.assignment())
        yield
        consumer.resume(*consumer.assignment())
    else:
        consumer.client.pause(consumer.client.assignment())
        yield
        consumer.client.resume(consumer.client.assignment())


@shows("A log loses its end and regrows", "Reset the group.")
@each_library
async def test_a_group_skips_the_regrown_part_of_a_log(own_broker, library):
    stage = Stage(own_broker)
    await stage.create()
    await stage.write(b"kept")
    (segment,) = own_broker.log_dir.glob(f"{stage.name}-0/*.log")
    size = segment.stat().st_size
    await stage.write(b"lost")
    async with stage.member(library) as consumer:
        assert [await take(consumer), await take(consumer)] == [b"kept", b"lost"]
    own_broker.kill()
    os.truncate(segment, size)
    shutil.rmtree(own_broker.log_dir / JOURNAL_FOLDER)  # It would bring the record back.
    own_broker.start()
    await stage.write(b"first", b"second")
    async with stage.member(library) as consumer:
        assert await take(consumer) == b"second"
    reset = "groups", "reset-offsets", stage.name, "--to-earliest", "--execute"
    await asyncio.to_thread(Commands(stage.bootstrap).in_a_process, *reset)
    async with stage.member(library) as consumer:
        assert [await take(consumer), await take(consumer)] == [b"kept", b"first"]


@shows(
    "librdkafka and aiokafka commit a record",
    "Turn off automatic commits, and commit after the work.",
    "librdkafka can also store offsets explicitly.",
)
@pytest.mark.parametrize(
    ("library", "options"),
    [
        ("librdkafka", {}),
        ("aiokafka", {}),
        ("librdkafka", {"enable_auto_commit": False}),
        ("aiokafka", {"enable_auto_commit": False}),
        ("librdkafka", {"enable_auto_offset_store": False}),
    ],
)
async def test_a_record_is_committed_while_it_is_processed(stage, library, options):
    await stage.create()
    await stage.write(b"finished", b"in progress", b"next")
    async with stage.member(library, **options) as consumer:
        assert await take(consumer) == b"finished"
        if "enable_auto_commit" in options:
            await consumer.commit()
        elif options:
            consumer.client.store_offsets(consumer.last)
        assert await take(consumer) == b"in progress"
        await eventually(stage.committed, lambda offset: offset == (1 if options else 2))
    async with stage.member(library) as successor:
        assert await take(successor) == (b"in progress" if options else b"next")


async def write_aborted_and_committed(stage):
    await stage.create()
    async with Producer(stage.bootstrap, transactional_id=stage.name) as producer:
        await producer.begin_transaction()
        await producer.send(stage.name, b"aborted")
        await producer.abort_transaction()
        async with producer.transaction():
            await producer.send(stage.name, b"committed")


@shows("By default, consumers", 'Use `isolation_level="read_committed"`.')
@pytest.mark.parametrize(
    ("library", "level", "first"),
    [
        ("librdkafka", None, b"committed"),
        ("aiokafka", None, b"aborted"),
        ("aiokafka", "read_committed", b"committed"),
    ],
)
async def test_the_default_isolation_level_depends_on_the_client(stage, library, level, first):
    await write_aborted_and_committed(stage)
    async with stage.member(library, isolation_level=level) as consumer:
        assert await take(consumer) == first


@shows(
    "A share group whose workers",
    "Store `share.auto.offset.reset=earliest` and `share.isolation.level=read_committed` in the "
    "group.",
)
@pytest.mark.parametrize("configs", [{}, {"share.isolation.level": "read_committed"}])
async def test_librdkafkas_share_consumer_receives_aborted_jobs_only_from_kafka(stage, configs):
    await write_aborted_and_committed(stage)
    async with Admin(stage.bootstrap) as admin:
        start = {"share.auto.offset.reset": "earliest"}
        await admin.alter_configs(ResourceType.GROUP, stage.name, start | configs)
    options = {"bootstrap.servers": stage.bootstrap, "group.id": stage.name}
    with closing(confluent_kafka.ShareConsumer(options)) as worker:
        worker.subscribe([stage.name])
        jobs = await eventually(
            lambda: [job.value() for job in worker.poll(0.1) if not job.error()]
        )
    is_kafka = target() is Software.APACHE
    assert jobs[0] == (b"aborted" if is_kafka and not configs else b"committed")
