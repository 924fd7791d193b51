"""The console on a cluster that changes, and how little it asks."""

import json
import subprocess
import sys
import time
from collections.abc import Iterator

import pytest
from harness.console import PATIENCE_S, Refused, Visitor

from minikafka.console import ConsoleOptions, ConsoleThread, open_console
from minikafka.console.routes import VIEWS
from minikafka.testing import Cluster, connect
from minikafka_client import Admin, NewTopic, Producer


@pytest.fixture(scope="module")
def three() -> Iterator[Cluster]:
    with Cluster(3) as cluster:
        yield cluster


@pytest.fixture
def watching(three: Cluster) -> Iterator[Visitor]:
    with open_console(three) as console:
        yield Visitor(console.url)


def test_faults_1_and_20_a_dead_controller_is_marked_and_the_rest_is_shown(three, watching):
    dead = three.controller()
    alive = [node for node in three.addresses if node != dead]
    with connect(Admin, three.bootstrap) as admin, connect(Producer, three.bootstrap) as producer:
        admin.create_topic(NewTopic("t", assignments={0: [dead, *alive]}))
        admin.create_topic(NewTopic("alone", assignments={0: [dead], 1: alive[:1]}))
        producer.send_many("alone", [b"v"] * 2, partition=1)
        producer.send_many("t", [b"v"] * 2, partition=0)
    watching.until(bool, "topic", name="alone")
    assert watching.until(lambda view: view["quorum"], "cluster")["quorum"]["leader"] == dead
    with three.faults.kill(dead):
        view = watching.until(lambda view: view["offline"] == 1 and view["quorum"], "cluster")
        assert view["quorum"]["leader"] == three.controller()
        assert [each["id"] for each in view["brokers"] if each["state"] == "fenced"] == [dead]

        def ends(view: dict) -> list[str | None]:
            return [each["logEnd"] for each in view["rows"][0]["replicas"]]

        topic = watching.until(lambda view: ends(view) == [None, "2", "2"], "topic", name="t")
        told = {each["text"] for each in topic["timeline"]}
        assert {f"Broker {dead} is fenced.", f"Broker {alive[0]} now leads t-0."} <= told
        topic = watching.get("topic", name="alone")
        assert (topic["rows"][0]["leader"], topic["rows"][0]["highWatermark"]) == (-1, None)
        assert "No leader for alone-0." in {each["text"] for each in topic["timeline"]}
        records = watching.until(lambda page: len(page["records"]) == 2, "records", name="alone")
        assert records["missing"] == ["alone-0: skipped because no leader responded."]
        watching.until(lambda health: health["findings"], "health")


def test_fault_7_a_compacted_topic_is_read_over_its_holes(three, watching):
    config = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0, "segment.ms": 1000}
    three.create_topic("holes", 1, replication_factor=1, config=config)
    with connect(Producer, three.bootstrap) as producer:
        for key, count in ((b"a", 1), (b"b", 20_000), (b"c", 1)):
            producer.send_many("holes", [b"v"] * count, keys=[key] * count)
        three.advance("1m")
        producer.send("holes", b"v", key=b"d")
    three.advance("1m")
    kept = ["0", "20000", "20001", "20002"]
    for order, offsets in (("oldest", kept), ("", kept[::-1])):
        page = watching.until(lambda page: not page["next"], "records", name="holes", order=order)
        assert [each["offset"] for each in page["records"]] == offsets


def test_without_a_page_it_has_no_connection_and_a_scene_ends(three):
    def wait_until_alone() -> None:
        deadline = time.monotonic() + PATIENCE_S
        while three.clients():
            assert time.monotonic() < deadline, three.clients()
            time.sleep(0.05)

    wait_until_alone()
    with ConsoleThread(ConsoleOptions(three.bootstrap, idle_s=2), three) as running:
        console, asked = Visitor(running.url), three.faults.observe("ApiVersions")
        console.request("GET", "/", {})
        assert asked.hits == 0
        console.post("what-if/begin", name="free-play")
        console.until(lambda view: view["playing"]["step"], "what-if")
        console.post("what-if/fault", node=2, fault="pause")
        assert "what-if" in three.topics()
        wait_until_alone()
        assert "what-if" not in three.topics()
        connections = asked.hits
        three.assert_no_records("what-if", during="1s")  # time for a request that must not come
        assert (asked.hits, three.clients()) == (connections, [])


def test_up_starts_it_along_and_no_credential_reaches_the_page():
    words = "up --security scram-sha-512 --user ann=her-secret --brokers 1 --port 0 --console"
    command = [sys.executable, "-m", "minikafka.cli.main", *words.split()]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as up:
        try:
            ready = json.loads(up.stdout.readline())
            console = Visitor(ready["console"])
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
