"""The test kit explains a beginner's mistakes, and says nothing of the kind to a correct test."""

import asyncio
import os
import re
import runpy
import signal
import subprocess
import sys
from contextlib import closing

import pytest
from aiokafka import AIOKafkaConsumer
from confluent_kafka import Producer, TopicPartition
from harness.third_party.clients import watermarks
from harness.waiting import wait_until
from testing.foreign_clients import PATIENCE_S, next_message
from testing.projects import Project

from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.presets import DEV
from minikafka.testing import Cluster, ClusterError, WaitTimeout, connect
from minikafka.testing.processes import layout
from minikafka_client import Consumer

REPORTED = """
import pytest, signal
from concurrent.futures import ThreadPoolExecutor
from minikafka.testing import Cluster, WaitTimeout, connect
from minikafka.testing.running import RUNNING
from minikafka_client import Producer

@pytest.fixture(scope="class")
def silent(kafka_session):
    with connect(Producer, kafka_session.bootstrap, client_id="silent"):
        yield

def test_connects(kafka):
    with connect(Producer, kafka.bootstrap) as producer:
        producer.send("orders", b"x")
    kafka.reset()
    assert False

def test_only_fixtures(kafka, kafka_topic, kafka_producer, kafka_consumer, kafka_admin):
    kafka_producer.send(kafka_topic, b"x")
    assert False

def test_connects_again(kafka):
    test_connects(kafka)

def test_no_flush(kafka):
    with connect(Producer, kafka.bootstrap, client_id="shop"):
        assert False

def test_own_cluster():
    with Cluster():
        assert False

@pytest.fixture(scope="class")
def mine():
    with Cluster() as cluster:
        yield cluster

class TestOwnFixture:
    def test_unused_fixture(self, mine): assert False

    def test_refused(self, kafka):
        for cluster in RUNNING:
            cluster.event_log.add("broker", "is not idle")
        kafka.event_log.add("error", "SaslHandshake of shop: ILLEGAL_SASL_STATE")
        test_no_flush(kafka)

class TestEarlierClient:
    def test_passes(self, silent): pass
    def test_connected_earlier(self, silent): assert False

def test_debugger(kafka, kafka_topic, kafka_producer, kafka_consumer):
    kafka_consumer.read_timeout = 1
    kafka.wait_for_group("test-group", timeout=30)
    with ThreadPoolExecutor() as pool:
        waits = [
            pool.submit(kafka.wait_for_records, kafka_topic, timeout=1),
            pool.submit(kafka_consumer.next_batch),
        ]
        breakpoint()
        assert waits
        for each in waits:
            each.result()
    with pytest.raises(WaitTimeout):
        kafka.wait_for_records("none", timeout=0.01)

def test_hangs(kafka):
    kafka.create_topic("before-the-hang")
    signal.signal(signal.SIGINT, signal.default_int_handler)  # pdb has replaced it.
    signal.raise_signal(signal.SIGINT)
"""
# A wait at the prompt outlasts the two in the test. pytest does not report the second stop.
TYPED = """
tbreak {line}
continue
kafka.wait_for_records("none", timeout=1.2)
kafka_producer.send(kafka_topic, b"x")
continue
"""
ENTERS_PUDB = """
def test_it(pytestconfig):
    pytestconfig.hook.pytest_enter_pdb(config=pytestconfig)
"""
HANGS_IN_A_WORKER = """
import pathlib

def test_hangs(kafka):
    kafka.create_topic("before-the-hang")
    pathlib.Path("ready").touch()
    kafka.wait_for_records("none", timeout="1h")
"""


def texts(cluster, kind):
    return [event.text for event in cluster.events() if event.kind == kind]


def skippers(cluster):
    return [text.partition(" ")[0] for text in texts(cluster, "offset")]


def poll_until_fetching(cluster, group, poll):
    def is_fetching():
        assert not poll()
        return fetches.hits > 0

    with cluster.faults.observe("Fetch", client=group) as fetches:
        wait_until(is_fetching)


@pytest.fixture
def filled(one, clients):
    one.create_topic("t", 2)
    clients.writer().send("t", partition=0)
    return one


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_librdkafka_starts_at_the_end(filled, clients, protocol):
    options = {"client_id": "g", "auto_offset_reset": "latest", "group_protocol": protocol}
    consumer = clients.consumer(**options)
    consumer.subscribe(["t"])
    wait_until(lambda: consumer.poll(0.01) is None and skippers(filled))
    filled.wait_for_group("g")
    (text,) = texts(filled, "offset")
    assert text.startswith("g starts at the end of t-0 and skips the records before offset 1")
    assert "auto.offset.reset=earliest" in text


