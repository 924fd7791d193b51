"""Prints, starts and monitors partition reassignments for the command line."""

from __future__ import annotations

import sys
from collections.abc import Collection, Iterable
from typing import Any

from minikafka.cli.notation.partition_files import partitions_document
from minikafka.cli.terminal.output import joined, print_message, print_table
from minikafka.cli.terminal.progress import size_text
from minikafka.operations import Survey
from minikafka.operations.reassignments import Move, await_moves, move_progress
from minikafka.operations.throttles import remove_throttles
from minikafka.wording import counted
from minikafka_client import TopicPartition


def plan_json(moves: Collection[Move]) -> dict[str, Any]:
    """Return a reassignment plan in the JSON format of kafka-reassign-partitions.

    Each partition has an additional `before` field, which Kafka's tool ignores.
    """
    document = partitions_document("replicas", {move.topic_partition: move.after for move in moves})
    for entry, move in zip(document["partitions"], moves, strict=True):
        entry["before"] = move.before
    return document


def print_plan(moves: Collection[Move]) -> None:
    print_table(
        ("topic", "partition", "before", "after", "new replicas"),
        [
            (*m.topic_partition, joined(m.before), joined(m.after), joined(m.adding) or None)
            for m in moves
        ],
    )


async def plan_summary(survey: Survey, moves: Collection[Move]) -> str:
    """Summarize a partition reassignment plan, as in "3 partitions: 2 replicas to copy (1.5 MiB), 2
    to delete".
    """
    copied = sum(len(move.adding) for move in moves)
    deleted = copied + sum(len(move.before) - len(move.after) for move in moves)
    lookup = survey.for_optional_data()
    size_bytes = sum(each.total_bytes for each in await move_progress(lookup, moves))
    size = "size unknown" if lookup.gaps and copied and not size_bytes else size_text(size_bytes)
    return (
        f"{counted(len(moves), 'partition')}: {counted(copied, 'replica')} to copy "
        f"({size}), {deleted:,} to delete"
    )


async def finish(
    survey: Survey,
    moves: Collection[Move],
    topic_partitions: Iterable[TopicPartition],
    throttle: int | None,
) -> None:
    """Wait for the reassignments to finish, then remove the throttle from the given partitions.

    This also removes a throttle that an earlier run of the command left behind.
    """
    if moves:
        await watch(survey, moves)
    # A user who set no throttle may lack permission to read configs, so failures are ignored.
    if throttle is None:
        await unthrottle(survey.for_optional_data(), topic_partitions)
    else:
        await unthrottle(survey, topic_partitions, moves)


async def unthrottle(
    survey: Survey,
    topic_partitions: Iterable[TopicPartition] | None = None,
    throttled: Collection[Move] = (),
) -> None:
    """Remove replication throttles, and print a note about each throttle that remains."""
    for line in await remove_throttles(
        survey, None if topic_partitions is None else set(topic_partitions), throttled
    ):
        print_message(line)


async def watch(survey: Survey, moves: Collection[Move]) -> list[Move]:
    """Wait for partition reassignments to finish, and show their progress if stderr is a terminal.

    Return the reassignments that cannot finish because a broker is down.
    """
    is_shown = sys.stderr.isatty()

    async def show(left: list[Move]) -> None:
        if is_shown:
            progress = await move_progress(survey.for_optional_data(), left) if left else []
            missing = sum(each.total_bytes - each.copied_bytes for each in progress)
            done = f"{len(moves) - len(left):,} of {counted(len(moves), 'partition')} moved"
            sys.stderr.write(f"\r{done}, {size_text(missing)} remaining\x1b[K")
            sys.stderr.flush()

    left = list(moves)
    try:
        left = await await_moves(survey, [move.topic_partition for move in moves], show)
    finally:
        if is_shown:
            sys.stderr.write("\n")
        if left:
            print_message(
                "The reassignments are still running. Run `minikafka partitions moves --wait` to "
                "wait for them and remove their throttle, or `minikafka partitions cancel` to "
                "cancel them."
            )
    return left
