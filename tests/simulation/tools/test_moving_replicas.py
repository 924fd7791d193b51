"""Runs `cluster retire` and `partitions reassign` on simulated brokers, in small rounds."""

import asyncio
import json
from collections import Counter
from itertools import count

import pytest
from simulation.sdk_world import simulated
from simulation.stopped_cluster import until
from simulation.tools.commands import run_action

from minikafka.cli.commands.cluster import membership
from minikafka.cli.exits import ToolError
from minikafka.operations import OperationError, Survey, rounds, throttles, topics
from minikafka.operations.reassignments import Move, cancel_moves
from minikafka.server.controller_core import write_limit
from minikafka.sim.cluster.topologies import TOPOLOGIES, NodePlan
from minikafka.sim.cluster.watcher import quorum_of
from minikafka_client import Admin, NewTopic, Producer, ResourceType, TopicPartition

NODES = (
    *(NodePlan(n, f"b{n}", True, False) for n in range(1, 7)),
    NodePlan(11, "c1", False, True),
)
SETTINGS = {"broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "1000"}
LEADERS = "leader.replication.throttled.replicas"
FOLLOWERS = "follower.replication.throttled.replicas"
MOVE = "partitions reassign t --brokers 2 --execute --throttle "
on_six_brokers = simulated("1+6", SETTINGS)
on_three_brokers = simulated("1+3", SETTINGS)


@pytest.fixture(autouse=True)
def small_limits(monkeypatch, quiet):
    monkeypatch.setitem(TOPOLOGIES, "1+6", NODES)
    monkeypatch.setattr(rounds, "BATCH_PARTITIONS", 2)
    monkeypatch.setattr(topics, "BATCH_PARTITIONS", 2)


async def run(world, line):
    """Run a command, and return the failures that it would report."""
    async with Admin(world.bootstrap) as admin:
        survey = Survey(admin)
        await run_action(survey, line)
    await asyncio.sleep(0.2)
    return [str(gap) for gap in survey.gaps]


def controller(world):
    candidates = (n for n in world.nodes if n.settings.is_controller and n.is_serving)
    return next(node for node in candidates if quorum_of(node.broker).is_leader)


def image(world):
    return quorum_of(controller(world).broker).image


def replicas(world, topic="t"):
    return [
        list(each.replicas) for _, each in sorted(image(world).topics[topic].partitions.items())
    ]


def moving(world):
    return [n for n, each in image(world).topics["t"].partitions.items() if each.is_reassigning]


def throttle_configs(world):
    found = image(world)
    resources = [(ResourceType.TOPIC, name) for name in found.topics]
    resources += [(ResourceType.BROKER, name) for name in ("", *"123456")]
    return {
        (name, key): value
        for kind, name in resources
        for key, value in found.config(kind, name).items()
        if "throttled" in key
    }


async def configure(world, kind, name, changes):
    async with Admin(world.bootstrap) as admin:
        await admin.alter_configs(kind, name, changes)
    await asyncio.sleep(1.5)  # A broker reports its cordons with its next heartbeat.


async def cordon(world, broker_id):
    await configure(world, ResourceType.BROKER, broker_id, {"cordoned.log.dirs": "*"})


async def create_filled(world, partitions=6):
    """Create partitions on broker 1 that take many seconds to move with a low throttle."""
    await world.create(*[[1]] * partitions)
    async with Producer(world.bootstrap) as producer:
        for partition in range(partitions):
            for _ in range(3):
                await producer.send("t", bytes(600_000), partition=partition)


async def start_slowly(world, line=MOVE + "100K"):
    await create_filled(world)
    task = asyncio.ensure_future(run(world, line))
    await until(lambda: moving(world))
    await asyncio.sleep(0.3)
    return task


@on_six_brokers
async def test_several_brokers_are_retired_at_once(world, capsys):
    await world.create(*[[n % 6 + 1, (n + 1) % 6 + 1, (n + 2) % 6 + 1] for n in range(6)])
    assert await run(world, "cluster retire 5 6 --throttle 1G") == []
    assert sorted(Counter(b for each in replicas(world) for b in each).values()) == [4, 4, 5, 5]
    assert sorted(Counter(each[0] for each in replicas(world)).values()) == [1, 1, 2, 2]
    assert throttle_configs(world) == {}
    assert "of 4 partitions moved in round 2 of 2." in capsys.readouterr().err
    for node, expected in (5, [True, False]), (6, [True, True]):
        world.nodes[node - 1].crash(power=False)
        await asyncio.sleep(5)
        await run(world, "cluster retire 5,6 --json")
        result = json.loads(capsys.readouterr().out)
        assert [each["unregistered"] for each in result["brokers"]] == expected
        assert (result["broker"], result["unregistered"]) == (5, all(expected))
    assert sorted(image(world).brokers) == [1, 2, 3, 4]


@on_six_brokers
async def test_empty_broker_receives_replicas_only_if_named_or_needed(world, capsys):
    await world.create([1, 4], [2, 4], [3, 5])
    await run(world, "cluster retire 5")
    await run(world, "cluster retire 4")
    assert {b for each in replicas(world) for b in each} == {1, 2, 3}
    await run(world, "cluster retire 3 --brokers 6")
    assert {b for each in replicas(world) for b in each} == {1, 2, 6}
    assert "to the empty broker 6" in capsys.readouterr().err
    await run(world, "cluster retire 2 6")
    assert all(len(set(each) - {2, 6}) == 2 for each in replicas(world))


@on_six_brokers
async def test_no_plan_uses_a_cordoned_broker(world):
    await world.create([1, 4, 5], [1, 2, 3], [1, 2, 4])
    await cordon(world, 4)
    await cordon(world, 6)
    assert await run(world, "cluster retire 5") == []
    assert [sorted(each) for each in replicas(world)] == [[1, 2, 3], [1, 2, 3], [1, 2, 4]]
    assert await run(world, "partitions reassign --all --execute") == []
    held = Counter(b for each in replicas(world) for b in each)
    assert (held[4] <= 1, held[5] > 0, held[6]) == (True, True, 0)


@on_six_brokers
async def test_impossible_plan_is_refused_before_anything_moves(world, tmp_path):
    await world.create([1, 2, 3], [3, 4, 5])
    await cordon(world, 6)
    entries = [{"topic": "t", "partition": n, "replicas": [5 + n]} for n in range(2)]
    (tmp_path / "plan").write_text(json.dumps({"partitions": entries}))
    for line, reason in (
        ("cluster retire 3 4 5", "only 2 brokers would remain besides the cordoned broker 6"),
        ("cluster retire 1 2 3 4 5 6", "no broker would remain"),
        ("cluster retire 1 66", "there is no broker 66"),
        ("cluster retire 1 --brokers 66", "there is no broker 66"),
        ("cluster retire 1 2 --brokers 2", "broker 2 cannot receive replicas"),
        ("cluster retire 3 --brokers 4", "t-1 needs 3 replicas"),
        ("partitions reassign t -r 6 --execute", "broker 6 is cordoned"),
        (f"partitions reassign --from-file {tmp_path}/plan --execute", "t-1 cannot be assigned"),
    ):
        with pytest.raises(OperationError, match=reason):
            await run(world, f"{line} --throttle 1M")
    assert (replicas(world), throttle_configs(world)) == ([[1, 2, 3], [3, 4, 5]], {})


@on_six_brokers
async def test_broker_that_another_command_is_draining_receives_nothing(world):
    await create_filled(world, 2)
    await run(world, MOVE + "1 --no-wait")
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("u", assignments=dict.fromkeys(range(6), (3,))))
    await asyncio.sleep(0.2)
    await run(world, "partitions reassign u --execute")
    assert {broker for (broker,) in replicas(world, "u")} == {2, 3, 4, 5, 6}
    assert throttle_configs(world)["t", LEADERS] == "0:1,1:1", "the other move keeps its throttle"
    assert throttle_configs(world)["1", "leader.replication.throttled.rate"] == "1"
    with pytest.raises(OperationError, match="broker 1 is being drained"):
        await run(world, "cluster retire 2 3 4 5 6")


