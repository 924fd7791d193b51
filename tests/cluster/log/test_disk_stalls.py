"""Tests real processes whose disk calls hang. The simulation covers the failovers in depth."""

import asyncio
import json
import os
import socket
import subprocess
import sys
from contextlib import closing

import pytest
from harness.brokers.broker import RunningBroker, free_port
from harness.brokers.metrics import Samples, get
from harness.waiting import eventually

from minikafka.testing import Cluster
from minikafka_client import Admin, NewTopic, Producer

TIMEOUT = {"minikafka.disk.stall.timeout.ms": "1000"}
# A real device can only be stalled by root, so the node's writes wait while a file exists.
HANGING_WRITES = """
import os, time
def pwrite(*arguments, real=os.pwrite):
    while os.path.exists({switch!r}) and os.fstat(arguments[0]).st_nlink:  # Skip unnamed files.
        time.sleep(0.02)
    return real(*arguments)
os.pwrite = pwrite
"""
HANGING_CREATION = """
import os, time
def create(path, *arguments, real=os.open, **options):
    while str(path).endswith((".lock", ".disk-probe")) and os.path.exists({switch!r}):
        time.sleep(0.02)
    return real(path, *arguments, **options)
os.open = create
"""


def doctor(broker):
    command = [sys.executable, "-m", "minikafka", "doctor", broker.properties_file, "--json"]
    report = json.loads(subprocess.run(command, capture_output=True, check=False).stdout)
    return {each["code"]: each for each in (*report["findings"], *report["notes"])}


@pytest.fixture
def systemd(tmp_path_factory, monkeypatch):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listening:
        listening.bind(name := f"{tmp_path_factory.mktemp('n')}/s")
        listening.settimeout(20)
        monkeypatch.setenv("NOTIFY_SOCKET", name)
        monkeypatch.setenv("WATCHDOG_USEC", "600000000")  # The loop notifies once in this test.
        yield listening


async def test_single_node_waits_for_its_disk_and_reports_it(tmp_path, monkeypatch, systemd):
    switch, address = tmp_path / "stalled", f"127.0.0.1:{(port := free_port())}"
    (tmp_path / "sitecustomize.py").write_text(HANGING_WRITES.format(switch=str(switch)))
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    broker = RunningBroker(tmp_path, TIMEOUT | {"minikafka.metrics.port": str(port)})
    directory = broker.log_dir.as_posix()
    with broker, broker.connect() as wire:
        async with Admin(broker.bootstrap) as admin:
            while systemd.recv(4096) != b"WATCHDOG=1":
                continue
            switch.touch()
            creating = asyncio.ensure_future(admin.create_topic(NewTopic("t")))
            await eventually(lambda: f"{directory} has stalled" in broker.output_file.read_text())
            assert get(address, "/livez")[0] == 200
            assert get(address, "/readyz")[0] == 503
            assert Samples([address]).values("minikafka_event_loop_unresponsive_seconds")[0] >= 1
            assert systemd.recv(4096) == b"WATCHDOG=1"
            assert doctor(broker)["disk-stalled"]["subjects"] == [directory]
            switch.unlink()
            await creating
        assert wire.broker_ids() == [0]  # The connection has stayed open.
        for text in (f"{directory} is slow: append of", "was blocked for", "LocalFile.append"):
            await eventually(broker.output_file.read_text, lambda log, text=text: text in log)
        assert get(address, "/readyz")[0] == 200
        assert doctor(broker).keys() >= {"disk-slow", "loop-was-blocked"}


async def test_node_with_blocked_loop_sends_its_clients_away_and_rejoins():
    async with (
        Cluster(brokers=3, config=TIMEOUT) as cluster,
        Admin(cluster.bootstrap) as admin,
        Producer(cluster.bootstrap) as producer,
    ):
        await admin.create_topic(NewTopic("t", assignments={0: [1, 2]}))
        await producer.send("t", b"before")
        (node,) = [each for each in (await admin.describe_cluster()).nodes if each.node_id == 1]
        reader, writer = await asyncio.open_connection(node.host, node.port)
        with closing(writer):
            async with cluster.faults.disk_slow(1, latency=7):
                await producer.send("t", b"during")
                assert await asyncio.wait_for(reader.read(), 10) == b""
        await eventually(admin.describe_cluster, lambda found: len(found.nodes) == 3)
        async with Admin(f"{node.host}:{node.port}") as direct:
            assert await direct.list_topics()


@pytest.mark.slow
async def test_start_on_a_stalled_disk_names_it_and_waits(tmp_path, monkeypatch, systemd):
    (switch := tmp_path / "stalled").touch()
    (tmp_path / "sitecustomize.py").write_text(HANGING_CREATION.format(switch=str(switch)))
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    broker = RunningBroker(tmp_path, TIMEOUT | {"minikafka.metrics.port": str(free_port())})
    directory, output = broker.log_dir.as_posix(), broker.output_file
    starting = asyncio.ensure_future(asyncio.to_thread(broker.start))
    try:
        await eventually(
            lambda: output.exists() and f"{directory} has stalled" in output.read_text()
        )
        assert doctor(broker)["disk-stalled"]["subjects"] == [directory]
        switch.unlink()
        while b"READY=1" not in (message := systemd.recv(4096)):
            assert message != b"WATCHDOG=1", "it would start systemd's timer too early"
    finally:
        switch.unlink(missing_ok=True)
        await starting
        broker.stop()
