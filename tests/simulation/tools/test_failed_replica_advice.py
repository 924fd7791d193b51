"""The commands and the doctor do not take a failed replica for a lost one."""

import asyncio
import json

import pytest
from simulation.stopped_cluster import until
from simulation.tools.replica_faults import fail_replica
from simulation.tools.test_moving_replicas import run
from simulation.tools.test_unclean_elections import (
    ELECT,
    kill,
    on_three_brokers,
    partition,
    start,
    write,
)

from minikafka.cli.exits import ToolError
from minikafka.console.views import broker
from minikafka.doctor import examine_cluster
from minikafka.doctor.observing import cluster
from minikafka.protocol.types import ZERO_UUID
from minikafka.scripts.reassign_partitions.directories import Locations
from minikafka.server.metadata.directory_ids import FAILED
from minikafka_client import (
    Admin,
    ErrorCode,
    LogDirDescription,
    PartitionInfo,
    ResourceType,
    TopicDescription,
    TopicPartition,
)

pytestmark = pytest.mark.usefixtures("quiet")


async def fail(world, patch, broker_id):
    """Fail a broker's replica of `t-0`, and each of its recoveries until the fault is ended."""
    fault = fail_replica(patch, world.nodes[broker_id], ("t", 0))
    await until(lambda: partition(world).directory_of(broker_id) == FAILED)
    await asyncio.sleep(0.5)
    return fault


async def leave_the_records_on_a_failed_replica(world, patch):
    """Broker 1 misses the record, the replica on broker 2 has failed, and broker 3 is down."""
    await world.create([1, 2, 3])
    await kill(world, 1)
    await write(world, b"kept")
    await kill(world, 3)
    fault = await fail(world, patch, 2)
    await start(world, 1)
    return fault


async def findings(world):
    async with Admin(world.bootstrap) as admin:
        report = await examine_cluster(admin, watch_s=0.5)
    return {each.code: each for each in report.findings}


@on_three_brokers
async def test_log_directory_lists_a_failed_replica_apart_from_its_logs(world, monkeypatch):
    await world.create([1, 2], [1, 2])
    fault = await fail(world, monkeypatch, 1)
    async with Admin(world.bootstrap) as admin:
        (directory,) = await admin.describe_log_dirs(1)
        assert directory.failed_replicas == {TopicPartition("t", 0)}
        assert (list(directory.replicas), directory.error_code) == ([("t", 1)], 0)
        fault.end()
        while partition(world).directory_of(1) == FAILED:  # The log opens before this ends.
            assert directory.failed_replicas
            (directory,) = await admin.describe_log_dirs(1)
        await asyncio.sleep(1)
        (directory,) = await admin.describe_log_dirs(1)
        assert (directory.failed_replicas, len(directory.replicas)) == (set(), 2)


@pytest.mark.parametrize("lost", ["", "--lost 3"])
@on_three_brokers
async def test_election_waits_for_a_failed_replica_that_is_not_named(world, monkeypatch, lost):
    fault = await leave_the_records_on_a_failed_replica(world, monkeypatch)
    (skipped,) = await run(world, f"{ELECT} {lost}")
    assert skipped.startswith("t-0: skipped, because the replica on broker 2 has failed")
    fault.end()
    await until(lambda: len(partition(world).isr) == 2)
    assert await world.stored() == [b"kept"]


@on_three_brokers
async def test_failed_replica_is_given_up_if_it_is_named(world, monkeypatch):
    await leave_the_records_on_a_failed_replica(world, monkeypatch)
    assert await run(world, f"{ELECT} --lost 2,3") == []
    assert partition(world).leader == 1


@pytest.mark.parametrize("lost", ["", "--lost 1,2,3"])
@on_three_brokers
async def test_failed_replica_is_not_elected(world, monkeypatch, lost):
    await leave_the_records_on_a_failed_replica(world, monkeypatch)
    await fail(world, monkeypatch, 1)
    epoch = partition(world).leader_epoch
    (skipped,) = await run(world, f"{ELECT} {lost}")
    assert ("has failed" in skipped, partition(world).leader_epoch) == (True, epoch)


@pytest.mark.parametrize("replicas", [[1], [1, 2]])
@on_three_brokers
async def test_partition_restarts_empty_if_no_replica_ever_recovers(world, monkeypatch, replicas):
    await world.create(replicas)
    await write(world, b"given up")
    faults = {each: await fail(world, monkeypatch, each) for each in replicas}
    elect = f"{ELECT} --lost {','.join(map(str, replicas))}"
    (skipped,) = await run(world, elect)
    for advice in skipped, (await findings(world))["replica-failed"].remedy:
        assert "failures.md#giving-up-a-failed-replica" in advice
    for broker_id, fault in faults.items():
        node = world.nodes[broker_id]
        node.stop()
        await node.down.wait()
        node.disk.mount().rename("/data/t-0", "/t-0")
        fault.end()  # The log's data was the cause.
        node.start()
        await asyncio.sleep(3)
        if not node.is_serving:
            await start(world, broker_id)
    assert await run(world, elect) == []
    await write(world, b"new")
    await until(lambda: len(partition(world).isr) == len(replicas))
    assert await world.stored() == [b"new"]


