"""Causes the losses of guarantees.md that involve share groups, and follows each remedy."""

import asyncio
import re

import pytest
from harness.promises import shows
from harness.protocol.share_worker import SETTINGS
from harness.tools.examinations import found
from simulation.replication.test_documented_losses import restart_with
from simulation.sdk_world import simulated
from simulation.stopped_cluster import until
from simulation.tools.test_moving_replicas import image, run

from minikafka.doctor.examination import examine_cluster
from minikafka_client import (
    Admin,
    ConfigSource,
    Consumer,
    Producer,
    ResourceType,
    ShareConsumer,
    ShareService,
)

pytestmark = pytest.mark.usefixtures("quiet")

WINDOW = 100
QUEUES = SETTINGS | {
    "group.share.partition.max.record.locks": str(WINDOW),
    "group.share.record.lock.duration.ms": "2000",
    "auto.create.topics.enable": "false",
}
ACLS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}
on_one_broker = simulated(1, QUEUES)
with_acls = simulated(1, QUEUES | ACLS)
STORE_CONFIGS = (
    "configs alter group g --set share.auto.offset.reset=earliest "
    "--set share.isolation.level=read_committed"
)
NAME_TOPIC = "configs alter group g --set errors.deadletterqueue.topic.name=dlq.t"
ENABLE = "-c errors.deadletterqueue.group.enable=true"
CREATE_TOPIC = f"topics create dlq.t {ENABLE}"


async def fill(world, *jobs):
    await world.create([1])
    async with Producer(world.bootstrap) as producer:
        await producer.send_many("t", jobs)


async def add_jobs(world, job_count):
    async with Producer(world.bootstrap) as producer:
        await producer.send_many("t", [b"later"] * job_count)


async def correct_topic(world):
    alter = "--set cleanup.policy=delete --set errors.deadletterqueue.group.enable=true"
    exists = "dlq.t" in image(world).topics
    assert await run(world, f"configs alter topic dlq.t {alter}" if exists else CREATE_TOPIC) == []
    await asyncio.sleep(3)


async def work(world, group="g", **options):
    async with ShareConsumer(world.bootstrap, "t", group=group, **options) as worker:
        return [job.value async for job in worker.records(8000)]


async def count(world, topic):
    async with Consumer(world.bootstrap, topic, start="earliest") as consumer:
        return len([each async for each in consumer.records(1000)])


async def write_aborted(world):
    async with Producer(world.bootstrap, transactional_id="p") as producer:
        await producer.begin_transaction()
        await producer.send("t", b"aborted")
        await producer.abort_transaction()


async def restrict_the_group(world, *, has_configs):
    if has_configs:
        assert await run(world, STORE_CONFIGS) == []
    await run(world, "acls add --allow-principal User:ANONYMOUS --operation Read --group g")


@shows(
    "An SDK worker that may not describe",
    "Store `share.auto.offset.reset=earliest` and `share.isolation.level=read_committed` in the "
    "group.",
)
@pytest.mark.parametrize("has_configs", [False, True])
@pytest.mark.parametrize("emulates", [False, True])
@with_acls
async def test_a_worker_without_permission_for_configs_gets_the_brokers_defaults(
    world, has_configs, emulates
):
    await restart_with(world, {"minikafka.emulate.kafka": str(emulates).lower()})
    async with Admin(world.bootstrap) as admin:
        default = (await admin.describe_configs(ResourceType.GROUP, "g"))["share.isolation.level"]
    assert default.value == ("read_uncommitted" if emulates else "read_committed")
    assert default.source == ConfigSource.DEFAULT_CONFIG
    await fill(world, b"early")
    await restrict_the_group(world, has_configs=has_configs)
    assert await work(world) == [b"early"] * has_configs
    await write_aborted(world)
    assert await work(world) == [b"aborted"] * (emulates and not has_configs)


@shows("An SDK worker that may not describe", "Store `share.auto.offset.reset=earliest`")
@pytest.mark.parametrize("configs", ["none", "by the operator", "by the worker"])
@with_acls
async def test_the_first_jobs_of_a_recreated_topic_need_the_groups_configs(world, configs):
    async def send_and_work(job):
        await producer.send("t", job)
        return [each.value async for each in worker.records(8000)]

    await world.create([1])
    if configs != "by the worker":
        await restrict_the_group(world, has_configs=configs != "none")
    async with (
        Producer(world.bootstrap) as producer,
        ShareConsumer(world.bootstrap, "t", group="g") as worker,
    ):
        assert [each async for each in worker.records(8000)] == []
        assert await send_and_work(b"before") == [b"before"]
        await run(world, "topics delete t --yes")
        await world.create([1])
        assert await send_and_work(b"first") == [b"first"] * (configs != "none")
        assert await send_and_work(b"later") == [b"later"]


