"""An ignored SIGCHLD, which a program can inherit, never turns a failure into status 0."""

import os
import signal
import subprocess
import sys

import pytest

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="Windows has no SIGCHLD")

MINIKAFKA = ["-m", "minikafka.cli.main"]
FAILING = ["sh", "-c", "exit 7"]
TESTS = f"""
import signal

def test_without_kafka():
    assert signal.getsignal(signal.SIGCHLD) is signal.SIG_IGN

def test_drill(kafka_drill):
    kafka_drill({FAILING}, "orders", group="billing", record=str, results=list)
"""


def python(directory, *words):
    done = subprocess.run(
        [sys.executable, *words],
        cwd=directory,
        env=os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""},
        preexec_fn=lambda: signal.signal(signal.SIGCHLD, signal.SIG_IGN),
        capture_output=True,
        text=True,
        check=False,
    )
    assert "Traceback" not in done.stderr
    return done


def test_up(tmp_path):
    assert python(tmp_path, *MINIKAFKA, "up", "--brokers", "1", "--", *FAILING).returncode == 7


@pytest.mark.slow
def test_the_drill(tmp_path):
    options = ["orders", "--group", "billing", "--record", "{n}", "--results-command", "exit 7"]
    done = python(tmp_path, *MINIKAFKA, "drill", *options, "--only", "calm", "--", *FAILING)
    assert "exited with status 7" in done.stdout + done.stderr


@pytest.mark.parametrize(
    ("test", "output"),
    [("without_kafka", "1 passed"), ("drill and calm", "exited with status 7")],
)
def test_the_plugin_changes_the_signal_only_for_a_cluster(tmp_path, test, output):
    (tmp_path / "test_it.py").write_text(TESTS)
    done = python(tmp_path, "-m", "pytest", "-p", "minikafka.testing.plugin", "-k", test)
    assert output in done.stdout


def test_a_cluster_works_without_changing_the_signal(tmp_path):
    program = (
        "import signal; from minikafka.testing import Cluster\n"
        "with Cluster() as kafka: kafka.faults.kill(1); kafka.reset()\n"
        "assert signal.getsignal(signal.SIGCHLD) is signal.SIG_IGN"
    )
    assert python(tmp_path, "-c", program).returncode == 0
