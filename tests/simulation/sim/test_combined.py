"""Tests of the `combined` workload and of the search. `make simulate` runs more seeds."""

import asyncio
import errno
import pkgutil
import shlex
import sys
from collections import Counter
from functools import partial

import pytest
from simulation.other_processes import output_of_subprocess

from minikafka.protocol.messages import produce
from minikafka.records.builder import build_batch
from minikafka.runtime.slices import in_slices
from minikafka.server.log.formats.batches import NoBatchError
from minikafka.server.replication.partition import Partition
from minikafka.server.replication.storage.log_cleaner import LogCleaner
from minikafka.sim import __main__ as program
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S, ClusterOutcome
from minikafka.sim.cluster.watcher import partitions_of
from minikafka.sim.combined import audit, leader_changes, readers, workload
from minikafka.sim.combined.audit import Audit
from minikafka.sim.combined.catalog import FAULTS, PARTS, THEMES
from minikafka.sim.combined.ledger import ID_HEADER
from minikafka.sim.combined.operations import recreate_topic
from minikafka.sim.combined.thresholds import LOWERED
from minikafka.sim.combined.workload import possible_pairs, run_combined
from minikafka.sim.combined.world import ENDED_EARLY, NO_FALSE_ALARM, World
from minikafka.sim.combined.writers import EXPIRY_MS
from minikafka.sim.loop import simulation
from minikafka.sim.runner import Options, Plan
from minikafka.sim.transactions.client import Call, ProtocolClient
from minikafka_client import Admin, ClientError, ResourceType, TopicPartition


def plan(seed: int, **options) -> Plan:
    with simulation(seed) as loop:
        return workload._plan(loop, Options(**options))


def run_only(seed: int, topology: str, names: str) -> ClusterOutcome:
    forced = names.split(", ")
    omitted = PARTS.keys() - forced
    return run_combined(seed, topology=topology, faults=(), forced=forced, omitted=omitted)


@pytest.fixture
def command(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]):
    def run(arguments: str) -> tuple[int, str]:
        monkeypatch.setattr(sys, "argv", ["sim", "--workload", "combined", *shlex.split(arguments)])
        return program.main(), capsys.readouterr().out

    return run


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6))
def test_smoke_seeds_violate_no_guarantee(seed: int) -> None:
    outcome = run_combined(seed)
    assert outcome.violations == [], f"--workload combined --nodes any --seed {seed}"
    assert outcome.acknowledged > 0


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(111301053, id="repair fails in a start"),
        pytest.param(111301216, id="listeners without pre-votes"),
        pytest.param(617112648, id="the only intact replica has stepped aside"),
        pytest.param(815092244, id="compaction uses a commit whose marker is not replicated"),
        pytest.param(815092302, id="tiny fetches from a cold disk take over 20 s"),
        pytest.param(815092504, id="one record empties the ISR and elects the last known leader"),
    ],
)
def test_correct_behavior_is_no_violation(seed: int) -> None:
    assert run_combined(seed).violations == []


def test_a_reader_that_keeps_starting_over_makes_no_progress(monkeypatch) -> None:
    def fail_at_offset_5(world, name, positions, record, advance=readers._advance):
        if record.offset >= 5:
            raise ClientError("a planted failure")
        advance(world, name, positions, record)

    monkeypatch.setattr(readers, "_advance", fail_at_offset_5)
    [violation] = run_only(1, "1", "writer, reader").violations
    assert "reader0 did not get" in violation


@pytest.mark.parametrize("is_stuck", [False, True])
def test_the_audit_may_read_slowly_but_must_advance(is_stuck, monkeypatch) -> None:
    async def fetch_slowly(replica, client, offset, max_bytes, fetch=audit.Replica.fetch):
        if len(slow_reads) < 3:
            slow_reads.append(offset)
            await asyncio.sleep(RECOVERY_TIMEOUT_S / 2)
            return (offset, []) if is_stuck else await fetch(replica, client, offset, 1)
        return await fetch(replica, client, offset, max_bytes)

    slow_reads = []
    monkeypatch.setattr(audit.Replica, "fetch", fetch_slowly)
    violations = run_only(1, "1", "writer").violations
    assert ["cannot be read beyond offset 0" in each for each in violations] == [True] * is_stuck
    assert is_stuck or slow_reads == sorted(set(slow_reads)), "all slow reads are of one replica"


