"""Tests that no tool takes a hidden topic, or an unlisted transaction, for an absent one."""

import asyncio
import json
import re
from contextlib import asynccontextmanager, suppress

import pytest
from simulation.sdk_world import SINGLE_COPY, simulated
from simulation.stopped_cluster import until
from simulation.tools.commands import run_action
from simulation.tools.replica_faults import fail_replica

from minikafka.cli.commands.cluster import membership
from minikafka.doctor import examine_cluster
from minikafka.operations import OperationError, Survey, list_groups, transactions
from minikafka.runtime.clock import WallClock
from minikafka.server.coordinators.runtime.coordinator_runtime import partition_for
from minikafka.server.replication.replica_manager import ReplicaManager
from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER
from minikafka.sim.cluster.topologies import SASL_PORT
from minikafka.sim.cluster.watcher import quorum_of
from minikafka_client import (
    Acl,
    AclOperation,
    AclResourceType,
    Admin,
    ClientError,
    NewTopic,
    PermissionType,
    Producer,
    TopicPartition,
)

pytestmark = pytest.mark.usefixtures("quiet")

SETTINGS = {
    "broker.session.timeout.ms": "6000",
    "broker.heartbeat.interval.ms": "1000",
    "authorizer.class.name": STANDARD_AUTHORIZER,
    "super.users": "User:ANONYMOUS",
    **SINGLE_COPY,
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
}
STATE_TOPIC = "__transaction_state"
ABORT = "transactions abort t 0 --start-offset 0"
secured = simulated("1+3", SETTINGS)


def connect(world, user=None):
    if user is None:
        return Admin(world.bootstrap)
    return Admin(
        f"{world.nodes[1].host}:{SASL_PORT}",
        security_protocol="SASL_PLAINTEXT",
        sasl_mechanism="PLAIN",
        sasl_username=user,
        sasl_password=user,
    )


async def run(world, line, user=None):
    """Run a command, and return the failures that would make it exit with status 1."""
    async with connect(world, user) as admin:
        await run_action(survey := Survey(admin), line)
    return " ".join(map(str, survey.gaps))


async def doctor(world, user=None):
    async with connect(world, user) as admin:
        return await examine_cluster(admin, watch_s=1)


async def allow(world, topics=(), ids=()):
    """Let the user `app` administer the cluster and these topics and transactional ids."""
    resources = [(AclResourceType.CLUSTER, "kafka-cluster")]
    resources += [(AclResourceType.TOPIC, name) for name in topics]
    resources += [(AclResourceType.TRANSACTIONAL_ID, name) for name in ids]
    async with connect(world) as admin:
        await admin.create_acls(
            [Acl(*each, "User:app", AclOperation.ALL, PermissionType.ALLOW) for each in resources]
        )
    await asyncio.sleep(0.5)


async def create(world, **replicas):
    async with connect(world) as admin:
        for name, brokers in replicas.items():
            await admin.create_topic(NewTopic(name, assignments={0: brokers}))
    await asyncio.sleep(0.5)


async def kill(world, broker_id):
    world.nodes[broker_id].crash(power=False)  # The controller comes first.
    await asyncio.sleep(8)


@asynccontextmanager
async def old_transaction(world, coordinators=(2,), partitions=1):
    """Keep a transaction of two old records open in `t`, and commit it afterwards."""
    async with connect(world) as admin:
        assignments = dict.fromkeys(range(partitions), coordinators)
        await admin.create_topic(NewTopic(STATE_TOPIC, assignments=assignments))
    await create(world, t=[1])
    old_ms = WallClock().now_ms() - 3_600_000
    options = {"transactional_id": "pay", "transaction_timeout_ms": 600_000}
    async with Producer(world.bootstrap, **options) as producer, producer.transaction():
        for value in b"a", b"b":
            await producer.send("t", value, timestamp_ms=old_ms)
        yield


async def assert_undecided(world, capsys, reason, user=None):
    assert reason in await run(world, "transactions find-hanging --topic t --json", user)
    out, err = capsys.readouterr()
    assert (json.loads(out), "the transaction at offset 0 of t-0" in err) == ([], True)
    report = await doctor(world, user)
    assert "hanging-transaction" not in [each.code for each in report.findings]
    assert [line for line in report.unseen if "offset 0 of t-0" in line and reason in line]
    with pytest.raises(OperationError, match=f"nothing was aborted.*{reason}.*repeat the command"):
        await run(world, f"{ABORT} --if-hanging", user)


