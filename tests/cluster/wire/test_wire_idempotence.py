"""Tests idempotent producers (KIP-98) on a real socket: sequences, duplicates and epochs.

Every test here also passes against Apache Kafka (MINIKAFKA_INTEROP_TARGET=kafka).
"""

import uuid
from collections.abc import Callable
from typing import Any

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.peer import NOW_MS, Peer, Topic, batch_of

from minikafka.protocol.errors import ErrorCode

MAX_SEQUENCE = 2**31 - 1


class Producer:
    """Produces to one partition with a fixed producer id."""

    def __init__(self, topic: Topic, producer_id: int = 4000, epoch: int = 0) -> None:
        self.topic = topic
        self.producer_id = producer_id
        self.epoch = epoch

    def send(self, sequence: int, count: int = 1, *, epoch: int | None = None, **how: Any) -> Any:
        """Produce `count` records, and return the error code, base offset and log append time."""
        batch = batch_of(
            *[b"%d" % n for n in range(count)],
            producer_id=self.producer_id,
            producer_epoch=self.epoch if epoch is None else epoch,
            base_sequence=sequence,
        )
        answer = self.topic.produce(batch, **how)
        return answer.error_code, answer.base_offset, answer.log_append_time_ms


@pytest.fixture
def topic(make_topic: Callable[..., Topic]) -> Topic:
    return make_topic()


@pytest.fixture
def producer(topic: Topic) -> Producer:
    return Producer(topic)


def end_offset(topic: Topic) -> int:
    return topic.peer.end_offset(topic.name)


@pytest.mark.parametrize("version", [3, 12, 13])
@pytest.mark.parametrize("acks", [1, -1])
def test_a_duplicate_is_answered_with_the_old_offset_and_time(
    producer: Producer, version: int, acks: int
) -> None:
    how = {"version": version, "acks": acks}
    producer.topic.produce(batch_of(b"before"))
    assert producer.send(0, 3, **how) == (ErrorCode.NONE, 1, -1)
    assert producer.send(3, 2, **how) == (ErrorCode.NONE, 4, -1)
    # On a CreateTime topic, only a duplicate gets an append time, which is that of the original.
    assert producer.send(0, 3, **how) == (ErrorCode.NONE, 1, NOW_MS)
    assert producer.send(3, 2, **how) == (ErrorCode.NONE, 4, NOW_MS)
    assert end_offset(producer.topic) == 6


def test_duplicate_with_acks_0_is_dropped_silently(producer: Producer) -> None:
    producer.send(0)
    batch = batch_of(b"x", producer_id=4000, producer_epoch=0, base_sequence=0)
    request = producer.topic.produce_request({0: batch}, acks=0)
    producer.topic.peer.send(request, 12, unanswered=True)
    assert producer.send(1) == (ErrorCode.NONE, 1, -1)


def test_the_window_holds_five_batches(producer: Producer) -> None:
    for sequence in range(7):
        assert producer.send(sequence) == (ErrorCode.NONE, sequence, -1)
    assert producer.send(1)[0] == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    for sequence in range(2, 7):
        assert producer.send(sequence) == (ErrorCode.NONE, sequence, NOW_MS)
    assert producer.send(7) == (ErrorCode.NONE, 7, -1)
    assert producer.send(2)[0] == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


def test_a_gap_and_an_overlap_are_out_of_order(producer: Producer) -> None:
    producer.send(0, 3)
    for sequence, count in ((4, 1), (0, 2), (1, 2), (2, 2), (0, 4), (5, 1)):
        assert producer.send(sequence, count)[:2] == (ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, -1)
    assert end_offset(producer.topic) == 3
    assert producer.send(3) == (ErrorCode.NONE, 3, -1)


def test_new_epoch_starts_at_sequence_0_and_fences_the_old_one(producer: Producer) -> None:
    producer.send(0, 2)
    assert producer.send(2, epoch=1)[0] == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert producer.send(0, epoch=1) == (ErrorCode.NONE, 2, -1)
    assert producer.send(0, 2, epoch=0)[0] == ErrorCode.INVALID_PRODUCER_EPOCH
    assert producer.send(2, epoch=0)[0] == ErrorCode.INVALID_PRODUCER_EPOCH
    assert producer.send(0, epoch=1) == (ErrorCode.NONE, 2, NOW_MS)
    assert producer.send(1, epoch=1) == (ErrorCode.NONE, 3, -1)
    assert producer.send(0, epoch=7) == (ErrorCode.NONE, 4, -1)
    assert producer.send(2, epoch=1)[0] == ErrorCode.INVALID_PRODUCER_EPOCH