@pytest.mark.filterwarnings("ignore::DeprecationWarning")  # kafka-python has some of its own.
async def test_the_other_clients_start_at_the_end(filled):
    from kafka import KafkaConsumer  # Importing it warns.

    def poll_kafka_python():
        with closing(KafkaConsumer("t", client_id="python", **options)) as consumer:
            wait_until(lambda: not consumer.poll(10) and "python" in skippers(filled))

    options = {"bootstrap_servers": filled.bootstrap, "fetch_max_wait_ms": 10}
    await asyncio.to_thread(poll_kafka_python)
    async with (
        AIOKafkaConsumer("t", client_id="aio", group_id="aio", **options),
        connect(Consumer, filled.bootstrap, "t", group="sdk", client_id="sdk", start="latest"),
    ):
        await filled.aio.wait_for_group("aio")
        await filled.aio.wait_for_group("sdk")
    assert sorted(skippers(filled)) == ["aio", "python", "sdk"]


def test_measuring_lag_is_not_starting_at_the_end(filled, clients):
    partition = TopicPartition("t", 0)
    first, second = clients.consumer(client_id="g"), clients.consumer(client_id="g")
    assert first.get_watermark_offsets(partition, PATIENCE_S) == (0, 1)
    first.assign([partition])
    first.commit(next_message(first), asynchronous=False)
    poll_until_fetching(filled, "g", lambda: first.poll(0.01))
    first.close()
    # This one starts at the end, but only because its group has committed that offset.
    assert second.get_watermark_offsets(partition, PATIENCE_S) == (0, 1)
    second.assign([partition])
    poll_until_fetching(filled, "g", lambda: second.poll(0.01))
    clients.writer().send("t", partition=0)
    assert next_message(second).offset() == 1
    assert skippers(filled) == []
    # Another group's consumer with the same client id does skip.
    third = clients.consumer(client_id="g", group_id="other", auto_offset_reset="latest")
    third.assign([partition])
    wait_until(lambda: third.poll(0.01) is None and skippers(filled) == ["g"])


def test_following_a_new_leader_is_not_starting_at_the_end(three, clients):
    three.create_topic("t")
    writer, reader = clients.writer(), clients.reader("t")
    writer.send("t")
    next_message(reader)
    reader.pause([TopicPartition("t", 0)])
    three.faults.move_leader("t")
    leader = three.leader("t")
    wait_until(lambda: reader.list_topics("t").topics["t"].partitions[0].leader == leader)
    assert watermarks(reader, TopicPartition("t", 0), PATIENCE_S) == (0, 1)
    reader.resume([TopicPartition("t", 0)])
    writer.send("t")
    assert next_message(reader).offset() == 1
    assert skippers(three) == []


def test_a_missing_topic_is_an_error_unless_it_is_being_created(one, clients):
    assert clients.writer().send("new") == 0
    assert texts(one, "error") == []
    clients.consumer().list_topics("absent", PATIENCE_S)
    with one.faults.error("Metadata", "UNKNOWN_TOPIC_OR_PARTITION", topic="injected"):
        clients.writer(client_id="unlucky").client.list_topics("injected", PATIENCE_S)
    assert set(texts(one, "error")) == {
        "Metadata of reader: UNKNOWN_TOPIC_OR_PARTITION for absent",
        "Metadata of unlucky: UNKNOWN_TOPIC_OR_PARTITION for injected",
    }


def test_a_misspelt_name_is_called_missing(filled, clients):
    committed = [TopicPartition("t", 0, 1)]
    clients.consumer(group_id="billing").commit(offsets=committed, asynchronous=False)
    message = r"biling .* does not exist; the groups are \['billing'\]"
    with pytest.raises(WaitTimeout, match=message):
        filled.wait_for_group("biling", timeout=0)
    for topic in (None, "t"):
        with pytest.raises(WaitTimeout, match=message):
            filled.wait_until_consumed("biling", topic, timeout=0)
    with pytest.raises(ValueError, match="the group does not exist"):
        filled.faults.expel("biling")
    with pytest.raises(WaitTimeout, match=r"topic u does not exist; the topics are \['t'\]"):
        filled.wait_for_records("u", timeout=0)
    assert filled.wait_for_group("biling", 0).state == "Dead"


