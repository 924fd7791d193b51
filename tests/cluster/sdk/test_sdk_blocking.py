"""The blocking clients within one process."""

import _thread
import asyncio
import inspect
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing
from contextvars import ContextVar
from itertools import islice

import pytest
from harness.brokers.broker import free_port
from harness.schemas.registry_stand_in import standing_in_thread
from harness.sdk.blocking_clients import Stage
from harness.waiting import wait_until

import minikafka_client as sdk
from minikafka_client import blocking
from minikafka_client.blocking import Admin, Producer, ShareConsumer
from minikafka_client.producer.key_hashes import murmur2
from minikafka_client.schema_registry import SchemaRegistry
from minikafka_client.schema_registry.avro import AvroDeserializer, AvroSerializer

CLIENTS = ["Producer", "Consumer", "ShareConsumer", "Admin"]
DIFFERENT_OPTIONS = {
    "max_block_ms",
    "max_poll_interval_ms",
    "rebalance_timeout_ms",
    "on_undelivered",
}


@pytest.fixture
def stage(shared_broker):
    return Stage(shared_broker.bootstrap)


def parameters(function):
    found = inspect.signature(function).parameters.values()
    return [(p.name, p.kind, p.default) for p in found if p.name not in DIFFERENT_OPTIONS]


@pytest.mark.parametrize("client", CLIENTS)
def test_every_public_method_has_a_blocking_counterpart(client):
    for name, member in inspect.getmembers(getattr(sdk, client)):
        if name == "__init__" or not name.startswith("_"):
            counterpart = getattr(getattr(blocking, client), name)
            assert not inspect.iscoroutinefunction(counterpart)
            if callable(member):
                assert parameters(counterpart) == parameters(member), name
    assert parameters(blocking.run) == parameters(sdk.run)


def test_asyncio_clients_point_to_the_blocking_ones():
    consumers = [kind("localhost:1", "t", group="g") for kind in (sdk.Consumer, sdk.ShareConsumer)]
    for client in (sdk.Producer("localhost:1"), sdk.Admin("localhost:1"), *consumers):
        with pytest.raises(TypeError, match=r"minikafka_client\.blocking"), client:
            pass
    for consumer in consumers:
        with pytest.raises(TypeError, match=r"minikafka_client\.blocking"):
            list(consumer)


def test_threads_share_a_producer_with_a_small_buffer(stage):
    def write(key):
        for number in range(500):
            producer.post(stage.topic, b"%d" % number, key=key)

    keys = [b"a", b"b", b"c", b"d"]
    config = {"bootstrap.servers": stage.bootstrap, "max.block.ms": "30000"}
    with closing(Producer(config, buffer_bytes=2000)) as producer, ThreadPoolExecutor(4) as pool:
        list(pool.map(write, keys))
    records = stage.records()
    for key in keys:
        assert [int(each.value) for each in records if each.key == key] == list(range(500))


def test_each_record_has_its_own_result(stage):
    with Producer(stage.bootstrap) as producer:
        for invalid in ({"key": "text"}, {"partition": -1}, {"headers": [("a", 1)]}):
            with pytest.raises((TypeError, ValueError)):
                producer.post(stage.topic, b"", **invalid)
        value, headers = bytearray(b"a"), [("h", b"1")]
        first = producer.submit(stage.topic, value, headers=headers)
        value[0], headers[0] = 0, ("changed", b"")
        huge = producer.submit(stage.topic, bytes(2_000_000))
        assert not wait([first, huge], 30).not_done
        assert (first.result().offset, type(huge.exception())) == (0, sdk.BrokerError)
        assert producer.send(stage.topic, b"b").offset == 1
    with pytest.raises(sdk.Closed):
        producer.post(stage.topic, b"late")
    found = [(each.value, list(each.headers)) for each in stage.records()]
    assert found == [(b"a", [("h", b"1")]), (b"b", [])]


def test_a_full_buffer_blocks_for_a_limited_time_while_the_broker_is_down():
    failed = []

    def on_failure(topic, partition, count, error):
        with pytest.raises(sdk.ClientError, match="background thread"):
            producer.flush()
        failed.append(count)

    address = f"127.0.0.1:{free_port()}"
    producer = Producer(address, buffer_bytes=1000, max_block_ms=50, on_failure=on_failure)
    producer.post("orders", bytes(600))
    producer.post("orders", bytes(600))
    with pytest.raises(sdk.BufferFull):
        producer.post("orders", b"")
    producer.close(0)
    assert sum(failed) == 2


