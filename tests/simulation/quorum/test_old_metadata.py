"""Tests that nodes skip the metadata that a snapshot covers, and still notice its corruption."""

import asyncio

import pytest
from harness.quorum.quorum_process import values
from simulation.quorum.quorum_scripts import raft, run_script, until, write_during_faults

from minikafka.records.batch import HEADER_BYTES
from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.segments.indexing import find_offset
from minikafka.server.raft_core import leader as raft_leader
from minikafka.server.raft_runtime import batches, snapshots
from minikafka.server.raft_runtime.log import RaftLog
from minikafka.sim.cluster.metadata_checker import DIRECTORY
from minikafka.sim.file import SimFile

FREQUENT_SNAPSHOTS = {"metadata.log.max.record.bytes.between.snapshots": "3000"}


@pytest.fixture(autouse=True)
def small_segments_are_resumed(monkeypatch):
    monkeypatch.setattr("minikafka.server.log.producers.snapshots.MIN_SEGMENT_BYTES", 1)


@pytest.fixture
def appended(monkeypatch):
    """The number of batches in each fetch response that a node has stored."""
    counts, write = [], RaftLog.write

    def counting_write(log, batch):
        counts.append(len(written := write(log, batch)))
        return written

    monkeypatch.setattr(RaftLog, "write", counting_write)
    return counts


async def grow(script, count, value="x"):
    """Commit `count` batches."""
    leader = await script.elect()
    for number in range(count):
        task = script.write_on(leader, "k", f"{value}{number}")
    await until("the writes", task.done)
    await asyncio.sleep(1)


async def start_and_lose_the_observer(script):
    script.start()
    # The observer compares its last change with the leader's log, so none may follow the write.
    await until(
        "the last record of a start", lambda: script.cluster.metadata.image.next_producer_id
    )
    await grow(script, 1)
    script.observer.crash(power=False)


async def bring_back_the_observer(script):
    leader, observer = await script.elect(), script.observer
    offset = raft(leader).image.offset
    observer.start()
    await until("the observer", lambda: raft(observer) and raft(observer).image.offset >= offset)
    assert values(raft(observer).image) == values(raft(leader).image)
    assert not any(node.failure for node in script.nodes)
    return raft(observer)._log


@pytest.mark.parametrize("is_clean", [False, True])
def test_a_start_does_not_read_what_the_snapshot_covers(monkeypatch, is_clean):
    sizes, pread = [], SimFile.pread

    def counting_pread(file, *arguments):
        sizes.append(len(data := pread(file, *arguments)))
        return data

    async def scenario(script):
        script.start()
        await grow(script, 100, "x" * 10_000)
        await grow(script, 1, "x" * 4000)
        node = script.observer
        node.stop() if is_clean else node.crash(power=True)
        await until("the exit", node.down.is_set)
        monkeypatch.setattr(SimFile, "pread", counting_pread)
        log = await bring_back_the_observer(script)
        assert sum(sizes) < log.log.segments.size_bytes / 5

    run_script(scenario, FREQUENT_SNAPSHOTS, has_observer=True)


def test_a_lagging_node_fetches_in_small_pieces(appended):
    async def scenario(script):
        await start_and_lose_the_observer(script)
        await grow(script, 100, "x" * 1000)
        appended.clear()
        await bring_back_the_observer(script)
        assert max(appended) <= 32 < 100 <= sum(appended)

    run_script(scenario, has_observer=True)


def test_the_leader_does_not_block_on_old_metadata():
    async def scenario(script):
        await start_and_lose_the_observer(script)
        await grow(script, 100, "x" * 1000)
        await grow(script, 60)
        disk = script.leader().disk
        segment = disk.names.find(f"{DIRECTORY}/{0:020}.log")
        disk.cache.evict(segment)
        await disk.cache.prefetch(segment, len(segment.data) - 15_000, 15_000)
        await bring_back_the_observer(script)
        assert disk.cache.blocking_reads == 0

    run_script(scenario, has_observer=True)


@pytest.mark.parametrize("limit", ["MAX_BATCHES_PER_INTERVAL", "MIN_RECORDS_PER_INTERVAL"])
def test_a_node_far_behind_gets_the_snapshot_that_a_long_log_triggered(
    monkeypatch, appended, limit
):
    monkeypatch.setattr(raft_leader, "MAX_REPLAYED_RECORDS", 50)
    monkeypatch.setattr(snapshots, limit, 20)

    async def scenario(script):
        await start_and_lose_the_observer(script)
        for _ in range(10):
            await grow(script, 10)
        appended.clear()
        await bring_back_the_observer(script)
        assert raft(script.leader())._log.log_start_offset == 0
        assert sum(appended) < 50

    run_script(scenario, has_observer=True)