def test_sequences_wrap_to_0(producer: Producer) -> None:
    assert producer.send(MAX_SEQUENCE - 1, 3) == (ErrorCode.NONE, 0, -1)
    assert producer.send(2)[0] == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert producer.send(1) == (ErrorCode.NONE, 3, -1)
    assert producer.send(MAX_SEQUENCE - 1, 3) == (ErrorCode.NONE, 0, NOW_MS)


def test_after_the_largest_sequence_comes_0(producer: Producer) -> None:
    assert producer.send(MAX_SEQUENCE) == (ErrorCode.NONE, 0, -1)
    assert producer.send(0) == (ErrorCode.NONE, 1, -1)


def test_an_unknown_producer_may_start_anywhere(topic: Topic) -> None:
    assert Producer(topic, 1, epoch=3).send(5) == (ErrorCode.NONE, 0, -1)
    assert Producer(topic, 1, epoch=3).send(5) == (ErrorCode.NONE, 0, NOW_MS)
    assert Producer(topic, 1, epoch=3).send(7)[0] == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert Producer(topic, 1, epoch=2).send(0)[0] == ErrorCode.INVALID_PRODUCER_EPOCH


def test_sequences_are_tracked_per_producer_and_partition(topic: Topic) -> None:
    other_topic = Topic.create(topic.peer, f"idempotence-{uuid.uuid4()}")
    one, two, elsewhere = Producer(topic, 1), Producer(topic, 2), Producer(other_topic, 1)
    for producer in (one, two, elsewhere):
        assert producer.send(0)[0] == ErrorCode.NONE
    assert one.send(1)[:2] == (ErrorCode.NONE, 2)
    assert two.send(2)[0] == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert elsewhere.send(1)[:2] == (ErrorCode.NONE, 1)


@pytest.mark.parametrize("producer_id", [-2, 0, 2**63 - 1])
def test_odd_producer_ids_are_accepted(topic: Topic, producer_id: int) -> None:
    assert Producer(topic, producer_id).send(0)[0] == ErrorCode.NONE
    assert Producer(topic, producer_id).send(1)[0] == ErrorCode.NONE


def test_a_producer_id_with_epoch_minus_1_is_accepted(topic: Topic) -> None:
    assert Producer(topic, 8, epoch=-1).send(0) == (ErrorCode.NONE, 0, -1)


def test_duplicate_in_one_partition_does_not_affect_another(topic: Topic) -> None:
    two = Topic.create(topic.peer, f"idempotence-{uuid.uuid4()}", 2)
    batch = batch_of(b"x", producer_id=1, producer_epoch=0, base_sequence=0)
    two.peer.call(two.produce_request({0: batch}), 12)
    (answered,) = two.peer.call(two.produce_request({0: batch, 1: batch}), 12).responses
    answers = {p.index: (p.base_offset, p.log_append_time_ms) for p in answered.partition_responses}
    assert answers == {0: (0, NOW_MS), 1: (0, -1)}


@pytest.mark.parametrize("ending", ["stop", "kill"])
def test_producer_state_survives_a_restart(own_broker: RunningBroker, ending: str) -> None:
    """After a restart, the last batch is still a duplicate and the next sequence is accepted."""
    with Peer(own_broker.host, own_broker.port) as peer:
        topic = Topic.create(peer, "kept")
        producer = Producer(topic)
        for sequence in range(3):
            producer.send(sequence, epoch=2)
    if ending == "stop":
        own_broker.stop()
    else:
        own_broker.kill()
    own_broker.start()
    with Peer(own_broker.host, own_broker.port) as peer:
        topic.peer = peer
        assert end_offset(topic) == 3  # This waits until the broker leads the partition.
        assert producer.send(2, epoch=2) == (ErrorCode.NONE, 2, NOW_MS)
        # A snapshot holds only the last batch. minikafka may also know this one from the log, but
        # Kafka does not.
        assert producer.send(1, epoch=2) in (
            (ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, -1, -1),
            (ErrorCode.NONE, 1, NOW_MS),
        )
        assert producer.send(3, epoch=1)[0] == ErrorCode.INVALID_PRODUCER_EPOCH
        assert producer.send(3, epoch=2) == (ErrorCode.NONE, 3, -1)