async def assert_running(world, capsys, user=None):
    assert await run(world, "transactions find-hanging --topic t --json", user) == ""
    assert capsys.readouterr() == ("[]\n", "")
    with pytest.raises(OperationError, match="is running with the transactional id pay"):
        await run(world, f"{ABORT} --if-hanging", user)


@secured
async def test_transaction_is_undecided_without_permission(world, capsys):
    await allow(world, ["*"], ["other"])
    async with old_transaction(world):
        await assert_undecided(world, capsys, "all transactional ids", "app")
        await allow(world, ["*"], ["*"])
        await assert_running(world, capsys, "app")
    assert await world.stored() == [b"a", b"b"]


@secured
async def test_transaction_is_undecided_while_its_coordinator_is_down(world, capsys):
    await allow(world, ["t"], ["*"])
    async with old_transaction(world):
        await kill(world, 2)
        await assert_undecided(world, capsys, "no leader")
        await assert_undecided(world, capsys, f"not authorized to describe {STATE_TOPIC}", "app")
        world.nodes[2].start()
        await asyncio.sleep(8)
        await assert_running(world, capsys)
    assert await world.stored() == [b"a", b"b"]


@secured
async def test_transaction_is_undecided_until_its_coordinators_replica_starts(world, capsys):
    delayed = STATE_TOPIC, partition_for("pay", 5)
    open_replica = ReplicaManager._open_replica

    def open_the_others(manager, *key):
        if key != delayed:
            open_replica(manager, *key)

    async with old_transaction(world, partitions=5):
        await kill(world, 2)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(ReplicaManager, "_open_replica", open_the_others)
            world.nodes[2].start()
            await asyncio.sleep(8)
            assert quorum_of(world.nodes[2].broker).image.partition(*delayed).leader == 2
            await assert_undecided(world, capsys, "COORDINATOR_LOAD_IN_PROGRESS")
        await kill(world, 2)
        world.nodes[2].start()
        await asyncio.sleep(8)
        await assert_running(world, capsys)
    assert await world.stored() == [b"a", b"b"]


async def move_to_uninformed_broker(world, topic):
    """Make broker 3 the leader instead of broker 2, but keep that news from broker 3."""
    controller = world.nodes[0]
    world.network.cut(controller.host, world.nodes[3].host)
    async with Admin(world.nodes[1].address) as admin:
        await admin.alter_partition_reassignments({TopicPartition(topic, 0): [3]})
    await until(lambda: quorum_of(controller.broker).image.partition(topic, 0).leader == 3)
    await asyncio.sleep(0.2)


@simulated("1+3", SETTINGS | {"broker.session.timeout.ms": "60000"})
async def test_transaction_is_undecided_while_its_coordinator_moves(world, capsys):
    async with old_transaction(world, [2, 3]):
        await move_to_uninformed_broker(world, STATE_TOPIC)
        missing = "the transactions stored in this partition are missing"
        await assert_undecided(world, capsys, f"its leader is changing, so {missing}; try again")
        world.network.heal(world.nodes[0].host, world.nodes[3].host)
        await asyncio.sleep(8)
        await assert_running(world, capsys)
    assert await world.stored() == [b"a", b"b"]


@simulated("1+3", SETTINGS | {"broker.session.timeout.ms": "60000"})
async def test_list_of_groups_waits_for_a_moving_coordinator(world):
    await create(world, t=[1], __consumer_offsets=[2, 3])
    async with Admin(world.bootstrap) as admin:
        await admin.alter_group_offsets("g", {TopicPartition("t", 0): 0})
        await move_to_uninformed_broker(world, "__consumer_offsets")
        assert await list_groups(survey := Survey(admin, 1)) == []
        assert [gap.subject for gap in survey.gaps] == ["__consumer_offsets-0"]
        world.network.heal(world.nodes[0].host, world.nodes[3].host)
        listed = await list_groups(survey := Survey(admin, 20))
    assert ([each.group_id for each in listed], survey.gaps) == (["g"], [])


@secured
async def test_transaction_that_ends_during_the_check_is_not_hanging(world):
    async with connect(world) as admin:
        async with old_transaction(world):
            (writer,) = await transactions.open_transactions(
                Survey(admin), [TopicPartition("t", 0)]
            )
        await asyncio.sleep(0.5)
        assert await transactions.judge_transactions(Survey(admin), [writer]) == {}


