"""`minikafka transactions`: what producers have open, and ending what hangs (KIP-664).

A transaction hangs in a partition when it is open there and its coordinator knows nothing of it: it
blocks readers with `read_committed` for ever, and keeps the log from being compacted.
"""

from __future__ import annotations

from argparse import Namespace
from typing import Any, Final

from minikafka.cli.connecting.administration import Action, places_named, run_admin
from minikafka.cli.exits import OK, ToolError
from minikafka.cli.terminal.output import joined, print_json, print_table
from minikafka.protocol.errors import ErrorCode
from minikafka.runtime.clock import WallClock
from minikafka_client import (
    Admin,
    BrokerError,
    ProducerDescription,
    TopicPartition,
    TransactionDescription,
)


def run(options: Namespace) -> int:
    """Run the action."""
    return run_admin(options, _ACTIONS)


async def _list(admin: Admin, options: Namespace) -> int:
    found = await admin.list_transactions(
        states=options.states,
        running_longer_than_ms=options.longer_than,
        id_pattern=options.id_pattern,
    )
    if options.json:
        names = ("transactionalId", "coordinator", "producerId", "state")
        print_json([dict(zip(names, each, strict=True)) for each in found])
    else:
        print_table(("transactional id", "coordinator", "producer id", "state"), found)
    return OK


async def _describe(admin: Admin, options: Namespace) -> int:
    found = [await admin.describe_transaction(each) for each in options.ids]
    now_ms = WallClock().now_ms()
    if options.json:
        print_json([_as_json(each, now_ms) for each in found])
        return OK
    print_table(
        (
            *("transactional id", "coordinator", "producer id", "epoch", "state", "timeout ms"),
            *("open for ms", "partitions"),
        ),
        [
            (
                *(each.transactional_id, each.coordinator_id, each.producer_id),
                *(each.producer_epoch, each.state, each.timeout_ms, _duration_ms(each, now_ms)),
                _shown(each.partitions),
            )
            for each in found
        ],
    )
    return OK


def _duration_ms(transaction: TransactionDescription, now_ms: int) -> int | None:
    """None without a transaction."""
    started_ms = transaction.start_time_ms
    return max(0, now_ms - started_ms) if transaction.partitions and started_ms >= 0 else None


def _as_json(transaction: TransactionDescription, now_ms: int) -> dict[str, Any]:
    return {
        "transactionalId": transaction.transactional_id,
        "coordinator": transaction.coordinator_id,
        "state": transaction.state,
        "producerId": transaction.producer_id,
        "producerEpoch": transaction.producer_epoch,
        "timeoutMs": transaction.timeout_ms,
        "openForMs": _duration_ms(transaction, now_ms),
        "partitions": [list(place) for place in transaction.partitions],
    }


def _shown(places: list[TopicPartition]) -> str | None:
    topics: dict[str, list[int]] = {}
    for topic, partition in sorted(places):
        topics.setdefault(topic, []).append(partition)
    return " ".join(f"{topic}:{joined(numbers)}" for topic, numbers in topics.items()) or None


# --- those that hang


async def _find_hanging(admin: Admin, options: Namespace) -> int:
    topics = options.topics or await admin.list_topics(internal=True)
    now_ms = WallClock().now_ms()
    suspects = [
        (place, producer)
        for place in await places_named(admin, topics)
        for producer in await admin.describe_producers(place)
        if producer.transaction_start_offset >= 0
        and now_ms - producer.last_timestamp_ms > options.longer_than
    ]
    known = await _known_partitions(admin, {each.producer_id for _, each in suspects})
    rows = [
        (
            *place,
            *(producer.producer_id, producer.epoch, producer.transaction_start_offset),
            now_ms - producer.last_timestamp_ms,
        )
        for place, producer in suspects
        if place not in known.get(producer.producer_id, ())
    ]
    if options.json:
        names = ("topic", "partition", "producerId", "producerEpoch", "startOffset", "silentForMs")
        print_json([dict(zip(names, row, strict=True)) for row in rows])
        return OK
    titles = ("topic", "partition", "producer id", "epoch", "start offset", "silent for ms")
    print_table(titles, rows)
    return OK


async def _known_partitions(
    admin: Admin, producer_ids: set[int]
) -> dict[int, list[TopicPartition]]:
    """What coordinators will end, by producer id."""
    known: dict[int, list[TopicPartition]] = {}
    if producer_ids:
        for listed in await admin.list_transactions(producer_ids=sorted(producer_ids)):
            try:
                found = await admin.describe_transaction(listed.transactional_id)
            except BrokerError as error:
                if error.code != ErrorCode.TRANSACTIONAL_ID_NOT_FOUND:
                    raise
            else:
                known.setdefault(found.producer_id, []).extend(found.partitions)
    return known


async def _abort(admin: Admin, options: Namespace) -> int:
    place, offset = TopicPartition(options.topic, options.partition), options.start_offset
    producer = await _producer_at(admin, place, offset)
    await admin.abort_transaction(
        place,
        producer_id=producer.producer_id,
        producer_epoch=producer.epoch,
        coordinator_epoch=max(0, producer.coordinator_epoch),
    )
    if options.json:
        print_json({"topic": place.topic, "partition": place.partition, "startOffset": offset})
    return OK


async def _producer_at(admin: Admin, place: TopicPartition, offset: int) -> ProducerDescription:
    for producer in await admin.describe_producers(place):
        if producer.transaction_start_offset == offset:
            return producer
    raise ToolError(f"{place.topic}-{place.partition} has no open transaction from {offset} on")


_ACTIONS: Final[dict[str, Action]] = {
    "list": _list,
    "describe": _describe,
    "find-hanging": _find_hanging,
    "abort": _abort,
}
