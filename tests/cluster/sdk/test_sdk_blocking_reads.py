"""A blocking consumer's reads are interrupted or delayed, or its subscription changes."""

import asyncio
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime
from itertools import count, islice
from random import Random

import pytest
from harness.sdk.blocking_clients import Stage
from harness.waiting import wait_until

from minikafka.runtime.threads import Waiter
from minikafka_client import BrokerError, DeserializationError
from minikafka_client.blocking import Admin, Consumer, Producer, consumer_driver, offers, relay


@pytest.fixture
def stage(shared_broker):
    return Stage(shared_broker.bootstrap)


def offsets(records, count):
    return [each.offset for each in islice(records, count)]


@pytest.mark.parametrize("batch_size", [1, 20])
@pytest.mark.parametrize("meanwhile", ["nothing", "settled", "discarded"])
def test_ctrl_c_after_a_record_was_taken_skips_nothing(stage, monkeypatch, batch_size, meanwhile):
    interrupts = [b"5"]

    async def disturb():
        state = consumer._driver.runtime.subscriptions.get(stage.partition)
        if meanwhile == "discarded":
            state.refetch_from(state.position)
        if meanwhile != "nothing":
            consumer._driver.synchronize()

    def deserialize(data):
        if data in interrupts:
            interrupts.clear()
            consumer._driver.process.thread.call(disturb)
            raise KeyboardInterrupt
        return data

    stage.fill(20, batch_size)
    monkeypatch.setattr(offers, "_OFFER_S", 60)
    with stage.member(value_deserializer=deserialize) as consumer:
        records = iter(consumer)
        assert offsets(records, 5) == [0, 1, 2, 3, 4]
        with pytest.raises(KeyboardInterrupt):
            next(records)
        consumer.commit()
        assert stage.committed() == 5
        assert offsets(records, 3) == [5, 6, 7]


def test_ctrl_c_after_a_batch_was_taken_skips_nothing(stage, monkeypatch):
    stage.fill(4, 2)
    with stage.member() as consumer:
        read = consumer._driver.read

        def interrupted(function, **_):
            read(function)
            raise KeyboardInterrupt

        monkeypatch.setattr(consumer._driver, "read", interrupted)
        with pytest.raises(KeyboardInterrupt):
            consumer.next_batch()
        monkeypatch.undo()
        assert consumer.next_batch().first_offset == 0


def test_a_thread_that_always_wakes_up_late_still_receives_records(stage, monkeypatch):
    stage.fill(3)
    with stage.member() as consumer:
        driver, read, reads = consumer._driver, consumer._driver.read, []

        def read_late(function):
            reads.append(read(function))
            assert len(reads) < 10
            driver.process.thread.call(lambda: asyncio.sleep(2 * offers._OFFER_S))
            return reads[-1]

        monkeypatch.setattr(driver, "read", read_late)
        assert offsets(consumer, 3) == [0, 1, 2]


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_hanging_member_leaves_and_later_joins_again(stage, monkeypatch, protocol):
    stage.fill(30)
    now_s, lost, options = 0, [], {"group_protocol": protocol, "rebalance_timeout_ms": 30_000}
    monkeypatch.setattr(consumer_driver, "monotonic_s", lambda: now_s)
    with stage.member(max_poll_interval_ms=50, on_lost=lost.extend, **options) as consumer:
        records = iter(consumer)
        assert offsets(records, 10) == list(range(10))
        assert consumer.position(stage.partition) == 10
        now_s += 1
        with Admin(stage.bootstrap) as admin:
            wait_until(lambda: not admin.describe_group(stage.topic).members)
        with stage.member(**options) as other:
            assert offsets(other, 3) == [9, 10, 11]
        # The time for joining again must not count towards `consumer_timeout_ms`.
        driver = consumer._driver
        assert driver.runtime.reader.joining.suspends_timeouts(1e12)
        assert next(records).offset == 11
        assert not driver.runtime.reader.joining.suspends_timeouts(0)
        assert lost == [stage.partition]


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_commit_raises_between_leaving_and_the_next_read(stage, monkeypatch, protocol):
    stage.fill(3)
    now_s, options = 0, {"group_protocol": protocol, "rebalance_timeout_ms": 30_000}
    monkeypatch.setattr(consumer_driver, "monotonic_s", lambda: now_s)
    options |= {"auto_commit_ms": None, "on_revoked": lambda _: consumer.commit()}
    with stage.member(max_poll_interval_ms=50, **options) as consumer:
        assert len(consumer.poll()) == 3
        now_s += 1
        wait_until(lambda: not consumer.assignment)
        for given in (None, None, {stage.partition: 3}):
            with pytest.raises(BrokerError, match=r"max_poll_interval_ms.*max_records") as raised:
                consumer.commit(given)
            assert not raised.value.retriable
        assert stage.committed() is None
        consumer.give_back()  # The records of a lost partition must not return twice.
        assert len(consumer.poll()) == 3  # The commit in the hook does not fail this read.
        consumer.commit()
        assert stage.committed() == 3


