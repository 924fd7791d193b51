"""The run-wide cluster, and name clashes with a project's own fixtures, tested in pytest
subprocesses.
"""

import sys

import pytest
from harness.brokers.broker import free_port
from testing.projects import Project, documented_files

CONFTEST = """
import os, pytest

AT_IMPORT = os.environ["KAFKA_BOOTSTRAP_SERVERS"]

@pytest.fixture
def at_import():
    return AT_IMPORT
"""
CONFIGURED = """
import os, pytest
from minikafka.testing import connect
from minikafka_client import Admin, NewTopic, Producer

def send(topic):
    with connect(Producer, os.environ["KAFKA_BOOTSTRAP_SERVERS"]) as producer:
        return producer.send(topic, b"x", key=b"k").offset

def test_fixtures_and_environment_share_one_cluster(kafka, kafka_session, at_import):
    assert kafka is kafka_session and kafka.bootstrap == at_import
    assert os.environ["BROKER_URL"] == f"kafka://{kafka.addresses[1]}"
    assert {name: len(each) for name, each in kafka.topics().items()} == {"orders": 3, "prices": 1}
    assert send("orders") == 0

def test_without_a_fixture_is_not_undone():
    assert send("orders") == 0

@pytest.mark.parametrize("again", [1, 2])
def test_with_a_fixture_is_undone(kafka, again):
    assert send("orders") == 1

@pytest.mark.kafka(brokers=2, config={"auto.create.topics.enable": False})
def test_a_marker_that_changes_nothing(kafka, kafka_session):
    assert kafka is kafka_session

@pytest.mark.kafka(brokers=1, topics={"prices": {"replication_factor": 1}, "own": 1})
def test_a_marker_adds_to_the_options(kafka, at_import):
    assert os.environ["KAFKA_BOOTSTRAP_SERVERS"] == kafka.bootstrap != at_import
    assert list(kafka.topics()) == ["orders", "own", "prices"]

def test_earlier_events(kafka_session):
    kafka_session.create_topic("earlier")

def test_fails_without_a_fixture(at_import):
    assert os.environ["KAFKA_BOOTSTRAP_SERVERS"] == at_import
    with connect(Admin, at_import) as admin:
        admin.create_topic(NewTopic("later", 1))
    assert False
"""
WORKER = """
import os, pathlib, socket

def test_it(kafka, at_import, worker_id):
    assert kafka.bootstrap == at_import
    socket.create_connection(("127.0.0.1", int(os.environ["FIXED"]))).close()
    pathlib.Path(f"{worker_id}.address").write_text(at_import)
"""
HARD_CODED = """
import asyncio, os, pytest
from minikafka.testing import ClusterError, connect
from minikafka_client import Producer

def send(address=f"127.0.0.1:{os.environ['FIXED']}"):
    with connect(Producer, address) as producer:
        producer.send("orders", b"x")

@pytest.fixture
def looks_first(kafka):
    kafka.topics()

@pytest.fixture(scope="session")
def address(kafka_session):
    return kafka_session.bootstrap

def test_needs_no_fixture():
    send()

def test_does_not_inspect(kafka, kafka_topic):
    send()

def test_warns(looks_first, kafka, kafka_topic, kafka_producer):
    kafka_producer.send(kafka_topic, b"x")
    kafka.assert_values(kafka_topic, ["x"])

def test_broken_program(kafka):
    send()
    kafka.assert_values("orders", [])

class TestOwnProducer:
    @pytest.fixture
    def kafka_producer(self):
        return send

    def test_every_inspection_fails(self, kafka, kafka_producer):
        named = (
            kafka.records, kafka.group, kafka.leader, kafka.coordinator, kafka.wait_for_records,
            kafka.wait_for_group, kafka.wait_until_consumed, kafka.assert_no_records,
            lambda name: asyncio.run(kafka.aio.records(name)),
        )
        fault = kafka.faults.observe("Produce")
        plain = (kafka.topics, kafka.clients, kafka.controller, kafka.events, fault.wait)
        for call, *arguments in (*((each, "orders") for each in named), *zip(plain)):
            with pytest.raises(ClusterError, match="minikafka_env"):
                call(*arguments)

def test_passes_the_address(kafka, address):
    send(address)
    kafka.assert_values("orders", ["x"])

def test_the_address_is_still_known(kafka, kafka_producer):
    assert kafka.topics() == {}
"""
APART = """
import pytest

@pytest.mark.parametrize("is_expected", [True, False])
def test_it(kafka_cluster, at_import, is_expected):
    assert is_expected or kafka_cluster.bootstrap == at_import

def test_fails_on_the_cluster_of_the_run(kafka):
    assert False
"""
WIDER = """
import pytest

@pytest.fixture(scope="class")
def service(kafka_session):
    return kafka_session.create_topic("orders")

@pytest.mark.kafka(config={"num.partitions": 3})
class TestMarked:
    def test_fails_with_an_explanation(self, service, kafka): pass
    def test_has_one_cluster(self, service): pass
    def test_has_no_service(self, kafka, kafka_topic):
        assert len(kafka.topics()[kafka_topic]) == 3

def test_settings_without_an_early_start(service, kafka):
    assert len(kafka.topics()["orders"]) == 2

@pytest.mark.kafka(config={"num.partitions": 3})
@pytest.mark.parametrize("passes", [True, False])
def test_two_clusters(service, kafka, passes):
    assert passes
"""
OWN_NAMES = """
import pytest

class TestOwn:
    @pytest.fixture
    def kafka_cluster(self, kafka):
        return kafka.addresses

    @pytest.mark.kafka("slow", image="kafka:3")
    def test_one(self, kafka_cluster):
        assert len(kafka_cluster) == 1

    @pytest.fixture
    def kafka_topic(self):
        return {"name": "orders"}

    def test_no_name(self, kafka_consumer): pass

class TestExtended:
    @pytest.fixture
    def kafka_cluster(self, kafka_cluster):
        return kafka_cluster.addresses

    def test_three(self, kafka, kafka_cluster):
        assert len(kafka_cluster) == 3

def test_fixture_requested_at_run_time(request):
    assert len(request.getfixturevalue("kafka_cluster").addresses) == 3

@pytest.mark.kafka(brokers=1, confg={})
def test_misspelt(kafka): pass
"""
OLDER_PYTHON = """
import os, pytest

BOOTSTRAP = os.environ["KAFKA_BOOTSTRAP_SERVERS"]

@pytest.mark.parametrize("again", [1, 2])
def test_it(kafka, again):
    assert kafka("topics") == {}
    assert kafka("create_topic", name="orders") == "orders"
"""


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


