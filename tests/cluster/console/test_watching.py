"""Tests the console on a cluster with failures, and that an idle console sends no requests."""

import json
import subprocess
import sys
from collections.abc import Iterator
from functools import partial

import pytest
from harness.tools.console import PATIENCE_S, ConsoleClient, Refused
from harness.waiting import wait_until

from minikafka.console import ConsoleOptions, ConsoleThread, open_console
from minikafka.console.routes import VIEWS
from minikafka.console.views import topics
from minikafka.console.views.group_list import ttl_of
from minikafka.console.watching.session import History, Session
from minikafka.operations import Survey, group_lags
from minikafka.testing import Cluster, connect
from minikafka_client import Admin, NewTopic, Producer, TopicPartition


@pytest.fixture(scope="module")
def three() -> Iterator[Cluster]:
    with Cluster(3) as cluster:
        yield cluster


@pytest.fixture
def watching(three: Cluster) -> Iterator[ConsoleClient]:
    with open_console(three) as console:
        yield ConsoleClient(console.url)


def test_faults_1_and_20_dead_controller_is_marked_and_other_data_is_shown(three, watching):
    dead = three.controller()
    alive = [node for node in three.addresses if node != dead]
    with connect(Admin, three.bootstrap) as admin, connect(Producer, three.bootstrap) as producer:
        admin.create_topic(NewTopic("t", assignments={0: [dead, *alive]}))
        admin.create_topic(NewTopic("alone", assignments={0: [dead], 1: alive[:1]}))
        producer.send_many("alone", [b"v"] * 2, partition=1)
        producer.send_many("t", [b"v"] * 2, partition=0)
    watching.until(bool, "topic", name="alone")

    def quorum_leader(view: dict) -> int | None:
        return view["quorum"] and view["quorum"]["leader"]

    def shows_the_failover(view: dict) -> bool:
        fenced = [each["id"] for each in view["brokers"] if each["state"] == "fenced"]
        return (view["offline"], fenced, quorum_leader(view)) == (1, [dead], three.controller())

    def events(view: dict) -> set[str]:
        return {each["text"] for each in view["timeline"]}

    def shows_the_new_leader(view: dict) -> bool:
        ends = [each["logEnd"] for each in view["rows"][0]["replicas"]]
        wanted = {f"Broker {dead} is fenced.", f"Broker {alive[0]} now leads t-0."}
        return ends == [None, "2", "2"] and wanted <= events(view)

    def shows_no_leader(view: dict) -> bool:
        state = view["rows"][0]["leader"], view["rows"][0]["highWatermark"]
        return state == (-1, None) and "No leader for alone-0." in events(view)

    def skips_the_offline_partition(page: dict) -> bool:
        missing = ["alone-0: skipped because no leader responded."]
        return (len(page["records"]), page["missing"]) == (2, missing)

    watching.until(lambda view: quorum_leader(view) == dead, "cluster")

    with three.faults.kill(dead):
        watching.until(shows_the_failover, "cluster")
        watching.until(shows_the_new_leader, "topic", name="t")
        watching.until(shows_no_leader, "topic", name="alone")
        watching.until(skips_the_offline_partition, "records", name="alone")
        watching.until(lambda health: health["findings"], "health")


def test_compacted_topic_is_read_across_offset_gaps(three, watching):
    config = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0, "segment.ms": 1000}
    three.create_topic("holes", 1, replication_factor=1, config=config)
    with connect(Producer, three.bootstrap) as producer:
        for key, count in ((b"a", 1), (b"b", 20_000), (b"c", 1)):
            producer.send_many("holes", [b"v"] * count, keys=[key] * count)
        three.advance("1m")
        producer.send("holes", b"v", key=b"d")
    three.advance("1m")
    kept = ["0", "20000", "20001", "20002"]

    def is_only_page(offsets: list[str], page: dict) -> bool:
        return not page["next"] and [each["offset"] for each in page["records"]] == offsets

    for order, offsets in (("oldest", kept), ("", kept[::-1])):
        watching.until(partial(is_only_page, offsets), "records", name="holes", order=order)


async def test_groups_are_cached_for_as_long_as_their_empty_partitions_cost(three):
    async with Admin(three.bootstrap) as admin:
        await admin.create_topic(NewTopic("sparse", 30, 1))
        for group in ("first", "second"):
            await admin.alter_group_offsets(group, {TopicPartition("sparse", 0): 0})
        first, second = await group_lags(Survey(admin, PATIENCE_S), ["first", "second"])
    assert len(first.partitions) == 1
    full = first._replace(partitions=30 * first.partitions, partition_counts={})
    assert ttl_of(first) == ttl_of(full)
    assert ttl_of(first, second) == ttl_of(first)  # Their topic is queried only once.


async def test_readers_of_a_topic_are_cached_longer_if_they_have_more_offsets(three, monkeypatch):
    monkeypatch.setattr(topics, "_OFFSETS_A_SECOND", 1)
    partitions = [TopicPartition("read", number) for number in range(20)]
    async with Admin(three.bootstrap) as admin:
        await admin.create_topic(NewTopic("read", len(partitions), 1))
        await admin.alter_group_offsets("reader", dict.fromkeys(partitions, 0))
    session = Session(ConsoleOptions(three.bootstrap), History())
    try:
        shown = topics._readers_query(session, partitions[:2])
        every = topics._readership_query(session)
        assert shown.ttl_s(await shown.ask()) == 20
        assert every.ttl_s(await every.ask()) > 20
    finally:
        await session.close()


def test_idle_console_disconnects_and_ends_its_scene(three):
    def wait_until_alone() -> None:
        wait_until(
            three.clients, lambda clients: not clients, what="no clients", timeout_s=PATIENCE_S
        )

    wait_until_alone()
    with ConsoleThread(ConsoleOptions(three.bootstrap, idle_s=2), three) as running:
        console, asked = ConsoleClient(running.url), three.faults.observe("ApiVersions")
        console.request("GET", "/", {})
        assert asked.hits == 0
        console.post("what-if/begin", name="free-play")
        console.until(lambda view: view["playing"]["step"], "what-if")
        console.post("what-if/fault", node=2, fault="pause")
        assert "what-if" in three.topics()
        wait_until_alone()
        wait_until(lambda: "what-if" not in three.topics(), what="the scene's topic to be deleted")
        connections = asked.hits
        three.assert_no_records("what-if", during="1s")  # No request may arrive in this time.
        assert (asked.hits, three.clients()) == (connections, [])


def test_up_serves_the_console_without_exposing_credentials():
    words = "up --security scram-sha-512 --user ann=her-secret --brokers 1 --port 0 --console"
    command = [sys.executable, "-m", "minikafka.cli.main", *words.split()]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as up:
        try:
            ready = json.loads(up.stdout.readline())
            console = ConsoleClient(ready["console"])
            console.post("topic/create", name="t")
            console.post("record/write", name="t", key="", value="")
            told = [console.download("access", kind=each) for each in ("users", "rights", "quotas")]
            for path in ("about", "what-if", *VIEWS):
                try:
                    told.append(console.download(path, name="t", id="g", partition=0, offset=0))
                except Refused as refusal:
                    told.append(str(refusal).encode())
            assert b'"ann"' in told[0]
            assert b"-secret" not in b"".join(told)
        finally:
            up.terminate()
        assert f"the console is at {ready['console']}" in up.stderr.read()
    assert up.returncode == 0
