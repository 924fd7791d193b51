"""An interrupt at any moment leaves a blocking producer usable and its transaction whole."""

import signal
import sys
from itertools import count
from random import Random

import pytest
from harness.sdk.blocking_clients import Stage

from minikafka_client.blocking import Producer, transaction

SIZE = 3


@pytest.fixture
def copying(shared_broker):
    """A producer, a consumer, and a function that copies records. Teardown checks the copy."""
    source, target = Stage(shared_broker.bootstrap), Stage(shared_broker.bootstrap)
    source.fill(20_000, 100)

    def copy():
        for record in consumer.poll(max_records=SIZE):
            producer.post(target.topic, record.value)

    options = {"auto_commit_ms": None, "fetch_max_wait_ms": 1, "partition_max_bytes": 2000}
    producer = Producer(source.bootstrap, transactional_id=source.topic, retry_backoff_ms=2)
    with producer, source.member(retry_backoff_ms=2, **options) as consumer:
        in_a_block(producer, consumer, copy)
        yield producer, consumer, copy
        in_a_block(producer, consumer, copy)
        end = consumer.position(source.partition)
    assert [int(each.value) for each in target.records()] == list(range(end))


def in_a_block(producer, consumer, copy):
    with producer.transaction(consumer):
        copy()


def with_explicit_calls(producer, consumer, copy):
    try:
        producer.begin_transaction()
        copy()
        producer.send_offsets(consumer)
        producer.commit_transaction()
    except KeyboardInterrupt:
        producer.abort_transaction()
        consumer.seek_to_committed()
        raise


def test_an_interrupt_around_each_call_of_a_transaction_block(copying):
    def interrupt(frame, event, _):
        files = frame.f_code.co_filename, frame.f_back.f_code.co_filename
        if event in ("call", "return") and transaction.__file__ in files and next(steps) == step:
            raise KeyboardInterrupt

    caught = []  # A notebook keeps the traceback too, and thus the frames of the interrupted call.
    for step in count():  # noqa: B007  # `interrupt` reads it.
        steps = count()
        try:
            sys.setprofile(interrupt)
            in_a_block(*copying)
            break
        except KeyboardInterrupt as error:
            caught.append(error)
        finally:
            sys.setprofile(None)
    assert len(caught) > 10


def test_a_transaction_decorates_a_function(copying):
    producer, consumer, copy = copying
    decorated = producer.transaction(consumer)(copy)
    decorated()
    decorated()
    assert producer.metrics()["txn-commit-total"] == 3


@pytest.mark.slow
@pytest.mark.skipif(sys.platform == "win32", reason="needs setitimer")
@pytest.mark.timeout(300, method="thread")
# An interrupt that hits a finalizer is ignored.
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
@pytest.mark.parametrize("style", [in_a_block, with_explicit_calls])
def test_300_random_interrupts(copying, request, style):
    def interrupt(*_):
        fired.append(None)
        raise KeyboardInterrupt

    previous, random, fired = signal.signal(signal.SIGALRM, interrupt), Random(0), []
    request.addfinalizer(lambda: signal.signal(signal.SIGALRM, previous))
    request.addfinalizer(lambda: signal.setitimer(signal.ITIMER_REAL, 0))
    for number in range(300):
        try:
            signal.setitimer(signal.ITIMER_REAL, 10 ** random.uniform(-4, -1.3))
            while len(fired) == number:
                style(*copying)
        except KeyboardInterrupt:
            if number % 2:  # The next interrupt then hits a healthy loop instead of its recovery.
                style(*copying)
