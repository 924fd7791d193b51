"""A restored or emptied broker does not win as the last known leader, and others still do."""

import asyncio
import errno
import re

import pytest
from simulation.quorum.test_lost_disks import replace_disk
from simulation.sdk_world import simulated
from simulation.stopped_cluster import until
from simulation.tools.test_moving_replicas import SETTINGS, image, run
from simulation.tools.test_unclean_elections import advice, command_in, partition, start, write

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.broker_registration import BrokerRegistrationRequest
from minikafka.server.controller_runtime.node_to_controller import NodeToControllerChannel
from minikafka.server.log.formats.checkpoints import (
    CLEAN_SHUTDOWN,
    META_PROPERTIES,
    decode_clean_shutdown,
)
from minikafka.server.node.formatting.broker_epoch import BROKER_EPOCH_FILE
from minikafka.server.node.server import BrokerServer
from minikafka.sim.node import LOG_DIR, SECOND_LOG_DIR
from minikafka_client import Admin, TopicPartition

MARKER = f"{LOG_DIR}/{CLEAN_SHUTDOWN}"
SAFE = SETTINGS | {"min.insync.replicas": "2", "auto.leader.rebalance.enable": "false"}
on_three_brokers = simulated("1+3", SAFE)


async def stop(*nodes):
    for node in nodes:
        node.stop()
        await node.down.wait()


async def until_led(world):
    await until(lambda: len(partition(world).isr) == len(partition(world).replicas))


async def backup_of_the_leader(world, replicas):
    """Write a record before and after a backup of broker 1, which then leads again."""
    await world.create(replicas)
    await write(world, b"old")
    await stop(world.nodes[1])
    backup = world.nodes[1].copy_files()
    await start(world, 1)
    await until_led(world)
    await stop(*(world.nodes[each] for each in replicas if each != 1))
    await start(world, *set(replicas) - {1})
    await until_led(world)
    assert partition(world).leader == 1
    await write(world, b"new")
    return backup


async def crash_all_and_start_broker_1_last(world, files=None):
    for node in world.nodes:
        node.crash(power=True)
    if files is not None:
        world.nodes[1].replace_files(files)
    others = [node for node in world.nodes if node is not world.nodes[1]]
    for node in others:
        node.start()
    await until(lambda: all(node.is_serving for node in others))
    await until(lambda: partition(world).last_known_elr == [1])
    await start(world, 1)


async def interrupt_starts(world, *broker_ids, power=False):
    """Start brokers, and end them after they have registered but before they use their logs."""

    async def hang(server):
        registered.append(server)
        await asyncio.Event().wait()

    registered = []
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(BrokerServer, "_recover", hang)
        for broker_id in broker_ids:
            world.nodes[broker_id].start()
        await until(lambda: len(registered) == len(broker_ids))
    for broker_id in broker_ids:
        world.nodes[broker_id].crash(power=power)


def logged_command(caplog):
    *_, line = (each for each in caplog.messages if "no longer the last known leader of" in each)
    assert "t-0" in line
    return command_in(line)


@pytest.mark.parametrize("is_emptied", [False, True], ids=["restored", "emptied"])
@pytest.mark.parametrize("replicas", [[2, 1, 3], [1, 2, 3]], ids=["second", "first"])
@on_three_brokers
async def test_outdated_leader_is_passed_over_until_the_election(
    world, caplog, replicas, is_emptied
):
    files = await backup_of_the_leader(world, replicas)
    if is_emptied:
        files = {path: data for path, data in files.items() if path.endswith(META_PROPERTIES)}
    await crash_all_and_start_broker_1_last(world, files)
    assert partition(world).leader == -1
    (remedy,) = (await advice(world)).values()
    assert "restored or emptied" in remedy
    assert command_in(remedy) == "partitions elect t:0 --unclean"
    election = logged_command(caplog)
    assert election == "partitions elect --unclean"

    refusals = await run(world, election)
    assert bool(refusals) == (replicas[0] == 1)
    if refusals:
        best = int(re.search(r"Make broker (\d) the first replica", refusals[0])[1])
        async with Admin(world.bootstrap) as admin:
            ordered = sorted(replicas, key=lambda each: each != best)
            await admin.alter_partition_reassignments({TopicPartition("t", 0): ordered})
        await asyncio.sleep(1)
        assert await run(world, election) == []
    await until_led(world)
    assert await world.stored() == [b"old", b"new"]


