"""Upgrades 0.14.0 with the groups, queues, ACLs and imports that it has created, and goes back."""

import asyncio
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
from harness.brokers.broker import (
    PROJECT,
    Listener,
    RunningBroker,
    Software,
    free_port,
    listener_settings,
    wait_for_output,
)
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_client import CLUSTER_TIMEOUT_S
from harness.third_party.contents import Written, produce, read
from long_runs.cluster_kills.loaded_cluster import loaded
from long_runs.cluster_kills.run import TOPIC
from operating import running_work, stored_work
from operating.old_records import import_old_record, wait_for_retention
from operating.running_work import SECURITY, Wages
from operating.stored_work import at_work, take_jobs
from operating.test_earlier_releases import FIRST_RELEASE_FOR, check_out

from minikafka.server.settings.presets import replicated
from minikafka_client import Admin, NewTopic, Producer, ResourceType, ShareConsumer

RELEASE = "1ff64ff9"
SETTINGS = stored_work.SETTINGS | running_work.SETTINGS
KINDS = (*FIRST_RELEASE_FOR, *running_work.KINDS)


@pytest.fixture(scope="module")
def old(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return check_out(RELEASE, tmp_path_factory.mktemp("old") / "release")


@pytest.fixture
def broker(old: Path, tmp_path: Path) -> Iterator[RunningBroker]:
    with RunningBroker(tmp_path, SETTINGS, Software.MINIKAFKA, packages=old) as running:
        yield running


def switch(broker: RunningBroker, packages: Path, *, is_killed: bool = False) -> None:
    if is_killed:
        broker.kill()
    else:
        assert broker.stop() == 0
    broker.packages = packages
    broker.start()


@pytest.mark.timeout(900)
@pytest.mark.parametrize("way", ["stopped", "killed", "rolling"])
async def test_existing_state_survives_there_and_back(way: str, old: Path, tmp_path: Path) -> None:
    cluster = RunningCluster(tmp_path, 3, SETTINGS | replicated(3), Software.MINIKAFKA)
    logins = {node: Listener("LOGIN", free_port(), "SASL_PLAINTEXT") for node in cluster.nodes}
    for node, login in logins.items():
        node.configure(cluster.node_settings | SECURITY | listener_settings(node, login))
        node.packages = old
    addresses = ",".join(f"{node.host}:{login.port}" for node, login in logins.items())
    kinds = (*KINDS, partial(Wages, login_bootstrap=addresses))

    def install(packages: Path, *nodes: RunningBroker) -> None:
        if way == "killed" and packages == PROJECT:  # Going back needs a clean stop.
            cluster.kill()
        for node in nodes:
            assert node.process is None or node.stop(CLUSTER_TIMEOUT_S) == 0
            node.packages = packages
        cluster.start()
        cluster.wait_in_sync(TOPIC, *(kind.topic for kind in KINDS))

    steps = [[node] for node in cluster.nodes] if way == "rolling" else [cluster.nodes]
    with cluster, loaded(cluster, rate=50) as load:
        async with at_work(cluster.bootstrap, kinds) as resume_and_work:
            for packages in (PROJECT, old):
                for nodes in steps:
                    await asyncio.to_thread(install, packages, *nodes)
                    await resume_and_work()
                    load.wait_for_progress()
        load.verify()


@pytest.mark.parametrize("is_killed", [False, True], ids=["stopped", "killed"])
@pytest.mark.parametrize("is_committed", [False, True], ids=["aborted", "committed"])
async def test_queue_that_has_run_ahead_of_an_open_transaction_continues(
    is_committed: bool, is_killed: bool, broker: RunningBroker
) -> None:
    """The group's start offset is beyond the last stable offset, where its new default stops."""
    address = broker.bootstrap
    options = {"group": "jobs", "start": "stored", "acknowledgement": "explicit"}
    async with Admin(address) as admin, Producer(address, transactional_id="open") as producer:
        await admin.create_topic(NewTopic("jobs", 1))
        configs = {"share.auto.offset.reset": "earliest"}
        await admin.alter_configs(ResourceType.GROUP, "jobs", configs)
        await producer.begin_transaction()
        for value in (b"finished", b"released", b"also finished"):
            await producer.send("jobs", value)
        produce(address, "jobs", [Written(None, b"plain")])
        async with ShareConsumer(address, "jobs", **options) as worker:
            for job in await take_jobs(worker, until=b"plain"):
                (worker.accept if job.value.endswith(b"finished") else worker.release)(job)
            await worker.commit()

        await asyncio.to_thread(switch, broker, PROJECT, is_killed=is_killed)
        async with ShareConsumer(address, "jobs", **options) as worker:
            assert not await worker.next_batch(1000)
            await (producer.commit_transaction if is_committed else producer.abort_transaction)()
            produce(address, "jobs", [Written(None, b"new")])
            values = [each.value for each in await take_jobs(worker, until=b"new")]
    assert values == [b"released"] * is_committed + [b"plain", b"new"]


async def test_restarts_do_not_renew_the_retention(broker: RunningBroker) -> None:
    """A record ages from the time of its segment's file, which only an arrival may change."""
    await asyncio.to_thread(import_old_record, broker.bootstrap, "imports")
    (segment,) = broker.log_dir.glob("imports-0/*.log")
    arrival_ns = segment.stat().st_mtime_ns
    for is_killed in (True, False):
        await asyncio.to_thread(switch, broker, PROJECT, is_killed=is_killed)
        assert segment.stat().st_mtime_ns == arrival_ns
    await asyncio.to_thread(import_old_record, broker.bootstrap, "imports")
    arrivals = {each: each.stat().st_mtime_ns for each in segment.parent.glob("*.log")}
    for is_killed in (True, False):
        await asyncio.to_thread(switch, broker, PROJECT, is_killed=is_killed)
        assert {each: each.stat().st_mtime_ns for each in arrivals} == arrivals
    await asyncio.to_thread(wait_for_retention, broker.bootstrap, "imports")
    assert len(read(broker.bootstrap, "imports")) == 2


async def test_dead_letter_that_waits_for_its_topic_is_written(broker: RunningBroker) -> None:
    address = broker.bootstrap
    async with Admin(address) as admin:
        await admin.create_topic(NewTopic("jobs", 1))
        configs = {
            "errors.deadletterqueue.topic.name": "dlq.jobs",
            "errors.deadletterqueue.copy.record.enable": "true",
        }
        await admin.alter_configs(ResourceType.GROUP, "jobs", configs)
        produce(address, "jobs", [Written(None, b"job", (("trace", b"1"),))])
        async with ShareConsumer(address, "jobs", group="jobs") as worker:
            worker.reject(*await take_jobs(worker, until=b"job"))
        await asyncio.to_thread(wait_for_output, broker, "dlq.jobs")

        await asyncio.to_thread(switch, broker, PROJECT)
        enabled = {"errors.deadletterqueue.group.enable": "true"}
        await admin.create_topic(NewTopic("dlq.jobs", 1, configs=enabled))
        async with ShareConsumer(address, "jobs", group="jobs") as worker:
            while not (letters := read(address, "dlq.jobs")):
                assert not await worker.next_batch(200)
    assert [(each.value, each.headers[0]) for each in letters] == [(b"job", ("trace", b"1"))]


@pytest.mark.parametrize("is_prepared", [False, True], ids=["step skipped", "step taken"])
async def test_going_back_delivers_aborted_jobs_unless_the_level_is_stored(
    is_prepared: bool, broker: RunningBroker, old: Path
) -> None:
    address, configs = broker.bootstrap, {"share.auto.offset.reset": "earliest"}
    await asyncio.to_thread(switch, broker, PROJECT)
    if is_prepared:
        configs["share.isolation.level"] = "read_committed"
    async with Admin(address) as admin:
        await admin.create_topic(NewTopic("jobs", 1))
        await admin.alter_configs(ResourceType.GROUP, "jobs", configs)
    produce(address, "jobs", [Written(None, b"aborted")], transactional_id="till", commit=False)
    produce(address, "jobs", [Written(None, b"plain")])

    await asyncio.to_thread(switch, broker, old)
    async with ShareConsumer(address, "jobs", group="jobs", start="stored") as worker:
        values = [each.value for each in await take_jobs(worker, until=b"plain")]
    assert values == [b"aborted"] * (not is_prepared) + [b"plain"]
