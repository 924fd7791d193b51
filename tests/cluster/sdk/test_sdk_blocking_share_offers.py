"""A blocking share consumer's loops take records without a call, under the same rules.

The tests compare lags, because the start offset that Kafka reports can be one write behind.
"""

from concurrent.futures import ThreadPoolExecutor
from itertools import islice
from math import inf

import pytest
from harness.sdk.blocking_clients import Stage
from harness.waiting import wait_until

from minikafka_client import ClientError, Closed
from minikafka_client.blocking import ShareConsumer, share_driver

COUNT = 300


@pytest.fixture
def stage(shared_broker):
    stage = Stage(shared_broker.bootstrap)
    stage.fill(COUNT)
    return stage


@pytest.fixture
def long_offers(monkeypatch):
    monkeypatch.setattr(share_driver, "_SETTLE_AFTER_S", 3600)


def worker(stage, **options):
    options = {"group": stage.topic, "start": "earliest", "consumer_timeout_ms": 30_000} | options
    return ShareConsumer(stage.bootstrap, stage.topic, **options)


def read_into_an_offer(consumer, records):
    """Return the first record that has come from an offer and has left others in that offer."""
    offered = consumer._driver._offered
    while len(offered) < 3:
        next(records)
    return next(records)


def unfinished(stage, count):
    with worker(stage) as consumer:
        return sorted(each.offset for each in islice(consumer, count))


@pytest.mark.usefixtures("long_offers")
def test_only_the_records_that_the_loop_has_passed_are_accepted(stage):
    with worker(stage) as consumer:
        current = read_into_an_offer(consumer, iter(consumer))
    assert unfinished(stage, COUNT - current.offset) == list(range(current.offset, COUNT))


@pytest.mark.usefixtures("long_offers")
def test_a_loop_starts_slowly(stage):
    with worker(stage) as consumer:
        acquired = {consumer.metrics()["records-consumed-total"] for _ in islice(consumer, 255)}
    assert sorted(acquired) == [1, 3, 7, 15, 31, 63, 127, 255]


@pytest.mark.parametrize("is_explicit", [False, True])
def test_acknowledgements_are_sent_without_another_call(stage, is_explicit):
    with worker(stage) as consumer, worker(stage) as observer:
        if is_explicit:
            consumer.accept(*consumer.next_batch(30_000, max_records=1))
            start = 1
        else:
            start = read_into_an_offer(consumer, iter(consumer)).offset
        wait_until(lambda: observer.backlog()[stage.partition].lag == COUNT - start)


@pytest.mark.usefixtures("long_offers")
def test_commit_and_close_include_earlier_acknowledgements(stage):
    with worker(stage, acknowledgement="explicit") as consumer:
        records = list(islice(consumer, 20))
        for record in records[:10]:
            consumer.accept(record)
        consumer.commit()
        assert consumer.backlog()[stage.partition].lag == COUNT - 10
        consumer.reject(records[10])
        consumer.release(records[11])
        consumer.accept(records[11])
    with pytest.raises(Closed):
        consumer.accept(records[12])
    assert unfinished(stage, COUNT - 11) == list(range(11, COUNT))


@pytest.mark.usefixtures("long_offers")
def test_stop_ends_a_loop_after_its_current_record(stage):
    with worker(stage) as consumer:
        read_into_an_offer(consumer, records := iter(consumer))
        consumer.stop()
        assert list(records) == []


@pytest.mark.usefixtures("long_offers")
def test_the_next_read_raises_a_background_error(stage):
    with worker(stage) as consumer:
        current = read_into_an_offer(consumer, records := iter(consumer))
        consumer._driver.client._open.worker.errors.report("a fetch", ClientError("injected"))
        with pytest.raises(ClientError, match="injected"):
            next(records)
        assert next(records).offset == current.offset + 1


@pytest.mark.usefixtures("long_offers")
def test_a_record_whose_lock_is_lost_is_not_returned(stage):
    with worker(stage) as consumer:
        current = read_into_an_offer(consumer, records := iter(consumer))
        consumer._driver._offered[0].lock.ends = -inf
        assert next(records).offset == current.offset + 2


@pytest.mark.usefixtures("long_offers")
def test_leaving_a_loop_stops_renewing_its_current_record(stage):
    with worker(stage) as consumer:
        read_into_an_offer(consumer, records := iter(consumer))
        held = consumer._driver._offered[0]
        next(records)
        del records
        consumer.commit()
        assert held.lock.renew_until == -inf


def test_a_deserializer_may_reuse_its_result(stage):
    def deserialize(data):
        job["number"] = int(data)
        return job

    job = {}
    with worker(stage, value_deserializer=deserialize) as consumer:
        assert [each.value["number"] for each in islice(consumer, COUNT)] == list(range(COUNT))


@pytest.mark.usefixtures("long_offers")
def test_a_loop_stays_ended_when_its_consumer_starts_again(stage):
    with worker(stage) as consumer:
        next(earlier := iter(consumer))
        consumer.close()
        consumer.start()
        read_into_an_offer(consumer, iter(consumer))
        assert list(islice(earlier, 1)) == []


def test_threads_receive_each_record_once(stage):
    def work(_):
        for record in consumer:
            seen.append(record.offset)
            if len(seen) >= COUNT + 3000:
                consumer.stop()

    stage.fill(3000)
    seen = []
    with worker(stage) as consumer, ThreadPoolExecutor(4) as pool:
        list(pool.map(work, range(4)))
        consumer.commit()
        assert consumer.backlog()[stage.partition].lag == 0
    assert sorted(seen) == list(range(COUNT + 3000))
