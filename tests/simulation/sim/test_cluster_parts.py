"""Unit tests for the parts of a simulated cluster: parameters, schedules, topologies and committed
logs.
"""

import asyncio
from random import Random

import pytest

from minikafka.records.batch import assign_offsets, read_header
from minikafka.records.builder import build_batch
from minikafka.server.log.formats.checkpoints import CLEAN_SHUTDOWN
from minikafka.server.settings.broker import BrokerSettings, unknown_keys
from minikafka.sim.cluster.findings import Findings
from minikafka.sim.cluster.log_files import Batch, LogReader, durable_end, log_end
from minikafka.sim.cluster.metadata_checker import MetadataChecker
from minikafka.sim.cluster.parameters import FAULTS, random_parameters
from minikafka.sim.cluster.partition_checker import CommittedLog, PartitionChecker
from minikafka.sim.cluster.schedule import draw_schedule, shrink
from minikafka.sim.cluster.topologies import TOPOLOGIES, make_nodes
from minikafka.sim.cluster.unclean_shutdowns import UncleanShutdowns
from minikafka.sim.disk import SimDisk
from minikafka.sim.loop import simulation
from minikafka.sim.node import LOG_DIR, SECOND_LOG_DIR, BrokerNode


def batch(offset: int, value: bytes, epoch: int = 0) -> Batch:
    data = bytearray(build_batch([(1, None, value, ())]))
    assign_offsets(data, offset, epoch)
    return Batch(read_header(data), bytes(data))


def test_every_seed_draws_valid_broker_settings() -> None:
    for seed in range(60):
        parameters = random_parameters(Random(f"climate {seed}").random, None)
        BrokerSettings.parse(parameters.settings)
        assert unknown_keys(parameters.settings) == []
        assert parameters.faults


def test_schedule_depends_only_on_the_seed() -> None:
    parameters = random_parameters(Random("climate").random, "3")
    first = draw_schedule(Random("schedule").random, parameters)
    assert first == draw_schedule(Random("schedule").random, parameters)
    assert [fault.at_s for fault in first] == sorted(fault.at_s for fault in first)
    assert {fault.kind for fault in first} <= set(FAULTS)


@pytest.mark.parametrize("topology", TOPOLOGIES)
@pytest.mark.parametrize("dynamic_voters", [False, True])
def test_nodes_are_formatted_with_one_cluster_id(topology: str, dynamic_voters: bool) -> None:
    with simulation(1) as loop:
        nodes = make_nodes(loop, TOPOLOGIES[topology], {}, dynamic_voters=dynamic_voters)
        identities = {node.disk.surely("/data/meta.properties") or b"" for node in nodes}
        assert len(identities) == len(nodes)
        clusters = {line for each in identities for line in each.splitlines() if b"cluster" in line}
        assert len(clusters) == 1


def test_overlapping_cuts_must_each_be_healed() -> None:
    with simulation(0) as loop:
        network = loop.network
        arrived: list[str] = []
        network.cut("a", "b", both=False)
        network.cut("a", "b")
        network.link("a", "b").send(1, lambda: arrived.append("ab"))
        network.link("b", "a").send(1, lambda: arrived.append("ba"))

        async def wait() -> None:
            await asyncio.sleep(1)
            assert arrived == []
            network.heal("a", "b")
            await asyncio.sleep(1)
            assert arrived == ["ba"]
            network.heal("a", "b", both=False)
            await asyncio.sleep(1)
            assert arrived == ["ba", "ab"]

        loop.run_until_complete(wait())


def test_a_log_is_read_from_the_bytes_on_the_disk() -> None:
    disk = SimDisk(0)
    mount = disk.mount()
    mount.mkdir("/log")
    first = mount.open("/log/00000000000000000000.log")
    batches = [batch(offset, b"value %d" % offset) for offset in range(4)]
    first.append([batches[0].data])
    reader = LogReader(disk, "/log")
    assert list(reader.below(1)) == batches[:1]
    first.append([batches[1].data])
    second = mount.open("/log/00000000000000000002.log")
    second.append([batches[2].data, batches[3].data])
    assert list(reader.below(3)) == batches[1:3]
    assert list(reader.below(9)) == batches[3:]
    assert (log_end(disk, "/log"), durable_end(disk, "/log")) == (4, 0)
    reader.rewind(3)
    other = batch(3, b"another", epoch=1)
    second.truncate(len(batches[2].data))
    second.append([other.data])
    assert list(reader.below(4)) == [other]


@pytest.mark.parametrize("is_destroyed", [False, True])
def test_a_destroyed_batch_is_not_read_once_a_later_segment_has_its_offsets(is_destroyed) -> None:
    disk = SimDisk(0)
    mount = disk.mount()
    mount.mkdir("/log")
    flushed, unflushed, other = batch(0, b"a"), batch(1, b"b"), batch(1, b"c", epoch=1)
    mount.open(path := "/log/00000000000000000000.log").append([flushed.data, unflushed.data])
    mount.open("/log/00000000000000000001.log").append([other.data])
    disk.flip(path, 30)
    if is_destroyed:
        disk.flip(path, len(flushed.data) + 30)
    assert list(LogReader(disk, "/log").below(2)) == [flushed, other if is_destroyed else unflushed]


