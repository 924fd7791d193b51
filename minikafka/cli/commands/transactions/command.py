"""Implements `minikafka transactions`, which lists transactions and aborts hanging ones
(KIP-664).
"""

from argparse import Namespace
from typing import Any, Final

from minikafka.cli.connecting.administration import SurveyAction, run_survey
from minikafka.cli.connecting.selection import select_partitions
from minikafka.cli.terminal.output import by_topic_text, print_json, print_message, print_table
from minikafka.operations import Survey
from minikafka.operations.listings import HIDDEN_TOPICS, hides_topics
from minikafka.operations.transactions import (
    abort_at,
    describe_transactions,
    find_hanging,
    list_transactions,
)
from minikafka.runtime.clock import WallClock
from minikafka_client import TopicPartition, TransactionDescription


def run(options: Namespace) -> int:
    return run_survey(options, _ACTIONS)


async def _list(survey: Survey, options: Namespace) -> None:
    found = await list_transactions(
        survey,
        states=options.states,
        running_longer_than_ms=options.longer_than,
        id_pattern=options.id_pattern,
    )
    if options.json:
        names = ("transactionalId", "coordinator", "producerId", "state")
        print_json([dict(zip(names, each, strict=True)) for each in found])
    else:
        print_table(("transactional id", "coordinator", "producer id", "state"), found)


async def _describe(survey: Survey, options: Namespace) -> None:
    found = await describe_transactions(survey, options.ids)
    now_ms = WallClock().now_ms()
    if options.json:
        print_json([_as_json(each, now_ms) for each in found])
        return
    print_table(
        (
            *("transactional id", "coordinator", "producer id", "epoch", "state", "timeout ms"),
            *("open for ms", "partitions"),
        ),
        [
            (
                *(each.transactional_id, each.coordinator_id, each.producer_id),
                *(each.producer_epoch, each.state, each.timeout_ms, _duration_ms(each, now_ms)),
                by_topic_text(each.partitions),
            )
            for each in found
        ],
    )


def _duration_ms(transaction: TransactionDescription, now_ms: int) -> int | None:
    """Return how long the transaction has been open, or None if no transaction is open."""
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
        "partitions": [list(topic_partition) for topic_partition in transaction.partitions],
    }


# --- hanging transactions


async def _find_hanging(survey: Survey, options: Namespace) -> None:
    topics = options.topics or await survey.admin.list_topics(internal=True)
    now_ms = WallClock().now_ms()
    topic_partitions = await select_partitions(survey, topics)
    rows = [
        (
            *topic_partition,
            *(producer.producer_id, producer.epoch, producer.transaction_start_offset),
            now_ms - producer.last_timestamp_ms,
        )
        for topic_partition, producer in await find_hanging(
            survey, topic_partitions, now_ms - options.longer_than, print_message
        )
    ]
    if not options.topics and await hides_topics(survey):
        print_message(f"Only a part of the cluster may have been checked: {HIDDEN_TOPICS}.")
    if options.json:
        names = ("topic", "partition", "producerId", "producerEpoch", "startOffset", "silentForMs")
        print_json([dict(zip(names, row, strict=True)) for row in rows])
        return
    titles = ("topic", "partition", "producer id", "epoch", "start offset", "idle for ms")
    print_table(titles, rows)


async def _abort(survey: Survey, options: Namespace) -> None:
    topic_partition, offset = TopicPartition(options.topic, options.partition), options.start_offset
    await abort_at(survey, topic_partition, offset, None if options.if_hanging else print_message)
    if options.json:
        print_json(
            {
                "topic": topic_partition.topic,
                "partition": topic_partition.partition,
                "startOffset": offset,
            }
        )


_ACTIONS: Final[dict[str, SurveyAction]] = {
    "list": _list,
    "describe": _describe,
    "find-hanging": _find_hanging,
    "abort": _abort,
}
