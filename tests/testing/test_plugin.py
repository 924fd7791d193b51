"""The pytest plugin, tested in pytest subprocesses."""

import os
import signal
import sys

import pytest
from harness.waiting import wait_until
from testing.projects import ASYNC, CLIENTS, PLAIN, Project, examples, reader

WITH_OWN_TEST = (
    "test_orders.py",
    "test_secured.py",
    "test_billing.py",
    "test_delays.py",
    "biller.py",
    "drill.sh",
    "drill-api.sh",
    "order_api.py",
    "test_order_api.py",
    "invoicer.py",
    "test_invoicer.py",
    "runner.py",
    "app.py",
    "test_app.py",
    "FailoverTest.java",
)
FAILING = """
from minikafka.testing import connect
from minikafka_client import Admin

def test_fails(kafka, kafka_topic, kafka_producer):
    kafka.faults.error("Produce", "NOT_ENOUGH_REPLICAS", count=2)
    kafka_producer.send(kafka_topic, b"x")
    kafka.faults.kill(1)
    assert False

def test_has_a_new_broker_and_leaks(kafka, pytestconfig):
    assert kafka.topics() == {}
    leaked = connect(Admin, kafka.bootstrap, client_id="leak")
    leaked.__enter__()
    pytestconfig.add_cleanup(lambda: leaked.__exit__(None, None, None))
"""
WITHOUT_FIXTURE = """
import sys

def test_nothing_is_imported():
    ours = [name for name in sys.modules if name.startswith(("minikafka", "msgpack", "uvloop"))]
    assert sorted(ours) == ["minikafka", "minikafka.testing", "minikafka.testing.plugin"]
"""
HEAD_START = """
import sys

has_begun = "minikafka.testing.pytest_run.pool" in sys.modules
{own_fixture}
def test_it(tmp_path, {fixture}):
    assert has_begun == {is_ours}
"""
OWN_FIXTURE = "import pytest\n@pytest.fixture\ndef {}(): pass"
HANGING = """
import signal

def test_hangs(kafka):
    kafka.faults.pause(1)
    print("ready", flush=True)
    signal.pause()
"""


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


def test_the_examples_pass_and_a_failure_shows_the_events(project):
    assert {*PLAIN, *CLIENTS, *ASYNC, *WITH_OWN_TEST} == examples().keys()
    files = (project.write("test_failing.py", FAILING), *PLAIN, *ASYNC, "test_aiokafka.py")
    command = project.pytest("-p", "pytest_asyncio.plugin", "--asyncio-mode=auto", *files)
    output = project.run(*command, code=1)
    assert "1 failed, 16 passed" in output, output
    lines = output.partition("Kafka cluster events")[2].splitlines()[1:5]
    assert [" ".join(line.split()[1:]) for line in lines] == [
        "node 1 topic topic1 created, leaders [1]",
        "test fault NOT_ENOUGH_REPLICAS for Produce (count=2)",
        "node 1 error Produce of kafka_producer: NOT_ENOUGH_REPLICAS for topic1-0 (2 times)",
        "test fault kill node 1",
    ]
    assert "test_has_a_new_broker_and_leaks left the client 'leak' open" in output
    assert output.count("left the client") == 1, output
    # On Windows, the example's `terminate` kills its broker, whose temporary directory remains.
    assert len(project.leftovers()) == (sys.platform == "win32")


@pytest.mark.skipif(sys.platform == "win32", reason="the reader needs a POSIX shell")
def test_documented_failure_prints_the_timeout_and_the_events(tmp_path):
    with reader(tmp_path) as person:
        person.follow("testing/README.md", "When a test fails", failing=("pytest",))


def test_only_tests_with_a_fixture_import_the_kit(project):
    assert "1 passed" in project.run(*project.pytest(project.write("test_it.py", WITHOUT_FIXTURE)))


def test_old_pytest_runs_unrelated_tests_and_the_fixtures_ask_for_an_upgrade(project):
    old = "import pytest; pytest.version_tuple = (8, 4, 2); raise SystemExit(pytest.main())"
    source = "def test_a(): pass\ndef test_b(kafka): pass\ndef test_c(kafka_simulation): pass\n"
    python, _, _, *words = project.pytest(
        "--minikafka-seeds=1", project.write("test_it.py", source)
    )
    output = project.run(python, "-c", old, *words, code=1)
    assert "1 passed, 2 errors" in output
    assert output.count("_\nminikafka's test kit needs pytest 9 or later") == 2


def test_fork_server_starts_with_the_first_file_that_uses_a_fixture(project):
    project.write("conftest.py", OWN_FIXTURE.format("kafka_producer"))
    cases = [
        ("kafka_producer", ""),
        ("kafka_admin", OWN_FIXTURE.format("kafka_admin")),
        ("kafka", ""),
    ]
    files = [
        project.write(
            f"test_{number}.py",
            HEAD_START.format(fixture=fixture, own_fixture=own, is_ours=fixture == "kafka"),
        )
        for number, (fixture, own) in enumerate(cases)
    ]
    assert "3 passed" in project.run(*project.pytest(*files))


@pytest.mark.parametrize("chosen", ["test_it", "test_other"])
def test_only_selected_tests_start_the_fork_server_early(project, chosen):
    other = "def test_other(): assert not has_begun"
    source = HEAD_START.format(fixture="kafka", own_fixture=other, is_ours=True)
    file = project.write("test_it.py", source)
    assert "1 passed" in project.run(*project.pytest(f"{file}::{chosen}"))


@pytest.mark.skipif(sys.platform != "linux", reason="it finds the processes in /proc")
def test_nothing_is_left_after_sigkill(project):
    with project.start(*project.pytest("-s", project.write("test_it.py", HANGING))) as run:
        try:
            assert run.stdout.readline() == "ready\n"
            assert len(project.leftovers()) == 4  # pytest, fork server, node, directory
        finally:
            os.killpg(run.pid, signal.SIGKILL)
    wait_until(lambda: not project.leftovers())


@pytest.mark.parametrize("command", ["broker --dev", "up --faults --brokers 1"])
def test_temporary_broker_exits_with_its_parent(project, command):
    words = [project.python, "-m", "minikafka", *command.split(), "--port=0"]
    script = f"import subprocess; subprocess.run({words!r}, stderr=subprocess.DEVNULL)"
    abandoned = project.temporary / "minikafka-testing-abandoned"
    if "--faults" in command:
        abandoned.mkdir()
        (abandoned / "locked").touch()
    with project.start(project.python, "-c", script) as parent:
        try:
            ready = parent.stdout.readline()
            assert ready.startswith('{"event": "ready", "bootstrap": "127.0.0.1:')
        finally:
            parent.kill()
    wait_until(lambda: not project.leftovers())
