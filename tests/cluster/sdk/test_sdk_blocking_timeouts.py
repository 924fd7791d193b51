"""The blocking service keeps a key's order while a thread runs past `handler_timeout_ms`."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from harness.sdk.blocking_clients import Stage
from harness.waiting import wait_until

from minikafka_client import Retry, blocking

MAY_BREAK = "the order of records may break"


class Orders(Stage):
    """Two states of one order, and another order. The first call hangs until it is released."""

    def __init__(self, bootstrap):
        super().__init__(bootstrap)
        self.saved, self.release = [], threading.Event()
        self.began_at = None
        with blocking.Producer(bootstrap) as producer:
            for key, value in (b"1", b"paid"), (b"1", b"refunded"), (b"2", b"other"):
                producer.send(self.topic, value, key=key)

    def save(self, record):
        if self.began_at is None:
            self.began_at = time.monotonic()
            self.release.wait(120)
        self.saved.append(record.value.decode())

    @contextmanager
    def serving(self, **options):
        options = {"concurrency": 1, "retry": Retry(backoff_ms=0)} | options
        service = blocking.Service(
            self.save, self.bootstrap, self.topic, group=self.topic, **options
        )
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(service.run)
            try:
                yield service
            finally:
                self.release.set()
                service.stop()
            running.result()


@pytest.fixture
def orders(shared_broker):
    return Orders(shared_broker.bootstrap)


@pytest.mark.parametrize("attempts", [1, 2])
def test_key_waits_for_its_thread_while_other_keys_continue(orders, attempts, caplog):
    options = {"retry": Retry(attempts, 0), "dead_letter_topic": Stage(orders.bootstrap).topic}
    with orders.serving(handler_timeout_ms=1000, **options) as service:
        wait_until(lambda: "other" in orders.saved and service.health().in_progress <= 1)
        orders.release.set()
        wait_until(lambda: len(orders.saved) == 2 + attempts)
    assert orders.saved == ["other", *["paid"] * attempts, "refunded"]
    assert MAY_BREAK not in caplog.text


@pytest.mark.parametrize("order", ["key", "partition"])
def test_service_continues_after_five_more_timeouts(orders, order, caplog):
    with orders.serving(handler_timeout_ms=300, order=order):
        wait_until(lambda: "paid" in orders.saved)
        assert time.monotonic() - orders.began_at > 5 * 0.3
        wait_until(lambda: orders.committed() == 3)
    assert f"{orders.topic}-0 at offset 0: {MAY_BREAK}" in caplog.text


def test_unordered_record_does_not_wait(orders, caplog):
    with orders.serving(handler_timeout_ms=300, order="none"):
        wait_until(lambda: orders.committed() == 3)
    assert MAY_BREAK not in caplog.text


@pytest.mark.parametrize("cause", ["stop", "rebalance"])
def test_drain_does_not_wait_longer_than_its_limit(orders, cause, caplog):
    eager = {"assignors": ["range"], "heartbeat_interval_ms": 100}
    with orders.serving(handler_timeout_ms=1500, drain_timeout_ms=100, **eager) as service:
        wait_until(lambda: orders.saved == ["other"])
        if cause == "stop":
            service.stop()
            wait_until(lambda: service.health().state == "stopped")
        else:
            with orders.member(**eager) as other:
                other.poll(timeout_ms=0)
                wait_until(lambda: "at offset 0 is unfinished" in caplog.text)
        assert MAY_BREAK not in caplog.text
