"""A node's process knows its memory limit, and reports a shortage in three places."""

import json
import re
import subprocess
import sys

import pytest
from harness.brokers.broker import RunningBroker, free_port
from harness.brokers.metrics import Samples
from harness.protocol.peer import Peer
from harness.waiting import eventually

from minikafka.doctor.node_examination import examine_container
from minikafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from minikafka.runtime.memory_limit import memory_limit
from minikafka_client import Admin, NewTopic, Producer, TopicPartition

pytestmark = pytest.mark.real_start

SHORTAGE = "memory is short"
TOO_SMALL = {"minikafka.memory.limit.bytes": str(16 << 20)}


def shortages(broker):
    command = [sys.executable, "-m", "minikafka", "doctor", broker.properties_file, "--json"]
    report = json.loads(subprocess.run(command, capture_output=True, check=False).stdout)
    return [each["problem"] for each in report["findings"] if each["code"] == "memory-short"]


def gets_session(broker, partition_count):
    partitions = [FetchPartition(partition=index) for index in range(partition_count)]
    request = FetchRequest(session_epoch=0, topics=[FetchTopic(topic="t", partitions=partitions)])
    host, _, port = broker.bootstrap.partition(":")
    with Peer(host, int(port)) as peer:
        response = peer.call(request, 12)
    assert len(response.responses[0].partitions) == partition_count
    return bool(response.session_id)


async def test_node_finds_the_machines_limit(tmp_path):
    port, limit = free_port(), memory_limit()
    with RunningBroker(tmp_path, {"minikafka.metrics.port": str(port)}) as broker:
        line = f"the memory limit is {limit.size_bytes >> 20} MiB ({limit.source})"
        await eventually(lambda: line in broker.output_file.read_text())
        samples = Samples([f"127.0.0.1:{port}"])
        assert samples.values("minikafka_memory_limit_bytes") == [limit.size_bytes]
        assert samples.values("minikafka_memory_short") == [0]
        assert SHORTAGE not in broker.output_file.read_text()


async def test_node_above_its_limit_reports_it_and_keeps_serving(tmp_path):
    port = free_port()
    with RunningBroker(tmp_path, TOO_SMALL | {"minikafka.metrics.port": str(port)}) as broker:
        async with Admin(broker.bootstrap) as admin, Producer(broker.bootstrap) as producer:
            await admin.create_topic(NewTopic("t", 3))
            await producer.send("t", b"value")
            await admin.alter_group_offsets("g", {TopicPartition("t", n): 0 for n in range(3)})
        assert (gets_session(broker, 4000), gets_session(broker, 3)) == (False, True)
        assert Samples([f"127.0.0.1:{port}"]).values("minikafka_memory_short") == [1]
        (problem,) = shortages(broker)
        for text in ("limit of 16 MiB", "1 producer,", "1 group,", "3 committed offsets"):
            assert text in problem
        (warning,) = re.findall(f"{SHORTAGE}.*", broker.output_file.read_text())
        assert warning.startswith(f"{SHORTAGE} (starting: ")


async def test_doctor_in_a_container_needs_no_settings_file(tmp_path, monkeypatch):
    port, health_file = free_port(), tmp_path / "health"
    with RunningBroker(tmp_path, TOO_SMALL | {"minikafka.metrics.port": str(port)}):
        health_file.write_text(f"127.0.0.1:{port}\n")
        monkeypatch.setattr("minikafka.doctor.observing.metrics.HEALTH_FILE", str(health_file))
        assert not (await examine_container(60)).findings
        monkeypatch.setenv("MINIKAFKA_IMAGE", "1")
        assert [each.code for each in (await examine_container(60)).findings] == ["memory-short"]


@pytest.mark.skipif(sys.platform != "linux", reason="The doctor needs /proc to see the process.")
def test_doctor_sees_a_shortage_without_metrics(tmp_path):
    with RunningBroker(tmp_path, TOO_SMALL) as broker:
        (problem,) = shortages(broker)
    assert "limit of 16 MiB" in problem
