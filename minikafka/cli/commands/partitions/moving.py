"""Prints, starts and monitors partition reassignments for the command line."""

import sys
from collections.abc import Collection, Iterable
from typing import Any, Final

from minikafka.cli.notation.partition_files import partitions_document
from minikafka.cli.terminal.output import joined, print_message, print_table
from minikafka.operations import Survey
from minikafka.operations.reassignments import Move, Replicas, await_moves, move_progress
from minikafka.operations.rounds import PlanRun
from minikafka.operations.throttles import remove_throttles, replaced_rates
from minikafka.text.wording import counted, size_text
from minikafka_client import TopicPartition

_STILL_RUNNING: Final = (
    "The reassignments are still running. Run `minikafka partitions moves --wait` to wait for them "
    "and remove their throttle, or `minikafka partitions cancel` to cancel them."
)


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


async def execute(
    survey: Survey,
    now: Replicas,
    moves: Collection[Move],
    selected: Collection[TopicPartition],
    throttle: int | None,
) -> None:
    """Run a plan in rounds, show its progress, and remove the selected partitions' throttles.

    Without a terminal, print one line for each round of a plan that has several.
    """
    await print_replaced_rates(survey, moves, throttle)
    run, announced = PlanRun(survey, now, moves, throttle, print_message), set[int]()

    async def show() -> None:
        done = f"{run.moved_count:,} of {counted(len(moves), 'partition')} moved"
        stage = f"round {run.round_number} of {len(run.rounds)}"
        if sys.stderr.isatty():
            await _show(survey, done, run.running, f" in {stage}" if len(run.rounds) > 1 else "")
        elif len(run.rounds) > 1 and run.round_number not in announced:
            announced.add(run.round_number)
            print_message(f"{done} in {stage}.")

    try:
        await run.run(selected, show)
    finally:
        if sys.stderr.isatty() and run.round_number:
            sys.stderr.write("\n")
        if run.running:
            print_message(_STILL_RUNNING)
        if run.waiting_count and run.waiting_count < len(moves):
            print_message(
                f"{counted(run.waiting_count, 'reassignment')} did not start. Repeat the command "
                "to continue."
            )


async def print_replaced_rates(
    survey: Survey, moves: Collection[Move], throttle: int | None
) -> None:
    if throttle is not None:
        for line in await replaced_rates(survey, moves, throttle):
            print_message(line)


async def unthrottle(
    survey: Survey, topic_partitions: Iterable[TopicPartition] | None = None
) -> None:
    """Remove replication throttles, and print a note about each throttle that remains."""
    selected = None if topic_partitions is None else set(topic_partitions)
    for line in await remove_throttles(survey, selected):
        print_message(line)


async def watch(survey: Survey, moves: Collection[Move]) -> list[Move]:
    """Wait for partition reassignments to finish, and show their progress if stderr is a terminal.

    Return the reassignments that cannot finish because a broker is down.
    """

    async def show(left: list[Move]) -> None:
        if sys.stderr.isatty():
            done = f"{len(moves) - len(left):,} of {counted(len(moves), 'partition')} moved"
            await _show(survey, done, left)

    left = list(moves)
    try:
        left = await await_moves(survey, [move.topic_partition for move in moves], show)
    finally:
        if sys.stderr.isatty():
            sys.stderr.write("\n")
        if left:
            print_message(_STILL_RUNNING)
    return left


async def _show(survey: Survey, done: str, left: Collection[Move], stage: str = "") -> None:
    progress = await move_progress(survey.for_optional_data(), left) if left else []
    missing = sum(each.total_bytes - each.copied_bytes for each in progress)
    sys.stderr.write(f"\r{done}, {size_text(missing)} remaining{stage}\x1b[K")
    sys.stderr.flush()