@secured
async def test_abort_without_the_option_warns_and_aborts(world, capsys):
    async with old_transaction(world):
        assert await run(world, ABORT) == ""
    assert "Warning: the transaction at offset 0 of t-0 is running" in capsys.readouterr().err
    assert await world.stored() == []


@secured
async def test_advised_abort_ends_a_transaction_that_hangs(world, capsys):
    advice = []
    with suppress(ClientError):  # The coordinator has forgotten the producer.
        async with old_transaction(world), connect(world) as admin:
            await admin.delete_topic(STATE_TOPIC)
            await create(world, **{STATE_TOPIC: [3]})
    for finding in (await doctor(world)).findings:
        if finding.code == "hanging-transaction":
            advice += re.findall("`minikafka (.*?)`", finding.remedy)
    assert advice == [f"{ABORT} --if-hanging"]
    assert (await run(world, advice[0]), capsys.readouterr().err) == ("", "")
    async with Producer(world.bootstrap) as producer:
        await producer.send("t", b"next")
    assert await world.stored() == [b"next"]


@secured
async def test_retirement_refuses_a_hidden_replica_that_has_failed(world, monkeypatch):
    await create(world, payroll=[2])
    await allow(world, ["t"])
    fail_replica(monkeypatch, world.nodes[2], ("payroll", 0))
    await asyncio.sleep(1)
    with pytest.raises(OperationError, match=r"not authorized to describe \(payroll\)"):
        await run(world, "cluster retire 2", "app")


@secured
async def test_retirement_refuses_hidden_replicas(world, capsys):
    await create(world, t=[2], payroll=[2])
    await allow(world, ["t"])
    with pytest.raises(OperationError, match=r"not authorized to describe \(payroll\)"):
        await run(world, "cluster retire 2", "app")
    assert await run(world, "cluster retire 3", "app") == ""
    assert "Broker 3 holds no replicas." in capsys.readouterr().err
    await allow(world, ["*"])
    assert await run(world, "cluster retire 2", "app") == ""
    image = quorum_of(world.nodes[0].broker).image
    assert [2 in each.replicas for _, _, each in image.partitions()] == [False, False]


@secured
async def test_retirement_notices_a_hidden_topic_that_is_created_meanwhile(world, monkeypatch):
    await allow(world, ["t"])
    monkeypatch.setattr(membership, "confirm", lambda *_, yes: create(world, payroll=[2]))
    with pytest.raises(OperationError, match="payroll"):
        await run(world, "cluster retire 2", "app")


@secured
async def test_move_of_a_hidden_topic_is_not_cancelled_unchecked(world):
    await create(world, payroll=[2])
    await allow(world, ["t"])
    await kill(world, 3)
    async with connect(world) as admin:
        await admin.alter_partition_reassignments({TopicPartition("payroll", 0): [3]})
        assert "a user who may describe" in await run(world, "partitions cancel", "app")
        assert await admin.list_partition_reassignments()
        await allow(world, ["*"])
        assert await run(world, "partitions cancel", "app") == ""
        assert not await admin.list_partition_reassignments()


@secured
async def test_tools_say_that_they_may_have_seen_only_a_part(world, capsys):
    await create(world, t=[1], payroll=[2])
    await allow(world, ["t"])
    await kill(world, 2)
    assert await run(world, "cluster retire 2", "app") == ""
    said = capsys.readouterr().err
    assert "cannot tell whether hidden topics have replicas on broker 2" in said
    assert "holds no replicas" not in said
    await asyncio.sleep(0.5)
    assert await run(world, "cluster health --json", "app") == ""
    out, err = capsys.readouterr()
    assert (json.loads(out)["healthy"], len(json.loads(out)["unseen"])) == (True, 1)
    assert "Only a part of the cluster" in err
    report = await doctor(world, "app")
    assert (report.findings, "only a part of the cluster" in report.unseen[-1]) == ((), True)
    await allow(world, ["*"])
    await run(world, "topics describe payroll --json", "app")
    assert json.loads(capsys.readouterr().out)[0]["partitions"][0]["replicas"] == [2]
    assert "only a part" not in " ".join((await doctor(world, "app")).unseen)


@secured
async def test_failed_description_does_not_enter_a_concurrent_list_of_topics(world):
    await create(world, t=[1])
    async with Admin(world.bootstrap) as admin:
        for _ in range(20):
            listed, described, _ = await asyncio.gather(
                admin.list_topics(), admin.describe_topics(), admin.describe_topics(["unused"])
            )
            assert listed == list(described) == ["t"]