def test_filling_a_list_does_not_count_towards_the_poll_interval(stage, monkeypatch):
    def clock():  # Time passes only while the list is filling.
        nonlocal now_s
        now_s += is_joined and consumer._driver.runtime.subscriptions.filling_count
        return now_s

    stage.fill(3)
    now_s, is_joined, lost = 0, False, []
    monkeypatch.setattr(consumer_driver, "monotonic_s", clock)
    options = {"max_poll_interval_ms": 50, "rebalance_timeout_ms": 30_000, "on_lost": lost.extend}
    with stage.member(**options) as consumer:
        is_joined = bool(consumer.poll(max_records=1))
        assert offsets(consumer.poll(timeout_ms=300, fill=True), 3) == [1, 2]
        consumer.commit()
        assert (stage.committed(), lost) == (3, [])


def test_waiting_for_a_slow_member_does_not_count_towards_the_poll_interval(stage, monkeypatch):
    def clock():  # Time passes only while the fast member waits for the next generation.
        return coordinator.rejoining_s if coordinator else 0

    stage.fill(1)
    coordinator = None
    monkeypatch.setattr(consumer_driver, "monotonic_s", clock)
    options = {"heartbeat_interval_ms": 20, "rebalance_timeout_ms": 30_000, "auto_commit_ms": None}
    other, lost, is_read = Stage(stage.bootstrap), [], threading.Event()
    other.fill(1)
    with (
        Consumer(
            stage.bootstrap, other.topic, group=stage.topic, start="earliest",
            assignors=["cooperative-sticky", "range"], **options,
        ) as slow,
        ThreadPoolExecutor(1) as slow_thread,
        stage.member(max_poll_interval_ms=50, on_lost=lost.extend, **options) as fast,
    ):  # fmt: skip
        joined = slow_thread.submit(
            wait_until,
            lambda: not slow.poll(timeout_ms=10) and slow.assignment and is_read.is_set(),
        )
        coordinator = fast._driver.runtime.committer.coordinator
        fast.poll()
        is_read.set()
        joined.result()
        enough_s = coordinator.rejoining_s + 0.5
        fast.subscribe(stage.topic, other.topic)
        wait_until(lambda: coordinator.is_joining)
        slow_thread.submit(wait_until, lambda: coordinator.rejoining_s > enough_s)
        slow_thread.submit(slow.close)
        fast.commit()
        assert (stage.committed(), lost, coordinator.rejoining_s > enough_s) == (1, [], True)


@pytest.mark.parametrize("protocol", ["classic", "consumer", None])
@pytest.mark.parametrize("unsubscribes", [False, True])
def test_prefetched_records_of_a_removed_topic_are_neither_returned_nor_committed(
    stage, protocol, unsubscribes
):
    other = Stage(stage.bootstrap)
    stage.fill(100, 10)
    other.fill(1)
    options = {"group": stage.topic, "group_protocol": protocol} if protocol else {}
    with Consumer(stage.bootstrap, stage.topic, start="earliest", **options) as consumer:
        records = iter(consumer)
        assert offsets(records, 18) == list(range(18))
        if unsubscribes:
            consumer.unsubscribe()
        consumer.subscribe(other.topic)
        assert next(records).topic == other.topic
    # Whether the last record was finished before the revocation depends on the timing.
    assert stage.committed() in ((17, 18) if protocol else (None,))


