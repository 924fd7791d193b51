"""Runs `partitions elect --unclean` in the simulation, and follows the doctor and each refusal."""

import asyncio
import json
import re

import pytest
from harness.guides import blocks
from simulation.quorum.test_lost_disks import replace_disk
from simulation.sdk_world import intercept, simulated
from simulation.stopped_cluster import until
from simulation.tools.test_moving_replicas import SETTINGS, image, run

from minikafka.cli.commands.partitions import command
from minikafka.doctor.judging.replication import judge_replication
from minikafka.doctor.observing.cluster import observe_cluster
from minikafka.operations import Survey
from minikafka.operations.unclean_elections import plan_unclean_elections
from minikafka.protocol.messages.describe_log_dirs import DescribeLogDirsResponse
from minikafka.sim.cluster.watcher import partitions_of
from minikafka.sim.node import LOG_DIR, SECOND_LOG_DIR
from minikafka_client import Admin, Producer, TopicPartition

ELECT = "partitions elect t --unclean"
on_three_brokers = simulated("1+3", SETTINGS | {"auto.leader.rebalance.enable": "false"})


def partition(world, index=0):
    return image(world).partition("t", index)


async def write(world, value):
    async with Producer(world.bootstrap) as producer:
        await producer.send("t", value, partition=0)


async def kill(world, *broker_ids):
    for broker_id in broker_ids:
        world.nodes[broker_id].crash(power=False)
        await until(lambda: image(world).brokers[broker_id].fenced)  # noqa: B023  # It is awaited.
    await asyncio.sleep(0.5)


async def start(world, *broker_ids):
    for broker_id in broker_ids:
        world.nodes[broker_id].start()
    await until(lambda: not any(image(world).brokers[each].fenced for each in broker_ids))
    await asyncio.sleep(1.5)


async def advice(world):
    async with Admin(world.bootstrap) as admin:
        findings = judge_replication(await observe_cluster(Survey(admin), []))
    return {each.subjects: each.remedy for each in findings if each.code == "no-leader"}


def command_in(remedy):
    return re.search("`minikafka (.*?)`", remedy)[1]


async def leave_only_a_stale_replica(world, *replicas):
    """Broker 3 misses the record, and is the only one that runs. Broker 1 led last."""
    await world.create(*replicas)
    await kill(world, 3)
    await write(world, b"kept")
    await kill(world, 2, 1)
    await start(world, 3)


@on_three_brokers
async def test_advised_election_waits_for_every_broker_that_is_not_named(world):
    await leave_only_a_stale_replica(world, [1, 3], [2, 3], [1, 2], [1, 3])
    remedies = await advice(world)
    assert command_in(remedies["t-0", "t-3"]) == "partitions elect t:0,3 --unclean --lost 1"
    assert command_in(remedies["t-1",]) == "partitions elect t:1 --unclean --lost 2"
    assert remedies["t-2",].startswith("First start brokers 1 and 2,")
    assert "elect" not in remedies["t-2",], "no replica is running"

    (skipped,) = await run(world, "partitions elect t:0,1 --unclean --lost 1")
    assert skipped.startswith("t-1: skipped, because broker 2 may have more records. Start")
    assert [partition(world, each).leader for each in (0, 1)] == [3, -1]


@pytest.mark.parametrize(("replicas", "lost"), [([1, 2], [3]), ([2, 1], None)])
@on_three_brokers
async def test_leader_that_is_shutting_down_counts_as_stopped(world, replicas, lost):
    await world.create(replicas)
    controller, leader, follower, other = (each.machine.name for each in world.nodes)
    await kill(world, 2)
    await write(world, b"kept")
    world.nodes[0].loop.network.cut(leader, follower)
    await start(world, 2)
    # The shutdown lasts until every broker has learned of it.
    world.nodes[0].loop.network.cut(controller, other)
    world.nodes[1].stop()
    await until(lambda: partition(world).leader < 0)
    await asyncio.sleep(0.1)
    async with Admin(world.nodes[2].address) as admin:
        plan = await plan_unclean_elections(survey := Survey(admin), [TopicPartition("t", 0)], lost)
    assert not image(world).brokers[1].fenced
    assert not plan.partitions
    assert "broker 1 may have more records" in survey.gaps[0].reason


@on_three_brokers
async def test_bare_form_warns_and_elects(world, capsys):
    await leave_only_a_stale_replica(world, [1, 2, 3])
    assert await run(world, ELECT) == []
    assert "the stopped brokers 1, 2 may have those records" in capsys.readouterr().err
    assert partition(world).leader == 3


@pytest.mark.parametrize("remedy", ["reorder", "stop"])
@on_three_brokers
async def test_running_replica_that_is_ahead_keeps_its_records(world, remedy, tmp_path):
    await leave_only_a_stale_replica(world, [1, 3, 2])
    await start(world, 2)
    for line in ELECT, f"{ELECT} --lost 1", f"{ELECT} --lost 1,2,3":
        (skipped,) = await run(world, line)
        assert "broker 3 would become the leader, although broker 2 has later records" in skipped
    if remedy == "reorder":
        _, block = blocks("operating/recovery.md", "Partitions without a leader")
        plan = json.loads(re.search("'(.*)'", block.text)[1])
        plan["partitions"][0] |= {"topic": "t", "replicas": [2, 1, 3]}
        (tmp_path / "plan").write_text(json.dumps(plan))
        assert await run(world, f"partitions reassign --from-file {tmp_path}/plan --execute") == []
        assert await run(world, f"{ELECT} --lost 1") == []
    else:
        await kill(world, 3)
        assert await run(world, f"{ELECT} --lost 1 --lost 3") == []
        await start(world, 3)
    await until(lambda: len(partition(world).isr) == 2)
    assert await world.stored() == [b"kept"]


