"""Tests the parts of a broker that differ on PyPy. `make pypy` names the interpreter."""

import os
import signal
import socket
import ssl
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path

import confluent_kafka
import pytest
from harness.brokers.broker import (
    PROJECT,
    Listener,
    RunningBroker,
    broker_python,
    free_port,
    listener_settings,
    new_id,
    wait_for_output,
)
from harness.brokers.churn import Churn
from harness.brokers.cluster import RunningCluster
from harness.brokers.metrics import get
from harness.protocol.peer import framed
from harness.security.certificates import Identity, client_context
from harness.third_party.clients import CODECS, ConfluentKafka, Keyed
from harness.waiting import wait_until

from minikafka.protocol.messages.api_versions import ApiVersionsRequest

CLIENT = ConfluentKafka()
COMMANDS = Path(broker_python()).parent
# The watchdog must notice a hanging call that has released the interpreter's lock.
HANGING_WRITES = """
import os, time
from minikafka.runtime.pypy import libc
def pwrite(*arguments, real=libc.pwrite):
    while os.path.exists({switch!r}) and os.fstat(arguments[0]).st_nlink:  # Skip unnamed files.
        time.sleep(0.02)
    return real(*arguments)
libc.pwrite = pwrite
"""
# Each pair asks about a small range, which is read with RWF_NOWAIT, and about a large one.
PROBE_CACHE = """
import os, sys
from minikafka.runtime.disk.page_cache import is_cached, read_if_cached
fd = os.open(sys.argv[1], os.O_RDONLY)
large, small = is_cached(fd, 0, 1 << 20), is_cached(fd, 1 << 20, 4096)
data = os.pread(fd, 2 << 20, 0)
print(small, large, is_cached(fd, 1 << 20, 4096), is_cached(fd, 0, 1 << 20),
      read_if_cached(fd, 100, 7) == data[7:107])
"""
USE_BUFFERS = """
import errno, mmap, os, sys
import crc32c as package
from minikafka.records.crc import crc32c
from minikafka.runtime.system import pwrite, pwritev
assert crc32c is not package.crc32c or not package.hardware_based
fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
for size in (0, 1, 7, 500, 1 << 20) * 20:
    data, mapping = os.urandom(size), mmap.mmap(-1, size + 3)
    mapping[3:] = data
    views = [memoryview(each)[3:] for each in (b"..." + data, bytearray(3) + data, mapping)]
    buffers = [data, bytearray(data), *views]
    for each in buffers:
        assert crc32c(each, 0xFFFFFFF0) == package.crc32c(data, 0xFFFFFFF0)
        assert pwrite(fd, each, 5 << 30) == size and os.pread(fd, size, 5 << 30) == data
    assert pwritev(fd, buffers, 9) == 5 * size and os.pread(fd, 5 * size, 9) == data * 5
try:
    pwrite(os.open("/dev/full", os.O_WRONLY), b"x", 0)
except OSError as error:
    print("ok" if error.errno == errno.ENOSPC else error)
"""
MEASURE_CODEC_LEAK = """
import gc, os, resource
from minikafka.records.compression import compress, decompress
def peak_mb_after(count):
    for _ in range(count):
        for codec in (2, 3, 4):
            compressed = compress(codec, memoryview(os.urandom(1 << 20)))
            decompress(codec, memoryview(compressed), 1 << 20)
        gc.collect()
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10
print(-peak_mb_after(10) + peak_mb_after(50))
"""
START_TEST_KIT = """
from minikafka.testing import Cluster, ClusterError
try:
    with Cluster():
        pass
except ClusterError as error:
    print(error)
"""


def records(name: str, count: int = 200) -> list[Keyed]:
    return [Keyed(f"{name}-{n}".encode(), f"{n} of {name} ".encode() * 50) for n in range(count)]


def stored(bootstrap: str, topic: str) -> list[Keyed]:
    return [Keyed(each.key, each.value) for each in CLIENT.read(bootstrap, topic)]


