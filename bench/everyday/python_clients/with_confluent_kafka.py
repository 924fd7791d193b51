"""Implements the producers and consumers of a benchmark round with confluent-kafka."""

import sys
import time
from collections.abc import Iterable
from typing import cast

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition

from bench.everyday.python_clients.plan import (
    COMMIT_INTERVAL_MS,
    HEARTBEAT_INTERVAL_MS,
    TIMEOUT_S,
    Plan,
    Reader,
    Record,
)


def exit_on_error(error: KafkaError | None, _message: Message) -> None:
    if error is not None:
        sys.exit(f"a record could not be delivered: {error}")


def produce(plan: Plan, records: Iterable[Record]) -> None:
    """Send each record when it is due, and return once all are acknowledged."""
    settings = {
        "bootstrap.servers": plan.bootstrap,
        "enable.idempotence": True,
        "compression.type": "lz4" if plan.lz4 else "none",
        "on_delivery": exit_on_error,
        "delivery.report.only.error": True,
    }
    producers = [Producer(settings) for _ in range(plan.producers)]
    for producer in producers:
        # librdkafka can take a second to look up a topic that it first sees while it connects.
        producer.list_topics(timeout=TIMEOUT_S)
    for record in records:
        if (pause_s := record.due_s - time.monotonic()) > 0:
            time.sleep(pause_s)
        producer = producers[record.producer]
        producer.produce(record.topic, record.value, record.key, headers=record.headers())
    if sum(producer.flush(TIMEOUT_S) for producer in producers):
        sys.exit(f"timed out after {TIMEOUT_S} s waiting for the last acknowledgements")


def consume(plan: Plan, reader: Reader) -> None:
    """Run one consumer until the round is over."""

    def start_at_this_round(consumer: Consumer, partitions: list[TopicPartition]) -> None:
        for each in partitions:
            each.offset = plan.end_offsets[each.topic][each.partition]
        consumer.assign(partitions)
        reader.owns(len(partitions))

    consumer = Consumer(
        {
            "bootstrap.servers": plan.bootstrap,
            "group.id": plan.group_of(reader.index),
            "heartbeat.interval.ms": HEARTBEAT_INTERVAL_MS,
            "auto.commit.interval.ms": COMMIT_INTERVAL_MS,
            "fetch.min.bytes": plan.fetch_min_bytes,
        }
    )
    consumer.subscribe(list(plan.end_offsets), on_assign=start_at_this_round)
    while not reader.should_stop:
        message = consumer.poll(0.25)
        if message is None or reader.should_stop:
            continue
        if message.error() is not None:
            # The client retries. If records are lost, the counts show that.
            print(f"fetching failed: {message.error()}", file=sys.stderr)
        else:
            ((_, stamp),) = cast("list[tuple[str, bytes]]", message.headers())
            reader.read(stamp)
    consumer.close()