@on_three_brokers
async def test_no_request_exceeds_the_limit_of_the_controller(world, monkeypatch):
    await create_filled(world)
    monkeypatch.setattr(write_limit, "RECORDS_PER_REQUEST", 2)
    await run(world, MOVE + "1 --no-wait")
    assert len(moving(world)) == 6
    await run(world, "partitions cancel")
    assert (replicas(world), throttle_configs(world)) == ([[1]] * 6, {})
    await run(world, "partitions reassign t --brokers 1,2 -r 2 --execute")
    await run(world, "partitions elect")
    leaders = Counter(each.leader for each in image(world).topics["t"].partitions.values())
    assert leaders == {1: 3, 2: 3}


@pytest.mark.parametrize("end", ["partitions cancel", "partitions cancel t", MOVE + "1G"])
@on_three_brokers
async def test_wildcard_replaces_a_list_that_is_too_long_and_is_removed(world, monkeypatch, end):
    monkeypatch.setattr(throttles, "MAX_LIST_BYTES", 8)
    await create_filled(world, 3)
    await run(world, MOVE + "1 --no-wait")
    assert (throttle_configs(world)["t", LEADERS], len(moving(world))) == ("*", 3)
    await run(world, "partitions cancel t:0")
    assert throttle_configs(world)["t", LEADERS] == "*"
    await run(world, end)
    assert (moving(world), throttle_configs(world)) == ([], {})