def test_the_audit_may_read_a_replica_slowly_again(monkeypatch) -> None:
    async def fetch_slowly(replica, client, offset, max_bytes, fetch=audit.Replica.fetch):
        await asyncio.sleep(RECOVERY_TIMEOUT_S / 2 if offset < 8 else 0)
        return await fetch(replica, client, offset, 1)

    async def check_twice(replica, client, check=audit.Replica.check_records):
        await check(replica, client)
        await check(replica, client)

    monkeypatch.setattr(audit.Replica, "fetch", fetch_slowly)
    monkeypatch.setattr(audit.Replica, "check_records", check_twice)
    assert run_only(1, "1", "writer").violations == []


@pytest.mark.slow
@pytest.mark.parametrize("is_stuck", [False, True])
def test_compaction_may_be_slow_but_must_advance(is_stuck, monkeypatch) -> None:
    async def clean_slowly(cleaner, due, pace, clean=LogCleaner._clean):
        if len(slow_passes) < 3:
            slow_passes.append(due.dirty.first_dirty)
            await asyncio.sleep(RECOVERY_TIMEOUT_S * 0.75)
            if is_stuck:
                return
        await clean(cleaner, due, pace)

    slow_passes = []
    monkeypatch.setattr(LogCleaner, "_clean", clean_slowly)
    violations = run_only(1, "1", "writer, compaction, many keys, small key map").violations
    assert ["is due for compaction" in each for each in violations] == [True] * is_stuck
    assert is_stuck or len(set(slow_passes)) == 3, "each slow pass has advanced"


@pytest.mark.slow
@pytest.mark.parametrize("is_stuck", [False, True])
def test_followers_may_trail_constant_commits_but_must_advance(is_stuck, monkeypatch) -> None:
    def follow_until_offset_20(partition, offset, follow=Partition.follow_high_watermark):
        is_limited = partition.topic == "__consumer_offsets"
        return follow(partition, min(offset, 20) if is_limited else offset)

    monkeypatch.setattr("minikafka_client.consumer.committer._COMMITS_PER_RENEWAL", 1)
    if is_stuck:
        monkeypatch.setattr(Partition, "follow_high_watermark", follow_until_offset_20)
    violations = run_only(0, "3", "writer, member").violations
    assert ["(log end, high watermark)" in each for each in violations] == [True] * is_stuck


@pytest.mark.slow
def test_readers_meet_deleted_offsets() -> None:
    """The `records` workload reaches this branch too rarely for its own test to require it."""
    run = partial(run_combined, topology="1", forced=("seeker", "delete records"))
    assert any("out of range" in run(seed).reached for seed in range(30))


@pytest.mark.slow
def test_seeker_does_not_jump_beyond_the_log_of_a_deposed_leader(monkeypatch) -> None:
    async def finish(world: World) -> None:
        log, network = world.log_of(TopicPartition("a", 0)), world.loop.network
        old_count, deposed = len(log.entries), f"b{world.image.partition('a', 0).leader}"
        for machine in world.loop.machines.keys() - {deposed}:
            network.cut(deposed, machine, both=True)
            network.cut("seeker", machine, both=True)
        while len(log.entries) < 2 * old_count:  # noqa: ASYNC110  # The time is virtual.
            await asyncio.sleep(0.1)
        # With this number, the seeker always jumps by offset, into the last third of its targets.
        seeker = partial(readers.seeker, world, "seeker", lambda: 0.69)
        task = world.loop.machine("seeker").start(seeker)
        await asyncio.sleep(5)
        assert not task.done()
        world.findings.violate("the script has ended", "on purpose")

    monkeypatch.setattr(World, "finish", finish)
    outcome = run_combined(0, topology="3", faults=(), omitted=PARTS.keys() - {"writer"})
    assert outcome.violations == ["the script has ended: on purpose"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("position", "first"), [(4, "the script has ended"), (5, readers.IN_ORDER)]
)
def test_reader_may_move_back_only_from_a_deleted_position(monkeypatch, position, first) -> None:
    async def finish(world: World) -> None:
        log = world.log_of(where := TopicPartition("a", 0))
        async with world.admin() as admin:
            await admin.delete_records({where: 5})
        readers._advance(world, "reader", {log: position}, log.entries[0].record)
        world.findings.violate("the script has ended", "on purpose")

    monkeypatch.setattr(World, "finish", finish)
    assert run_only(0, "1", "writer").violations[0].startswith(first)


@pytest.mark.slow
def test_seed_with_all_parts_is_reproducible_in_another_process() -> None:
    forced = [name for name in PARTS if name != "large values"]
    arguments = ["--workload", "combined", "--seed", "1", "--jobs", "2", "--with", ",".join(forced)]
    digest = run_combined(1, topology="1", forced=forced).digest
    assert f"ok, digest {digest:08x}" in output_of_subprocess(arguments)


