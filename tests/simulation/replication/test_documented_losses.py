"""Causes the losses of guarantees.md that involve several replicas, and follows each remedy."""

import asyncio
import json
import re

import pytest
from harness.project_files import ROOT
from harness.promises import shows
from harness.waiting import eventually
from simulation import damage_world
from simulation.quorum.test_lost_disks import replace_disk
from simulation.replication.test_hopeless_repairs import SETTINGS as REPAIR_SETTINGS
from simulation.replication.test_hopeless_repairs import delete_oldest_segments
from simulation.replication.test_reassigning_damaged_replicas import reassign
from simulation.sdk_world import simulated
from simulation.stopped_cluster import until
from simulation.tools.test_moving_replicas import SETTINGS, image, run, run_action
from simulation.tools.test_unclean_elections import kill, partition, start

from minikafka.cli.exits import ToolError
from minikafka.operations import Survey
from minikafka.sim.combined.storage_faults import PLENTY_BYTES, leave_free
from minikafka_client import Admin, ClientError, Consumer, CorruptData, Producer

pytestmark = pytest.mark.usefixtures("quiet")

OLD, NEW = [b"old"], [b"new %d" % number for number in range(5)]
QUICK = SETTINGS | {"replica.lag.time.max.ms": "2000", "auto.leader.rebalance.enable": "false"}
SAFE = QUICK | {"min.insync.replicas": "2"}
RACK_AWARE = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
EMULATE = {"minikafka.emulate.kafka": "true"}
NEVER_FLUSH = {"log.flush.interval.messages": str(2**63 - 1)}
WITH_AND_WITHOUT_FLUSHING = pytest.mark.parametrize(
    "weakened", [{}, EMULATE, NEVER_FLUSH], ids=["default", "emulated", "count"]
)


async def write(world, values, **options):
    async with Producer(world.bootstrap, **options) as producer:
        for value in values:
            await producer.send("t", value)


async def begin(world, replicas=(1, 2, 3)):
    """Create the topic with one record, which is flushed because it is the first."""
    await world.create(list(replicas))
    await write(world, OLD)
    await asyncio.sleep(3)


async def until_in_sync(world):
    await until(lambda: len(partition(world).isr) == len(partition(world).replicas), 60)


async def restart_with(world, settings):
    for node in world.nodes:
        node.stop()
        await node.down.wait()
        node.configure(settings)
    await world.start()


def lose_power(node):
    node.disk.loss = "lose"
    node.crash(power=True)


def cut_followers(world, change):
    for follower in "b2", "b3":
        change("b1", follower)


async def write_what_is_acknowledged(world, values):
    """Write with `acks=all`, and return the values that were acknowledged within five seconds."""
    async with Producer(world.bootstrap, delivery_timeout_ms=5000, request_timeout_ms=4000) as out:
        sent = await asyncio.gather(*(out.send("t", v) for v in values), return_exceptions=True)
    return [v for v, each in zip(values, sent, strict=True) if not isinstance(each, ClientError)]


@shows(
    "When records can be lost",
    "With three replicas, `min.insync.replicas=2`, `acks=all` and eligible leader replicas, an "
    "acknowledged record survives the failure of any one machine.",
)
@pytest.mark.parametrize(
    ("failure", "broker_id"), [("kill", 1), ("power", 1), ("disk", 1), ("power", 2), ("disk", 3)]
)
@simulated(3, SAFE)
async def test_an_acknowledged_record_survives_any_one_machine(world, failure, broker_id):
    await begin(world)
    await write(world, NEW)
    node = world.nodes[broker_id - 1]
    node.disk.loss = "lose"
    node.crash(power=failure != "kill")
    if failure == "disk":
        replace_disk(node)
    await asyncio.sleep(6)
    assert await world.stored() == OLD + NEW
    node.start()
    await until_in_sync(world)
    assert await world.stored() == OLD + NEW


@shows("When records can be lost", "survives the failure of any one machine.")
@simulated("1+3", SAFE)
async def test_a_crashed_leader_that_returns_before_its_followers_is_not_elected(world):
    """The followers are only unreachable, so one of them still has the records."""
    await begin(world)
    await write(world, NEW)
    links = [(follower, peer) for follower in ("b2", "b3") for peer in ("b1", "c1")]
    for link in links:
        world.network.cut(*link)
    await until(lambda: list(partition(world).isr) == [1])
    lose_power(world.nodes[1])
    await asyncio.sleep(5)
    await start(world, 1)
    for link in links:
        world.network.heal(*link)
    await until_in_sync(world)
    assert await world.stored() == OLD + NEW


@shows("When records can be lost", "An upgrade does not enable that feature.")
@pytest.mark.parametrize("level", [0, 1])
@simulated("1+3", SAFE)
async def test_a_leader_that_was_alone_in_sync_needs_eligible_replicas(world, level):
    """The leader stops answering its followers, and then loses its unflushed records."""
    async with Admin(world.bootstrap) as admin:
        await admin.update_features({"eligible.leader.replicas.version": level}, downgrade=True)
    await restart_with(world, NEVER_FLUSH)
    await begin(world)
    await write(world, NEW)
    cut_followers(world, world.network.cut)
    await write(world, [b"not replicated"], acks=1)
    await until(lambda: list(partition(world).isr) == [1])
    lose_power(world.nodes[1])
    cut_followers(world, world.network.heal)
    await asyncio.sleep(5)
    await start(world, 1)
    await until_in_sync(world)
    assert await world.stored() == OLD + NEW * level


