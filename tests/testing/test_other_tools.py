"""The fixtures work with tools that patch the standard library. Each test runs a pytest
subprocess.
"""

import pytest
from testing.projects import Project

USE = """
import pytest
from minikafka.testing import WaitTimeout

def use(kafka, topic, producer, consumer):
    with kafka.faults.error("Produce", "NOT_ENOUGH_REPLICAS", count=1) as fault:
        producer.send(topic, b"hello")  # after a backoff, which needs a clock
    assert fault.hits == 1
    assert next(iter(consumer)).value == b"hello"
    consumer.read_timeout = 0.01
    with pytest.raises(WaitTimeout):
        next(iter(consumer))
    with pytest.raises(WaitTimeout):
        kafka.wait_for_records(topic, 2, timeout=0.01)
    assert "error" in [event.kind for event in kafka.events()]
    kafka.snapshot()
    kafka.advance(0.001)
"""
CLOCKS = """
from unittest import mock
import freezegun, pytest, time_machine
from use import use

CLOCKS = [
    freezegun.freeze_time("2100-01-01", auto_tick_seconds=60),
    time_machine.travel("2100-01-01", tick=False),
    mock.patch.multiple(
        "time", sleep=None, monotonic=lambda: 5, clock_gettime=lambda clock: 5, time=lambda: 5,
        create=True,  # Windows has no clock_gettime.
    ),
]

@pytest.fixture(params=CLOCKS)
def clock(request):
    with request.param:
        yield

def test_it(clock, kafka, kafka_topic, kafka_producer, kafka_consumer):
    use(kafka, kafka_topic, kafka_producer, kafka_consumer)

def test_a_time_in_the_past_is_kept(kafka, kafka_topic, kafka_producer):
    with time_machine.travel(1000, tick=False):
        kafka_producer.send(kafka_topic, b"old")
    assert kafka.records(kafka_topic)[0].timestamp_ms == 1_000_000
"""
FAKE_FILES = """
import os

def test_fixtures(fs, request):
    fixtures = ("kafka", "kafka_topic", "kafka_producer", "kafka_consumer")
    found = [request.getfixturevalue(name) for name in fixtures]
    from use import use
    use(*found)
    assert not os.path.exists(__file__)

def test_own_cluster(fs):
    from minikafka.testing import Cluster
    with Cluster(topics=["t"]) as kafka:
        assert not os.path.exists(__file__)
        assert list(kafka.topics()) == ["t"]

def test_afterwards(kafka, kafka_topic, kafka_producer, kafka_consumer):
    from use import use
    use(kafka, kafka_topic, kafka_producer, kafka_consumer)
"""
BLOCKBUSTER = """
import pytest
from blockbuster import blockbuster_ctx
from minikafka.testing import Cluster, ClusterError, connect
from minikafka_client import Admin

@pytest.fixture(autouse=True)
def forbid():
    with blockbuster_ctx():
        yield

async def test_fixtures(kafka, kafka_topic, kafka_producer, kafka_consumer):
    async with kafka.faults.observe("Produce") as produces:
        await kafka_producer.send(kafka_topic, b"hello")
    assert produces.hits == 1
    assert (await anext(aiter(kafka_consumer))).value == b"hello"
    await kafka.aio.assert_values(kafka_topic, ["hello"])

async def test_own_cluster():
    with pytest.raises(ClusterError, match="use `async with Cluster"):
        Cluster().start()
    async with Cluster() as kafka, connect(Admin, kafka.bootstrap) as admin:
        assert await admin.list_topics() == []
"""
GEVENT = """
import asyncio, gevent
from minikafka.testing import connect
from minikafka_client import Admin
from use import use

def test_fixtures(kafka, kafka_topic, kafka_producer, kafka_consumer):
    use(kafka, kafka_topic, kafka_producer, kafka_consumer)

def test_greenlets_run_while_the_test_waits(kafka, kafka_topic, kafka_producer, kafka_consumer):
    gevent.spawn_later(0.01, kafka_producer.send, kafka_topic, b"1")
    assert next(iter(kafka_consumer)).value == b"1"
    sending = [gevent.spawn(kafka_producer.send, kafka_topic, b"2") for _ in range(20)]
    waiting = [gevent.spawn(kafka.wait_for_records, kafka_topic, 21) for _ in range(3)]
    gevent.joinall(sending + waiting, raise_error=True)

def test_own_event_loop_with_a_host_name(kafka):
    async def main():
        async with connect(Admin, kafka.bootstrap.replace("127.0.0.1", "localhost")) as admin:
            return await admin.list_topics()
    assert asyncio.run(main()) == []
"""
FAILING = """
from confluent_kafka import Producer
from minikafka.testing import Cluster

application = {}

def test_leaves_a_producer(kafka):
    options = {"bootstrap.servers": kafka.bootstrap, "client.id": "global"}
    application["producer"] = Producer(options | {"reconnect.backoff.ms": 1})
    application["producer"].produce(kafka.create_topic("orders"), b"1")
    application["producer"].flush()

def test_wait_times_out(kafka, kafka_consumer):
    kafka.assert_no_records("orders")
    assert "orders" not in kafka.topics()
    next(iter(kafka_consumer))

def test_own_cluster():
    with Cluster() as kafka:
        kafka.wait_for_records(kafka.create_topic("in-a-block"))

def test_cluster_that_stays():
    Cluster().start().create_topic("never-closed")
    assert False
"""


@pytest.fixture
def project(tmp_path):
    made = Project(tmp_path)
    made.write("use.py", USE)
    return made


def test_clocks_fake_files_and_blockbuster(project):
    sources = {"files": FAKE_FILES, "clocks": CLOCKS, "blockbuster": BLOCKBUSTER}
    files = [project.write(f"test_with_{name}.py", source) for name, source in sources.items()]
    plugins = ("-p", "pytest_asyncio.plugin", "-p", "pyfakefs.pytest_plugin")
    # With -k nothing is started or imported before the first fixture.
    command = project.pytest(*plugins, "--asyncio-mode=auto", "-k", "test", *files)
    assert "9 passed" in project.run(*command)
    assert project.leftovers() == []


@pytest.mark.slow
@pytest.mark.parametrize("flags", [(), ("--minikafka-env=STARTED_BEFORE_THE_PATCH",)])
def test_gevent(project, flags):
    project.write("conftest.py", "from gevent import monkey\nmonkey.patch_all()")
    assert "3 passed" in project.run(*project.pytest(*flags, project.write("test_it.py", GEVENT)))
    assert project.leftovers() == []


def test_failure_report_shows_the_timeout_and_events_of_every_used_cluster(project):
    flags = ("--minikafka-timeout=100ms", "--minikafka-log")
    output = project.run(*project.pytest(*flags, project.write("test_it.py", FAILING)), code=1)
    assert "3 failed, 1 passed" in output, output
    # The summary repeats each error, in full where the variable CI is set.
    reports = output.partition("short test summary info")[0]
    timed_out, in_a_block, never_closed = (
        part.partition("Kafka cluster events")[2] for part in reports.split("_ test_")[1:]
    )
    assert (
        "WaitTimeout: timed out after 0.1 s: kafka_consumer received no record from topic1"
        in output
    )
    assert "test_leaves_a_producer left the client 'global' open" in timed_out
    assert " log " in timed_out
    assert "in-a-block created" in in_a_block
    assert "never-closed created" in never_closed
    assert "topic1" not in never_closed
