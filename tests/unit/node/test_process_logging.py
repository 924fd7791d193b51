"""Tests a broker process's log output, and running without a terminal or with few descriptors."""

import json
import resource
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from harness.protocol.peer import Peer, Topic, batch_of, fetch_request, records_of
from harness.waiting import wait_until

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_topics import (
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
)
from minikafka.protocol.messages.delete_topics import DeleteTopicsRequest

TIMEOUT_S = 60
Process = subprocess.Popen[bytes]


@contextmanager
def broker(data: Path, *words: str, shell: str = ":") -> Iterator[tuple[Process, int]]:
    """Run `shell`, then start a broker and yield its process and port. Its stderr is not read."""
    command = [sys.executable, "-m", "minikafka.broker", "--dev", "--port", "0", *words]
    with subprocess.Popen(
        ["sh", "-c", f'{shell}; exec "$@"', "sh", *command, f"--override=log.dirs={data}"],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_DFL),  # Undo nohup.
    ) as process:
        try:
            yield process, json.loads(process.stdout.readline())["port"]
        finally:
            process.kill()


def create(peer: Peer, name: str, partitions: int, **configs: str) -> Topic:
    topic = CreatableTopic(name=name, num_partitions=partitions, replication_factor=1)
    topic.configs = [
        CreatableTopicConfig(name=key.replace("_", "."), value=value)
        for key, value in configs.items()
    ]
    response = peer.call(CreateTopicsRequest(topics=[topic], timeout_ms=60_000), 7)
    assert response.topics[0].error_code == ErrorCode.NONE
    return Topic(peer, name)


def produce(topic: Topic, index: int, value: bytes, timestamp: int) -> None:
    """Produce a record, retrying until the partition's log exists."""
    code = wait_until(
        lambda: topic.produce(batch_of(value, timestamp=timestamp), partition=index).error_code,
        lambda code: code != ErrorCode.NOT_LEADER_OR_FOLLOWER,
        interval_s=0.001,
    )
    assert code == ErrorCode.NONE


@pytest.mark.parametrize("word", ["--log-format=json", "--override=minikafka.log.format=json"])
def test_sighup_shuts_down_gracefully_and_logs_json(tmp_path: Path, word: str) -> None:
    with broker(tmp_path, word) as (process, port):
        with Peer("127.0.0.1", port, TIMEOUT_S) as peer:
            create(peer, "orders", 2, retention_ms="5")
            deletion = DeleteTopicsRequest(topic_names=["orders"], timeout_ms=60_000)
            peer.call(deletion, 5, client_id="ops\n\x1b")
        process.send_signal(signal.SIGHUP)
        _, log = process.communicate(timeout=TIMEOUT_S)
    assert process.returncode == 0
    assert (tmp_path / ".kafka_cleanshutdown").exists()
    messages = [json.loads(line)["message"] for line in log.splitlines()]
    by = "; by User:ANONYMOUS from 127.0.0.1, client "
    assert {
        f"created topic orders with 2 partitions, replication factor 1{by}peer (CreateTopics)",
        f"changed configs of topic orders: retention.ms=5{by}peer (CreateTopics)",
        rf"deleted topic orders with 2 partitions{by}ops\n\x1b (DeleteTopics)",
        "received SIGHUP, starting graceful shutdown",
    } <= set(messages)


def test_broker_under_nohup_survives_closed_stderr_and_raises_its_file_limit(
    tmp_path: Path,
) -> None:
    with broker(tmp_path, shell="trap '' HUP; ulimit -Sn 256") as (process, port):
        process.stderr.close()
        process.send_signal(signal.SIGHUP)
        with Peer("127.0.0.1", port, TIMEOUT_S) as peer:
            produce(create(peer, "t", 1), 0, b"x", 1)
        if hasattr(resource, "prlimit"):
            assert resource.prlimit(process.pid, resource.RLIMIT_NOFILE)[0] > 256
        process.terminate()
        assert process.wait(TIMEOUT_S) == 0


@pytest.mark.slow
def test_idle_connections_and_many_segments_under_a_hard_limit(tmp_path: Path) -> None:
    with broker(tmp_path, shell="ulimit -n 256") as (process, port), ExitStack() as stack:
        peer = stack.enter_context(Peer("127.0.0.1", port, TIMEOUT_S))
        peer.broker_ids()
        for _ in range(260):
            stack.enter_context(socket.create_connection(("127.0.0.1", port), TIMEOUT_S))
        topic = create(peer, "t", 300, segment_ms="1", retention_ms="-1")
        for index in range(300):
            produce(topic, index, b"%d" % index, 1)
        for index in range(20):
            produce(topic, index, b"rolls", 100)
        with Peer("127.0.0.1", port, TIMEOUT_S) as newcomer:
            wanted = topic.fetch_topic(dict.fromkeys(range(300), 0), 12)
            found = newcomer.call(fetch_request(wanted), 12).responses[0].partitions
        values = [records_of(each.records)[0].value for each in found]
        assert values == [b"%d" % index for index in range(300)]
        process.terminate()
        _, log = process.communicate(timeout=TIMEOUT_S)
    assert process.returncode == 0
    assert b"the limit of 256 open files" in log
    assert b"ERROR" not in log
