"""Protected topics, changes that fail halfway, and partitions without a committed offset."""

import asyncio
import json

import pytest
from harness.tools.console import ConsoleClient, Refused

from minikafka.operations import OperationError, Survey
from minikafka.operations.changes import PartialChangeError
from minikafka.operations.reassignments import Move, start_moves
from minikafka.operations.schema_deletion import delete_schemas, plan_schema_deletion
from minikafka.testing import connect
from minikafka_client import Admin, Producer, ResourceType, Timeout, TopicPartition
from minikafka_client.schema_registry import SchemaRegistry

GROUPS = "kafka-consumer-groups"


def test_naming_a_protected_topic_asks_only_on_a_terminal(tools):
    with tools.changing(""):
        for line in (
            "topics delete tt __consumer_offsets",
            "topics alter _schemas -p 3",
            "topics delete-records _schemas --before 1",
            "configs alter topic _schemas --append cleanup.policy=delete",
        ):
            done = tools.commands.answering("n", *line.split())
            assert (done.code, "can lose data" in done.err) == (1, True), line
    with tools.changing("config:_schemas"):
        line = "configs alter topic _schemas --set cleanup.policy=compact,delete"
        assert "can lose data" in tools.run(line).err
    assert "registry's schemas" in tools.run("produce _schemas").err


def test_invalid_change_is_refused_before_its_valid_part(tools):
    with tools.changing("user:ann:512"):
        tools.run("users delete ann --mechanism SCRAM-SHA-512")
    with tools.changing(""):
        for code, line in (
            (1, "topics delete --regex _schemas"),
            (1, "dead-letters resend dead --all"),
            (1, "dead-letters resend dead 0:0 --to _schemas"),
            (1, "users delete ann --mechanism SCRAM-SHA-256 --mechanism SCRAM-SHA-512"),
            (2, "configs alter topic t --append cleanup.policy=a --subtract cleanup.policy=delete"),
            (1, f"{GROUPS} --delete-offsets --group a --topic t --topic tt:x"),
            (1, f"{GROUPS} --reset-offsets --all-groups --topic tt --shift-by 1 --execute"),
            (1, "kafka-acls --remove --topic x --topic xx"),
        ):
            tools.run(line, code, stdin=b"y\n")
        with pytest.raises(Refused, match="_schemas") as refusal:
            tools.run('dead-letters/resend {"name": "dead", "before": "0:2"}')
        assert refusal.value.status == 403


@pytest.mark.parametrize(
    ("line", "code", "keys", "report"),
    [
        ("topics delete tt dead", 1, "topic:dead end:dead-0", "deleted: dead"),
        ("kafka-topics --delete --topic tt|dead", 1, "topic:dead end:dead-0", "deleted: dead"),
        ("kafka-topics --alter --topic tt? --partitions 3", 1, "topic:t", "altered: t\n"),
        ("groups delete b c", 1, "group:b offset:b:t-0", "deleted: b"),
        ("groups delete-offsets a --topic t --topic tt", 1, "offset:a:t-0", "offsets in: t\n"),
        ("groups reset-offsets a --to-latest --execute", 1, "offset:a:t-0", "reset in a: t-0\n"),
        (
            f"{GROUPS} --reset-offsets --all-groups --from-file @ac.csv --execute",
            0,
            "offset:a:t-0",
            "were reset: a\n",
        ),
    ],
)
def test_partial_failure_reports_what_changed(tools, line, code, keys, report):
    with tools.changing("acl:tt:* acl:c:* acl:kafka-cluster:*"):
        operations = "--operation describe --operation describe-configs"
        tools.run(f"acls add --topic tt --group c --allow-principal User:* {operations}")
        # Without an ACL on the cluster, everybody may delete every topic.
        operations += " --operation alter --operation cluster-action"
        tools.run(f"acls add --cluster --allow-principal User:* {operations}")
    with tools.changing(keys):
        done = tools.run(line, code)
    assert report in done.out + done.err


async def test_partly_rejected_reassignment_names_the_started_moves(tools):
    async with Admin(tools.cluster.bootstrap) as admin:
        own = (await admin.describe_topic("t")).partitions[0].replicas
        moves = [Move(TopicPartition("t", 0), own, own), Move(TopicPartition("t", 1), own, (99,))]
        with pytest.raises(PartialChangeError, match=r"^t-1: .*; started: t-0$"):
            await start_moves(Survey(admin), moves)


@pytest.mark.parametrize(
    ("line", "owner", "method", "keys", "report"),
    [
        (
            "users delete ann",
            Admin,
            "delete_scram_credential",
            "user:ann:256",
            "changed: SCRAM-SHA-256",
        ),
        (
            "kafka-acls --remove --topic x --topic xx --force",
            Admin,
            "delete_acls",
            "acl:x:ann acl:x:bob",
            "name=x,",
        ),
        (
            "schemas delete ss --permanent",
            SchemaRegistry,
            "delete_subject",
            "schema:ss:1",
            "soft-deleted: version 1 of ss",
        ),
    ],
)
def test_timeout_of_the_second_request_reports_the_first(
    tools, monkeypatch, line, owner, method, keys, report
):
    calls = [getattr(owner, method)]

    async def only_once(*arguments, **options):
        if not calls:
            raise Timeout("no response")
        return await calls.pop()(*arguments, **options)

    monkeypatch.setattr(owner, method, only_once)
    with tools.changing(keys):
        done = tools.run(line, 1)
    assert report in done.out + done.err