def test_a_signal_handler_can_unsubscribe_during_a_read(stage, monkeypatch):
    stage.fill(1)
    threads = []

    def handler(*_):
        monkeypatch.undo()
        consumer.unsubscribe()
        consumer.stop()

    with stage.member(on_revoked=lambda _: threads.append(threading.current_thread())) as consumer:
        for _ in consumer:
            monkeypatch.setattr(Waiter, "wait", handler)
        assert (threads, stage.committed()) == ([threading.current_thread()], 1)


@pytest.mark.parametrize("batch_size", [7, 600])
def test_poll_returns_and_commits_each_record_once_whatever_happens(shared_broker, batch_size):
    def deserialize(data):
        threads.add(threading.current_thread())
        if int(data) in interrupts:
            interrupts.remove(int(data))
            raise KeyboardInterrupt
        return int(data) / bool(int(data) % 97)

    stage, random = Stage(shared_broker.bootstrap, partitions=2), Random(1)
    seen, threads, interrupts, size = ([], []), set(), set(range(5, 600, 41)), 1
    for partition in (0, 1):
        stage.fill(600, batch_size, partition)
    with stage.member(value_deserializer=deserialize) as consumer:
        while sum(map(len, seen)) < 1200:
            try:
                records = consumer.poll(max_records=size)
            except DeserializationError as error:
                records = [error.record]
                consumer.seek((error.topic, error.partition), error.offset + 1)
            except KeyboardInterrupt:
                records = []
            assert len(records) <= size
            for record in records:
                seen[record.partition].append(record.offset)
            if random.random() < 0.3:
                size = random.choice([1, 3, 10, 10, 120])
                consumer.commit()
                assert sum(consumer.committed(consumer.assignment).values()) == sum(map(len, seen))
    assert seen == (list(range(600)),) * 2
    assert threads == {threading.current_thread()}


@pytest.mark.parametrize("size", [1, 10, 110])
def test_the_list_in_hand_is_not_committed_automatically(stage, size):
    stage.fill(8 * size, 7)
    with stage.member(max_poll_records=size) as consumer:
        assert [len(consumer.poll()) for _ in range(6)] == [size] * 6
        consumer.pause()
        consumer.seek(stage.partition, size)
        assert consumer.poll(timeout_ms=0) == []
        consumer.resume()
        assert [consumer.poll()[0].offset for _ in range(3)] == [size, 2 * size, 3 * size]
    assert stage.committed() == 3 * size


@pytest.mark.parametrize("end", ["read", "close", "drain_timeout_ms"])
def test_a_thread_keeps_its_partitions_until_its_next_read(stage, monkeypatch, end):
    monkeypatch.setattr("minikafka_client.consumer.handover._DEFAULT_DRAIN_S", 0)
    stage.fill(1)
    other = Stage(stage.bootstrap)
    limit_ms = 1 if end == "drain_timeout_ms" else None
    with stage.member(auto_commit_ms=None, drain_timeout_ms=limit_ms) as consumer:
        next(consumer)
        state = consumer._driver.runtime.subscriptions.get(stage.partition)
        consumer.subscribe(other.topic)
        wait_until(lambda: state.held)
        if limit_ms is None:
            consumer.commit()
            assert (stage.committed(), consumer.assignment) == (1, [stage.partition])
        if end == "read":
            consumer.poll(timeout_ms=0)
        elif end == "close":
            consumer.close(timeout_ms=3_600_000)
        wait_until(lambda: stage.partition not in consumer.assignment)


@pytest.mark.parametrize("timeout_ms", [None, 10])
def test_a_thread_with_two_members_does_not_wait_for_itself(stage, monkeypatch, timeout_ms):
    monkeypatch.setattr("minikafka_client.consumer.handover._DEFAULT_DRAIN_S", 0)
    other = Stage(stage.bootstrap)
    stage.fill(1)
    other.fill(1)
    options = {"assignors": ["range"], "heartbeat_interval_ms": 20}
    with stage.member(**options) as first:
        next(first)
        state = first._driver.runtime.subscriptions.get(stage.partition)
        with Consumer(
            stage.bootstrap, other.topic, group=stage.topic, start="earliest", **options
        ) as second:
            if timeout_ms is not None:  # The thread can come back to the record in hand.
                wait_until(lambda: state.held)
                assert second.poll(timeout_ms=timeout_ms) == []
                assert second.next_batch(timeout_ms) is None
                first.commit()
                assert stage.committed() == 1
            wait_until(lambda: second.poll(timeout_ms=timeout_ms))