@on_three_brokers
async def test_restored_broker_that_is_still_the_leader_is_passed_over(world):
    backup = await backup_of_the_leader(world, [1, 2])
    world.nodes[2].crash(power=False)
    await until(lambda: partition(world).isr == [1])
    for node in world.nodes[:2]:
        node.crash(power=False)
    world.nodes[1].replace_files(backup)
    for node in world.nodes[:2]:
        node.start()
    await until(lambda: world.nodes[1].is_serving)
    found = partition(world)
    assert (found.leader, found.elr, found.last_known_elr) == (-1, [2], [])
    await start(world, 2)
    assert partition(world).leader == -1


@on_three_brokers
async def test_restored_only_replica_leads(world, caplog):
    backup = await backup_of_the_leader(world, [1])
    await crash_all_and_start_broker_1_last(world, backup)
    assert await world.stored() == [b"old"]
    assert "last known leader" not in caplog.text


@on_three_brokers
async def test_crash_with_a_journal_needs_no_election(world):
    await backup_of_the_leader(world, [1, 2, 3])
    await crash_all_and_start_broker_1_last(world)
    await until_led(world)
    assert await world.stored() == [b"old", b"new"]


@on_three_brokers
async def test_registration_creates_no_marker_beside_a_journal(world):
    await world.create([1, 2, 3])
    for value in (values := [b"%d" % number for number in range(5)]):
        await write(world, value)
    for node in world.nodes[1:]:
        node.crash(power=True)
    await interrupt_starts(world, 1, 2, 3, power=True)
    for node in world.nodes[1:]:
        assert any("/journal" in path for path in node.copy_files())
        assert not node.has_shutdown_marker(LOG_DIR)
    await start(world, 1, 2, 3)
    await until_led(world)
    assert await world.stored() == values


@pytest.mark.parametrize("power", [False, True])
@on_three_brokers
async def test_interrupted_starts_of_all_brokers_need_no_election(world, power):
    await world.create([1, 2, 3])
    await write(world, b"kept")
    await stop(*world.nodes[1:])
    stopped_ms = world.nodes[1].disk.mount().stat(MARKER).modified_ms
    await interrupt_starts(world, 1, 2, 3, power=power)
    assert power or world.nodes[1].disk.mount().stat(MARKER).modified_ms == stopped_ms
    await start(world, 1, 2, 3)
    await until_led(world)
    assert await world.stored() == [b"kept"]


@pytest.mark.parametrize("error", [errno.ENOSPC, errno.EROFS], ids=["full", "read-only"])
@pytest.mark.parametrize("is_interrupted", [False, True])
@on_three_brokers
async def test_markers_that_cannot_be_written_cost_at_most_an_election(
    world, caplog, error, is_interrupted
):
    await world.create([1, 2, 3])
    await write(world, b"kept")
    await stop(*world.nodes[1:])
    for node in world.nodes[1:]:
        node.disk.fail("create", MARKER, error=error, times=None)
    if is_interrupted:
        await interrupt_starts(world, 1, 2, 3)
    await start(world, 1, 2, 3)
    if is_interrupted:
        assert partition(world).leader == -1
        assert await run(world, logged_command(caplog)) == []
    await until_led(world)
    assert await world.stored() == [b"kept"]


@on_three_brokers
async def test_start_without_the_disks_is_no_restore(world):
    await world.create([1, 2, 3])
    await write(world, b"kept")
    await stop(*world.nodes[1:])
    disks = [node.copy_files() for node in world.nodes[1:]]
    for node in world.nodes[1:]:
        replace_disk(node)
    await start(world, 1, 2, 3)
    await stop(*world.nodes[1:])
    for node, files in zip(world.nodes[1:], disks, strict=True):
        node.replace_files(files)
    await start(world, 1, 2, 3)
    await until_led(world)
    assert await world.stored() == [b"kept"]


