"""One thread is held at each line of a blocking client, while another closes, starts or forks."""

import gc
import os
import signal
import sys
import threading
import traceback
import weakref
from contextlib import closing, suppress
from functools import partial
from itertools import count

import pytest
from harness.brokers.broker import free_port
from harness.sdk.blocking_clients import Stage
from harness.sdk.held_threads import Holds, in_thread
from harness.waiting import TIMEOUT_S, wait_until

from minikafka_client import Closed, NewTopic
from minikafka_client.blocking import Admin, Consumer, Producer, ShareConsumer
from minikafka_client.blocking.process import Process
from minikafka_client.schema_registry.avro_limits import on_large_stack

pytestmark = pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")
needs_fork = pytest.mark.skipif(sys.platform != "linux", reason="needs a safe fork")

CLIENTS = {
    "producer": lambda stage: Producer(stage.bootstrap),
    "admin": lambda stage: Admin(stage.bootstrap),
    "consumer": lambda stage: Consumer(stage.bootstrap, stage.topic, start="earliest"),
    "share consumer": lambda stage: ShareConsumer(stage.bootstrap, stage.topic, group=stage.topic),
}


@pytest.fixture
def stage(shared_broker):
    return Stage(shared_broker.bootstrap)


@pytest.fixture
def no_broker():
    return f"127.0.0.1:{free_port()}"


@pytest.fixture(autouse=True)
def leaves_nothing_behind():
    def resources():
        reporters = [each for each in threading.enumerate() if each.name.endswith("undelivered")]
        return {*awaited_at_exit(), *reporters}

    before = resources()
    yield
    wait_until(lambda: resources() - before, lambda left: not left)


def awaited_at_exit():
    return Process.current().thread.clients.copy()


def unless_closed(action):
    def call():
        with suppress(Closed):
            action()

    return call


def in_child(action):
    if not (child := os.fork()):
        try:
            signal.signal(signal.SIGALRM, signal.SIG_DFL)
            signal.alarm(int(TIMEOUT_S))
            action()
            os._exit(0)
        finally:
            traceback.print_exc()
            os._exit(1)
    assert os.waitpid(child, 0)[1] == 0


def post_and_close(producer, saved, race, held):
    """Check that `on_undelivered` has received the record, unless `post` has raised."""
    accepted = []

    @unless_closed
    def post():
        producer.post("orders", b"tea")
        accepted.append(b"tea")

    close = partial(producer.close, 0)
    race(*((post, close) if held == "post" else (close, post)))
    assert set(accepted) <= {each.value for each in saved}
    close()  # This raises Timeout if it waits for a report that no thread will make.


@pytest.mark.parametrize("held", ["post", "close"])
@pytest.mark.parametrize("is_first_call", [True, False])
def test_close_reports_every_record_that_post_has_accepted(no_broker, held, is_first_call):
    for race in Holds("blocking"):
        saved = []
        producer = Producer(no_broker, on_undelivered=saved.append)
        if not is_first_call:
            producer.post("orders", b"earlier")
        post_and_close(producer, saved, race, held)


@needs_fork
@pytest.mark.parametrize("held", ["post", "close"])
def test_close_reports_the_first_record_of_a_forked_child(no_broker, held):
    def check():
        for race in Holds("blocking.client"):
            post_and_close(*inherited.pop(), race, held)

    lists = [[] for _ in range(60)]
    inherited = [(Producer(no_broker, on_undelivered=each.append), each) for each in lists]
    in_child(check)


def test_a_second_close_with_a_shorter_limit_hides_no_record(own_broker):
    stage, saved = Stage(own_broker.bootstrap), []
    own_broker.stop()
    producer = Producer(stage.bootstrap, on_undelivered=saved.append)
    producer.post(stage.topic, bytes(2_000_000))  # The broker will refuse it.
    first = in_thread(partial(producer.close, 120_000))
    wait_until(lambda: producer._driver.is_closed)
    producer.close(0)
    assert not saved
    assert producer._driver in awaited_at_exit()
    own_broker.start()
    first.result(TIMEOUT_S)
    assert len(saved) == 1


def test_the_exit_waits_for_the_reports_of_a_producer_that_another_thread_closes(no_broker):
    released = threading.Event()
    producer = Producer(no_broker, on_undelivered=lambda _: released.wait(TIMEOUT_S))
    producer.post("orders", b"tea")
    driver = producer._driver
    driver.wait(partial(driver.shut_down, 0))
    assert driver in awaited_at_exit()
    released.set()