def run_on_pypy(program: str, *arguments: object) -> str:
    command = [broker_python(), "-c", program, *map(str, arguments)]
    return subprocess.run(
        command, cwd=PROJECT, stdout=subprocess.PIPE, text=True, check=True
    ).stdout


@pytest.mark.parametrize(
    "command",
    ["minikafka-broker", "minikafka broker", "python -m minikafka.scripts kafka-server-start"],
)
def test_installed_commands_format_and_run_a_node(tmp_path: Path, command: str) -> None:
    program, *arguments = command.split()
    broker = RunningBroker(tmp_path)
    file = str(broker.properties_file)
    formatting = [str(COMMANDS / "minikafka"), "storage", "format", "-t", new_id(), "-c", file]
    subprocess.run(formatting, cwd=tmp_path, check=True)
    with broker.output_file.open("wb") as output:
        process = subprocess.Popen(
            [COMMANDS / program, *arguments, file],
            cwd=tmp_path,
            stderr=output,
            stdout=output,
            env=os.environ | {"PYPY_GC_NURSERY": "2MB"},
        )
    try:
        log = wait_for_output(broker, "Kafka Server started")
        assert "running on PyPy" in log
        assert f"started, pid {process.pid}" in log
        variables = Path(f"/proc/{process.pid}/environ").read_text().split("\0")
        assert {"PYPY_GC_NURSERY=2MB", "PYPY_GC_INCREMENT_STEP=1MB"} <= set(variables)
        CLIENT.produce(broker.bootstrap, "t", records("a"))
        process.send_signal(signal.SIGTERM)
        assert process.wait(60) == 0
    finally:
        process.kill()
        process.wait()


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_node_switches_interpreters_on_the_same_data(tmp_path: Path, how: str) -> None:
    broker, written = RunningBroker(tmp_path), []
    with broker:
        with broker.connect() as wire:
            wire.create_topic("t")
        for turn, python in enumerate((sys.executable, broker_python()) * 2):
            for codec in CODECS:
                CLIENT.produce(broker.bootstrap, "t", new := records(f"{turn}-{codec}"), codec)
                written += new
            getattr(broker, how)()
            broker.python = python
            broker.start()
            is_pypy = "libpypy" in Path(f"/proc/{broker.pid}/maps").read_text()
            assert is_pypy == (python != sys.executable)
            assert stored(broker.bootstrap, "t") == written


def test_cluster_switches_interpreters_one_node_at_a_time(tmp_path: Path) -> None:
    written = []
    with RunningCluster(tmp_path) as cluster:
        cluster.create_topic("t")
        for node in cluster.nodes:
            node.stop()
            node.python = sys.executable
            cluster.start()
            cluster.wait_in_sync("t")
            CLIENT.produce(cluster.bootstrap, "t", new := records(str(node.node_id)), "lz4")
            written += new
            assert stored(cluster.bootstrap, "t") == written


def test_tls_scram_compaction_and_metrics_work_together(tmp_path: Path) -> None:
    broker = RunningBroker(tmp_path)
    churn = Churn(broker, kept_rounds=2 * len(CODECS))
    with broker:
        for _ in range(2 * len(CODECS)):
            churn.run_round()
        assert broker.stop() == 0
    assert "Traceback" not in broker.output_file.read_text()


@pytest.mark.parametrize("codec", CODECS)
def test_compaction_rewrites_batches_of_every_codec(tmp_path: Path, codec: str) -> None:
    settings = {
        "log.cleanup.policy": "compact",
        "log.cleaner.backoff.ms": "100",
        "log.cleaner.min.cleanable.ratio": "0.01",
        "log.segment.bytes": str(1 << 20),
        "log.roll.ms": "1",
    }
    with RunningBroker(tmp_path, settings) as broker:
        old, new, last = records("a"), records("a", 100), records("b", 1)
        for each in (old, new, last):
            CLIENT.produce(broker.bootstrap, "t", each, codec)
        checkpoint = broker.log_dir / "cleaner-offset-checkpoint"
        wait_until(lambda: checkpoint.exists() and "t 0 300" in checkpoint.read_text())
        survivors = [*old[100:], *new, *last]
        options = {"bootstrap.servers": broker.bootstrap, "group.id": "g", "check.crcs": True}
        with closing(confluent_kafka.Consumer(options)) as consumer:
            consumer.assign([confluent_kafka.TopicPartition("t", 0, 0)])
            found = consumer.consume(len(survivors), 60)
    assert [Keyed(each.key(), each.value()) for each in found] == survivors