def test_calls_give_up_if_a_callback_blocks_the_background_thread(stage, monkeypatch):
    blocked, released = threading.Event(), threading.Event()

    def block(*_):
        blocked.set()
        released.wait(60)
        return 0

    other = Producer(stage.bootstrap, max_block_ms=0, close_timeout_ms=1)
    with Producer(stage.bootstrap, partitioner=block) as producer:
        producer.post(stage.topic, b"")
        assert blocked.wait(30)
        monkeypatch.setattr("minikafka_client.blocking.client._STUCK_AFTER_S", 0.01)
        monkeypatch.setattr("minikafka_client.blocking.process._UNRESPONSIVE_AFTER_S", 0.05)
        for call in (lambda: other.post(stage.topic, b""), other.close, producer.flush):
            with pytest.raises(sdk.Timeout, match="background thread"):
                call()
        monkeypatch.undo()
        released.set()


def test_records_wait_for_a_broker_that_starts_later(own_broker):
    stage = Stage(own_broker.bootstrap)
    own_broker.stop()
    with closing(Producer(stage.bootstrap)) as producer, closing(Admin(stage.bootstrap)) as admin:
        results = [producer.submit(stage.topic, b"") for _ in range(3)]
        own_broker.start()
        assert [each.result(60).offset for each in results] == [0, 1, 2]
        (found,) = admin.describe_producers(stage.partition)
        assert found.last_sequence == 2


def test_a_dropped_producer_delivers_and_closes(stage):
    producer = Producer(stage.bootstrap, linger_ms=60_000)
    future, driver = producer.submit(stage.topic, b"0"), producer._driver
    del producer
    assert future.result(30).offset == 0
    wait_until(lambda: driver not in driver.process.thread.clients)


@pytest.mark.parametrize("batch_size", [1, 100])
def test_only_records_that_the_loop_has_passed_are_committed(stage, batch_size):
    stage.fill(100, batch_size)
    with stage.member(auto_commit_ms=20) as consumer:
        for record in consumer:
            if record.offset == 20:
                wait_until(lambda: stage.committed() == 20)
                assert consumer.position(stage.partition) == 21
                consumer.commit()
                assert stage.committed() == 21
            if record.offset == 40:
                break
        assert consumer.next_batch().first_offset == 41
        consumer.seek(stage.partition, 50)
        assert [each.offset for each in islice(consumer, 21)] == list(range(50, 71))
    assert stage.committed() == 70


def test_unreadable_records_raise_or_reach_the_hook(stage):
    stage.fill(10)
    options, skipped = {"value_deserializer": lambda data: 1 / (int(data) - 5)}, []
    with stage.member(auto_commit_ms=None, **options) as consumer:
        records = iter(consumer)
        with pytest.raises(sdk.DeserializationError):
            list(records)
        with pytest.raises(sdk.ConfigError, match="on_deserialization_error, or seek to offset 6"):
            next(records)
        consumer.seek(stage.partition, 6)
        assert next(records).offset == 6
    with stage.member(on_deserialization_error=skipped.append, **options) as consumer:
        assert [each.offset for each in islice(consumer, 9)] == [0, 1, 2, 3, 4, 6, 7, 8, 9]
    assert [error.offset for error in skipped] == [5]


def test_hooks_run_in_the_consuming_thread_and_can_use_the_consumer(stage):
    stage.fill(30)
    threads = []

    def on_assigned(partitions):
        threads.append(threading.current_thread())
        consumer.seek(partitions[0], 10)

    def on_revoked(_):
        threads.append(threading.current_thread())
        consumer.commit()

    hooks = {"on_assigned": on_assigned, "on_revoked": on_revoked}
    with stage.member(auto_commit_ms=None, rebalance_timeout_ms=1000, **hooks) as consumer:
        wait_until(lambda: consumer.assignment)
        time.sleep(1.1)  # The hook's time limit must not include the wait for this thread.
        assert [each.offset for each in islice(consumer, 6)] == list(range(10, 16))
        consumer.unsubscribe()
        assert stage.committed() == 15
        consumer.subscribe(stage.topic)
        assert next(consumer.batches()).first_offset == 10
    assert threads == [threading.current_thread()] * 4


