"""Only a failure that may be a race within Apache Kafka gives a test a second attempt."""

import os
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
from harness.brokers.broker import BrokerDied, KafkaNotReady, RunningBroker, Software

TESTS = Path(__file__).parents[1]
PLANTED = """
import pytest, signal
from harness.brokers.broker import BrokerDied, KafkaNotReady
from harness.kafka_races import KafkaLoggedError

def fail(name, times, kind):
    with open("attempts", "a+") as file:
        file.write(f"{name}\\n")
        file.seek(0)
        if (attempt := file.read().split().count(name)) <= times:
            raise kind(f"attempt {attempt} of {name}")

@pytest.fixture(scope="session")
def late_kafka(): fail("late", 1, KafkaNotReady)
@pytest.fixture(scope="session")
def broken_kafka(): fail("broken", 9, KafkaNotReady)
@pytest.fixture
def dying_broker():
    yield
    fail("teardown", 1, BrokerDied)

async def test_logged_once(tmp_path):
    (tmp_path / "data").mkdir()
    fail("once", 1, KafkaLoggedError)
def test_logged_twice(): fail("twice", 2, KafkaLoggedError)
def test_wrong_records(): fail("records", 1, AssertionError)
def test_our_broker(): fail("ours", 1, BrokerDied)
def test_race_and_teardown(dying_broker): fail("both", 1, KafkaLoggedError)
def test_race_in_cleanup():
    try: fail("hidden", 1, AssertionError)
    finally: raise KafkaNotReady
@pytest.mark.timeout(3600)
def test_repeat_has_a_time_limit():
    fail("limit", 1, KafkaNotReady)
    assert not hasattr(signal, "SIGALRM") or signal.getitimer(signal.ITIMER_REAL)[0]
@pytest.mark.parametrize("n", [1, 2])
def test_late(late_kafka, n): pass
@pytest.mark.parametrize("n", ["a b", "c@d"])
def test_broken(broken_kafka, n): pass
"""


@pytest.mark.parametrize("options", [[], ["-pxdist", "-n1", "--dist=loadgroup"]])
def test_only_races_of_kafka_are_repeated_and_only_once(tmp_path, options):
    (tmp_path / "pytest.ini").write_text("[pytest]\nasyncio_mode = auto\nmarkers = xdist_group\n")
    group = "pytestmark = pytest.mark.xdist_group('file')\n"
    (tmp_path / "test_it.py").write_text(PLANTED + group)
    plugins = ["-pharness.failures", "-pharness.kafka_races", "-ppytest_asyncio.plugin"]
    plugins.append("-ppytest_timeout")
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", *plugins, *options],
        cwd=tmp_path,
        env=os.environ | {"PYTHONPATH": str(TESTS), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
    )
    attempts = "once once twice twice records ours both teardown hidden limit limit"
    attempts += " late late broken broken"
    assert (tmp_path / "attempts").read_text().split() == attempts.split(), done.stdout
    lines = done.stdout.splitlines()
    assert "4 failed, 4 passed" in lines[-1]
    assert sorted(line.partition("::")[2] for line in lines if line.startswith("REPEATED:")) == [
        "test_broken[a b] after KafkaNotReady: attempt 1 of broken",
        "test_late[1] after KafkaNotReady: attempt 1 of late",
        "test_logged_once after KafkaLoggedError: attempt 1 of once",
        "test_logged_twice after KafkaLoggedError: attempt 1 of twice",
        "test_race_and_teardown after KafkaLoggedError: attempt 1 of both",
        "test_repeat_has_a_time_limit after KafkaNotReady: attempt 1 of limit",
    ]
    failed = ["logged_twice", "wrong_records", "our_broker", "race_in_cleanup", "race_and_teardown"]
    assert [shlex.split(line)[-1] for line in lines if line.startswith("REPEAT:")] == [
        f"test_it.py::test_{name}" for name in (*failed, "broken[a b]", "broken[c@d]")
    ]


@pytest.mark.parametrize(
    ("software", "kind"), [(Software.APACHE, KafkaNotReady), (Software.MINIKAFKA, BrokerDied)]
)
def test_only_a_failed_start_of_kafka_counts_as_its_race(tmp_path, software, kind):
    class Exiting(RunningBroker):
        def _command(self):
            return [sys.executable, "-c", "raise SystemExit(3)"]

    with pytest.raises(BrokerDied, match="exit code 3") as raised:
        Exiting(tmp_path, software=software).start()
    assert raised.type is kind