@pytest.mark.parametrize("order", [[2, 3], [3, 2]])
@on_three_brokers
async def test_later_epoch_beats_a_longer_and_larger_log(world, order, tmp_path):
    await world.create([2, 3, 1])
    await write(world, b"common")
    # Otherwise acks=1 would wait for the followers until they are fenced.
    await run(world, "configs alter topic t --set flush.messages=2")
    for follower in world.nodes[1], world.nodes[3]:
        follower.machine.pause()
    await asyncio.sleep(0.6)
    async with Producer(world.nodes[2].address, acks=1, enable_idempotence=False) as producer:
        for _ in range(5):
            await producer.send("t", bytes(1000))
    await kill(world, 2)
    for follower in world.nodes[1], world.nodes[3]:
        follower.machine.resume()
    await until(lambda: partition(world).leader == 3)
    await write(world, b"kept")
    plan = {"partitions": [{"topic": "t", "partition": 0, "replicas": [*order, 1]}]}
    (tmp_path / "plan").write_text(json.dumps(plan))
    await run(world, f"partitions reassign --from-file {tmp_path}/plan --execute")
    await kill(world, 3, 1)
    await start(world, 2, 3)
    longer, later = (partitions_of(world.nodes[each].broker) for each in (2, 3))
    assert next(iter(longer)).log.log_end_offset > next(iter(later)).log.log_end_offset
    skipped = await run(world, f"{ELECT} --lost 1")
    assert (len(skipped), partition(world).leader) == ((1, -1) if order[0] == 2 else (0, 3))


@on_three_brokers
async def test_brokers_that_do_not_report_their_ends_cause_a_warning(world, monkeypatch, capsys):
    async def as_kafka(response):
        for each in response.results[0].topics[0].partitions:
            each.log_end_offset = each.last_epoch = -1

    await leave_only_a_stale_replica(world, [1, 3, 2])
    await start(world, 2)
    intercept(monkeypatch, DescribeLogDirsResponse, *[as_kafka] * 4)
    assert await run(world, f"{ELECT} --lost 1") == []
    assert "not all of them report their ends: t-0" in capsys.readouterr().err


@on_three_brokers
async def test_replicas_are_compared_again_after_the_question(world, monkeypatch):
    await leave_only_a_stale_replica(world, [1, 3, 2])
    monkeypatch.setattr(command, "confirm", lambda *_, **__: start(world, 2))
    (skipped,) = await run(world, f"{ELECT} --lost 1,2")
    assert "broker 2 has later records" in skipped


@pytest.mark.parametrize("returns", [True, False])
@on_three_brokers
async def test_new_disk_wins_only_over_a_broker_that_is_named(world, returns, caplog):
    caplog.set_level("INFO", "minikafka")
    await world.create([1, 2])
    await write(world, b"kept")
    await kill(world, 2, 1)
    replace_disk(world.nodes[1])
    await start(world, 1)
    assert "start them unless they were emptied or restored: 2." in caplog.text
    for line in ELECT, f"{ELECT} --lost 1":
        (skipped,) = await run(world, line)
        assert "broker 1 would lead without a log, and broker 2 may have more records" in skipped
    if returns:
        await start(world, 2)
    (remedy,) = (await advice(world)).values()
    assert command_in(remedy).endswith("--lost 1" if returns else "--lost 1,2")
    assert await run(world, command_in(remedy)) == []
    assert "unclean leader election (records may be lost)" in caplog.text
    await write(world, b"new")
    assert await world.stored() == [b"kept"] * returns + [b"new"]


@on_three_brokers
async def test_lost_broker_that_is_not_fenced_yet_does_not_win(world):
    await leave_only_a_stale_replica(world, [1, 3, 2])
    await start(world, 2)
    world.network.cut("app", world.nodes[3].host)
    (skipped,) = await run(world, f"{ELECT} --lost 1,3")
    assert "broker 3 would become the leader, although it does not respond" in skipped
    await kill(world, 3)
    assert await run(world, f"{ELECT} --lost 1,3") == []
    assert partition(world).leader == 2


@simulated("1+3", SETTINGS | {"log.dirs": f"{LOG_DIR},{SECOND_LOG_DIR}"})
async def test_replica_on_an_offline_disk_is_given_up_only_if_it_is_named(world):
    await leave_only_a_stale_replica(world, [1, 2, 3], [1, 2, 3])
    node = world.nodes[1]
    assert node.partition_dir("t-1").startswith(SECOND_LOG_DIR)
    node.disk.mount().rename(SECOND_LOG_DIR, "/unmounted")
    await start(world, 1)
    (skipped,) = await run(world, "partitions elect t:1 --unclean --lost 2")
    assert "broker 1 may have more records" in skipped
    remedy = (await advice(world))["t-1",]
    assert command_in(remedy).endswith("--lost 1,2")
    assert await run(world, command_in(remedy)) == []
    assert partition(world, 1).leader == 3