@on_three_brokers
async def test_deliberate_wildcard_stays(world):
    await world.create([1], [1], [1])
    await configure(world, ResourceType.TOPIC, "t", {LEADERS: "*"})
    await run(world, MOVE + "1G")
    await run(world, "partitions moves --wait")
    assert [each for each in throttle_configs(world).items() if each[0][0] == "t"] == [
        (("t", LEADERS), "*")
    ]


def test_two_rounds_fit_into_a_throttle_list(monkeypatch):
    monkeypatch.undo()
    moves = [Move(TopicPartition("t", n), [101, 102, 103], [101, 102, 104]) for n in range(5000)]
    split = rounds.split_into_rounds(moves, is_throttled=True)
    assert [move for each in split for move in each] == moves
    for each in split:
        pairs = [f"{move.topic_partition.partition}:{b}" for move in each for b in move.before]
        assert 2 * len(",".join(pairs)) < 32_767
    assert len(rounds.split_into_rounds(moves, is_throttled=False)) == 3


@pytest.mark.parametrize("is_late", [False, True], ids=["at once", "after the round"])
@pytest.mark.parametrize("line", [MOVE, "cluster retire 1 --brokers 2 --throttle "])
@on_three_brokers
async def test_interrupted_run_is_repeated(world, capsys, line, is_late):
    task = await start_slowly(world, line + "200K")
    task.cancel()
    await asyncio.wait([task])
    assert "4 reassignments did not start" in capsys.readouterr().err
    await until(lambda: not (is_late and moving(world)), 60)
    assert (bool(moving(world)), throttle_configs(world)["t", LEADERS]) == (not is_late, "0:1,1:1")
    assert await run(world, line + "1G") == []
    assert (replicas(world), throttle_configs(world)) == ([[2]] * 6, {})


class KilledError(Exception):
    """Ends a command without any cleanup, as SIGKILL would."""


async def is_killed(world, line, writes):
    """Run a command, and kill it if it tries to change the cluster more than `writes` times."""
    numbers = count()

    def limited(method):
        async def call(*args, **options):
            if next(numbers) >= writes:
                raise KilledError
            await method(*args, **options)

        return call

    with pytest.MonkeyPatch.context() as patch:
        for name in "alter_configs", "alter_partition_reassignments":
            patch.setattr(Admin, name, limited(getattr(Admin, name)))
        try:
            await run(world, line)
        except KilledError:
            await until(lambda: not moving(world))
            await asyncio.sleep(0.2)
            return True
    return False