@on_three_brokers
async def test_cluster_that_is_restored_as_a_whole_needs_no_election(world):
    await world.create([1, 2, 3])
    await write(world, b"saved")
    await stop(*reversed(world.nodes))
    backups = [node.copy_files() for node in world.nodes]
    await world.start()
    await write(world, b"newer")
    for node, files in zip(world.nodes, backups, strict=True):
        node.crash(power=False)
        node.replace_files(files)
    await world.start()
    await until_led(world)
    assert await world.stored() == [b"saved"]


@pytest.mark.parametrize("evidence", [None, "metadata", "partition", "offline", "unformatted"])
@simulated("1+3", SAFE | {"log.dirs": f"{LOG_DIR},{SECOND_LOG_DIR}"})
async def test_only_a_broker_without_any_data_sends_the_epoch_0(world, evidence):
    node, second = world.nodes[1], f"{SECOND_LOG_DIR}/{META_PROPERTIES}"
    node.crash(power=False)
    kept = META_PROPERTIES if evidence != "metadata" else ""
    node.replace_files({k: v for k, v in node.copy_files().items() if k.endswith(kept)})
    if evidence == "partition":
        node.disk.mount().mkdir(f"{SECOND_LOG_DIR}/t-0")
    elif evidence == "offline":
        node.disk.fail("scan", SECOND_LOG_DIR, times=None)
    elif evidence == "unformatted":
        node.disk.mount().unlink(second)
    known = image(world).brokers[1].epoch
    node.start()
    await until(lambda: image(world).brokers[1].epoch > known)
    assert node.broker._server._lifecycle._previous_broker_epoch == (-1 if evidence else 0)


@on_three_brokers
async def test_lost_response_to_a_registration_is_no_restore(world, monkeypatch):
    async def lose_first_response(channel, request, *rest, handle=NodeToControllerChannel.handle):
        response = await handle(channel, request, *rest)
        if isinstance(request, BrokerRegistrationRequest) and request.broker_id not in lost:
            lost.add(request.broker_id)
            raise KafkaError(ErrorCode.REQUEST_TIMED_OUT)
        return response

    lost = set()
    await world.create([1, 2, 3])
    await write(world, b"kept")
    await stop(*world.nodes[1:])
    monkeypatch.setattr(NodeToControllerChannel, "handle", lose_first_response)
    for _ in range(3):  # The brokers also crash in a loop.
        lost.clear()
        await interrupt_starts(world, 1, 2, 3)
    await start(world, 1, 2, 3)
    await until_led(world)
    assert await world.stored() == [b"kept"]


@simulated("1+3", SAFE | {"log.dirs": f"{LOG_DIR},{SECOND_LOG_DIR}"})
async def test_interrupted_starts_renew_the_markers_of_all_directories(world):
    await world.create([1, 2, 3], [2, 3, 1])
    await stop(*world.nodes[1:])
    await interrupt_starts(world, 1, 2, 3)
    epoch = image(world).brokers[1].epoch
    for path in LOG_DIR, SECOND_LOG_DIR:
        marker = world.nodes[1].disk.mount().read_bytes(f"{path}/{CLEAN_SHUTDOWN}")
        assert decode_clean_shutdown(marker) == epoch
    await start(world, 1, 2, 3)
    await until_led(world)


@on_three_brokers
async def test_leader_with_a_new_disk_is_passed_over(world):
    await backup_of_the_leader(world, [1, 2, 3])
    await crash_all_and_start_broker_1_last(world, {})
    await asyncio.sleep(10)
    assert partition(world).leader == -1


@simulated(1)
async def test_only_voter_stores_its_epoch_in_both_files_when_it_registers(world):
    (node,) = world.nodes
    await stop(node)
    earlier = decode_clean_shutdown(node.copy_files()[MARKER])
    await interrupt_starts(world, 0)
    files = node.copy_files()
    epoch = int(files[f"{LOG_DIR}/{BROKER_EPOCH_FILE}"])
    assert epoch == decode_clean_shutdown(files[MARKER]) > earlier
