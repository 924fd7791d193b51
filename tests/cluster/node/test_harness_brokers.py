"""The harness's brokers look the same whether they are forked or not, and keep their ports."""

import os
import re
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker, Software, free_port, wait_for_output
from harness.brokers.cluster import RunningCluster
from harness.brokers.processes import FORK_SERVER, ForkedProcess

on_linux = pytest.mark.skipif(sys.platform != "linux", reason="needs /proc and Linux's bind rules")


def observe(broker):
    """Start the broker three times, and return what a test could see of its processes."""
    with broker:
        wait_for_output(broker, "Kafka Server started")
        process = Path(f"/proc/{broker.pid}")
        seen = [(process / "limits").read_text(), os.getpgid(broker.pid)]
        seen += [(process / link).readlink() for link in ("cwd", "exe", "fd/0", "fd/1", "fd/2")]
        seen += re.findall("(?:Umask|SigIgn|SigCgt).*", (process / "status").read_text())
        with pytest.raises(subprocess.TimeoutExpired):
            broker.process.wait(0)
        seen.append(broker.stop())
        broker.start()
        broker.process.kill()
        seen.append(broker.process.wait())
    broker.configure({"num.partitions": "many"})
    broker.output_file.unlink()
    broker.spawn()
    seen += [broker.process.wait(), broker.output_tail()]
    kind = type(broker.process)
    broker.kill()
    broker.configure({})
    return kind, seen


@on_linux
def test_a_forked_broker_looks_like_a_started_one(tmp_path, monkeypatch):
    broker = RunningBroker(tmp_path, software=Software.MINIKAFKA)
    kind, seen = observe(broker)
    assert kind is ForkedProcess
    assert seen[-4:-2] == [0, -signal.SIGKILL]
    assert "num.partitions" in seen[-1]
    monkeypatch.setattr(FORK_SERVER, "is_enabled", False)
    assert observe(broker) == (subprocess.Popen, seen)


@on_linux
def test_a_broker_gets_the_environment_that_a_test_has_changed(tmp_path, monkeypatch):
    monkeypatch.setenv("TZ", "Asia/Tokyo")
    with RunningBroker(tmp_path, software=Software.MINIKAFKA) as broker:
        assert b"TZ=Asia/Tokyo" in Path(f"/proc/{broker.pid}/environ").read_bytes()


@on_linux
def test_forks_resume_after_a_lasting_change_of_the_environment(tmp_path, monkeypatch):
    for zone in ("Asia/Tokyo", "Europe/Paris"):
        monkeypatch.setenv("TZ", zone)
        FORK_SERVER.adopt_current_conditions()  # The plugin does this before each test.
        monkeypatch.setattr(FORK_SERVER, "is_enabled", True)
        with RunningBroker(tmp_path, software=Software.MINIKAFKA) as broker:
            assert type(broker.process) is ForkedProcess
            assert f"TZ={zone}".encode() in Path(f"/proc/{broker.pid}/environ").read_bytes()


@on_linux
def test_another_program_does_not_find_a_reserved_port_free():
    address = ("127.0.0.1", free_port())
    with socket.socket() as other, pytest.raises(OSError, match="in use"):
        other.bind(address)
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(address)


def test_nodes_move_away_from_ports_that_another_server_has_taken(tmp_path):
    cluster = RunningCluster(tmp_path, 2, software=Software.MINIKAFKA, dynamic=True)
    first, second = cluster.nodes
    with (
        socket.create_server(("127.0.0.1", first.port)),
        socket.create_server(("127.0.0.1", second.controller_port)),
        cluster,
    ):
        assert {each.port for each in cluster.metadata().brokers} == {first.port, second.port}
