"""Tests the console's routes for daily tasks: lists, emptying, lag and dead letters."""

from functools import partial

import pytest
from harness.tools.console import Refused
from long_runs.console.samples import dead_letter_headers

from minikafka.testing import connect
from minikafka_client import Consumer, Producer, TopicPartition


def values(console, name: str) -> list[str]:
    return [each["value"]["text"] for each in console.everything(name, order="oldest")]


@pytest.mark.slow
def test_topics_are_sorted_across_pages(console, topic, producer):
    name = topic(2, "retention.ms=1000000\ncleanup.policy=compact")
    for number in range(51):
        console.post(
            "topic/create", name=f"{name}-{number:02}", configs=f"retention.ms=9000{number}0"
        )
    producer.send_many(f"{name}-50", [b"v"] * 3)

    def first(**wanted: object):
        return lambda view: view["total"] == 52 and wanted.items() <= view["rows"][0].items()

    listed = partial(console.until, filter=name)
    listed(first(name=f"{name}-50", records="3", policy="delete"), "topics", sort="-records")
    listed(first(name=name, policy="compact"), "topics", sort="-retention")
    listed(first(name=f"{name}-00", retentionMs="900000"), "topics", sort="retention")
    listed(first(name=name, partitions=2), "topics", sort="-partitions")
    with pytest.raises(Refused, match="“sort” must be one of"):
        console.get("topics", sort="__class__")
    for number in range(51):
        console.post("topic/delete", name=f"{name}-{number:02}", confirm=f"{name}-{number:02}")


def test_topic_is_emptied_only_when_confirmed_and_keeps_its_offsets(console, topic, producer):
    name = topic(2, "cleanup.policy=compact")
    for partition in (0, 1):
        producer.send(name, b"old", key=b"k", partition=partition)
    with pytest.raises(Refused, match="does not include delete"):
        console.post("topic/empty", name=name, confirm=name)
    console.post("topic/configure", name=name, key="cleanup.policy", value="delete")
    console.until(lambda view: view["rows"][0]["policy"] == "delete", "topics", filter=name)
    with pytest.raises(Refused, match="does not match"):
        console.post("topic/empty", name=name, confirm="yes")
    assert values(console, name) == ["old", "old"]
    console.post("topic/empty", name=name, confirm=name)
    assert producer.send(name, b"new", partition=1).offset == 1
    assert values(console, name) == ["new"]


@pytest.mark.parametrize("name", ["_schemas", "__consumer_offsets"])
def test_topics_that_store_state_are_protected(console, name):
    assert name in console.get("about")["internalTopics"]
    for path, arguments in {
        "topic/delete": {"confirm": name},
        "topic/empty": {"confirm": name},
        "topic/grow": {"partitions": 99},
        "topic/configure": {"key": "cleanup.policy", "value": None},
        "record/write": {"key": "k", "value": "v"},
    }.items():
        with pytest.raises(Refused, match="The console does not") as refusal:
            console.post(path, name=name, **arguments)
        assert refusal.value.status == 403


def test_groups_are_sorted_by_lag_and_one_partition_is_reset(console, topic, admin, producer):
    name = topic(2)
    first, second = TopicPartition(name, 0), TopicPartition(name, 1)
    producer.send_many(name, [b"v"] * 60, partition=0)
    for number in range(52):
        admin.alter_group_offsets(f"{name}-{number:02}", {first: 52 - number, second: 0})
    admin.delete_records({first: 2})
    group = f"{name}-51"
    figures = {"members": 0, "topics": [name], "topicCount": 1, "isPartial": False}
    figures |= {"lag": "58", "lagLimit": None, "lost": "1", "cause": "no members"}

    def leads(view: dict) -> bool:
        return (group, figures) in [(each["id"], each["figures"]) for each in view["rows"][:2]]

    console.until(leads, "groups", filter=name, sort="-lag")
    assert console.get("groups/lags", filter=group) == [[group, "58"]]
    plan = console.post("group/plan", id=group, topic=name, partition=0, to="latest")
    assert plan["moves"] == [{"topic": name, "partition": 0, "old": "1", "new": "60"}]
    with pytest.raises(Refused, match="There is no partition"):
        console.post("group/plan", id=group, topic=name, partition=2, to="latest")


