"""Tests /livez, /readyz and the notifications to systemd, from startup to shutdown."""

import os
import socket
import subprocess
import sys
from tempfile import TemporaryDirectory

import pytest
from harness.brokers.broker import PROJECT, RunningBroker, free_port, listener_settings
from harness.brokers.cluster import RunningCluster
from harness.brokers.metrics import Samples, get
from harness.waiting import wait_until

STATE = "kafka_server_kafkaserver_brokerstate"
ROLE = "kafka_server_raftmetrics_current_state"


@pytest.fixture(params=["path", "abstract"])
def systemd(request, monkeypatch):
    """A socket that receives the systemd notifications of processes that the test starts."""
    if request.param == "abstract" and sys.platform != "linux":
        pytest.skip("only Linux has abstract sockets")
    # macOS limits the path of a socket to 104 bytes, which pytest's directories can exceed.
    with (
        TemporaryDirectory(dir="/tmp") as directory,
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listening,
    ):
        name = f"{directory}/notify"
        listening.bind(name if request.param == "path" else f"\0{name}")
        listening.settimeout(60)
        monkeypatch.setenv("NOTIFY_SOCKET", name if request.param == "path" else f"@{name}")
        yield listening


def wait_for_readiness(address, status, text="", path="/readyz"):
    wait_until(
        lambda: get(address, path),
        lambda response: response[0] == status and text in response[1],
        tolerate=ConnectionError,
    )


def receive_until(systemd, line):
    lines = []
    while line not in lines:
        lines += systemd.recv(4096).decode().split("\n")
    return lines


def test_systemd_is_notified_of_recovery_readiness_liveness_and_stop(
    systemd, tmp_path, monkeypatch
):
    monkeypatch.setenv("WATCHDOG_USEC", "400000")
    broker = RunningBroker(tmp_path)
    broker.spawn()
    try:
        start = receive_until(systemd, "READY=1")
        with broker.connect() as wire:
            assert wire.broker_ids() == [0]
        recovery = start.index("STATUS=starting: loading and recovering partition logs")
        assert start[recovery + 1].startswith("EXTEND_TIMEOUT_USEC=")
        for _ in range(2):
            receive_until(systemd, "WATCHDOG=1")
        broker.process.terminate()
        receive_until(systemd, "STOPPING=1")
        assert broker.process.wait(60) == 0
    finally:
        broker.kill()


@pytest.mark.parametrize("systemd", ["path"], indirect=True)
def test_node_blocked_on_its_disk_is_live_and_extends_its_start_timeout(systemd, tmp_path):
    address = f"127.0.0.1:{(port := free_port())}"
    broker = RunningBroker(tmp_path, {"minikafka.metrics.port": str(port)})
    broker.log_dir.mkdir()
    os.mkfifo(broker.log_dir / "meta.properties")  # Reading a FIFO blocks the event loop forever.
    broker.spawn()
    try:
        for _ in range(2):
            assert "READY=1" not in receive_until(systemd, "EXTEND_TIMEOUT_USEC=30000000")
        why = "starting: opening the log directories and the metadata log\n"
        wait_for_readiness(address, 503, why)
        assert (get(address, "/livez"), get(address, "/readyz")) == ((200, why), (503, why))
        assert Samples([address]).values(STATE) == [1]
        assert get(address, "/readyz/in-sync") == (503, why)
    finally:
        broker.kill()


def test_every_role_is_live_without_a_quorum_and_ready_with_one(tmp_path):
    cluster = RunningCluster(tmp_path, 3)
    combined, controller, broker = cluster.nodes
    at = {node: f"127.0.0.1:{free_port()}" for node in cluster.nodes}
    of_role = {
        combined: {},
        controller: listener_settings(controller, roles="controller"),
        broker: listener_settings(broker, roles="broker"),
    }
    shared = {"controller.quorum.voters": f"{combined.as_voter},{controller.as_voter}"}
    for node, own in of_role.items():
        node.configure(shared | own | {"minikafka.metrics.port": at[node].partition(":")[2]})
    cluster.format()
    try:
        controller.spawn()
        broker.spawn()
        for node, why in ((controller, "a leader of the quorum"), (broker, "a controller")):
            wait_for_readiness(at[node], 503, f"waiting for {why}")
            assert (get(at[node], "/livez")[0], get(at[node], "/readyz")[0]) == (200, 503)
        assert Samples([at[broker]]).values("kafka_server_raftmetrics_current_leader") == [-1]
        combined.spawn()
        for address in at.values():
            wait_for_readiness(address, 200)
            wait_for_readiness(address, 200, path="/readyz/in-sync")
        found = Samples(at.values())
        assert found.values(STATE) == [3, 3]
        assert found.values(ROLE, current_state="observer", instance=at[broker]) == [1]
        assert len(found.values("kafka_controller_kafkacontroller_activecontrollercount")) == 2
        combined.pause()
        controller.pause()
        assert get(at[broker], "/readyz")[0] == 200
        broker.process.terminate()  # No controller responds to its controlled shutdown.
        wait_for_readiness(at[broker], 503, "stopping: controlled shutdown in progress\n")
    finally:
        cluster.kill()


def test_metrics_port_in_use_fails_startup_and_names_the_setting():
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        words = ["--dev", "--port=0", f"--metrics-port={port}"]
        words.append("--override=minikafka.metrics.host=localhost")
        ended = subprocess.run(
            [sys.executable, "-m", "minikafka.broker", *words],
            cwd=PROJECT,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
    assert ended.returncode == 1
    assert f"cannot listen on localhost:{port} (minikafka.metrics.port)" in ended.stderr
