"""A worker stores safe configs where its group has none, and refuses to keep unsafe ones."""

import asyncio
import re

import pytest
from harness.protocol.share_worker import SETTINGS
from simulation.groups.test_documented_queue_losses import ACLS, count, work, write_aborted
from simulation.replication.test_documented_losses import restart_with
from simulation.sdk_world import intercept, simulated
from simulation.stopped_cluster import until
from simulation.tools.test_moving_replicas import controller, run

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.describe_configs import DescribeConfigsResponse
from minikafka.protocol.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsResponse,
)
from minikafka.protocol.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from minikafka_client import (
    Admin,
    AuthorizationError,
    ConfigError,
    Producer,
    ResourceType,
    ShareConsumer,
    ShareService,
    Timeout,
    TopicPartition,
)
from minikafka_client.admin.types import ConfigSource

RESET, ISOLATION = "share.auto.offset.reset", "share.isolation.level"
QUICK_JOIN = {
    "group.share.heartbeat.interval.ms": "500",
    "group.share.min.heartbeat.interval.ms": "500",
}
ALLOW = "acls add --allow-principal User:ANONYMOUS --group g --operation Read"


async def fill(world, *replicas):
    await world.create(*replicas or [[1]])
    await write_aborted(world)
    async with Producer(world.bootstrap) as producer:
        for partition in range(len(replicas) or 1):
            await producer.send("t", b"early", partition=partition)


async def stored(world):
    async with Admin(world.bootstrap) as admin:
        configs = await admin.describe_configs(ResourceType.GROUP, "g")
    return {k: v.value for k, v in configs.items() if v.source != ConfigSource.DEFAULT_CONFIG}


@simulated(3, SETTINGS)
async def test_a_new_group_gets_the_existing_jobs_and_no_aborted_ones(world, caplog):
    await fill(world, [1, 2, 3], [2, 3, 1], [3, 1, 2])
    first, second = await asyncio.gather(work(world), work(world))
    assert first + second == [b"early"] * 3
    assert await stored(world) == {RESET: "earliest", ISOLATION: "read_committed"}
    assert "may skip" not in caplog.text


@pytest.mark.parametrize("stored_by_another", [False, True])
@simulated("1+3", SETTINGS | QUICK_JOIN)
async def test_a_worker_waits_for_a_leader_that_has_not_seen_the_configs(world, stored_by_another):
    first, late, _ = (each for each in world.nodes if not each.settings.is_controller)
    await fill(world, [late.settings.node_id])
    await work(world, group="creates the internal topics")
    world.bootstrap = first.address
    link = world.network.link(controller(world).machine.name, late.machine.name)
    asyncio.get_running_loop().call_later(1, setattr, link, "latency_s", link.latency_s)
    link.latency_s = 4
    if stored_by_another:
        await run(
            world, f"configs alter group g --set {RESET}=earliest --set {ISOLATION}=read_committed"
        )
    assert await work(world) == [b"early"]


@pytest.mark.parametrize(
    ("chosen", "options", "jobs"),
    [
        ({RESET: "latest"}, {}, []),
        ({ISOLATION: "read_uncommitted"}, {}, [b"aborted", b"early"]),
        ({}, {"start": "latest"}, []),
    ],
)
@simulated(1, SETTINGS)
async def test_a_choice_is_kept_even_if_it_is_the_brokers_default(world, chosen, options, jobs):
    await fill(world)
    for key, value in chosen.items():
        await run(world, f"configs alter group g --set {key}={value}")
    assert await work(world, **options) == jobs
    await work(world)
    usual = {RESET: options.get("start", "earliest"), ISOLATION: "read_committed"}
    assert await stored(world) == usual | chosen


def fail_with(monkeypatch, kind, code, count=1000):
    """Make the next `count` responses about configs fail. Return the failures that are left."""

    async def fail(response):
        (result,) = response.results if kind is DescribeConfigsResponse else response.responses
        result.error_code = code

    return intercept(monkeypatch, kind, *[fail] * count)


def command_in(text):
    return re.search("`minikafka (configs .*?)`", str(text))[1]