def test_only_batches_at_risk_may_be_overwritten() -> None:
    log = CommittedLog()
    for offset in range(3):
        one = batch(offset, b"%d" % offset)
        log.put(one, ((offset, b"%d" % offset),))
    assert not log.forget(2, 3)
    assert log.at_risk(1, 0) == [(1, b"1"), (2, b"2")]
    assert log.safe_end == 1
    assert log.forget(2, 3)
    assert (log.end_offset, log.values) == (2, {0: b"0", 1: b"1"})
    assert not log.forget(0, 2)


def test_shrink_keeps_only_the_necessary_faults() -> None:
    tried: list[list[int]] = []

    def fails(kept: list[int]) -> bool:
        tried.append(kept)
        return {3, 8} <= set(kept)

    assert shrink(range(10), fails) == [3, 8]
    assert len(tried) < 40


@pytest.mark.parametrize("change", ["moved to another log directory", "compacted"])
def test_checker_still_sees_the_commits_of_a_log_that_was(change: str) -> None:
    """A commit that the checker misses is checked only when a follower repeats it. By then the
    leader may have compacted the batch away, which looks like a loss.
    """
    with simulation(1) as loop:
        settings = {"log.dirs": f"{LOG_DIR},{SECOND_LOG_DIR}"}
        nodes = {1: make_nodes(loop, TOPOLOGIES["1"], settings, dynamic_voters=False)[0]}
        findings = Findings(print, loop.time, ())
        metadata = MetadataChecker(nodes, [1], findings)
        checker = PartitionChecker(nodes, metadata, UncleanShutdowns(nodes, metadata), findings)
        mount, key, segment = nodes[1].disk.mount(), (bytes(16), 0), f"t-0/{0:020}.log"
        batches = [batch(offset, b"%d" % offset).data for offset in range(3)]
        mount.mkdir(f"{LOG_DIR}/t-0")
        mount.open(f"{LOG_DIR}/{segment}").append(batches[:2])
        checker.committed(1, key, "t-0", 2, 0)

        mount.unlink(f"{LOG_DIR}/{segment}")
        if change == "compacted":
            mount.open(f"{LOG_DIR}/{segment}").append(batches[1:])
        else:
            mount.mkdir(f"{SECOND_LOG_DIR}/t-0", parents=True)
            mount.open(f"{SECOND_LOG_DIR}/{segment}").append(batches)
        checker.committed(1, key, "t-0", 3, 0)
        assert checker.log(key).values == {0: b"0", 1: b"1", 2: b"2"}


@pytest.mark.parametrize("epoch", [0, 1])
def test_damage_excuses_only_the_batches_that_a_broker_had_stored(epoch: int) -> None:
    with simulation(1) as loop:
        nodes = {1: make_nodes(loop, TOPOLOGIES["1"], {}, dynamic_voters=False)[0]}
        findings = Findings(print, loop.time, ())
        metadata = MetadataChecker(nodes, [1], findings)
        checker = PartitionChecker(nodes, metadata, UncleanShutdowns(nodes, metadata), findings)
        mount, segment = nodes[1].disk.mount(), f"{LOG_DIR}/t-0/{0:020}.log"
        mount.mkdir(f"{LOG_DIR}/t-0")
        mount.open(segment).append([batch(0, b"a").data])
        checker.before_damage(1, "t-0")
        mount.unlink(segment)
        assert checker.had_before_damage(1, "t-0", batch(0, b"a", epoch)) == (epoch == 0)


@pytest.mark.parametrize("is_ahead", [False, True])
def test_new_isr_member_may_lack_its_log_only_if_later_metadata_removed_it(is_ahead: bool) -> None:
    with simulation(1) as loop:
        nodes = {1: make_nodes(loop, TOPOLOGIES["1"], {}, dynamic_voters=False)[0]}
        violations, key = list[object](), (bytes(16), 0)
        findings = Findings(lambda *violation: violations.append(violation), loop.time, ())
        metadata = MetadataChecker(nodes, [1], findings)
        checker = PartitionChecker(nodes, metadata, UncleanShutdowns(nodes, metadata), findings)
        checker.log(key).put(batch(0, b"a"), ())
        checker.applied_metadata[1] = without_the_topic = metadata.image.copy()
        without_the_topic.offset += is_ahead
        checker.joined(key, "t-0", 1)
        assert len(violations) == (0 if is_ahead else 1)


@pytest.mark.parametrize("is_failing", [False, True])
def test_stop_after_a_disk_fault_is_unclean_only_without_the_marker(is_failing: bool) -> None:
    with simulation(1) as loop:
        node, crashes = BrokerNode(loop, "broker", {}), list[bool]()
        node.after_crash = crashes.append
        node.start()
        loop.run_until_complete(asyncio.sleep(5))
        assert node.is_serving
        node.had_disk_fault = True
        if is_failing:
            node.disk.fail("create", f"{LOG_DIR}/{CLEAN_SHUTDOWN}")
        node.stop()
        loop.run_until_complete(node.down.wait())
        assert crashes == ([False] if is_failing else [])