@pytest.mark.parametrize("method", ["stop", "close"])
def test_another_thread_ends_the_loop(stage, method):
    stage.fill(3)
    with stage.member() as consumer:
        ending = threading.Timer(0.05, getattr(consumer, method))
        for record in consumer:
            if record.offset == 2:
                ending.start()
        ending.join()
    assert stage.committed() == 3


def test_a_stop_before_the_first_use_is_remembered(stage):
    with closing(stage.member()) as consumer:
        consumer.stop()
        assert list(consumer) == []


def test_ctrl_c_interrupts_calls_and_loses_nothing(stage, request):
    # A shell starts background jobs with SIGINT ignored.
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    request.addfinalizer(lambda: signal.signal(signal.SIGINT, previous))
    down = f"127.0.0.1:{free_port()}"
    with stage.member() as consumer, closing(Producer(down, close_timeout_ms=1)) as producer:
        calls = [consumer.next_batch, iter(consumer).__next__, Admin(down).list_topics]
        for call in (*calls, lambda: producer.send("orders", b""), producer.flush):
            with pytest.raises(KeyboardInterrupt):  # noqa: PT012  # The timer may fire at once.
                threading.Timer(0.05, _thread.interrupt_main).start()
                call()
        stage.fill(3)
        assert [each.offset for each in islice(consumer, 3)] == [0, 1, 2]


def test_transactions_cover_exactly_the_received_records(stage):
    stage.fill(30)
    output = Stage(stage.bootstrap)
    producer = Producer(stage.bootstrap, transactional_id=stage.topic)
    with closing(producer), stage.member(auto_commit_ms=None) as consumer:
        records = iter(consumer)

        def copy_ten(then):
            with producer.transaction(consumer):
                for record in islice(records, 10):
                    producer.post(output.topic, record.value)
                then()

        with pytest.raises(sdk.TransactionStateError):
            producer.post(output.topic, b"outside")
        copy_ten(producer.flush)
        with pytest.raises(sdk.TransactionStateError, match="nested"):
            copy_ten(producer.begin_transaction)
        copy_ten(lambda: None)
    wait_until(lambda: stage.committed() == 20)
    assert [int(each.value) for each in output.records()] == list(range(20))


def test_clients_share_a_schema_registry(stage):
    with standing_in_thread() as stand_in:
        registry = SchemaRegistry(stand_in.url)
        serializer = AvroSerializer(registry, '"long"')
        with Producer(stage.bootstrap, value_serializer=serializer) as producer:
            with pytest.raises(sdk.SerializationError):
                producer.post(stage.topic, "text")
            producer.post(stage.topic, 1)
            producer.send_many(stage.topic, [2, 3])
        with stage.member(value_deserializer=AvroDeserializer(registry)) as consumer:
            assert [each.value for each in islice(consumer, 3)] == [1, 2, 3]
        asyncio.run(registry.close())  # Its periodic checks would outlive this test.


def test_a_share_consumer_accepts_only_the_records_that_the_loop_has_passed(stage):
    stage.fill(6)
    options = {"group": stage.topic, "start": "earliest"}
    with ShareConsumer(stage.bootstrap, stage.topic, **options) as consumer:
        assert [each.offset for each in islice(consumer, 4)] == [0, 1, 2, 3]
    with ShareConsumer(stage.bootstrap, stage.topic, **options) as consumer:
        assert sorted(each.offset for each in islice(consumer, 3)) == [3, 4, 5]


def test_run_calls_blocking_handlers_concurrently(stage):
    stage.fill(5)
    together, output = threading.Barrier(4), Stage(stage.bootstrap)

    def handle(record):
        if record.offset == 4:
            wait_until(lambda: stage.committed() == 4)
            sys.exit(3)
        together.wait(30)
        producer.send(output.topic, record.value)

    options = {"order": "none", "commit_interval_ms": 20}
    with Producer(stage.bootstrap) as producer, pytest.raises(SystemExit, match="3"):
        blocking.run(handle, stage.bootstrap, stage.topic, group=stage.topic, **options)
    assert (len(output.records()), stage.committed()) == (4, 4)


def test_another_thread_checks_and_stops_a_service(stage):
    def handle(record):
        seen.append(variable.get())
        variable.set(record.offset)

    stage.fill(3)
    seen, variable = [], ContextVar("request", default=None)
    service = blocking.Service(
        handle, stage.bootstrap, stage.topic, group=stage.topic, concurrency=1
    )
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(service.run)
        try:
            wait_until(lambda: len(seen) == 3 and service.health().healthy)
        finally:
            service.stop()
        running.result()
    assert (seen, service.health().state, stage.committed()) == ([None] * 3, "stopped", 3)