def test_documented_options_give_all_tests_one_cluster(project):
    project.write("pytest.ini", documented_files()["pytest.ini"])
    project.write("conftest.py", CONFTEST)
    project.environment["KAFKA_BOOTSTRAP_SERVERS"] = "overwritten"
    output = project.run(*project.pytest(project.write("test_it.py", CONFIGURED)), code=1)
    assert "1 failed, 7 passed" in output, output
    events = output.partition("Kafka cluster events")[2]
    assert "later created" in events
    assert "earlier" not in events
    assert project.leftovers() == []


def test_xdist_workers_get_own_clusters_and_share_the_fixed_port(project):
    project.write("conftest.py", CONFTEST)
    port = free_port()
    # As if a worker had started this run.
    project.environment |= {"FIXED": str(port), "PYTEST_XDIST_WORKER": "gw7"}
    flags = (f"--minikafka-port={port}", "--minikafka-env=KAFKA_BOOTSTRAP_SERVERS")
    xdist = ("-p", "xdist.plugin", "-n2", "--dist=each")
    output = project.run(*project.pytest(*xdist, *flags, project.write("test_it.py", WORKER)))
    addresses = {path.read_text() for path in project.directory.glob("*.address")}
    assert len(addresses - {f"127.0.0.1:{port}"}) == 2
    assert f"the workers shared the cluster on port {port}" in output
    assert project.leftovers() == []


def test_xdist_worker_may_not_inspect_a_cluster_whose_address_nobody_has_read(project):
    port = free_port()
    project.environment["FIXED"] = str(port)
    flags = (f"--minikafka-port={port}", "--minikafka-env=HOST={host}", "-p", "xdist.plugin", "-n1")
    output = project.run(*project.pytest(*flags, project.write("test_it.py", HARD_CODED)), code=1)
    assert "1 failed, 6 passed, 1 warning" in output, output
    failure, warning = output.split("warnings summary")
    assert "_ test_broken_program _" in failure
    assert "test_it.py::test_warns" in warning
    for text in (failure, warning):
        assert all(way in text for way in (str(port), "minikafka_env", "kafka.bootstrap", "-n 0"))


def test_marker_does_not_apply_to_wider_scoped_fixtures(project):
    flag = "--minikafka-config=num.partitions=2"
    output = project.run(*project.pytest(flag, project.write("test_it.py", WIDER)), code=1)
    assert "1 failed, 4 passed, 1 error" in output, output
    assert "service uses kafka_session, which is shared by the whole run" in output
    assert "the kafka marker of TestMarked" in output
    assert output.count("Two Kafka clusters") == 1


def test_failure_on_a_separate_cluster_says_which_one_the_application_reaches(project):
    project.write("conftest.py", CONFTEST)
    flag = "--minikafka-env=KAFKA_BOOTSTRAP_SERVERS"
    output = project.run(*project.pytest(flag, project.write("test_it.py", APART)), code=1)
    assert "2 failed, 1 passed" in output, output
    assert output.count("Code that read Kafka's address before this test") == 1
    assert "minikafka_brokers" in output


def test_project_can_override_fixture_marker_and_flag_names(project):
    project.write("pytest.ini", "[pytest]\nmarkers = kafka: needs a broker")
    project.write("conftest.py", "def pytest_addoption(parser): parser.addoption('--kafka-port')")
    output = project.run(*project.pytest(project.write("test_it.py", OWN_NAMES)), code=1)
    assert "3 passed, 2 errors" in output, output
    assert "needs a topic name, but your kafka_topic fixture returned {'name': 'orders'}" in output
    assert "), not 'confg'" in output


def test_startup_failure_aborts_the_run_with_a_usage_error(project, one):
    flag = f"--minikafka-port={one.bootstrap.partition(':')[2]}"
    output = project.run(*project.pytest(flag), code=pytest.ExitCode.USAGE_ERROR)
    assert output.startswith(f"ERROR: minikafka: cannot listen on {one.bootstrap}")
    assert project.leftovers() == []


@pytest.mark.skipif(sys.platform == "win32", reason="the example has a POSIX path")
def test_documented_conftest_for_older_python(project):
    project.write("conftest.py", documented_files()["conftest.py"])
    (project.directory / ".minikafka").symlink_to(sys.prefix)
    project.environment |= {"HOME": str(project.directory), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    file = project.write("test_it.py", OLDER_PYTHON)
    assert "2 passed" in project.run(project.python, "-m", "pytest", "-Werror", file)
    assert project.leftovers() == []