def test_failed_handshake_does_not_break_another_connection(tmp_path: Path) -> None:
    broker, root, port = RunningBroker(tmp_path), Identity("CN=root"), free_port()
    key = Identity("CN=node", root).write_pem(tmp_path / "key.pem")
    broker.configure(
        listener_settings(broker, Listener("SSL", port, "SSL"))
        | {"ssl.keystore.type": "PEM", "ssl.keystore.location": key}
    )
    request = framed(ApiVersionsRequest(), 0)

    def connect(trusted: Identity) -> ssl.SSLSocket:
        raw = socket.create_connection((broker.host, port), 60)
        return client_context(trusted).wrap_socket(raw, server_hostname="localhost")

    with broker, connect(root) as healthy, socket.socket(fileno=os.dup(healthy.fileno())) as raw:
        healthy.sendall(request)
        assert healthy.recv(1 << 16)
        with pytest.raises(ssl.SSLCertVerificationError):
            connect(Identity("CN=other"))
        wait_for_output(broker, "failed the TLS handshake")
        raw.sendall(b"\x17\x03\x03")  # This is the start of a TLS record.
        with broker.connect() as wire:  # Two round trips let the broker read that first.
            assert wire.broker_ids() == wire.broker_ids()
        healthy.settimeout(0.5)
        with suppress(TimeoutError):
            assert healthy.recv(1), "the broker has closed the connection"


def test_cold_data_is_detected_and_served(tmp_path: Path) -> None:
    written = records("a", 5_000)
    with RunningBroker(tmp_path) as broker:
        CLIENT.produce(broker.bootstrap, "t", written)
        broker.stop()
        (segment,) = broker.log_dir.glob("t-0/*.log")
        evict(segment)
        assert run_on_pypy(PROBE_CACHE, segment) == "False False True True True\n"
        evict(segment)
        broker.start()
        assert stored(broker.bootstrap, "t") == written


def evict(path: Path) -> None:
    with path.open("rb") as file:
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def test_watchdog_reports_a_stalled_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    switch, address = tmp_path / "stalled", f"127.0.0.1:{(port := free_port())}"
    (tmp_path / "sitecustomize.py").write_text(HANGING_WRITES.format(switch=str(switch)))
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    settings = {"minikafka.disk.stall.timeout.ms": "1000", "minikafka.metrics.port": str(port)}
    with RunningBroker(tmp_path, settings) as broker, ThreadPoolExecutor() as threads:
        switch.touch()
        producing = threads.submit(CLIENT.produce, broker.bootstrap, "t", records("a"))
        wait_for_output(broker, f"{broker.log_dir} has stalled")
        assert get(address, "/readyz")[0] == 503
        switch.unlink()
        producing.result()
        wait_for_output(broker, f"{broker.log_dir} is slow: append of")
        wait_for_output(broker, "the event loop was blocked for")
        wait_until(lambda: get(address, "/readyz")[0] == 200)


def test_system_calls_and_checksums_accept_every_kind_of_buffer(tmp_path: Path) -> None:
    assert run_on_pypy(USE_BUFFERS, tmp_path / "file") == "ok\n"


def test_codecs_free_their_buffers() -> None:
    assert int(run_on_pypy(MEASURE_CODEC_LEAK)) < 25


def test_test_kit_says_that_it_needs_cpython() -> None:
    assert "run it on CPython" in run_on_pypy(START_TEST_KIT)