def test_undelivered_records_reach_a_callback_that_may_block(stage):
    def store(record):
        failed.append((record.key, type(record.error), producer.send(stage.topic, b"").offset))

    failed = []
    with Producer(stage.bootstrap, on_undelivered=store) as producer:
        producer.post(stage.topic, b"", key=b"small")
        producer.post(stage.topic, bytes(2_000_000), key=b"huge")
        producer.flush()
        assert failed == [(b"huge", sdk.BrokerError, 1)]


def test_a_posted_record_is_unaffected_by_later_changes_of_its_arguments(stage):
    failed, key, value = [], bytearray(b"key"), bytearray(b"value")
    headers = [("name", header := bytearray(b"header"))]
    with Producer(stage.bootstrap, on_undelivered=failed.append) as producer:
        for size in (0, 2_000_000):
            producer.post(
                stage.topic, value + bytes(size), key=key, headers=headers, timestamp_ms=7
            )
        key[0] = value[0] = header[0] = 0
        headers.clear()
    (stored,), (lost,) = stage.records(), failed
    assert (stored.key, stored.value, stored.headers) == (b"key", b"value", (("name", b"header"),))
    assert lost[:6] == (stage.topic, b"key", b"value" + bytes(size), [("name", b"header")], None, 7)


def test_keys_that_are_queued_together_get_their_own_partitions(stage):
    class Unhashable(bytes):
        __hash__ = None

    def post_all(*_):  # The loop thread runs this, so it cannot empty the queue meanwhile.
        futures.extend(producer.submit(topic, b"", key=key) for key in [Unhashable(b"k"), *keys])

    topic, futures = Stage(stage.bootstrap, partitions=7).topic, []
    keys = [b"key-%d" % number for number in range(200)]
    with Producer(stage.bootstrap) as producer:
        producer.send(topic, b"")
        producer._driver.thread.loop.call_soon_threadsafe(post_all)
        wait_until(lambda: len(futures) > len(keys), what="the records to be queued")
        assert isinstance(futures[0].exception(), sdk.ConfigError)
        partitions = [future.result().partition for future in futures[1:]]
    assert partitions == [(murmur2(key) & 0x7FFFFFFF) % 7 for key in keys]


def test_a_slow_callback_for_undelivered_records_limits_posting():
    def store(record):
        released.wait(60)
        failed.append(record.key)

    failed, posted, released = [], [], threading.Event()
    options = {"buffer_bytes": 1000, "max_block_ms": 50, "delivery_timeout_ms": 1}
    producer = Producer(f"127.0.0.1:{free_port()}", on_undelivered=store, **options)
    with pytest.raises(sdk.BufferFull, match="on_undelivered"):  # noqa: PT012  # Any record may fill it.
        for key in b"abcdefgh":
            producer.submit("orders", bytes(600), key=bytes([key])).exception()
            posted.append(bytes([key]))
    released.set()
    producer.close()
    assert failed == posted


def test_calls_of_other_libraries_name_ours(stage, caplog):
    with Producer(stage.bootstrap) as producer, stage.member() as consumer:
        producer.send(stage.topic, b"")
        for call, advice in (
            (lambda: producer.produce, "use post"),
            (lambda: producer.prodcue, "no attribute 'prodcue'"),
            (lambda: sdk.Consumer(stage.bootstrap).getmany, "use poll"),
            (lambda: producer.flush(timeout=10), "timeout_ms, in milliseconds"),
            (lambda: consumer.poll(1.0), "max_records=..., timeout_ms=..."),
            (lambda: consumer.subscribe(["a"], on_assign=print), "on_assigned"),
            (lambda: consumer.commit(next(consumer)), "without offsets"),
        ):
            with pytest.raises((AttributeError, TypeError, sdk.ConfigError), match=advice):
                call()
        with pytest.warns(UserWarning, match=r"flush\(timeout_ms=10000\)") as warned:  # noqa: PT031  # Both calls warn.
            producer.flush(timeout_ms=20)
            producer.flush(10)
        assert [each.filename for each in warned] == [__file__]
        producer.close(5)
        assert "5 milliseconds, not seconds" in caplog.text