def test_only_nodes_that_emulate_kafka_need_settings_for_their_replication() -> None:
    safe, emulating = (plan(1, topology="3", **{how: ("fsync",)}) for how in ("forced", "omitted"))
    assert "min.insync.replicas" not in safe.parameters.settings
    assert emulating.parameters.settings["min.insync.replicas"] == "2"


@pytest.mark.parametrize(("more", "outcome"), [(", fsync", "kept"), ("", "lost")])
def test_only_nodes_that_emulate_kafka_lose_letters_and_offsets(more: str, outcome: str) -> None:
    run = run_only(0, "1", f"safeguards, producers expire{more}")
    assert run.violations == []
    assert {f"late dead letter {outcome}", f"paused offset {outcome}"} <= run.reached.keys()


@pytest.mark.parametrize(("more", "outcome"), [(", fsync", "kept"), ("", "lost")])
def test_only_nodes_that_emulate_kafka_lose_at_a_change_of_leader(more: str, outcome: str) -> None:
    missing = {each for each in leader_changes.BRANCHES if outcome in each}
    for seed in range(10):  # A handover loses a record only if a fetch comes too late for it.
        run = run_only(seed, "3", f"safeguards, producers expire{more}")
        assert run.violations == []
        if not (missing := missing - run.reached.keys()):
            break
    assert not missing


def test_one_more_part_or_fault_changes_no_other_choice() -> None:
    for seed in range(10):
        less, more = (plan(seed, **{how: ("reader", "kill")}) for how in ("omitted", "forced"))
        assert set(more.drawn) ^ set(less.drawn) == {"reader"}
        assert [each for each in more.schedule if each.kind != "kill"] == less.schedule
        assert more.parameters.settings == less.parameters.settings


def test_half_of_the_seeds_repeat_a_few_faults_of_one_theme() -> None:
    pairs = [(plan(seed), plan(seed, omitted=list(THEMES))) for seed in range(60)]
    themed = [(drawn, plain) for drawn, plain in pairs if drawn.schedule != plain.schedule]
    assert 20 <= len(themed) <= 40
    for drawn, _ in themed:
        kinds = Counter(fault.kind for fault in drawn.schedule)
        assert any(kinds.keys() <= set(theme) for theme in THEMES.values())
        assert all(count > 1 or FAULTS[kind].at_most == 1 for kind, count in kinds.items())
        assert len({fault.number for fault in drawn.schedule}) == kinds.total()
    assert "5" in {drawn.parameters.topology for drawn, _ in themed}


def test_each_lowered_threshold_names_a_larger_constant_of_the_product() -> None:
    for values in LOWERED.values():
        for name, value in values.items():
            assert pkgutil.resolve_name(f"minikafka.{name}") > value


@pytest.mark.slow
@pytest.mark.parametrize(
    ("topology", "names", "branch"),
    [
        ("1", "implicit sessions, reader, three partitions", "implicit session reused"),
        ("1", "long logs, short slices", "producer snapshot written in steps"),
        ("3", "crowded topics, short slices, writer", "producer waited in a crowd"),
        ("1", "careless transactor", "reused sequence number refused"),
        (
            "1+3",
            "careless reader, reassign, rolling restart",
            "careless reader sent away by a follower",
        ),
        ("1", "fsync, checkpoints, power in checkpoint", "power lost in a journal's checkpoint"),
        ("1", "fsync, power in replay", "power lost again before a node had recovered"),
        ("1", "fsync, power in journal removal", "power lost in a journal's removal"),
        ("1", "failed move", "directory move failed"),
        ("1", "torn tail", "torn log cut at the start"),
        ("1", "checkpoints, preallocate, restore all nodes", "all replicas lost their end"),
        ("1+3", "cancel reassignment, two replicas", "reassignment cancelled"),
        ("3", "change voters, dynamic voters", "voter added"),
    ],
)
def test_draw_reaches_its_situation(topology: str, names: str, branch: str) -> None:
    outcomes = (run_only(seed, topology, names) for seed in range(10))
    assert next(each for each in outcomes if branch in each.reached).violations == []


