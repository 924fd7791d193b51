"""How long a blocking producer waits for an upload, and what a checked flush reports."""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.sdk.blocking_clients import Stage
from harness.waiting import wait_until

from minikafka_client import ClientError, ConfigError
from minikafka_client.blocking import Admin, Producer

PROGRAM = """
import _thread, atexit, logging, sys, threading
atexit.register(lambda: after_the_sdks_exit())
from minikafka_client.blocking import Producer
from minikafka_client.blocking.process import Process
def after_the_sdks_exit():
    pass
def connect(**options):
    return Producer(sys.argv[1], client_id=sys.argv[2], **options)
def upload(method="post", producer=None, **options):
    producer = producer or connect(**options)
    producer.send(sys.argv[2], bytes(26_000))  # The quota answers with a pause of 16 seconds.
    getattr(producer, method)(sys.argv[2], b"last")
    return producer
def when_extended(action):
    logging.getLogger("minikafka_client.producer.closing").addFilter(lambda _: action())
"""
ENDINGS = {
    "with upload(): pass": True,
    "with upload(): sys.exit()": True,
    "threading.Timer(0.1, upload().close).start()": True,
    "with upload('submit'): pass": True,
    "with upload(): 1 / 0": False,
    "p = upload(close_timeout_ms=5000)": False,
    "with upload(on_undelivered=print): pass": False,
    "p = upload()\ntry: 1 / 0\nfinally: p.close()": True,
    "p = upload()": True,
    "upload()": True,
    # The exit begins before the loop thread has begun to close the dropped producer.
    "p = upload(); Process.current().pause(); del p": True,
    "(p := connect()).start(); after_the_sdks_exit = lambda: upload(producer=p).close()": True,
    "atexit.register(upload().close)": True,
    "when_extended(_thread.interrupt_main); upload().close()": False,
    "when_extended((extended := threading.Event()).set)\n"
    "threading.Thread(target=upload().close, daemon=True).start(); extended.wait()": True,
}
"""The ends of a program, and whether each delivers the last record."""


@pytest.mark.slow
def test_an_upload_is_finished_or_its_failure_is_reported(shared_broker):
    def delivers(ending):
        stage = Stage(shared_broker.bootstrap)
        quota = {"client-id": stage.topic}
        admin.alter_client_quotas(quota, {"producer_byte_rate": 1000})
        wait_until(lambda: admin.describe_client_quotas(quota), what="the quota")
        words = [sys.executable, "-c", PROGRAM + ending, stage.bootstrap, stage.topic]
        errors = subprocess.run(
            words, capture_output=True, text=True, timeout=90, check=False
        ).stderr
        admin.alter_client_quotas(quota, {"producer_byte_rate": None})
        is_stored = stage.records()[-1].value == b"last"
        assert is_stored != ("the producer was closed with 1 record" in errors), (ending, errors)
        return ending, is_stored

    with Admin(shared_broker.bootstrap) as admin, ThreadPoolExecutor(len(ENDINGS)) as pool:
        assert dict(pool.map(delivers, ENDINGS)) == ENDINGS


def test_a_check_raises_after_the_failed_records_were_saved(shared_broker):
    stage, saved = Stage(shared_broker.bootstrap), []

    def save(record):
        producer.send(stage.topic, b"a record has failed")
        saved.append(record.error)

    with Producer(stage.bootstrap, max_request_bytes=1000, on_undelivered=save) as producer:
        producer.flush(check=True)
        producer.post(stage.topic, bytes(2000))
        for _ in range(2):
            with pytest.raises(ClientError, match=r"^1 record") as raised:
                producer.flush(check=True)
            assert saved == [raised.value.__cause__]
    with pytest.raises(ConfigError, match="commit"):
        Producer(stage.bootstrap, transactional_id=stage.topic).flush(check=True)