async def use_up_deliveries(world):
    """Let five consumers acquire the job and close, without passing it to any handler."""
    for delivery in range(1, 6):
        async with ShareConsumer(world.bootstrap, "t", group="g") as worker:
            assert (await anext(worker.records(20_000))).delivery_count == delivery
    await asyncio.sleep(3)


async def fail_in_a_service(world, **options):
    def fail(job):
        attempts.append(job.delivery_count)
        raise ValueError

    attempts = []
    async with ShareService(fail, world.bootstrap, "t", group="g", **options):
        await until(lambda: len(attempts) >= 4, 100)
        await asyncio.sleep(30)


@shows("A job is archived", "Use both kinds of dead letters.")
@pytest.mark.parametrize("has_dead_letters", [False, True])
@pytest.mark.parametrize("cause", ["never handled", "failing"])
@on_one_broker
async def test_an_archived_job_remains_only_as_a_dead_letter(world, cause, has_dead_letters):
    await fill(world, b"job")
    for line in CREATE_TOPIC, "topics create dead", *[NAME_TOPIC] * has_dead_letters:
        assert await run(world, line) == []
    if cause == "failing":
        await fail_in_a_service(world, dead_letter_topic="dead" if has_dead_letters else None)
    else:
        await use_up_deliveries(world)
    assert await work(world) == []
    assert await count(world, "dlq.t") == has_dead_letters
    assert await count(world, "dead") == (has_dead_letters and cause == "failing")


@shows("The broker drops a dead letter", "Run `minikafka doctor` first.")
@pytest.mark.parametrize("is_examined", [False, True])
@pytest.mark.parametrize("topic", ["missing", "misconfigured"])
@on_one_broker
async def test_the_doctor_saves_the_dead_letters_of_an_unusable_topic(world, topic, is_examined):
    await fill(world, b"job")
    await run(world, NAME_TOPIC)
    if topic == "misconfigured":
        await run(world, "topics create dlq.t")
    if is_examined:
        async with Admin(world.bootstrap) as admin:
            remedy = found(await examine_cluster(admin, watch_s=0), "dead-letter-topic").remedy
        assert await run(world, re.search("`minikafka (.*?)`", remedy)[1]) == []
    await use_up_deliveries(world)
    assert await work(world) == []
    await add_jobs(world, WINDOW + 20)
    assert len(await work(world)) == WINDOW + 20
    await correct_topic(world)
    assert await count(world, "dlq.t") == is_examined


@pytest.mark.parametrize(
    ("options", "later_count", "emulates", "is_kept"),
    [
        (None, WINDOW - 1, False, True),
        (None, WINDOW, False, False),
        (None, 0, True, False),
        ("", 0, False, True),
        (f"-c cleanup.policy=compact {ENABLE}", 0, False, True),
    ],
)
@on_one_broker
async def test_a_dead_letter_waits_for_its_topic_while_it_holds_up_no_job(
    world, options, later_count, emulates, is_kept
):
    await restart_with(world, {"minikafka.emulate.kafka": str(emulates).lower()})
    await fill(world, b"job")
    await run(world, NAME_TOPIC)
    if options is not None:
        assert await run(world, f"topics create dlq.t {options}") == []
    await use_up_deliveries(world)
    await add_jobs(world, later_count)
    assert len(await work(world)) == later_count
    await correct_topic(world)
    assert await count(world, "dlq.t") == is_kept


@pytest.mark.parametrize("failures", [(0, 51), (51, 0)], ids=["in order", "newest first"])
@on_one_broker
async def test_an_overdue_dead_letter_takes_no_later_one_with_it(world, failures):
    await fill(world, b"poison", *[b"job"] * 50, b"poison")
    await run(world, NAME_TOPIC)
    async with ShareConsumer(world.bootstrap, "t", group="g", acknowledgement="explicit") as worker:
        jobs = await worker.next_batch(8000)
        for job in jobs[1:51]:
            worker.accept(job)
        for offset in failures:
            worker.reject(jobs[offset])
            await worker.commit()
    await add_jobs(world, WINDOW - 10)
    assert len(await work(world)) == WINDOW - 10
    await correct_topic(world)
    assert await count(world, "dlq.t") == 1