@pytest.mark.parametrize("code", [ErrorCode.POLICY_VIOLATION, ErrorCode.REQUEST_TIMED_OUT])
@pytest.mark.parametrize("connect_timeout_ms", [2000, 60_000])
@simulated(1, SETTINGS)
async def test_a_service_starts_within_five_seconds_if_the_defaults_are_safe(
    world, monkeypatch, caplog, code, connect_timeout_ms
):
    await fill(world)
    await run(world, f"configs alter group g --set {RESET}=earliest")
    left = fail_with(monkeypatch, IncrementalAlterConfigsResponse, code)
    now, jobs = asyncio.get_running_loop().time, []
    options = {"dead_letter_topic": None, "connect_timeout_ms": connect_timeout_ms}
    began = now()
    async with ShareService(jobs.append, world.bootstrap, "t", group="g", **options):
        assert now() - began < 5.5
        await until(lambda: jobs)
    assert len(left) < 1000
    assert "may skip" not in caplog.text


@pytest.mark.parametrize("kind", [DescribeConfigsResponse, IncrementalAlterConfigsResponse])
@pytest.mark.parametrize("code", [ErrorCode.UNKNOWN_SERVER_ERROR, ErrorCode.REQUEST_TIMED_OUT])
@simulated(1, SETTINGS)
async def test_a_transient_error_is_retried_until_the_deadline(world, monkeypatch, kind, code):
    await fill(world)
    left, now = fail_with(monkeypatch, kind, code), asyncio.get_running_loop().time
    began = now()
    with pytest.raises(Timeout, match=f"`minikafka configs alter group g --set {RESET}=earliest"):
        await work(world)
    assert 9.9 < now() - began < 11
    asyncio.get_running_loop().call_later(7, left.clear)
    assert await work(world) == [b"early"]


@pytest.mark.parametrize(("emulates", "chosen"), [("false", []), ("true", [f"{RESET}=earliest"])])
@simulated(1, SETTINGS | ACLS)
async def test_the_command_in_the_refusal_lets_the_worker_start(world, emulates, chosen):
    await restart_with(world, {"minikafka.emulate.kafka": emulates})
    await fill(world)
    for config in chosen:  # Then only the isolation level is unsafe.
        await run(world, f"configs alter group g --set {config}")
    await run(world, f"{ALLOW} --operation DescribeConfigs")
    with pytest.raises(AuthorizationError, match="start='stored'") as raised:
        await work(world)
    await run(world, f"{ALLOW} --operation AlterConfigs")
    assert await run(world, command_in(raised.value)) == []
    assert await stored(world) == {RESET: "earliest", ISOLATION: "read_committed"}
    assert await work(world) == [b"early"]


@simulated(1, SETTINGS | ACLS)
async def test_the_command_in_the_warning_stores_the_configs(world, caplog):
    await world.create([1])
    await run(world, ALLOW)
    await work(world)
    await run(world, f"{ALLOW} --operation AlterConfigs")
    assert await run(world, command_in(caplog.text)) == []
    assert await stored(world) == {RESET: "earliest", ISOLATION: "read_committed"}


@simulated(1, SETTINGS)
async def test_a_stored_start_neither_reads_nor_stores_configs(world, monkeypatch):
    await fill(world)
    left = fail_with(monkeypatch, DescribeConfigsResponse, ErrorCode.REQUEST_TIMED_OUT)
    assert (await work(world, start="stored"), len(left)) == ([], 1000)
    left.clear()
    assert await stored(world) == {}


async def join_without_fetching(world):
    """Leave the group without a start offset, as Kafka does in a partition that stays quiet."""
    async with ShareConsumer(world.bootstrap, "t", group="g", start="stored") as worker:
        await until(lambda: worker.assignment)


@pytest.mark.parametrize("way", ["command", "latest", "earliest"])
@simulated(1, SETTINGS)
async def test_a_group_that_began_at_the_end_replays_nothing_unasked(world, way):
    await fill(world)
    await join_without_fetching(world)
    with pytest.raises(ConfigError, match=r"no start offset in t-0: .* start='latest'") as raised:
        await work(world)
    assert await stored(world) == {}
    if way == "command":
        await run(world, command_in(raised.value))
    jobs = await work(world, start=None if way == "command" else way)
    assert jobs == [b"early"] * (way == "earliest")


@simulated(1, SETTINGS | {"offsets.topic.replication.factor": "3"})
async def test_a_worker_starts_on_a_cluster_that_has_too_few_brokers_for_groups(world):
    await world.create([1])
    async with ShareConsumer(world.bootstrap, "t", group="g"):
        assert (await stored(world))[RESET] == "earliest"