@pytest.mark.slow
def test_retry_of_an_expired_producer_may_repeat_a_record_with_append_time(monkeypatch) -> None:
    async def finish(world: World) -> None:
        record = (world.loop.outside.machine.wall_ms(), b"key", b"", [(ID_HEADER, b"retried.1")])
        batch = build_batch([record], producer_id=999, producer_epoch=0, base_sequence=0)
        data = [produce.PartitionProduceData(index=0, records=batch)]
        topic = produce.TopicProduceData(name="a", partition_data=data)
        request = produce.ProduceRequest(acks=-1, timeout_ms=500, topic_data=[topic])
        client = ProtocolClient(world.cluster, "late")
        for _ in range(2):
            await client.call_at(1, Call(None, request, 9, lambda _: 0))
            await asyncio.sleep(2 * EXPIRY_MS / 1000)
        world.findings.violate("copies", str(len(world.ledger.committed(b"retried.1"))))

    monkeypatch.setattr(World, "finish", finish)
    assert run_only(0, "1", "append time, producers expire").violations == ["copies: 2"]


@pytest.mark.slow
def test_unclean_election_that_loses_records_ends_the_run(monkeypatch) -> None:
    async def finish(world: World) -> None:
        async with world.admin() as admin:
            await admin.alter_configs(ResourceType.TOPIC, "a", {"min.insync.replicas": "1"})
        leader, follower = (world.cluster.nodes[each] for each in world.image.partition("a", 0).isr)
        kept_down = world.cluster.fault_injector.kept_down
        for node in (follower, leader):
            kept_down.clear()
            kept_down[node] = 1
            node.crash(power=False)
            await asyncio.sleep(5)
        world.findings.violate("the run continues", "after the unclean election")

    monkeypatch.setattr(World, "finish", finish)
    outcome = run_only(0, "1+3", "unclean elections, two replicas, fsync")
    assert outcome.violations == []
    assert {"unclean election", ENDED_EARLY} <= outcome.reached.keys()


def test_run_that_loses_several_partitions_counts_as_one_early_end(monkeypatch) -> None:
    async def finish(world: World) -> None:
        world.cluster.nodes[1].crash(power=True)

    monkeypatch.setattr(World, "finish", finish)
    assert run_only(0, "1", "three partitions").reached[ENDED_EARLY] == 1


@pytest.mark.slow
def test_failed_read_excuses_the_damage_of_only_that_segment(monkeypatch) -> None:
    async def finish(world: World) -> None:
        node = world.cluster.nodes[1]
        node.had_disk_fault = True
        first, second, _ = (each.log.segments.active for each in partitions_of(node.broker))
        for segment, reason in ((first, str(OSError(errno.EIO, "failed"))), (second, "invented")):
            mark = partial(segment.mark_damaged, NoBatchError(0, reason))
            world.loop.post(node.machine.process, mark)
            await asyncio.sleep(0.01)

    monkeypatch.setattr(World, "finish", finish)
    alarm = run_only(0, "1", "three partitions").violations[0]
    assert alarm.startswith(f"{NO_FALSE_ALARM}: b1 takes")
    assert alarm.endswith("invented")


@pytest.mark.slow
def test_only_replica_may_commit_alone_until_it_learns_of_another(monkeypatch) -> None:
    async def finish(world: World) -> None:
        leader = world.image.partition("a", 0).leader
        other = next(each for each in world.brokers if each != leader)
        world.loop.network.cut(f"b{leader}", "c1")
        async with Admin(f"b{other}:9092") as admin:
            await admin.alter_partition_reassignments({TopicPartition("a", 0): [leader, other]})
        record = (world.loop.outside.machine.wall_ms(), b"key", b"", [(ID_HEADER, b"alone.1")])
        data = [produce.PartitionProduceData(index=0, records=build_batch([record]))]
        topic = produce.TopicProduceData(name="a", partition_data=data)
        request = produce.ProduceRequest(acks=-1, timeout_ms=500, topic_data=[topic])
        client = ProtocolClient(world.cluster, "late")
        await client.call_at(leader, Call(None, request, 9, lambda _: 0))
        world.findings.violate("copies", str(len(world.ledger.committed(b"alone.1"))))

    monkeypatch.setattr(World, "finish", finish)
    assert run_only(0, "1+3", "one replica, long sessions").violations == ["copies: 1"]


def test_what_a_resigned_replica_acknowledges_must_be_committed_in_the_end(monkeypatch) -> None:
    async def finish(world: World) -> None:
        with monkeypatch.context() as resigned:
            partitions = world.image.topics["a"].partitions
            resigned.setitem(partitions, 0, partitions[0]._replace(leader=-1))
            world.ledger.acknowledge(b"lost.1", "a", 0, 0)
        assert not world.findings.violations
        await usual_finish(world)

    usual_finish = World.finish
    monkeypatch.setattr(World, "finish", finish)
    (violation,) = run_only(0, "1", "one replica").violations
    assert "b'lost.1' got offset 0, but is at []" in violation


