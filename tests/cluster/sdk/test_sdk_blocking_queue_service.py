"""The blocking `ShareService` runs jobs in threads, and keeps an overdue job locked."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from harness.sdk.blocking_clients import Stage
from harness.waiting import TIMEOUT_S, wait_until

from minikafka_client import ConfigError, Retry, blocking

MAY_OVERLAP = "may run twice at once"


class Jobs(Stage):
    """A queue whose job `slow` hangs in its first call until it is released."""

    def __init__(self, bootstrap):
        super().__init__(bootstrap)
        self.dead = Stage(bootstrap).topic
        self.events, self.release = [], threading.Event()
        self.began_at = None

    def add(self, *values):
        with blocking.Producer(self.bootstrap) as producer:
            producer.send_many(self.topic, values)

    def work(self, job):
        if job.value == b"slow" and self.began_at is None:
            self.began_at = time.monotonic()
            self.release.wait(120)
        self.events.append((job.value, job.delivery_count))

    def dead_letters(self):
        with blocking.Consumer(self.bootstrap, self.dead, until="end") as consumer:
            return [record.value for record in consumer]

    def lags(self):
        """Count the unfinished jobs. Kafka's start offset is one write behind, unlike its lag."""
        with blocking.Admin(self.bootstrap) as admin:
            return [each.lag for each in admin.list_share_group_offsets(self.topic).values()]

    def service(self, handler=None, **options):
        defaults = {"concurrency": 1, "retry": Retry(None, 0), "dead_letter_topic": self.dead}
        return blocking.ShareService(
            handler or self.work, self.bootstrap, self.topic, group=self.topic, **defaults | options
        )

    @contextmanager
    def serving(self, handler=None, **options):
        service = self.service(handler, **options)
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(service.run)
            try:
                yield service
            finally:
                self.release.set()
                service.stop()
            running.result()


@pytest.fixture
def jobs(shared_broker):
    return Jobs(shared_broker.bootstrap)


def test_jobs_block_side_by_side_and_are_retried_or_dead_lettered(jobs):
    together = threading.Barrier(3, timeout=TIMEOUT_S)

    def work(job):
        if job.delivery_count == 1:
            together.wait()
        jobs.events.append((job.value, job.delivery_count))
        if job.value == "bad" or (job.value == "flaky" and job.delivery_count == 1):
            raise OSError

    jobs.add(b"good", b"flaky", b"bad")
    with jobs.serving(work, concurrency=3, value_deserializer=bytes.decode) as service:
        wait_until(lambda: service.metrics()["dead-letter-total"] and ("flaky", 2) in jobs.events)
    attempts = {"good": 1, "flaky": 2, "bad": 4}
    assert sorted(jobs.events) == sorted((v, n + 1) for v in attempts for n in range(attempts[v]))
    assert (jobs.dead_letters(), jobs.lags()) == ([b"bad"], [0])


def test_overdue_job_stays_locked_while_other_jobs_continue(jobs, caplog):
    jobs.add(b"slow")
    with jobs.serving(handler_timeout_ms=3000, stuck_after_ms=2500) as service:
        wait_until(lambda: "retrying the record" in caplog.text)
        # A released job would be delivered again before the second of these.
        for value in (b"one", b"two"):
            jobs.add(value)
            wait_until(lambda value=value: (value, 1) in jobs.events)
        assert "stuck" not in (service.health().problem or "")
        jobs.release.set()
        wait_until(lambda: len(jobs.events) == 4)
    assert jobs.events == [(b"one", 1), (b"two", 1), (b"slow", 1), (b"slow", 2)]
    assert MAY_OVERLAP not in caplog.text


def test_job_is_released_after_five_more_timeouts(jobs, caplog):
    jobs.add(b"slow")
    with jobs.serving(handler_timeout_ms=1000):
        wait_until(lambda: jobs.events)
        assert time.monotonic() - jobs.began_at > 5 * 1.0
    assert f"{jobs.topic}-0 at offset 0 {MAY_OVERLAP}" in caplog.text


def test_last_attempt_that_never_ends_is_rejected_without_a_warning_of_overlap(jobs, caplog):
    jobs.add(b"slow")
    with jobs.serving(handler_timeout_ms=500, retry=Retry(1)) as service:
        wait_until(lambda: service.metrics()["dead-letter-total"])
        wait_until(lambda: service.health().in_progress == 0)
    assert (jobs.dead_letters(), jobs.lags()) == ([b"slow"], [0])
    assert MAY_OVERLAP not in caplog.text


def test_shutdown_rejects_an_overdue_job_that_has_its_dead_letter(jobs, caplog):
    jobs.add(b"slow")
    with jobs.serving(handler_timeout_ms=2000, drain_timeout_ms=100, retry=Retry(1)) as service:
        wait_until(lambda: service.metrics()["dead-letter-total"])
        assert service.health().in_progress == 1
        service.stop()
        wait_until(lambda: service.health().state == "stopped")
    assert (jobs.dead_letters(), jobs.lags()) == ([b"slow"], [0])
    assert "delivered again" not in caplog.text


def test_handler_that_exits_ends_the_service_and_keeps_its_job(jobs):
    def leave(_job):
        raise SystemExit(3)

    jobs.add(b"job")
    with pytest.raises(SystemExit):
        jobs.service(leave).run()
    with jobs.serving():
        wait_until(lambda: jobs.events == [(b"job", 2)])


def test_async_handler_and_missing_dead_letter_topic_are_refused():
    async def handle(_job):
        pass

    with pytest.raises(ConfigError, match="needs dead_letter_topic"):
        blocking.ShareService(print, "localhost:1", "jobs", group="workers")
    with pytest.raises(ConfigError, match="the handler"):
        blocking.ShareService(handle, "localhost:1", "jobs", group="g", dead_letter_topic=None)
