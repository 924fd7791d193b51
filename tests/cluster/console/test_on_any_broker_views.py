"""Tests viewing and changing topics and groups through the console."""

from functools import partial

import pytest
from harness.protocol.peer import Peer
from harness.tools.console import Refused

from minikafka.protocol.messages import streams_group_heartbeat as streams
from minikafka.testing import connect
from minikafka_client import Consumer, ResourceType, TopicPartition


def test_topic_is_created_expanded_and_deleted_only_when_confirmed(console, topic, producer):
    name = topic(2)
    console.post("topic/grow", name=name, partitions="14")
    producer.send_many(name, [b"v"] * 3, partition=1)

    def figures(view: dict) -> tuple:
        partition = view["rows"][1]
        return (
            view["total"],
            view["pages"],
            partition["highWatermark"],
            partition["replicas"][0]["logEnd"],
        )

    console.until(lambda view: figures(view) == (14, 2, "3", "3"), "topic", name=name)
    console.until(lambda sizes: int(sizes[0][1] or 0) > 0, "topics/sizes", name=name)
    with pytest.raises(Refused, match="does not match the topic's name"):
        console.post("topic/delete", name=name, confirm="yes")
    console.post("topic/delete", name=name, confirm=name)
    console.until(lambda topics: topics["total"] == 0, "topics", filter=name)


@pytest.mark.parametrize("group", ["a/b#c@d&e[0]=%2F ü", "<img src=x>", "..", "__proto__"])
def test_a_group_may_have_any_name(console, topic, admin, group):
    name = topic()
    admin.alter_group_offsets(group, {TopicPartition(name, 0): 0})
    console.until(lambda found: [group] == [g["id"] for g in found["rows"]], "groups", filter=group)
    assert console.get("group", id=group)["topics"] == [name]
    console.post("group/delete", id=group)


def test_topic_lists_its_first_groups_and_counts_the_rest(console, topic, admin):
    name = topic()
    for number in range(15):
        admin.alter_group_offsets(f"{name}-{number:02}", {TopicPartition(name, 0): number})
    first = [{"group": f"{name}-{n:02}", "offsets": {"0": str(n)}} for n in range(12)]
    readers = {"groups": first, "total": 15, "missing": []}
    console.until(lambda view: view["readers"] == readers, "topic", name=name)


def test_changing_one_config_keeps_the_others(console, topic, admin):
    name = topic(configs="retention.ms=9007199254740993\nsegment.ms=60000")

    def own(configs: list[dict]) -> dict[str, str]:
        return {each["name"]: each["value"] for each in configs if each["isOwn"]}

    console.post("topic/configure", name=name, key="cleanup.policy", value="compact")
    console.post("topic/configure", name=name, key="segment.ms", value=None)
    wanted = {"cleanup.policy": "compact", "retention.ms": "9007199254740993"}
    console.until(lambda configs: own(configs) == wanted, "topic/configs", name=name)
    assert admin.describe_configs(ResourceType.TOPIC, name)["segment.ms"].value == "604800000"
    with pytest.raises(Refused, match="INVALID_CONFIG"):
        console.post("topic/configure", name=name, key="retention.ms", value="soon")


