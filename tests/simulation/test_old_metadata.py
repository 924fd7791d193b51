"""Tests that nodes skip the metadata that a snapshot covers, and still notice its corruption."""

import pytest
from harness.quorum_faults import simulate, storm
from harness.simulated_quorum import METADATA_LOG, Violation, values

from minikafka.records.batch import HEADER_BYTES
from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.recovery.segment_recovery import SegmentRecovery
from minikafka.server.log.segments.indexing import find_offset
from minikafka.server.raft_core import leader as raft_leader
from minikafka.server.raft_runtime import batches, snapshots
from minikafka.server.raft_runtime.log import RaftLog
from minikafka.sim.file import SimFile

FREQUENT_SNAPSHOTS = {"metadata_log_max_record_bytes_between_snapshots": "3000"}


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


async def grow(cluster, count, value="x"):
    """Commit `count` batches, without the costly check of each acknowledgement."""
    leader = await cluster.elect()
    process, context = leader.process, leader.machine.process.context
    for number in range(count):
        task = context.copy().run(process.scope.spawn, process.write("k", f"{value}{number}"), "w")
    await cluster.until("the writes", task.done)
    await cluster.wait(1)


async def start_and_lose_the_observer(cluster):
    cluster.start()
    await grow(cluster, 1)
    cluster.node(4).crash(power=False)


async def bring_back_the_observer(cluster):
    leader, observer = await cluster.elect(), cluster.node(4)
    offset = leader.quorum.image.offset
    observer.start()
    await cluster.until(
        "the observer", lambda: observer.quorum and observer.quorum.image.offset >= offset
    )
    assert values(observer.quorum.image) == values(leader.quorum.image)
    assert not any(node.process.failures for node in cluster.nodes)
    return observer.quorum._log


@pytest.mark.parametrize("is_clean", [False, True])
def test_a_start_does_not_read_what_the_snapshot_covers(monkeypatch, is_clean):
    sizes, pread = [], SimFile.pread

    def counting_pread(file, *arguments):
        sizes.append(len(data := pread(file, *arguments)))
        return data

    async def scenario(cluster):
        cluster.start()
        await grow(cluster, 100, "x" * 10_000)
        await grow(cluster, 1, "x" * 4000)
        node = cluster.node(4)
        node.stop() if is_clean else node.crash(power=True)
        await cluster.until("the exit", lambda: not node.is_up)
        monkeypatch.setattr(SimFile, "pread", counting_pread)
        log = await bring_back_the_observer(cluster)
        assert sum(sizes) < log.log.segments.size_bytes / 5

    simulate(1, scenario, observers=1, **FREQUENT_SNAPSHOTS)


def test_a_lagging_node_fetches_in_small_pieces(appended):
    async def scenario(cluster):
        await start_and_lose_the_observer(cluster)
        await grow(cluster, 100, "x" * 1000)
        appended.clear()
        await bring_back_the_observer(cluster)
        assert max(appended) <= 32 < 100 <= sum(appended)

    simulate(1, scenario, observers=1)


def test_the_leader_does_not_block_on_old_metadata():
    async def scenario(cluster):
        await start_and_lose_the_observer(cluster)
        await grow(cluster, 100, "x" * 1000)
        await grow(cluster, 60)
        disk = cluster.leader().disk
        segment = disk.names.find(f"{METADATA_LOG}/{0:020}.log")
        disk.cache.evict(segment)
        await disk.cache.prefetch(segment, len(segment.data) - 15_000, 15_000)
        await bring_back_the_observer(cluster)
        assert disk.cache.blocking_reads == 0

    simulate(1, scenario, observers=1)


def test_a_node_far_behind_gets_the_snapshot_that_many_batches_triggered(monkeypatch, appended):
    monkeypatch.setattr(raft_leader, "MAX_REPLAYED_RECORDS", 50)
    monkeypatch.setattr(snapshots, "MAX_BATCHES_PER_INTERVAL", 20)

    async def scenario(cluster):
        await start_and_lose_the_observer(cluster)
        for _ in range(10):
            await grow(cluster, 10)
        appended.clear()
        await bring_back_the_observer(cluster)
        assert cluster.leader().quorum._log.log_start_offset == 0
        assert sum(appended) < 50

    simulate(1, scenario, observers=1)