def test_deleting_a_topic_excuses_only_the_offsets_that_it_never_committed(monkeypatch) -> None:
    async def finish(audit: Audit) -> None:
        await usual_finish(audit)
        world = audit._world
        topic = world.image.topics["b"]
        end_offset = world.cluster.partitions.log((topic.topic_id, 0)).end_offset
        assert end_offset > 0
        with monkeypatch.context() as resigned:
            resigned.setitem(topic.partitions, 0, topic.partitions[0]._replace(leader=-1))
            world.ledger.acknowledge(b"replaced.1", "b", 0, end_offset - 1)
            world.ledger.acknowledge(b"waiting.1", "b", 0, end_offset + 100)
            world.ledger.acknowledge(b"duplicate.1", "b", 0, -1)
        await recreate_topic(world, lambda: 0.0)

    usual_finish = Audit.finish
    monkeypatch.setattr(Audit, "finish", finish)
    (violation,) = run_only(0, "1", "one replica, second topic, writer").violations
    assert "b'replaced.1' got offset" in violation


def test_all_faults_can_be_forced_and_have_different_numbers() -> None:
    schedule = plan(0, topology="3", forced=list(FAULTS)).schedule
    assert {fault.kind for fault in schedule} == FAULTS.keys()
    assert len({fault.number for fault in schedule}) == len(schedule)


def test_only_pairs_that_the_options_allow_must_meet() -> None:
    pairs = set(possible_pairs(Options(topology="1", omitted=["second topic"])))
    assert {("compaction", "power"), ("move log", "transactor")} <= pairs
    assert not {("compaction", "reassign"), ("compaction", "recreate topic")} & pairs


def test_pairs_that_never_met_fail_a_search_for_all_branches(command, monkeypatch) -> None:
    without_branches = program.WORKLOADS["combined"]._replace(branches=())
    monkeypatch.setitem(program.WORKLOADS, "combined", without_branches)
    others = ",".join(PARTS.keys() - {"writer", "reader"})
    search = f"--all-branches --faults none --with writer,reader --without {others!r}"
    status, output = command(f"{search} --seeds 0")
    assert (status, output.splitlines()[-1]) == (1, "pairs that never met: reader + writer")
    status, output = command(f"{search} --seeds 1")
    assert (status, output.splitlines()[-1]) == (0, "pairs that never met: none")


def test_search_continues_after_an_exception(command, monkeypatch) -> None:
    monkeypatch.setattr(Audit, "patches", lambda _: 1 / 0)
    status, output = command("--first 5 --seeds 2")
    assert (status, output.splitlines()[-1]) == (1, "failed seeds: 5, 6")
    assert "again: python -m minikafka.sim --seed 6 --workload combined --nodes 1" in output


def test_interrupted_search_prints_its_summary(command, monkeypatch) -> None:
    def interrupt(_: Audit) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(Audit, "patches", interrupt)
    status, output = command("--minutes 10")
    assert (status, output.partition(",")[0]) == (130, "0 seeds")


@pytest.mark.slow
def test_shrinking_keeps_only_the_parts_and_actions_that_matter(command, monkeypatch) -> None:
    async def finish(world: World) -> None:
        has_both = "compaction" in world.parts and len(world.image.topics["a"].partitions) > 1
        world.findings.violate("on purpose" if has_both else "another guarantee", "planted")

    monkeypatch.setattr(World, "finish", finish)
    _, output = command("--seed 1 --faults pause --with 'compaction,add partition' --shrink")
    *_, again, fault, parts, smaller = output.splitlines()
    assert again.startswith("  again:")
    assert "add partition" in fault
    assert parts == "  parts: compaction"
    assert "on purpose" in command(smaller.partition("minikafka.sim")[2])[1]


@pytest.mark.parametrize(("share", "slices"), [(0.0, [1]), (0.3, range(15, 45)), (1.0, [100])])
def test_sliced_work_pauses_from_never_to_always(share: float, slices) -> None:
    callbacks = set()
    with simulation() as loop:
        machine = loop.machine("node")
        machine.slice_end_share = share
        steps = (callbacks.add(loop.steps) for _ in range(100))
        loop.run_until_complete(machine.start(partial(in_slices, steps)))
    assert len(callbacks) in slices


@pytest.mark.slow
def test_a_slow_copy_of_a_running_broker_may_keep_superseded_values() -> None:
    assert run_combined(700000969).violations == []
