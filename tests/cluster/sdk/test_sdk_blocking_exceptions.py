"""A deserializer's BaseException reaches the blocking caller, and no record is skipped."""

import pytest
from harness.sdk.blocking_clients import Stage

from minikafka_client.blocking import Service, ShareConsumer, ShareService


class Interrupt(BaseException):
    """Unlike KeyboardInterrupt and SystemExit, asyncio gives this no special treatment."""


@pytest.fixture
def stage(shared_broker):
    return Stage(shared_broker.bootstrap)


def raising_once(kind, trigger):
    errors = [kind("injected")]

    def deserialize(data):
        if data == trigger and errors:
            raise errors.pop()
        return data

    return deserialize


READS = {
    "batches": lambda consumer: next(consumer.batches()),
    "next_batch": lambda consumer: consumer.next_batch(),
    "poll": lambda consumer: consumer.poll(max_records=2),
    "records": lambda consumer: [next(consumer), next(consumer)],
}


@pytest.mark.parametrize("kind", [KeyboardInterrupt, SystemExit, Interrupt])
@pytest.mark.parametrize("method", READS)
def test_a_read_raises_what_interrupts_its_deserializer(stage, method, kind):
    stage.fill(4, 2)
    with stage.member(value_deserializer=raising_once(kind, b"2")) as consumer:
        assert [each.offset for each in READS[method](consumer)] == [0, 1]
        with pytest.raises(kind, match="injected") as raised:
            READS[method](consumer)
        assert raised.value.__context__ is None
        consumer.commit()
        assert stage.committed() == 2
        assert [each.offset for each in READS[method](consumer)] == [2, 3]


@pytest.mark.parametrize("kind", [SystemExit, Interrupt])
@pytest.mark.usefixtures("expected_loop_errors")  # The loop logs a task's SystemExit.
def test_a_share_consumer_raises_what_interrupts_its_deserializer(stage, kind):
    stage.fill(2)
    options = {"start": "earliest", "value_deserializer": raising_once(kind, b"1")}
    with ShareConsumer(stage.bootstrap, stage.topic, group=stage.topic, **options) as consumer:
        records = iter(consumer)
        assert next(records).offset == 0
        with pytest.raises(kind, match="injected"):
            next(records)
        assert next(records).offset == 1


@pytest.mark.parametrize("kind", [SystemExit, Interrupt])
@pytest.mark.usefixtures("expected_loop_errors")  # The loop logs a task's SystemExit.
def test_a_service_raises_what_interrupts_its_deserializer(stage, kind):
    stage.fill(3)
    options = {"start": "earliest", "value_deserializer": raising_once(kind, b"1")}
    with pytest.raises(kind, match="injected"):
        Service(id, stage.bootstrap, stage.topic, group=stage.topic, **options).run()
    assert stage.committed() == 1


@pytest.mark.parametrize("kind", [SystemExit, Interrupt])
@pytest.mark.usefixtures("expected_loop_errors")  # The loop logs a task's SystemExit.
def test_a_share_service_raises_what_interrupts_its_deserializer(stage, kind):
    stage.fill(1)
    options = {"group": stage.topic, "start": "earliest"}
    failing = {"dead_letter_topic": None, "value_deserializer": raising_once(kind, b"0")}
    with pytest.raises(kind, match="injected"):
        ShareService(id, stage.bootstrap, stage.topic, **options, **failing).run()
    with ShareConsumer(stage.bootstrap, stage.topic, **options) as consumer:
        assert [each.offset for each in consumer.next_batch(30_000)] == [0]