@shows("With `acks=0`, a failover", "Use `acks=all`")
@pytest.mark.parametrize("acks", [0, 1, "all"])
@simulated("1+3", SAFE | {"replica.lag.time.max.ms": "30000"})
async def test_a_failover_loses_what_only_the_leader_had(world, acks):
    await begin(world)
    cut_followers(world, lambda *ends: world.network.cut(*ends, lose=True))
    writing = asyncio.ensure_future(write(world, NEW, acks=acks))
    await asyncio.sleep(2)
    assert writing.done() == (acks != "all")
    await kill(world, 1)
    await writing
    assert await world.stored() == OLD + NEW * (acks == "all")


@shows("You have weakened", "`log.flush.interval.messages` and `minikafka.emulate.kafka` unset.")
@WITH_AND_WITHOUT_FLUSHING
@pytest.mark.parametrize("replicas", [[1], [1, 2, 3]], ids=["one", "three"])
@simulated("1+3", SAFE)
async def test_a_power_failure_loses_unflushed_records(world, replicas, weakened):
    """The followers are fenced first, so the partition waits for the leader that lost power."""
    await restart_with(world, weakened)
    await begin(world, replicas)
    await write(world, NEW)
    await kill(world, 2, 3)
    lose_power(world.nodes[1])
    await asyncio.sleep(5)
    await start(world, 2, 3)
    await start(world, 1)
    await until_in_sync(world)
    assert await world.stored() == OLD + NEW * (not weakened)


@shows("You have weakened", "`log.flush.interval.messages` and `minikafka.emulate.kafka` unset.")
@WITH_AND_WITHOUT_FLUSHING
@simulated("1+3", SAFE)
async def test_a_follower_that_leads_after_a_power_failure_has_only_what_it_flushed(
    world, weakened
):
    await restart_with(world, weakened)
    await begin(world)
    await write(world, NEW)
    for node in world.nodes[1:]:
        lose_power(node)
    await asyncio.sleep(5)
    await start(world, 2, 3)
    assert await run(world, "partitions elect t --unclean --lost 1") == []
    await asyncio.sleep(3)
    assert await world.stored() == OLD + NEW * (not weakened)


@shows("You have weakened", "Leave `flush.messages`,")
@pytest.mark.parametrize(
    ("settings", "config", "is_kept"),
    [
        ({}, "flush.messages=9223372036854775807", False),
        ({}, "flush.ms=60000", True),
        (EMULATE, "flush.messages=1", True),
    ],
)
@simulated("1+3", SAFE)
async def test_only_a_topics_own_count_changes_what_a_power_failure_takes(
    world, settings, config, is_kept
):
    await restart_with(world, settings)
    await begin(world, [1])
    await run(world, f"configs alter topic t --set {config}")
    await asyncio.sleep(1)
    await write(world, NEW)
    lose_power(world.nodes[1])
    await until(lambda: image(world).brokers[1].fenced, 60)
    await start(world, 1)
    assert await world.stored() == OLD + NEW * is_kept


@shows("The only in-sync replica", "Use three replicas")
@pytest.mark.parametrize("fault", ["damage", "deletion"])
@pytest.mark.parametrize("replicas", [[1], [1, 2, 3]], ids=["one", "three"])
@simulated("1+3", SAFE)
async def test_the_only_replica_loses_what_its_files_lose(world, replicas, fault):
    await begin(world, replicas)
    await write(world, NEW)
    node = world.nodes[1]
    node.stop()
    await node.down.wait()
    ((path, size),) = node.segments("t-0")
    if fault == "damage":
        node.disk.flip(path, size - 3)
    else:
        node.disk.mount().unlink(path)
    await start(world, 1)
    await run(world, "partitions elect t")
    if len(replicas) == 3:
        assert await world.stored() == OLD + NEW
    elif fault == "deletion":
        assert await world.stored() == []
    else:
        with pytest.raises(CorruptData):
            await world.stored()


@shows("The only in-sync replica", "and set `min.insync.replicas=2` with `configs alter`")
@pytest.mark.parametrize("place", ["file", "configs alter"])
@simulated("1+3", QUICK)
async def test_an_unclean_election_loses_what_one_replica_acknowledged(world, place):
    await begin(world)
    if place == "file":
        await restart_with(world, {"min.insync.replicas": "2"})
        await until_in_sync(world)
    else:
        await run(world, "configs alter broker --set min.insync.replicas=2")
    await kill(world, 2, 3)
    acknowledged = await write_what_is_acknowledged(world, NEW)
    await kill(world, 1)
    await start(world, 2, 3)
    await run(world, "partitions elect t --unclean --lost 1")
    await asyncio.sleep(5)
    assert (acknowledged, await world.stored()) == (NEW if place == "file" else [], OLD)