@pytest.mark.parametrize(
    ("line", "end", "limit", "others"),
    [
        ("partitions reassign t --brokers {1} --execute", None, 6, []),
        ("cluster retire {0} --brokers {1}", None, 8, [3]),
        ("cluster retire {0} --brokers {1}", "partitions cancel t", 8, []),
    ],
    ids=["two wildcards", "one wildcard", "lists, cancelled"],
)
@on_three_brokers
async def test_killed_run_leaves_no_throttle(world, monkeypatch, line, end, limit, others):
    monkeypatch.setattr(throttles, "MAX_LIST_BYTES", limit)
    await world.create(*[[1, *others]] * 2)
    for writes in count():
        source, target = (2, 1) if writes % 2 else (1, 2)
        command = line.format(source, target)
        if not await is_killed(world, f"{command} --throttle 1G", writes):
            break
        assert await run(world, end or command) == []
        assert throttle_configs(world) == {}, f"killed after {writes} writes"
        if end:
            await run(world, command)
        assert [sorted(each) for each in replicas(world)] == [[target, *others]] * 2


@on_three_brokers
async def test_new_round_keeps_its_throttle_if_a_broker_reports_old_configs(world, monkeypatch):
    describe, previous = Admin.describe_configs, {}

    async def one_answer_behind(admin, *resource, **options):
        fresh = await describe(admin, *resource, **options)
        answer, previous[resource] = previous.get(resource, fresh), fresh
        return answer

    task = await start_slowly(world, MOVE + "500K")
    monkeypatch.setattr(Admin, "describe_configs", one_answer_behind)
    await until(lambda: replicas(world)[2] != [1], 60)
    await asyncio.sleep(0.3)
    assert throttle_configs(world).get(("t", LEADERS)) == "2:1,3:1"
    task.cancel()
    await asyncio.wait([task])


@on_three_brokers
async def test_cancellation_from_elsewhere_stops_the_later_rounds(world):
    task = await start_slowly(world)
    await run(world, "partitions cancel")
    assert "t-0: the reassignment was cancelled or replaced" in await task
    assert (replicas(world), throttle_configs(world)) == ([[1]] * 6, {})


@on_three_brokers
async def test_cancelling_a_move_that_has_just_ended_is_no_error(world):
    await create_filled(world, 2)
    await run(world, "partitions reassign t:1 --brokers 2 --execute --throttle 1 --no-wait")
    async with Admin(world.bootstrap) as admin:
        names = [("gone", 0), ("t", 0), ("t", 1)]
        await cancel_moves(Survey(admin), [Move(TopicPartition(*n), [1], [2]) for n in names])
    assert moving(world) == []


@simulated("3+3", SETTINGS)
async def test_run_survives_a_controller_failover(world):
    task = await start_slowly(world, MOVE + "500K")
    await until(lambda: replicas(world)[:2] == [[2], [2]])
    controller(world).crash(power=False)
    assert await task == []
    assert (replicas(world), throttle_configs(world)) == ([[2]] * 6, {})


@on_three_brokers
async def test_topic_is_deleted_during_the_run(world):
    task = await start_slowly(world)
    async with Admin(world.bootstrap) as admin:
        await admin.delete_topic("t")
    assert (await task, throttle_configs(world)) == ([], {})


@on_three_brokers
async def test_later_round_leaves_the_reassignment_of_somebody_else_alone(world):
    task = await start_slowly(world, MOVE + "500K")
    async with Admin(world.bootstrap) as admin:
        await admin.alter_partition_reassignments({TopicPartition("t", 5): [3]})
    assert await task == ["t-5: its replicas changed after the planning"]
    assert (replicas(world), throttle_configs(world)) == ([[2]] * 5 + [[3]], {})


