"""The metrics, the doctor and the last log line of a real process report unexpected exceptions."""

import asyncio
import json
import subprocess
import sys

import pytest
from harness.brokers.broker import RunningBroker, free_port
from harness.brokers.metrics import Samples

from minikafka.doctor.judging.exceptions import judge_exceptions
from minikafka_client import Admin, NewTopic, Producer

pytestmark = pytest.mark.real_start

BUGS = """
from minikafka.server.log.segments.log_segments import LogSegments
from minikafka.server.raft_runtime.replay import MetadataReplay

def fail_once(*arguments, original=LogSegments.batch_appended):
    if "/t-0" not in arguments[0]._directory:
        return original(*arguments)
    LogSegments.batch_appended = original
    raise MemoryError

def fail_for_topic(self, batch, original=MetadataReplay.append):
    if "fatal" in repr(batch.records):
        raise KeyError("fatal")
    original(self, batch)

LogSegments.batch_appended, MetadataReplay.append = fail_once, fail_for_topic
"""


def doctors_problems(broker):
    command = [sys.executable, "-m", "minikafka", "doctor", broker.properties_file, "--json"]
    findings = json.loads(subprocess.run(command, capture_output=True, check=False).stdout)
    return [each["problem"] for each in findings["findings"] if "exception" in each["code"]]


async def test_exceptions_are_counted_and_a_fatal_one_is_named(tmp_path, monkeypatch):
    (tmp_path / "sitecustomize.py").write_text(BUGS)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    port = free_port()

    def count():
        return Samples([f"127.0.0.1:{port}"]).values("minikafka_unexpected_exceptions_total")

    with RunningBroker(tmp_path, {"minikafka.metrics.port": str(port)}) as broker:
        async with Admin(broker.bootstrap) as admin, Producer(broker.bootstrap) as producer:
            await admin.create_topic(NewTopic("t"))
            assert count() == [0]
            assert (await producer.send("t", b"value")).offset == 0
            assert count() == [1]
            (problem,) = doctors_problems(broker)
            assert "1 unexpected exception since it started" in problem
            await asyncio.gather(
                admin.create_topic(NewTopic("fatal"), timeout_ms=1000), return_exceptions=True
            )
        assert broker.process.wait(60) == 1
        last_error = "fatal error: unexpected KeyError('fatal') in RaftManager.append"
        assert last_error in broker.output_file.read_text()


def test_doctor_forgets_an_exception_after_an_hour():
    assert "most recently 59 minutes ago" in next(judge_exceptions(2, 3599)).problem
    assert list(judge_exceptions(2, 3600)) == list(judge_exceptions(0, 0)) == []