@pytest.mark.slow
def test_charts_continue_while_only_another_page_is_open(console, topic, admin):
    name = topic()
    admin.alter_group_offsets(name, {TopicPartition(name, 0): 0})
    console.until(lambda view: view["lags"], "group", id=name)
    started_ms = console.get("transactions")["now"]

    def is_later(view: dict) -> bool:
        console.get("about")
        return view["now"] > started_ms + 13_000  # A pause of more than 10 seconds is a gap.

    console.until(is_later, "transactions")
    charts = console.get("rates")["records"], console.get("topic", name=name)["records"]
    for points in (*charts, console.get("group", id=name)["lags"]):
        assert any(started_ms + 1000 < at_ms < started_ms + 13_000 for at_ms, _ in points)


def test_open_transaction_is_named_as_the_cause_of_lag(console, topic, admin, shared_broker):
    name, bootstrap = topic(), shared_broker.bootstrap
    admin.alter_group_offsets(name, {TopicPartition(name, 0): 0})
    options = {"group": name, "group_protocol": "consumer", "isolation_level": "read_committed"}
    with (
        connect(Producer, bootstrap, transactional_id=name) as producer,
        connect(Consumer, bootstrap, name, **options),
    ):
        producer.begin_transaction()
        producer.send(name, b"v")
        console.until(
            lambda view: "open transaction" in [each["title"] for each in view["causes"]],
            "group",
            id=name,
        )


def test_broker_shows_its_disks_and_configs_without_secrets(console):
    node = console.get("cluster")["brokers"][0]["id"]
    view = console.until(lambda view: view["configs"] and view["directories"], "broker", id=node)
    configs = {each["name"]: each for each in view["configs"]}
    assert (configs["node.id"]["value"], configs["node.id"]["isOwn"]) == (str(node), True)
    assert configs["ssl.key.password"]["isSensitive"]
    assert int(view["directories"][0]["totalBytes"]) > 0
    with pytest.raises(Refused, match="There is no broker 999"):
        console.get("broker", id=999)


def test_resend_sends_exactly_the_previewed_dead_letters(console, topic, producer):
    dead = topic(3)
    name = f"{dead}-origin"
    console.post("topic/create", name=name, partitions=1)
    producer.send(dead, b"no dead letter", partition=0)
    for offset in range(55):
        headers = dead_letter_headers(name, offset, "Timeout" if offset % 50 else "KeyError")
        producer.post(dead, b"%d" % offset, headers=headers, partition=1)
    producer.flush()
    page = console.get("dead-letters", name=dead)
    assert (len(page["rows"]), page["others"], page["next"]) == (50, 1, "1:50")
    rest = console.get("dead-letters", name=dead, cursor=page["next"])
    assert ([each["offset"] for each in rest["rows"]], rest["next"]) == (
        [str(offset) for offset in range(50, 55)],
        None,
    )
    plan = console.post("dead-letters/plan", name=dead, cause="keyerror")
    assert (plan["topics"], values(console, name)) == ([[name, 2]], [])
    for partition in (1, 2):
        headers = dead_letter_headers(name, 100 + partition, "KeyError")
        producer.send(dead, b"after the preview", headers=headers, partition=partition)
    with pytest.raises(Refused, match=f"{name}, which was not confirmed"):
        console.post("dead-letters/resend", name=dead, places="1:0", confirmed="another")
    done = console.post("dead-letters/resend", name=dead, cause="keyerror", before=plan["before"])
    assert (done["total"], done["failure"], values(console, name)) == (2, None, ["0", "50"])
    assert console.post("dead-letters/plan", name=dead)["withoutOrigin"] == 1
    with pytest.raises(Refused, match="“places” or the argument “before”"):
        console.post("dead-letters/resend", name=dead)
    with pytest.raises(Refused, match="other than the dead-letter topic"):
        console.post("dead-letters/resend", name=dead, places="1:0", to=dead)


def test_resend_reads_only_the_topics_that_the_preview_named(console, topic, producer):
    dead = topic(1)
    foreign, retry = f"{dead}-foreign", f"{dead}-retry"
    for name in (foreign, retry):
        console.post("topic/create", name=name, partitions=1)
    producer.send(foreign, b"confidential")
    producer.flush()
    facts = {"topic": foreign.encode(), "partition": b"0", "offset": b"0"}
    producer.send(dead, None, headers={f"__dlq.errors.{k}": v for k, v in facts.items()})
    choice = {"name": dead, "places": "0:0", "to": retry}
    assert console.post("dead-letters/plan", **choice)["readsFrom"] == [foreign]
    with pytest.raises(Refused, match=f"{foreign}, which was not confirmed"):
        console.post("dead-letters/resend", **choice, confirmed=retry)
    console.post("dead-letters/resend", **choice, confirmed=f"{retry},{foreign}")
    assert values(console, retry) == ["confidential"]