@on_three_brokers
async def test_broker_that_dies_ends_the_run_until_it_is_back(world):
    task = await start_slowly(world)
    broker = world.nodes[2]  # The controller comes first.
    broker.crash(power=False)
    assert "t-0: the reassignment is blocked: broker 2 is down" in await task
    assert moving(world) == [0, 1]
    broker.start()
    await until(lambda: broker.is_serving)
    await asyncio.sleep(1)
    assert await run(world, MOVE + "1G") == []
    assert (replicas(world), throttle_configs(world)) == ([[2]] * 6, {})


@pytest.mark.parametrize("is_waiting", [False, True], ids=["fenced", "just killed"])
@pytest.mark.parametrize("is_unclean", ["true", "false"])
@pytest.mark.parametrize(
    "line", ["cluster retire 1", "partitions reassign t --brokers 2,3,4 --execute"]
)
@on_six_brokers
async def test_added_replica_that_is_the_only_copy_survives(world, line, is_unclean, is_waiting):
    await create_filled(world, 1)
    changes = {"unclean.leader.election.enable": is_unclean, FOLLOWERS: "0:3"}
    await configure(world, ResourceType.TOPIC, "t", changes)
    await configure(world, ResourceType.BROKER, 3, {"follower.replication.throttled.rate": 1})
    await run(world, "partitions reassign t -r 3 --brokers 1,2,3 --execute --no-wait")
    await until(lambda: 2 in image(world).partition("t", 0).isr)
    if is_waiting:
        world.nodes[0].machine.pause()
    else:
        world.nodes[0].crash(power=False)
        await asyncio.sleep(5)
    (refusal,) = await run(world, "partitions cancel")
    assert "t-0: the reassignment cannot be cancelled" in refusal
    assert await run(world, f"{line} --throttle 1G") == []
    assert (len(replicas(world)[0]), 1 in replicas(world)[0], moving(world)) == (3, False, [])
    assert len(await world.stored()) == 3


@on_three_brokers
async def test_refused_cancellation_succeeds_when_the_original_is_back(world):
    await create_filled(world, 2)
    await run(world, "partitions reassign t:1 --brokers 2 --execute")
    await configure(world, ResourceType.TOPIC, "t", {FOLLOWERS: "0:3,1:3"})
    await configure(world, ResourceType.BROKER, 3, {"follower.replication.throttled.rate": 1})
    await run(world, "partitions reassign t -r 3 --execute --no-wait")
    await until(lambda: 2 in image(world).partition("t", 0).isr)
    world.nodes[1].crash(power=False)
    await asyncio.sleep(5)
    assert [each[:3] for each in await run(world, "partitions cancel")] == ["t-0"]
    assert (moving(world), replicas(world)[1]) == ([0], [2])
    world.nodes[1].start()
    await until(lambda: 1 in image(world).partition("t", 0).isr, 30)
    await asyncio.sleep(0.2)
    assert await run(world, "partitions cancel") == []
    assert (replicas(world), len(await world.stored())) == ([[1], [2]], 6)


@on_three_brokers
async def test_dead_broker_is_replaced_by_one_that_its_blocked_move_would_drain(world):
    await create_filled(world, 1)
    await run(world, "partitions reassign t -r 2 --brokers 1,3 --execute")
    await run(world, "partitions reassign t --brokers 2,3 --execute --throttle 1 --no-wait")
    world.nodes[2].crash(power=False)
    await asyncio.sleep(5)
    assert await run(world, "cluster retire 2") == []
    assert (sorted(replicas(world)[0]), sorted(image(world).brokers)) == ([1, 3], [1, 3])


async def elect_added_replica(world):
    """Kill brokers 1 and 2 during a move from them to broker 3, and elect that one uncleanly."""
    await create_filled(world, 1)
    await run(world, "partitions reassign t -r 2 --brokers 1,2 --execute")
    await run(world, "partitions reassign t -r 1 --brokers 3 --execute --throttle 1 --no-wait")
    for node in world.nodes[1:3]:
        node.crash(power=False)
    await asyncio.sleep(5)
    assert await run(world, "partitions elect t:0 --unclean --lost 1,2") == []
    async with asyncio.timeout(30):
        failures = await run(world, "partitions moves --wait")
    assert "`minikafka cluster retire 1 2`" in " ".join(failures)