@pytest.mark.parametrize("restart_count", [1, 2])
def test_threads_that_restart_a_producer_share_its_successor(stage, restart_count):
    def restart():
        producer.start()
        for _ in range(restart_count - 1):
            producer.close()
            producer.start()
        futures.append(producer.submit(stage.topic, b"tea"))

    producer, futures = Producer(stage.bootstrap, linger_ms=60_000), []
    producer.start()
    producer.close()
    first = weakref.ref(producer._driver)
    for race in Holds("blocking.client"):
        race(producer.start if restart_count == 1 else unless_closed(producer.start), restart)
        producer.close()
        assert futures[-1].result(0).offset == len(futures) - 1
    gc.collect()
    assert first() is None


@pytest.mark.parametrize("kind", CLIENTS)
def test_a_closed_client_keeps_no_connection_of_a_simultaneous_start(stage, kind):
    for race in Holds("blocking.client"):
        with closing(CLIENTS[kind](stage)) as client:
            driver = client._driver
            race(unless_closed(client.start), client.close)
            assert not driver.client.metrics().get("connection-count")


@pytest.mark.parametrize("kind", CLIENTS)
def test_a_connecting_client_can_be_closed(stage, kind):
    async def start_and_close():
        return driver.thread.submit(driver.start), driver.thread.submit(driver.shut_down)

    client = CLIENTS[kind](stage)
    driver = client._driver
    starting, ending = driver.wait(start_and_close)
    ending.result(TIMEOUT_S)
    assert isinstance(starting.exception(TIMEOUT_S), Closed)
    assert not client.metrics()["connection-count"]


def test_a_callback_that_posts_during_a_start_leaves_no_connection_behind(stage):
    async def post():
        return driver.client._pipeline, producer.submit(stage.topic, b"tea")

    async def start_and_post():
        return driver.thread.submit(driver.start), driver.thread.submit(post)

    with closing(Producer(stage.bootstrap)) as producer:
        driver = producer._driver
        _, (connecting, sent) = [each.result(TIMEOUT_S) for each in driver.wait(start_and_post)]
    assert sent.result(TIMEOUT_S).offset == 0
    assert connecting.cluster.closed


@pytest.mark.parametrize("restarts", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_a_first_read_ends_wherever_another_thread_closes(stage, restarts):
    def read():
        assert [each.offset for each in consumer] in ([], [0])

    def close():
        consumer.close(0)
        if restarts:
            consumer.start()

    stage.fill(1)
    for race in Holds("blocking.consumer", "blocking.reads"):
        consumer = Consumer(stage.bootstrap, stage.topic, start="earliest", until="end")
        with closing(consumer):
            race(unless_closed(read), close)


@needs_fork
@pytest.mark.slow
def test_a_child_can_write_and_read_wherever_another_thread_was_at_the_fork(stage):
    def use():
        producer.send(stage.topic, b"tea")
        with CLIENTS["consumer"](stage) as consumer:
            assert next(consumer).value == b"tea"

    with closing(Producer(stage.bootstrap)) as producer:
        holds = Holds("blocking.client", "blocking.consumer_driver")
        holds.at_every_line(use, partial(in_child, use))


def test_the_subscription_can_be_read_while_topics_appear(stage):
    def create_topic():
        admin.create_topic(NewTopic(name := f"{stage.topic}-{next(numbers)}", 1))
        wait_until(lambda: name in consumer.subscription)

    numbers = count()
    consumer = Consumer(stage.bootstrap, pattern=f"{stage.topic}.*", metadata_max_age_ms=20)
    with consumer, Admin(stage.bootstrap) as admin:
        Holds("consumer.topics").at_every_line(lambda: consumer.subscription, create_topic)


@needs_fork
def test_a_child_can_create_a_producer_while_another_thread_creates_one(no_broker):
    create = partial(Producer, no_broker)
    Holds("producer.config").at_every_line(create, partial(in_child, create))


@needs_fork
def test_a_child_can_decode_deep_avro_while_another_thread_does():
    decode = partial(on_large_stack, int)
    Holds("schema_registry").at_every_line(decode, partial(in_child, decode))