def test_reset_commits_the_planned_offsets(console, topic, admin, producer):
    name = topic()
    other = f"{name}-other"
    console.post("topic/create", name=other, partitions=1)
    here, there = TopicPartition(name, 0), TopicPartition(other, 0)
    producer.send_many(name, [b"v"] * 5)
    admin.alter_group_offsets(name, {here: 2, there: 0})
    plan = console.post("group/plan", id=name, topic=name, to="latest")
    assert plan["moves"] == [{"topic": name, "partition": 0, "old": "2", "new": "5"}]
    producer.send(name, b"written meanwhile")
    assert admin.list_group_offsets(name) == {here: 2, there: 0}
    console.post("group/reset", id=name, **plan)
    assert admin.list_group_offsets(name) == {here: 5, there: 0}
    assert console.get("group", id=name)["lags"][-1][1] == 1
    console.post("group/forget", id=name, topic=other)
    assert admin.list_group_offsets(name) == {here: 5}


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_timeline_shows_each_step_of_a_rebalance(console, topic, shared_broker, protocol):
    name = topic(2)
    options = {"heartbeat_interval_ms": 100} if protocol == "classic" else {}

    def member(client_id: str):
        group = {"group": name, "group_protocol": protocol, "client_id": client_id}
        return connect(Consumer, shared_broker.bootstrap, name, **group, **options)

    def owns(*counts: int):
        return lambda view: [m["ownsCount"] for m in view["members"]] == list(counts)

    def shows_the_handover(view: dict) -> bool:
        texts = [each["text"].split(f" {name}-")[0] for each in reversed(view["timeline"])]
        steps = [each for each in texts if not each.startswith("The group is")]
        wanted = ["Joined: second.", "first released", "second was assigned"]
        return owns(1, 1)(view) and steps[-3:] == wanted

    with member("first"):
        console.until(lambda view: owns(2)(view) and view["type"] == protocol, "group", id=name)
        with member("second"):
            console.until(shows_the_handover, "group", id=name)


def test_share_group_shows_its_backlog_and_can_be_reset(console, topic, admin, producer):
    name = topic()
    producer.send_many(name, [b"job"] * 7)
    admin.alter_share_group_offsets(name, {TopicPartition(name, 0): 2})

    def backlog(view: dict) -> list[tuple[str, str]]:
        return [(each["committed"], each["lag"]) for each in view["rows"]]

    assert console.until(lambda v: backlog(v) == [("2", "5")], "group", id=name)["type"] == "share"
    plan = console.post("group/plan", id=name, to="earliest")
    console.post("group/reset", id=name, type="share", **plan)
    console.until(lambda view: backlog(view) == [("0", "7")], "group", id=name)


def test_streams_group_shows_active_and_standby_tasks(console, topic, admin, shared_broker):
    name = topic()
    at_once = {"streams.initial.rebalance.delay.ms": 0, "streams.assignment.interval.ms": 0}
    admin.alter_configs(ResourceType.GROUP, name, {"streams.num.standby.replicas": 1, **at_once})
    store = streams.TopicInfo(name=f"{name}-changelog")
    part = streams.Subtopology(
        subtopology_id="0", source_topics=[name], state_changelog_topics=[store]
    )
    tasks = {f"{role}_tasks": [] for role in ("active", "standby", "warmup")}
    joining = partial(
        streams.StreamsGroupHeartbeatRequest, group_id=name, rebalance_timeout_ms=60_000, **tasks
    )
    topology = streams.Topology(subtopologies=[part])
    admin.list_group_offsets(name)  # This waits until the group has a coordinator.

    def has_both(view: dict) -> bool:
        found = sorted((each["owns"], each["standbys"]) for each in view["members"])
        return found == [([], ["0_0"]), ([f"{name}-0"], [])]

    with Peer(shared_broker.host, shared_broker.port) as peer:

        def join() -> None:
            for member in ("a", "b"):
                peer.call(joining(member_id=member, process_id=member, topology=topology), 0)

        join()
        view = console.until(lambda view: has_both(view) or join(), "group", id=name)
    assert view["type"] == "streams"


def test_cluster_health_and_access_views(console, admin):
    cluster = console.until(lambda view: view["quorum"], "cluster")
    assert [each["role"] for each in cluster["brokers"]] == ["active controller"]
    assert console.get("health")["summary"]
    assert "No authorizer" in console.get("access", kind="rights")["refusal"]
    admin.alter_client_quotas({"user": "<b>"}, {"producer_byte_rate": 2e9})
    row = ["user <b>", "producer_byte_rate", "2,000,000,000", "2 GB/s"]
    console.until(lambda quotas: row in quotas["rows"], "access", kind="quotas")
    admin.alter_client_quotas({"user": "<b>"}, {"producer_byte_rate": None})