@pytest.mark.parametrize("then", ["poll", "close", "unsubscribe"])
def test_only_a_read_repeats_an_interrupted_on_assigned(stage, then):
    def on_assigned(partitions):
        calls.append(partitions)
        if len(calls) == 1:
            raise KeyboardInterrupt
        consumer.seek(stage.partition, 2)

    calls = []
    stage.fill(3)
    with stage.member(on_assigned=on_assigned, close_timeout_ms=3_600_000) as consumer:
        with pytest.raises(KeyboardInterrupt):
            consumer.poll()
        records = getattr(consumer, then)() or []
        assert (offsets(records, 3), len(calls)) == (([2], 2) if then == "poll" else ([], 1))
        assert consumer.failure is None


def test_an_interrupt_at_each_step_around_a_hook_does_not_stall_the_rebalance(stage):
    def interrupt(frame, event, _):
        files = frame.f_code.co_filename, frame.f_back.f_code.co_filename
        if event != "c_call" and relay.__file__ in files and next(steps) == step:
            raise KeyboardInterrupt

    stage.fill(1)
    options = {"auto_commit_ms": None, "retry_backoff_ms": 1, "fetch_max_wait_ms": 1}
    for step in count():
        steps, calls = count(), []
        with stage.member(on_assigned=calls.append, **options) as consumer:
            wait_until(lambda: consumer._driver._relay._jobs)
            with suppress(KeyboardInterrupt):
                try:
                    sys.setprofile(interrupt)
                    consumer.poll()
                    break
                finally:
                    sys.setprofile(None)
            assert offsets(consumer.poll(timeout_ms=30_000), 1) == [0], step
            assert calls
    assert step > 10


@pytest.mark.parametrize("size", [None, 3, 150])
def test_a_bounded_read_that_gives_records_back_handles_each_once(stage, size):
    stage.fill(400, 7)
    random, handled = Random(1), []
    with stage.member(until={stage.partition: 390}) as consumer:
        records = iter(consumer)
        while not consumer.stopped:
            taken = consumer.poll(max_records=size, fill=True) if size else [*islice(records, 1)]
            assert len(taken) == min(size or 1, 390 - len(handled))
            if random.random() < 0.3:
                # A thread pool may call `give_back` in another thread than the one that read.
                with ThreadPoolExecutor() as pool:
                    pool.submit(consumer.give_back).result()
            else:
                handled += [each.offset for each in taken]
        assert handled == list(range(390))
    with stage.member() as consumer:
        assert consumer.committed([stage.partition]) == {stage.partition: 390}
        consumer.stop()
        assert consumer.stopped


def test_a_time_ends_a_read_inside_a_compressed_batch_and_not_at_a_marker(stage):
    end_s = int(datetime.now(UTC).timestamp()) - 60
    with Producer(stage.bootstrap, transactional_id=stage.topic, compression="gzip") as producer:
        for deltas_ms in ([-9], [-8, -1, 0, -7]):
            with producer.transaction():
                for delta_ms in deltas_ms:
                    producer.post(stage.topic, bytes(100), timestamp_ms=1000 * end_s + delta_ms)
    with stage.member(until=datetime.fromtimestamp(end_s, UTC)) as consumer:
        assert [record.offset for record in consumer] == [0, 2, 3]
    assert stage.committed() == 4


@pytest.mark.parametrize("batch_size", [2, 20])
@pytest.mark.parametrize("reads_again", [False, True])
def test_a_stopped_consumer_commits_its_last_list_or_warns(stage, caplog, batch_size, reads_again):
    stage.fill(20, batch_size)
    with stage.member() as consumer:
        for _ in range(3):
            consumer.poll(max_records=5, fill=True)
        consumer.stop()
        assert not (reads_again and consumer.poll(max_records=5))
    assert stage.committed() == (15 if reads_again else 10)
    assert ("at offset 10 on, is not committed" in caplog.text) != reads_again
