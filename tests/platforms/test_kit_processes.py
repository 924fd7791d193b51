"""The test kit starts, pauses and removes its processes on the system that runs the tests."""

import json
import os
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from subprocess import PIPE
from urllib.request import urlopen

import pytest
from harness import guides
from harness.protocol.wire import Wire
from harness.waiting import TIMEOUT_S, wait_until
from platforms.programs import Start, is_running, line_of, press
from testing.projects import Project

from minikafka.testing import Cluster, Launcher, connect
from minikafka.testing.ipc.shared_files import count_of
from minikafka_client import Producer

PAUSING = """
import sys
from minikafka.testing import Cluster
cluster = Cluster().start()
cluster.faults.pause(1)
print(cluster.pids[1], flush=True)
sys.stdin.read()
"""
COUNTING = """
import sys
from minikafka.testing.ipc.shared_files import increment
print(flush=True), sys.stdin.read()
print(*(increment(sys.argv[1]) for _ in range(300)))
"""


def test_snapshots_the_clock_and_faults_work() -> None:
    with Cluster(topics=["t", "t" * 249]) as cluster:
        with connect(Producer, cluster.bootstrap) as producer:
            with cluster.faults.error("Produce", "NOT_ENOUGH_REPLICAS", count=1) as fault:
                producer.send("t", b"\r\n\x1a")
            assert fault.hits == 1
            producer.send("t" * 249, b"long")
        saved = cluster.snapshot()
        host, port = cluster.bootstrap.split(":")
        with (
            cluster.faults.pause(1),
            Wire(host, int(port), 0.2) as wire,
            pytest.raises(TimeoutError),
        ):
            wire.api_versions()
        pid = cluster.pids[1]
        with cluster.faults.kill(1):
            assert not is_running(pid)
        cluster.advance("8d")
        assert cluster.records("t") == []
        cluster.restore(saved)
        cluster.assert_values("t", [b"\r\n\x1a"])
        cluster.assert_values("t" * 249, [b"long"])
        pid = cluster.pids[1]
    assert not is_running(pid)


def test_processes_never_get_the_same_count(tmp_path: Path) -> None:
    counter = f"{tmp_path}/counter"
    command = [sys.executable, "-c", COUNTING, counter]
    processes = [subprocess.Popen(command, stdin=PIPE, stdout=PIPE) for _ in range(2)]
    for each in processes:
        line_of(each)
    for each in processes:
        each.stdin.close()
        each.stdin = None
    counts = [int(word) for each in processes for word in each.communicate()[0].split()]
    assert sorted(counts) == list(range(1, 601))
    assert count_of(counter) == 600


def test_paused_node_and_its_files_do_not_outlive_a_killed_test(tmp_path: Path) -> None:
    environment = os.environ | {"TMPDIR": str(tmp_path)}
    command = [sys.executable, "-c", PAUSING]
    with subprocess.Popen(command, stdin=PIPE, stdout=PIPE, env=environment) as test:
        pid = int(line_of(test))
        assert is_running(pid)
        assert len(list(tmp_path.iterdir())) == 1
        test.kill()
    wait_until(lambda: not is_running(pid) and not list(tmp_path.iterdir()))


@pytest.mark.skipif(sys.platform != "win32", reason="only Windows has job objects")
def test_paused_node_does_not_outlive_a_killed_fork_server(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    with closing(Launcher()) as launcher, Cluster(launcher=launcher) as cluster:
        cluster.faults.pause(1)
        launcher._process.kill()
        wait_until(lambda: not is_running(cluster.pids[1]))
    Launcher().close()
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
def test_up_with_faults_obeys_http_and_ctrl_c(start: Start, tmp_path: Path) -> None:
    up = start("up", "--faults", "--brokers=1", "--port=0", "--http-port=0")
    ready = json.loads(line_of(up))
    urlopen(f"{ready['url']}/faults/pause", b'{"node": 1}').close()
    press(up, "ctrl-c")
    assert (up.wait(TIMEOUT_S), up.communicate()[1]) == (0, b"")
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
def test_the_test_of_the_readme_passes(tmp_path: Path) -> None:
    ((name, source),) = guides.files("../README.md", "Kill a broker in a test").items()
    project = Project(tmp_path)
    assert "1 passed" in project.run(*project.pytest(project.write(name, source)))
    assert project.leftovers() == []