def test_a_timeout_mentions_the_records_of_an_open_transaction(filled):
    with pytest.raises(WaitTimeout) as raised:
        filled.wait_for_records("t", 2, timeout=0)
    assert not hasattr(raised.value, "__notes__")
    producer = Producer({"bootstrap.servers": filled.bootstrap, "transactional.id": "shop"})
    producer.init_transactions(PATIENCE_S)
    producer.begin_transaction()
    producer.produce("t", b"x")
    assert producer.flush(PATIENCE_S) == 0
    with pytest.raises(WaitTimeout, match="ignores 1 of the topic's records, because a trans"):
        filled.wait_for_records("t", 2, timeout=0)


def test_pudb_can_still_announce_its_prompt(tmp_path):
    project = Project(tmp_path)
    project.write("pytest_pudb.py", "")
    file = project.write("test_it.py", ENTERS_PUDB)
    project.write("conftest.py", 'pytest_plugins = ["pytest_pudb"]')
    assert "1 passed" in project.run(*project.pytest(file))


def test_an_unstarted_cluster_says_so():
    cluster = Cluster()
    for use in (
        *("bootstrap", "addresses", "pids", "faults", "registry_url", "aio.faults", "topics()"),
        *("reset()", "snapshot()", "advance(1)", "events()", "start_registry()", "leader('t')"),
        *("client_settings('sdk')", "create_topic('t')", "wait_for_group('g')", "records('t')"),
    ):
        with pytest.raises(ClusterError, match=r"has not been started: .* start\(\)"):
            eval(f"cluster.{use}", {"cluster": cluster})
    assert not hasattr(cluster, "bootstrap")
    with pytest.raises(AttributeError, match="no attribute 'botstrap'"):
        cluster.botstrap  # noqa: B018  # Reading it is the mistake.


@pytest.fixture(scope="module")
def output(tmp_path_factory):
    """The output of one run in which tests fail, stop in the debugger, and are interrupted."""
    project = Project(tmp_path_factory.mktemp("project"))
    line = REPORTED.splitlines().index("        for each in waits:") + 1
    done = subprocess.run(
        project.pytest("--tb=short", project.write("test_it.py", REPORTED)),
        input=TYPED.format(line=line),
        cwd=project.directory,
        env=project.environment,
        capture_output=True,
        text=True,
        timeout=150,
    )
    assert project.leftovers() == []
    return done.stdout + done.stderr


def test_the_report_says_whether_a_client_connected(output):
    parts = re.sub(r"Test\w+\.", "", output.partition("short test summary")[0])
    reports = dict(part.split(" ", 1) for part in parts.split("_ test_")[1:])
    assert {name for name in reports if "No client connected" in reports[name]} == {
        "only_fixtures",
        "own_cluster",
        "unused_fixture",
    }, output
    assert {name for name in reports if "neither sent nor" in reports[name]} == {
        "no_flush",
        "connected_earlier",
        "refused",
    }, output
    assert "shop connected, but" in reports["no_flush"]
    assert {name for name in reports if "Unless the events" in reports[name]} == {"refused"}


def test_time_in_the_debugger_does_not_count(output):
    assert "8 failed, 2 passed" in output, output
    assert "timed out after 1.2 s" in output
    assert "To wait longer, raise `timeout=`, which overrides --minikafka-timeout" in output


def test_ctrl_c_prints_the_events(output):
    events = output.partition("Kafka cluster events of test_it.py::test_hangs")[2]
    assert "before-the-hang created" in events, output


@pytest.mark.slow
@pytest.mark.skipif(sys.platform == "win32", reason="it signals a process group")
def test_ctrl_c_prints_the_events_of_an_xdist_worker(tmp_path):
    project = Project(tmp_path)
    file = project.write("test_it.py", HANGS_IN_A_WORKER)
    with project.start(*project.pytest("-p", "xdist.plugin", "-n1", file)) as run:
        try:
            wait_until((tmp_path / "ready").exists)
            os.killpg(run.pid, signal.SIGINT)
            assert "before-the-hang created" in run.communicate(timeout=PATIENCE_S)[0]
        finally:
            run.kill()
    wait_until(lambda: not project.leftovers())


def test_the_guide_restores_every_delay_that_the_kit_shortens(tmp_path):
    shown = runpy.run_path(str(Project(tmp_path).directory / "test_delays.py"))["KAFKA_DELAYS"]
    assert shown.pop("minikafka.early.fencing.enable") is False
    defaults = BrokerSettings.parse({})
    assert shown == {
        key: getattr(defaults, key.replace(".", "_"))
        for key in DEV | layout._DEFAULTS
        if key.endswith(".ms") and ".min." not in key
    }


@pytest.mark.slow
def test_the_guides_delays_allow_no_early_fencing(tmp_path):
    project = Project(tmp_path)
    assert "1 passed" in project.run(*project.pytest("test_delays.py"))