def test_acl_that_is_added_during_the_question_stays(tools, monkeypatch):
    late = tools.admin.describe_acls()[0]._replace(resource_name="x", principal="User:eve")

    async def answer(question):
        assert "2 ACLs" in question
        await asyncio.to_thread(tools.admin.create_acls, [late])
        return True

    monkeypatch.setattr("minikafka.cli.commands.acls.command.ask_yes_no", answer)
    with tools.changing("acl:x:ann acl:x:bob acl:x:eve"):
        assert tools.commands.answering("", "acls", "remove", "--topic", "x").code == 0


def test_repeated_append_adds_every_value(tools):
    key = "leader.replication.throttled.replicas"
    with tools.changing("config:t"):
        tools.run(f"configs alter topic t --append {key}=0:1 --append {key}=1:1")
    assert tools.admin.describe_configs(ResourceType.TOPIC, "t")[key].value == "0:1,1:1"


def test_schema_that_is_registered_after_the_plan_is_not_deleted(tools):
    async def call(function, *arguments, **options):
        async with SchemaRegistry(tools.cluster.registry_url) as registry:
            return await function(registry, *arguments, **options)

    plan = asyncio.run(call(plan_schema_deletion, "s", None, permanent=True))
    tools.run("schemas register s @double.avsc")
    with tools.changing(""), pytest.raises(OperationError, match="has changed"):
        asyncio.run(call(delete_schemas, plan))


def test_lag_is_incomplete_until_every_filled_partition_has_a_commit(tools):
    assert "omits t-1" in tools.run("groups reset-offsets b --to-latest --execute").err
    done = tools.run("groups lag b --json")
    totals = json.loads(done.out)
    (group,) = totals["groups"]
    # Programs compare these sums whenever the command succeeds, so they must stay numbers.
    assert (totals["totalLag"], group["lag"], group["topics"]) == (0, 0, {"t": 0})
    assert (group["unknownPartitions"], group["recordsWithoutCommit"]) == (1, 3)
    assert "omits up to 3 records in t-1" in done.err
    (described,) = tools.commands.json("groups", "describe", "b")
    assert [each["offset"] for each in described["offsets"]] == [3]
    assert described["withoutCommit"] == [{"topic": "t", "partition": 1, "records": 3}]
    assert tools.admin.group_lag("b", whole_topics=True)["t", 1] == (None, 3, 3)
    assert tools.run(f"{GROUPS} --describe --group b").out.count("\nb ") == 1, "as in Kafka"
    assert "groups a, b, c" in tools.commands.run("doctor", "--watch", 0, code=None).out
    with tools.console() as running:
        console = ConsoleClient(running.url)
        page = console.get("group", id="b")
        assert (page["lag"], page["isPartial"], page["rows"][1]["possibleLag"]) == (None, True, "3")
        assert [each["title"] for each in page["causes"]] == ["no members", "no committed offset"]
        assert len(console.post("group/plan", id="b", to="shift", number=-1)["moves"]) == 1
        console.post("group/reset", id="b", **console.post("group/plan", id="b", to="latest"))
        console.until(
            lambda page: (page["lag"], page["isPartial"]) == ("0", False), "group", id="b"
        )
    tools.run("topics delete-records t -p 1")
    (group,) = tools.commands.json("groups", "lag", "c")["groups"]
    assert (group["lag"], group["unknownPartitions"]) == (2, 0), "an empty log hides nothing"


@pytest.mark.parametrize("prefix", ["kafka_dlt-", "kafka_"])
def test_dead_letter_of_spring_goes_back_to_its_origin(tools, prefix):
    headers = {
        "trace": b"1",
        f"{prefix}original-topic": b"t",
        f"{prefix}original-partition": (1).to_bytes(4),
        f"{prefix}original-offset": (49).to_bytes(8),
        f"{prefix}exception-fqcn": b"Wrapper",
        f"{prefix}exception-cause-fqcn": b"Cause",
        "kafka_dlt-original-consumer-group": b"billing",
        "retry_topic-attempts": (3).to_bytes(4),
    }
    with connect(Producer, tools.cluster.bootstrap) as producer:
        producer.send("dead", b"spring", headers=headers)
    with tools.console() as running:
        console = ConsoleClient(running.url)
        (row,) = console.get("dead-letters", name="dead", group="billing")["rows"]
        draft = console.get("record/draft", name="dead", partition=0, offset=2)
    assert (row["origin"]["offset"], row["cause"]) == ("49", "Cause")
    assert (draft["topic"], [each["name"] for each in draft["headers"]]) == ("t", ["trace"])
    tools.run("dead-letters resend dead 0:2")
    (sent,) = (each for each in tools.cluster.records("t") if each.value == b"spring")
    assert (sent.partition, list(sent.headers)) == (1, [("trace", b"1")])