@simulated(1, SETTINGS)
async def test_the_start_is_not_chosen_blindly_while_the_group_has_no_coordinator(
    world, monkeypatch
):
    async def fail(response):
        response.groups[0].error_code = ErrorCode.COORDINATOR_NOT_AVAILABLE

    await fill(world)
    await join_without_fetching(world)
    intercept(monkeypatch, DescribeShareGroupOffsetsResponse, *[fail] * 1000)
    with pytest.raises(Timeout, match=r"COORDINATOR_NOT_AVAILABLE.*configs alter group g"):
        await work(world)
    assert await stored(world) == {}


@simulated(1, SETTINGS)
async def test_a_start_that_is_chosen_during_the_check_is_kept(world, monkeypatch):
    async def choose(_):
        await run(world, f"configs alter group g --set {RESET}=latest")

    await fill(world)
    await join_without_fetching(world)
    intercept(monkeypatch, DescribeShareGroupOffsetsResponse, choose)
    assert await work(world) == []
    assert await stored(world) == {RESET: "latest", ISOLATION: "read_committed"}


@simulated(1, SETTINGS)
async def test_a_worker_is_not_refused_because_its_broker_sees_the_configs_late(world, monkeypatch):
    async def hide(response):
        for config in response.results[0].configs:
            if config.name == RESET:
                config.value, config.config_source = "latest", ConfigSource.DEFAULT_CONFIG

    await fill(world)
    await run(world, f"configs alter group g --set {RESET}=earliest")
    await join_without_fetching(world)
    intercept(monkeypatch, DescribeConfigsResponse, *[hide] * 10)
    assert await work(world) == [b"early"]


@simulated(3, SETTINGS)
async def test_many_workers_start_at_once_on_a_new_queue(world):
    async def work_after(delay_s):
        await asyncio.sleep(delay_s)
        return await work(world)

    await fill(world, [1, 2, 3], [2, 3, 1], [3, 1, 2])
    done = await asyncio.gather(*(work_after(n / 50) for n in range(8)))
    assert [job for jobs in done for job in jobs] == [b"early"] * 3


@pytest.mark.parametrize("has_expired", [False, True])
@simulated(1, SETTINGS)
async def test_an_empty_partition_without_a_start_offset_refuses_nobody(world, has_expired):
    await (fill(world) if has_expired else world.create([1]))
    async with Admin(world.bootstrap) as admin:
        await admin.delete_records({TopicPartition("t", 0): 3 * has_expired})
    await join_without_fetching(world)
    await work(world)
    assert (await stored(world))[RESET] == "earliest"


@simulated(1, SETTINGS)
async def test_a_worker_is_not_refused_because_another_has_just_joined(world, monkeypatch):
    async def start_another(_):
        await run(world, f"configs alter group g --set {RESET}=earliest")
        await join_without_fetching(world)

    await fill(world)
    intercept(monkeypatch, DescribeConfigsResponse, start_another)
    assert await work(world) == [b"early"]


@simulated(1, SETTINGS | ACLS)
async def test_the_permission_to_describe_a_configured_group_ends_the_warning(world, caplog):
    await fill(world)
    await run(
        world, f"configs alter group g --set {RESET}=earliest --set {ISOLATION}=read_committed"
    )
    await run(world, ALLOW)
    assert await work(world) == [b"early"]
    await run(world, f"{ALLOW} --operation DescribeConfigs")
    await work(world)
    assert caplog.text.count("could not check or store its configs") == 1


@simulated(1, SETTINGS | ACLS)
async def test_only_a_start_that_changes_the_group_needs_the_permission(world):
    await fill(world)
    await run(world, f"configs alter group g --set {RESET}=earliest")
    await run(world, f"{ALLOW} --operation DescribeConfigs")
    with pytest.raises(AuthorizationError):
        await work(world, start="latest")
    assert await work(world, start="earliest") == [b"early"]


@simulated(1, SETTINGS)
async def test_a_service_needs_a_dead_letter_topic(world):
    def fail(job):
        raise OSError("the database is down")

    await fill(world)
    with pytest.raises(ConfigError, match=r"needs dead_letter_topic: name a topic .* or pass None"):
        ShareService(fail, world.bootstrap, "t", group="g")
    async with ShareService(fail, world.bootstrap, "t", group="g", dead_letter_topic="dead"):
        await asyncio.sleep(60)
    assert await count(world, "dead") == 1
