"""Implements the actions of `minikafka groups` that reset, export and delete committed offsets."""

import sys
from argparse import Namespace
from functools import partial

from minikafka.cli.connecting.selection import select_partitions
from minikafka.cli.exits import ToolError, UsageError
from minikafka.cli.notation.partition_files import partitions_document, read_offsets
from minikafka.cli.notation.times import date_ms, time_ms
from minikafka.cli.terminal.output import print_json, print_message, print_table
from minikafka.operations import (
    ResetTarget,
    ShiftBy,
    Survey,
    ToCurrent,
    ToOffset,
    ToOffsets,
    ToTime,
    apply_reset,
    plan_reset,
    resets,
)
from minikafka.operations.errors import NoOffsetsError
from minikafka.operations.group_kinds import SHARE, describe_any_group, stored_offsets
from minikafka.operations.topics import partition_name
from minikafka.text.wording import some_of
from minikafka_client import EARLIEST, LATEST, MAX_TIMESTAMP, TopicPartition


async def reset_offsets(survey: Survey, options: Namespace) -> None:
    """Print the offsets to which a group would be reset, and commit them if `--execute` was given.

    If any selected partition is unavailable, `--execute` commits nothing and raises ToolError.
    """
    target = await _target(survey, options)
    topic_partitions = await select_partitions(survey, options.topics) if options.topics else None
    is_share = options.type == SHARE
    try:
        plan = await plan_reset(
            survey, options.group, target, topic_partitions, is_share_group=is_share
        )
    except NoOffsetsError as error:
        raise ToolError(f"{error} with --topic") from error
    is_executed = options.execute and not survey.gaps
    if is_executed:
        await apply_reset(survey.admin, plan)
    rows = [(*change.topic_partition, change.before, change.after) for change in plan.changes]
    if options.json:
        names = ("topic", "partition", "before", "after")
        table = [dict(zip(names, row, strict=True)) for row in rows]
        print_json({"group": options.group, "executed": is_executed, "offsets": table})
    else:
        print_table(("topic", "partition", "before", "after" if is_executed else "would be"), rows)
    # Only watching for several seconds could show such a consumer, which would delay every script.
    if plan.is_standalone:
        print_message(
            f"minikafka groups: {options.group} has never had a member; if a consumer with "
            "assign() is running, it overwrites a reset, so stop it first"
        )
    if plan.left_out:
        print_message(
            f"minikafka groups: the reset omits {some_of([*map(partition_name, plan.left_out)], 5)}"
            ", where the group has no committed offset; select whole topics with --topic"
        )
    if isinstance(target, ToOffsets):
        for topic_partition, _, after in plan.changes:
            if (asked := target.offsets[topic_partition]) != after:
                print_message(
                    f"minikafka groups: offset {asked} is out of range for "
                    f"{partition_name(topic_partition)}; using {after} instead"
                )
    if options.execute and not is_executed:
        # A partial reset could not be completed by a second run, because `--shift-by` would then
        # shift the other partitions twice.
        raise ToolError(
            "nothing was changed, because some partitions are unavailable; select the available "
            "ones with --topic TOPIC:1,2"
        )


async def _target(survey: Survey, options: Namespace) -> ResetTarget:
    if options.to_earliest or options.to_latest:
        return ToTime(EARLIEST if options.to_earliest else LATEST)
    if options.to_datetime is not None:
        return ToTime(date_ms(options.to_datetime, "--to-datetime"))
    if options.to_timestamp in map(str, (EARLIEST, LATEST, MAX_TIMESTAMP)):
        return ToTime(int(options.to_timestamp))
    if options.to_timestamp is not None:
        return ToTime(time_ms(options.to_timestamp, "--to-timestamp"))
    if options.to_offset is not None:
        return ToOffset(options.to_offset)
    if options.from_file is not None:
        return ToOffsets(read_offsets(options.from_file, options.group))
    if options.to_group is not None:
        return ToOffsets(await _offsets_of(survey, options.to_group))
    return ToCurrent() if options.to_current else ShiftBy(options.shift_by)


async def export_offsets(survey: Survey, options: Namespace) -> None:
    """Print a group's committed offsets in the format of `kafka-consumer-groups --export`.

    This works even when the partitions have no leader.
    """
    offsets = await _offsets_of(survey, options.group)
    if options.topics:
        selected = set(await select_partitions(survey, options.topics))
        offsets = {p: offset for p, offset in offsets.items() if p in selected}
    if not offsets:
        raise ToolError(f"the group {options.group} has no committed offsets")
    if options.json:
        print_json(partitions_document("offset", offsets))
    else:
        sys.stdout.writelines(f"{p.topic},{p.partition},{offsets[p]}\n" for p in offsets)


async def _offsets_of(survey: Survey, name: str) -> dict[TopicPartition, int]:
    group, _ = await survey.request(partial(describe_any_group, survey.admin, name))
    offsets = await survey.request(partial(stored_offsets, survey.admin, group))
    return dict(sorted(offsets.items()))


async def delete_offsets(survey: Survey, options: Namespace) -> None:
    """Delete a group's committed offsets for the given topics or partitions."""
    admin, name = survey.admin, options.group
    topic_partitions = await select_partitions(survey, options.topics)
    group, _ = await survey.request(partial(describe_any_group, admin, name))
    if group.protocol_type == SHARE and any(":" in word for word in options.topics):
        raise UsageError("offsets of a share group can only be deleted for whole topics")
    await resets.delete_offsets(admin, group, topic_partitions)
    if options.json:
        print_json(
            {
                "group": name,
                "deleted": [list(topic_partition) for topic_partition in topic_partitions],
            }
        )
