"""Implements `minikafka topics delete-records`, which deletes records before an offset, before a
time, or before the offsets listed in a file.
"""

import re
from argparse import Namespace
from collections.abc import Mapping
from typing import Final

from minikafka.cli.commands.topics.protection import confirm_protected
from minikafka.cli.connecting.selection import select_partitions
from minikafka.cli.exits import ToolError, UsageError
from minikafka.cli.notation.partition_files import read_offsets
from minikafka.cli.notation.times import time_ms
from minikafka.cli.terminal.confirmation import ask_yes_no, confirm, is_interactive
from minikafka.cli.terminal.output import print_rows
from minikafka.operations import Survey, topic_changes
from minikafka.operations.topic_changes import ALL_RECORDS, plan_record_deletion
from minikafka.operations.topics import first_offsets_from, partition_name
from minikafka.text.wording import counted, some_of
from minikafka_client import TopicPartition

_COLUMNS: Final = {"topic": "topic", "partition": "partition", "start offset": "startOffset"}

Offsets = Mapping[TopicPartition, int]


async def delete_records(survey: Survey, options: Namespace) -> None:
    """Delete the requested records from each partition whose leader responds, and print the new log
    start offsets.
    """
    before = await _offsets(survey, options)
    await confirm_protected((topic for topic, _ in before), "Deleting records of", yes=options.yes)
    starts = await topic_changes.delete_records(survey, before)
    print_rows(
        _COLUMNS,
        [(*topic_partition, start) for topic_partition, start in starts.items()],
        as_json=options.json,
    )


async def _offsets(survey: Survey, options: Namespace) -> Offsets:
    """Return, for each partition, the offset before which records are to be deleted. Ask the user
    for confirmation first if that is required.
    """
    if options.from_file is not None:
        if (options.topic, options.partition, options.before) != (None, None, None):
            raise UsageError("--from-file cannot be combined with TOPIC, --partition or --before")
        return await _confirmed(survey, read_offsets(options.from_file), yes=options.yes)
    if options.topic is None:
        raise UsageError("specify a TOPIC or --from-file")
    suffix = "" if options.partition is None else f":{options.partition}"
    topic_partitions = await select_partitions(survey, [options.topic + suffix])
    if options.before is None:
        everything = dict.fromkeys(topic_partitions, ALL_RECORDS)
        if not options.yes and is_interactive() and not await _may_empty(survey, everything):
            raise ToolError("nothing was deleted")
        return everything
    if re.fullmatch(r"[-+]?\d+", options.before):
        return dict.fromkeys(topic_partitions, int(options.before))
    before_ms = time_ms(options.before.removeprefix("@"), "--before")
    found = await first_offsets_from(survey, topic_partitions, before_ms)
    return await _confirmed(survey, found, yes=options.yes)


async def _confirmed(survey: Survey, before: Offsets, *, yes: bool) -> Offsets:
    """Print how many records would be deleted, and ask for confirmation on a terminal unless `yes`
    is true. Nothing is printed or asked if no record would be deleted.

    Return the entries of `before` for the partitions whose records could be counted.
    """
    counts = await plan_record_deletion(survey, before)
    if losing := [
        f"{partition_name(topic_partition)} ({n:,})" for topic_partition, n in counts.items() if n
    ]:
        total = counted(sum(counts.values()), "record")
        await confirm(f"This deletes about {total}: {some_of(losing)}.", yes=yes)
    return {topic_partition: before[topic_partition] for topic_partition in counts}


async def _may_empty(survey: Survey, everything: Offsets) -> bool:
    count = sum((await plan_record_deletion(survey, everything)).values())
    (topic, partition), *others = everything
    which = f"{len(everything)} partitions" if others else f"partition {partition}"
    return await ask_yes_no(
        f"This deletes about {counted(count, 'record')}, which is every record in {which} of "
        f"{topic}. Continue?"
    )