@pytest.mark.parametrize("damaged", [b"x0", b"early5"], ids=["compared batch", "later batch"])
@pytest.mark.parametrize("is_missing", [False, True], ids=["flipped", "missing"])
def test_damage_below_the_snapshot_is_replaced_by_the_snapshot(damaged, is_missing):
    async def scenario(cluster):
        await start_and_lose_the_observer(cluster)
        for value in ("early", "y" * 1000, "z" * 1000):
            await grow(cluster, 10, value)
        for node in cluster.nodes[:3]:
            node.crash(power=False)
            mount = node.disk.mount()
            paths = [f"{METADATA_LOG}/{name}" for name in mount.listdir(METADATA_LOG)]
            for path in [path for path in paths if path.endswith(".log")]:
                data, found = mount.read_bytes(path), damaged + b"\0"
                if found in data:
                    mount.replace(path, b"" if is_missing else data.replace(found, found.upper()))
        for node in cluster.nodes[:3]:
            node.start()
        await grow(cluster, 1)
        assert cluster.leader().quorum._log.log_start_offset == 0
        log = await bring_back_the_observer(cluster)
        assert log.log_start_offset > 0

    rolling = {"metadata_log_segment_ms": "1"} if is_missing else {}
    simulate(1, scenario, observers=1, **FREQUENT_SNAPSHOTS, **rolling)


async def restart(cluster, node, zeroed_position=None):
    """Restart the only voter, and check that it has kept its metadata. Return its log."""
    await grow(cluster, 2, f"after offset {node.quorum.image.offset} ")
    before = values(node.quorum.image)
    node.crash(power=False)
    if zeroed_position is not None:
        mount, path = node.disk.mount(), f"{METADATA_LOG}/{0:020}.log"
        data = bytearray(mount.read_bytes(path))
        data[zeroed_position : zeroed_position + HEADER_BYTES] = bytes(HEADER_BYTES)
        mount.replace(path, bytes(data))
    node.start()
    await cluster.elect()
    assert values(node.quorum.image) == before
    return node.quorum._log


@pytest.mark.parametrize("distance", [0, 10], ids=["first batch of an epoch", "later batch"])
@pytest.mark.parametrize("rebuilds_epochs", [False, True])
def test_a_sole_voter_outlives_a_lost_header_below_the_snapshot(
    monkeypatch, caplog, distance, rebuilds_epochs
):
    if rebuilds_epochs:  # The leader epoch checkpoint then lacks the first batches of the log.
        monkeypatch.setattr(batches, "_start_offset", lambda *arguments: 0)

    async def scenario(cluster):
        cluster.start()
        node = await cluster.elect()
        log = await restart(cluster, node)
        await grow(cluster, 30, "x" * 1000)
        await grow(cluster, 1, "x" * 4000)
        offset = log.log.leader_epochs.latest_start + distance
        log = await restart(
            cluster, node, run_to_completion(find_offset(log.log.segments.active, offset))[0]
        )
        assert log.read(offset, 1) is None
        assert log.read(log.log_start_offset, 1)
        await restart(cluster, node)

    simulate(1, scenario, voters=1, **FREQUENT_SNAPSHOTS)
    assert "storage repair" not in caplog.text


def test_the_start_offset_that_retention_set_survives_a_restart(caplog):
    async def scenario(cluster):
        cluster.start()
        node = await cluster.elect()
        for _ in range(3):
            await grow(cluster, 1, "x" * 4000)
            start_offset = node.quorum._log.log_start_offset
            assert (await restart(cluster, node)).log_start_offset >= start_offset
        assert start_offset > 0

    simulate(1, scenario, voters=1, metadata_max_retention_bytes="1", **FREQUENT_SNAPSHOTS)
    assert "checkpoint does not match" not in caplog.text


async def power_failures(cluster):
    """Cut the power of all nodes during writes and snapshots, and then inject random faults."""
    for _ in range(4):
        cluster.start()
        await cluster.elect()
        for _ in range(4):
            await cluster.wait(0.05)
            cluster.write(4)
        await cluster.wait(cluster.random.random() * 0.01)
        for node in cluster.nodes:
            node.crash(power=True)
    await storm(cluster)


def run_power_failures(seed):
    simulate(seed, power_failures, metadata_log_max_record_bytes_between_snapshots="700")


def test_recovery_from_the_snapshot_survives_power_failures():
    run_power_failures(1)


def test_a_recovery_that_drops_the_batches_after_the_snapshot_is_caught(monkeypatch):
    resume = SegmentRecovery.resume

    def resume_and_cut(recovery, segment, *arguments):
        offset = yield from resume(recovery, segment, *arguments)
        if offset > segment.base_offset:
            segment.open_file().truncate(segment.size)
        return offset

    monkeypatch.setattr(SegmentRecovery, "resume", resume_and_cut)
    with pytest.raises(Violation):
        list(map(run_power_failures, range(5)))