@pytest.mark.parametrize("damaged", [b"x0", b"early5"], ids=["compared batch", "later batch"])
@pytest.mark.parametrize("is_missing", [False, True], ids=["flipped", "missing"])
def test_damage_below_the_snapshot_is_replaced_by_the_snapshot(damaged, is_missing):
    async def scenario(script):
        await start_and_lose_the_observer(script)
        for value in ("early", "y" * 1000, "z" * 1000):
            await grow(script, 10, value)
        for node in script.voters:
            node.crash(power=False)
            mount = node.disk.mount()
            paths = [f"{DIRECTORY}/{name}" for name in mount.listdir(DIRECTORY)]
            for path in [path for path in paths if path.endswith(".log")]:
                data, found = mount.read_bytes(path), damaged + b"\0"
                if found in data and is_missing:
                    mount.replace(path, b"")
                elif found in data:
                    node.disk.names.file(path).overwrite(data.index(found), found.upper())
        for node in script.voters:
            node.start()
        await grow(script, 1)
        assert raft(script.leader())._log.log_start_offset == 0
        log = await bring_back_the_observer(script)
        assert log.log_start_offset > 0

    rolling = {"metadata.log.segment.ms": "1"} if is_missing else {}
    run_script(scenario, FREQUENT_SNAPSHOTS | rolling, has_observer=True)


async def restart(script, node, zeroed_position=None):
    """Restart the only voter, and check that it has kept its metadata. Return its log."""
    await grow(script, 2, f"after offset {raft(node).image.offset} ")
    before = values(raft(node).image)
    node.crash(power=False)
    if zeroed_position is not None:
        segment = node.disk.names.file(f"{DIRECTORY}/{0:020}.log")
        segment.overwrite(zeroed_position, bytes(HEADER_BYTES))
    node.start()
    await script.elect()
    await until("the first commit", raft(node).has_caught_up)
    assert values(raft(node).image) == before
    return raft(node)._log


@pytest.mark.parametrize("distance", [0, 10], ids=["first batch of an epoch", "later batch"])
@pytest.mark.parametrize("rebuilds_epochs", [False, True])
def test_a_sole_voter_outlives_a_lost_header_below_the_snapshot(
    monkeypatch, caplog, distance, rebuilds_epochs
):
    if rebuilds_epochs:  # The leader epoch checkpoint then lacks the first batches of the log.
        monkeypatch.setattr(batches, "_start_offset", lambda *arguments: 0)

    async def scenario(script):
        script.start()
        node = await script.elect()
        log = await restart(script, node)
        await grow(script, 30, "x" * 1000)
        await grow(script, 1, "x" * 4000)
        offset = log.log.leader_epochs.latest_start + distance
        log = await restart(
            script, node, run_to_completion(find_offset(log.log.segments.active, offset))[0]
        )
        assert log.read(offset, 1) is None
        assert log.read(log.log_start_offset, 1)
        await restart(script, node)

    run_script(scenario, FREQUENT_SNAPSHOTS, voters=1)
    assert "storage repair" not in caplog.text


def test_the_start_offset_that_retention_set_survives_a_restart(caplog):
    async def scenario(script):
        script.start()
        node = await script.elect()
        for _ in range(3):
            await grow(script, 1, "x" * 4000)
            start_offset = raft(node)._log.log_start_offset
            assert (await restart(script, node)).log_start_offset >= start_offset
        assert start_offset > 0

    run_script(scenario, FREQUENT_SNAPSHOTS | {"metadata.max.retention.bytes": "1"}, voters=1)
    assert "checkpoint does not match" not in caplog.text


async def power_failures(script):
    """Cut the power of all nodes during writes and snapshots, and then inject random faults."""
    random = script.loop.stream("power failures").random
    for _ in range(4):
        script.start()
        await script.elect()
        for _ in range(4):
            await asyncio.sleep(0.05)
            script.write(4)
        await asyncio.sleep(random() * 0.01)
        for node in script.nodes:
            node.crash(power=True)
    await write_during_faults(script)


def run_power_failures(seed):
    run_script(
        power_failures, {"metadata.log.max.record.bytes.between.snapshots": "700"}, seed=seed
    )


def test_recovery_from_the_snapshot_survives_power_failures():
    run_power_failures(1)
