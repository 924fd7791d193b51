"""Empty voters found no second cluster while a controller has the metadata, but else they do."""

import asyncio
import errno

import pytest
from simulation.quorum.test_lost_disks import replace_disk
from simulation.sdk_world import simulated
from simulation.stopped_cluster import until
from simulation.tools.test_moving_replicas import run
from simulation.tools.test_unclean_elections import partition, write

from minikafka.channel.channel import Channel
from minikafka.server.raft_core.quorum_state import QuorumState
from minikafka.sim.cluster.watcher import quorum_of
from minikafka.sim.combined.storage_faults import PLENTY_BYTES, leave_free
from minikafka_client import Admin

WARNING = "this voter has no metadata, but the controller at b1:9093 has"
on_three_voters = simulated(3, {"min.insync.replicas": "2"})


async def empty_two_voters(world):
    """Leave node 1 running as the only one with data, until it is certainly no leader."""
    await world.create([1, 2, 3])
    await write(world, b"kept")
    await asyncio.sleep(1)
    survivor, *emptied = world.nodes
    for node in emptied:
        replace_disk(node)
    await asyncio.sleep(6)
    return survivor, emptied


def hold_back(monkeypatch):
    """Keep node 1 from starting an election, so that the empty voters would be first."""
    original = QuorumState.can_become_candidate.fget
    held = property(lambda quorum: quorum.node_id != 1 and original(quorum))
    monkeypatch.setattr(QuorumState, "can_become_candidate", held)


async def start_without_a_leader(nodes):
    for node in nodes:
        node.start()
    await asyncio.sleep(12)
    assert [quorum_of(node.broker).log_end_offset for node in nodes] == [0] * len(nodes)


async def topics_once_serving(nodes):
    await until(lambda: all(node.is_serving for node in nodes), 30)
    async with Admin(nodes[-1].address) as admin:
        return list(await admin.list_topics())


@on_three_voters
async def test_empty_voters_wait_for_the_node_with_the_metadata(world, monkeypatch, caplog):
    _, emptied = await empty_two_voters(world)
    hold_back(monkeypatch)
    await start_without_a_leader(emptied)
    assert caplog.text.count(WARNING) == 2 * len(emptied)
    monkeypatch.undo()
    assert await topics_once_serving(emptied) == ["t"]
    assert await world.stored() == [b"kept"]
    caplog.clear()
    await asyncio.sleep(12)
    assert WARNING not in caplog.text


@pytest.mark.parametrize("is_survivor_full", [False, True])
@on_three_voters
async def test_full_disks_only_delay_the_recovery(world, is_survivor_full):
    survivor, emptied = await empty_two_voters(world)
    full = [survivor] if is_survivor_full else emptied
    for node in emptied:
        node.start()
    await until(lambda: all(node.broker and quorum_of(node.broker) for node in emptied))
    for node in full:
        leave_free(node, 0)
    await asyncio.sleep(12)
    for node in full:
        leave_free(node, PLENTY_BYTES)
    assert await topics_once_serving(emptied) == ["t"]
    if partition(world).leader < 0:  # A leader with a full disk has stepped aside.
        assert await run(world, "partitions elect t --unclean") == []
    await until(lambda: len(partition(world).isr) == 3)
    assert await world.stored() == [b"kept"]


@on_three_voters
async def test_read_only_disks_only_delay_the_recovery(world, monkeypatch):
    _, emptied = await empty_two_voters(world)
    hold_back(monkeypatch)
    await start_without_a_leader(emptied)
    for node in emptied:
        for operation in "create", "append":
            node.disk.fail(operation, error=errno.EROFS, times=None)
    monkeypatch.undo()
    for node in emptied:
        await node.down.wait()  # It cannot store its vote.
    for node in emptied:
        node.disk.heal()
        node.start()
    assert await topics_once_serving(emptied) == ["t"]
    assert await world.stored() == [b"kept"]


@pytest.mark.parametrize("returns_empty", [False, True], ids=["stopped", "emptied too"])
@on_three_voters
async def test_voters_found_a_cluster_once_nobody_has_metadata(world, monkeypatch, returns_empty):
    survivor, emptied = await empty_two_voters(world)
    hold_back(monkeypatch)
    await start_without_a_leader(emptied)
    replace_disk(survivor)
    if returns_empty:
        survivor.start()
    assert await topics_once_serving(world.nodes if returns_empty else emptied) == []


@on_three_voters
async def test_controller_that_answers_only_later_is_heard(world, monkeypatch):
    _, (early, late) = await empty_two_voters(world)
    hold_back(monkeypatch)
    world.network.cut("b1", "b2", both=True)
    world.network.cut("b1", "b3", both=True)
    early.start()
    await asyncio.sleep(3)
    world.network.heal("b1", "b2", both=True)
    await asyncio.sleep(8)
    late.start()
    await asyncio.sleep(12)
    assert quorum_of(early.broker).log_end_offset == 0


@on_three_voters
async def test_controller_of_another_cluster_holds_up_no_voter(world):
    foreign, emptied = await empty_two_voters(world)
    foreign.crash(power=False)
    foreign.replace_files({})
    foreign.cluster_id = "A" * 21 + "g"
    foreign.configure({"controller.quorum.voters": "1@b1:9093"})
    foreign.start()
    await until(lambda: foreign.is_serving)
    for node in emptied:
        node.start()
    assert await topics_once_serving(emptied) == []


@on_three_voters
async def test_levels_without_an_epoch_hold_up_no_voter(world, monkeypatch):
    """Before it has any metadata, Apache Kafka reports its oldest level with the epoch -1."""

    def adopt_without_an_epoch(channel, answer, adopt=Channel.adopt_versions):
        answer.finalized_features_epoch = -1
        adopt(channel, answer)

    _, emptied = await empty_two_voters(world)
    hold_back(monkeypatch)
    monkeypatch.setattr(Channel, "adopt_versions", adopt_without_an_epoch)
    for node in emptied:
        node.start()
    assert await topics_once_serving(emptied) == []


@on_three_voters
async def test_survivor_of_a_power_failure_keeps_its_records(world):
    """It restarts with its journal, and one empty voter completes the majority."""
    survivor, (first, second) = await empty_two_voters(world)
    survivor.crash(power=True)
    for node in survivor, first:
        node.start()
    assert await topics_once_serving([survivor, first]) == ["t"]
    second.start()
    assert await topics_once_serving([second]) == ["t"]
    assert b"kept" in b"".join(v for k, v in survivor.copy_files().items() if "/t-0/" in k)