@on_three_brokers
async def test_failed_replica_that_never_recovers_can_be_moved_away(world, monkeypatch):
    await world.create([1, 2])
    await write(world, b"kept")
    await fail(world, monkeypatch, 1)
    assert await run(world, "partitions reassign t --brokers 2,3 --execute") == []
    assert (sorted(partition(world).isr), await world.stored()) == ([2, 3], [b"kept"])
    assert "replica-failed" not in await findings(world)


@on_three_brokers
async def test_doctor_blames_no_disk_and_offers_no_election(world, monkeypatch):
    await leave_the_records_on_a_failed_replica(world, monkeypatch)
    found = await findings(world)
    assert "t-0 on broker 2 has failed after an unexpected" in found["replica-failed"].problem
    remedy = found["no-leader"].remedy
    assert "The replica on broker 2 has failed and is being retried" in remedy
    assert ("disk" in remedy, "--lost" in remedy) == (False, False)


@pytest.mark.parametrize(
    ("replicas", "failing", "others"),
    [([1], [1], {"no-leader"}), ([1, 2, 3], [1, 2], {"under-min-isr"}), ([1, 2, 3], [1], set())],
)
@on_three_brokers
async def test_doctor_advises_no_restart(world, monkeypatch, replicas, failing, others):
    await world.create(replicas)
    async with Admin(world.bootstrap) as admin:
        await admin.alter_configs(ResourceType.TOPIC, "t", {"min.insync.replicas": 2})
    before = await findings(world)
    for broker_id in failing:
        await fail(world, monkeypatch, broker_id)
    found = await findings(world)
    assert found.keys() - before.keys() == {"replica-failed", *others}
    assert not any("Restart" in found[code].remedy for code in others)


@on_three_brokers
async def test_commands_report_a_failed_replica_instead_of_no_data(world, monkeypatch, capsys):
    await world.create([1])
    await write(world, b"kept")
    await fail(world, monkeypatch, 1)
    gap = "t-0 on broker 1: the replica has failed, and is being retried"
    assert await run(world, "topics sizes --json") == [gap]
    assert [(each["topic"], each["size"]) for each in json.loads(capsys.readouterr().out)] == [
        ("t", None)
    ]
    with pytest.raises(ToolError, match="failed replicas: 1"):
        await run(world, "cluster health --json")
    assert json.loads(capsys.readouterr().out)["failedReplicas"] == [[1, "t-0"]]
    assert await run(world, "cluster log-dirs") == [gap]


@pytest.mark.parametrize("is_unclean", [False, True])
@pytest.mark.parametrize(
    "line", ["partitions reassign t --brokers 2", "cluster retire 1 --dry-run"]
)
@on_three_brokers
async def test_move_warns_of_unclean_elections(world, capsys, line, is_unclean):
    await world.create([1])
    async with Admin(world.bootstrap) as admin:
        configs = {"unclean.leader.election.enable": is_unclean}
        await admin.alter_configs(ResourceType.TOPIC, "t", configs)
    await asyncio.sleep(0.5)
    assert await run(world, line) == []
    errors = capsys.readouterr().err
    assert ("unclean" in errors) == is_unclean
    assert ("Warning: unclean.leader.election.enable is true for t." in errors) == is_unclean


@on_three_brokers
async def test_move_from_a_failed_replica_has_no_known_size(world, monkeypatch):
    await world.create([1])
    await write(world, b"kept")
    await kill(world, 2)
    async with Admin(world.bootstrap) as admin:
        await admin.alter_partition_reassignments({TopicPartition("t", 0): [2]})
    await fail(world, monkeypatch, 1)
    assert any("the replica has failed" in gap for gap in await run(world, "partitions moves"))


def test_failed_replica_is_still_in_its_directory():
    key = TopicPartition("t", 0)
    directory = LogDirDescription("/data", ErrorCode.NONE, -1, -1, {})
    directory.failed_replicas = frozenset([key])
    assert "offline" not in Locations({1: [directory]}).status((1, key), "/data")
    assert broker._directory(directory)["replicas"] == 1
    # Below metadata.version 3.7-IV2, a failed replica remains the leader.
    topic = TopicDescription("t", ZERO_UUID, False, {0: PartitionInfo(0, 1, 0, (1,), (1,), ())})
    assert cluster._missing_logs({"t": topic}, {1: [directory]}) == {}
