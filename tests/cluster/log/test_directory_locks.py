"""Tests that a data directory admits one process, whichever kind of lock the other one uses."""

import fcntl
import subprocess
import sys

import pytest
from harness.brokers.broker import RunningBroker

from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.system import posix

# Apache Kafka locks as `lockf` does, and earlier releases use `flock`.
KINDS = ("lockf", "flock")
HOLD = """
import fcntl, sys
file = open(sys.argv[2], "a")
try:
    getattr(fcntl, sys.argv[1])(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    print("locked", flush=True)
except BlockingIOError:
    print("refused", flush=True)
sys.stdin.read()
"""


def python(*words):
    pipe = subprocess.PIPE
    command = [sys.executable, *map(str, words)]
    return subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True)


def can_lock(kind, path):
    output, _ = python("-c", HOLD, kind, path).communicate()
    return {"locked\n": True, "refused\n": False}[output]


def up(data):
    options = ("--brokers", 1, "--port", 0, "--data", data, "--exit-with-stdin")
    return python("-m", "minikafka", "up", *options)


@pytest.mark.parametrize("kind", KINDS)
def test_lock_of_another_process_is_respected(kind, tmp_path):
    path = f"{tmp_path}/.lock"
    with python("-c", HOLD, kind, path) as other:
        assert other.stdout.readline() == "locked\n"
        with pytest.raises(BlockingIOError):
            LocalDisk().lock(path)
    LocalDisk().lock(path).release()


@pytest.mark.parametrize("kind", KINDS)
def test_others_stay_locked_out_after_a_second_node_in_this_process_was_refused(kind, tmp_path):
    path = f"{tmp_path}/.lock"
    lock = LocalDisk().lock(path)
    with pytest.raises(BlockingIOError):
        LocalDisk().lock(path)
    assert not can_lock(kind, path)
    lock.release()
    assert can_lock(kind, path)


@pytest.mark.parametrize(
    "change",
    [
        pytest.param((fcntl, "flock", fcntl.lockf), id="flock is a record lock, as on NFS"),
        pytest.param((posix, "_F_OFD_SETLK", 9999), id="the kernel has only traditional locks"),
    ],
)
def test_apache_kafka_is_locked_out_on_other_systems(change, tmp_path, monkeypatch):
    monkeypatch.setattr(*change)
    lock = LocalDisk().lock(f"{tmp_path}/.lock")
    assert not can_lock("lockf", tmp_path / ".lock")
    lock.release()


@pytest.mark.parametrize("name", ["separate", "link-to-data"])
def test_directory_of_the_metadata_log_is_locked(name, tmp_path):
    (tmp_path / "data").mkdir()
    (tmp_path / "link-to-data").symlink_to("data")
    with RunningBroker(tmp_path, {"metadata.log.dir": str(tmp_path / name)}):
        assert not can_lock("lockf", tmp_path / name / ".lock")


def test_second_up_leaves_the_settings_of_the_running_cluster_alone(tmp_path):
    with up(tmp_path) as first:
        assert "listens on" in first.stdout.readline()
        settings = (tmp_path / "broker-1.properties").read_text()
        assert not can_lock("flock", tmp_path / ".lock")
        second = up(tmp_path)
        assert "already running" in second.communicate()[1]
        assert second.returncode == 1
        assert (tmp_path / "broker-1.properties").read_text() == settings
        first.communicate()


def test_up_writes_no_settings_for_a_broker_that_was_started_by_hand(tmp_path):
    (tmp_path / "broker-1").mkdir()
    lock = LocalDisk().lock(f"{tmp_path}/broker-1/.lock")
    assert "already running" in up(tmp_path).communicate()[1]
    lock.release()
    assert not list(tmp_path.glob("*.properties"))