@pytest.mark.parametrize("is_unregistered", [False, True], ids=["fenced", "unregistered"])
@on_three_brokers
async def test_retirement_completes_a_move_whose_added_replica_was_elected(world, is_unregistered):
    await elect_added_replica(world)
    with pytest.raises(ToolError, match="broker 1 was not unregistered"):
        await run(world, "cluster retire 1")
    assert replicas(world) == [[3, 1, 2]], "nobody has given up the copy on broker 2"
    if is_unregistered:
        async with Admin(world.bootstrap) as admin:
            await admin.unregister_broker(1)
            await admin.unregister_broker(2)
        await asyncio.sleep(0.2)
    assert await run(world, "cluster retire 1 2") == []
    assert (replicas(world), list(image(world).brokers)) == ([[3]], [3])
    assert ("t", LEADERS) not in throttle_configs(world)


@on_three_brokers
async def test_returning_broker_completes_a_move_whose_added_replica_was_elected(world):
    await elect_added_replica(world)
    for node in world.nodes[1:3]:
        node.start()
    await until(lambda: replicas(world) == [[3]], 30)


@pytest.mark.parametrize("uninformed", [[3], [1, 2, 3]], ids=["one broker", "all brokers"])
@simulated("1+3", SETTINGS | {"broker.session.timeout.ms": "60000"})
async def test_plan_from_outdated_metadata_keeps_the_replication_factor(world, uninformed):
    await world.create([1, 2], [1, 2])
    async with Admin(world.bootstrap) as admin:
        outdated = await admin.describe_topic("t")
    await run(world, "partitions reassign t -r 1 --brokers 1 --execute")
    describe_at = Admin.describe_topics_at

    async def describe_outdated(*_, **__):
        return {"t": outdated}

    async def describe_outdated_at(admin, node_id, *names, **options):
        describe = describe_outdated if node_id in uninformed else describe_at
        return await describe(admin, node_id, *names, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Admin, "describe_topics", describe_outdated)
        patch.setattr(Admin, "describe_topics_at", describe_outdated_at)
        failures = await run(world, "partitions reassign --all --execute --no-wait")
    assert ["repeat the command" in each for each in failures] == [True] * (len(uninformed) > 1)
    assert await run(world, "partitions reassign --all --execute") == []
    first, second = replicas(world)
    assert (len(first), len(second), first != second) == (1, 1, True)


@simulated("3+3", SETTINGS, dynamic_voters=True)
async def test_voter_that_dies_during_the_question_prevents_a_removal(world, monkeypatch):
    leader = controller(world)
    leaving, dying = (n for n in world.nodes if n.settings.is_controller and n is not leader)
    line = f"cluster remove-voter {leaving.settings.node_id}"

    async def answer_slowly(*_, yes):
        dying.crash(power=False)
        await asyncio.sleep(1)

    with monkeypatch.context() as patch:
        patch.setattr(membership, "confirm", answer_slowly)
        with pytest.raises(OperationError, match=r"no majority.*start them"):
            await run(world, line)
    await world.create([1])
    dying.start()
    await asyncio.sleep(5)
    assert await run(world, line) == []
    async with Admin(world.bootstrap) as admin:
        assert len((await admin.describe_quorum()).voters) == 2


@pytest.mark.parametrize("option", ["", " --no-wait"])
@on_three_brokers
async def test_throttle_names_the_rate_that_it_replaces(world, capsys, option):
    await world.create([1])
    for broker_id in (2, 3):
        await configure(world, ResourceType.BROKER, broker_id, {throttles._RATES[0]: 777})
    await run(world, MOVE + "1G" + option)
    (line,) = (each for each in capsys.readouterr().err.splitlines() if "replaces" in each)
    assert "leader.replication.throttled.rate=777 on broker 2." in line