@shows("The only in-sync replica", "Run `cluster health` before you remove one.")
@pytest.mark.parametrize("is_checked", [False, True])
def test_removing_the_only_intact_replica_loses_records(capsys, is_checked):
    """The ISR needs a damaged follower, which the controller does not know when it reassigns."""

    async def scenario(world, intact, damaged, stopped):
        await world.stop(stopped)
        await delete_oldest_segments(world, damaged, 1)
        await world.until(lambda: len(world.partition.isr) == 2)
        if is_checked:
            with pytest.raises(ToolError):
                await run(world.cluster, "cluster health --json")
            assert json.loads(capsys.readouterr().out)["damagedReplicas"]
            leave_free(world.nodes[damaged], PLENTY_BYTES)
            await world.start(stopped)
            await world.assert_all_intact()
            await run(world.cluster, "cluster health")
        await reassign(world, [damaged])
        assert (world.log(damaged).segments.base_offsets[0] == 0) == is_checked
        world.cluster.findings.violations.clear()

    damage_world.run(scenario, REPAIR_SETTINGS)


def election_of_the_guide():
    guide = (ROOT / "docs/operating/recovery.md").read_text(encoding="utf-8")
    return re.search(r"`minikafka ([^`]*)`, where 3 is the\s+restored node", guide)[1]


@shows("A restored node wins", "Follow all three steps, including the election.")
@pytest.mark.parametrize("has_election", [False, True])
@simulated(3, SAFE)
async def test_a_restored_node_that_starts_last_wins_without_the_election(world, has_election):
    *intact, restored = world.nodes
    await begin(world)
    backup = restored.copy_files()  # The copy of a running node looks like a crash.
    await write(world, NEW)
    await asyncio.sleep(1)
    for node in world.nodes:
        node.crash(power=False)
    restored.replace_files(backup)

    for node in intact:
        node.start()
    await asyncio.sleep(8)
    if has_election:
        assert image(world).brokers[3].fenced
        assert await run(world, election_of_the_guide()) == []
    restored.start()
    await asyncio.sleep(8)
    assert await world.stored() == OLD + NEW * has_election


@shows("A majority of the voters", "Replace one disk at a time")
@pytest.mark.parametrize("rounds", [[[1, 2]], [[1], [2]]], ids=["together", "in turn"])
@simulated(3, SAFE)
async def test_two_empty_voters_start_a_cluster_without_topics(world, rounds):
    await begin(world)
    for broker_ids in rounds:
        if len(broker_ids) > 1:
            world.nodes[2].crash(power=False)  # It could otherwise win the election.
        for broker_id in broker_ids:
            replace_disk(world.nodes[broker_id - 1])
            world.nodes[broker_id - 1].start()
        await asyncio.sleep(10)
    async with Admin(world.nodes[0].address) as admin:
        assert ("t" in await admin.list_topics()) == (len(rounds) == 2)
    if len(rounds) == 2:
        assert await world.stored() == OLD


def isolate_first_node(world, change):
    for peer in "b2", "b3":
        change("b1", peer)


async def is_healthy(address):
    """Return whether `cluster health` succeeds. It also fails if it cannot run a check."""
    try:
        async with Admin(address) as admin:
            await run_action(survey := Survey(admin), "cluster health")
    except ToolError:
        return False
    return not survey.gaps


async def partition_of_key(address):
    async with Producer(address) as producer:
        return (await producer.send("t", b"value", key=b"key")).partition


@shows("After you add partitions", "Add partitions only while `cluster health` reports no problem.")
@pytest.mark.parametrize("is_checked", [False, True])
@simulated(3, SAFE)
async def test_an_isolated_node_keeps_reporting_the_old_number_of_partitions(world, is_checked):
    isolated, other, _ = (node.address for node in world.nodes)
    await world.create([2, 3])
    isolate_first_node(world, world.network.cut)
    await asyncio.sleep(10)
    if is_checked:
        assert [await is_healthy(each) for each in (isolated, other)] == [False, False]
        isolate_first_node(world, world.network.heal)
        await eventually(lambda: is_healthy(other), interval_s=1)
    async with Admin(other) as admin:
        await admin.create_partitions("t", 2)
    await asyncio.sleep(1)
    chosen = [await partition_of_key(each) for each in (isolated, other)]
    assert chosen == [1 if is_checked else 0, 1]


@shows("Consumers at an isolated follower", "The SDK leaves it in seconds")
@simulated(3, SAFE | {"replica.selector.class": RACK_AWARE}, racks=True)
async def test_the_sdk_leaves_an_isolated_follower_in_its_rack(world):
    await begin(world, [2, 1, 3])
    rack = world.nodes[0].settings.broker_rack
    async with Consumer(world.bootstrap, "t", start="earliest", client_rack=rack) as consumer:
        assert [each.value async for each in consumer.records(3000)] == OLD
        isolate_first_node(world, world.network.cut)
        async with Producer(world.nodes[1].address) as producer:
            await producer.send_many("t", NEW)
        assert await consumer.poll(timeout_ms=100) == []
        assert [each.value async for each in consumer.records(20_000)] == NEW
