"""The actions `--reset-offsets` and `--delete-offsets` of `kafka-consumer-groups`."""

import re
import sys
from functools import partial
from typing import Final

from minikafka.cli.exits import UsageError
from minikafka.cli.notation.partition_files import read_offsets_by_group
from minikafka.cli.notation.times import date_ms
from minikafka.operations import (
    OperationError,
    ResetPlan,
    ResetTarget,
    ShiftBy,
    Survey,
    ToCurrent,
    ToOffset,
    ToOffsets,
    ToTime,
    apply_reset,
    plan_reset,
)
from minikafka.operations.changes import apply_steps
from minikafka.operations.errors import NoOffsetsError
from minikafka.operations.group_kinds import find_group
from minikafka.runtime.clock import WallClock
from minikafka.scripts.admin import ScriptAdmin
from minikafka.scripts.consumer_groups.selection import selected_groups, selected_partitions
from minikafka.scripts.consumer_groups.tables import print_table
from minikafka.scripts.java import exception_text, message_of
from minikafka.scripts.options import Options
from minikafka_client import EARLIEST, LATEST, BrokerError, ClientError, ErrorCode, TopicPartition

RESET_OPTIONS: Final = {
    "to-earliest": "reset to the start of the log",
    "to-latest": "reset to the end of the log",
    "to-current": "keep the committed offsets",
    "to-offset OFFSET": "reset to an offset",
    "shift-by COUNT": "move the offsets forward, or back if COUNT is negative",
    "to-datetime TIME": "reset to a time such as 2026-01-31T12:00:00.000, by default in UTC",
    "by-duration PnDTnHnMnS": "reset to the offsets from this long ago",
    "from-file FILE": "reset to the offsets in a CSV file",
}
_TIMEOUT_S: Final = 30.0
_LONGEST_UNQUOTED: Final = 24
_DURATION: Final = re.compile(
    r"P(?=.)(?:(\d{1,9})D)?(?:T(?=.)(?:(\d{1,9})H)?(?:(\d{1,9})M)?(?:(\d{1,12}(?:\.\d+)?)S)?)?",
    re.IGNORECASE,
)
_PARTITION_ERRORS: Final = (
    ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC,
    ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
)


async def reset_offsets(admin: ScriptAdmin, options: Options) -> None:
    scenario = options.action(key.split()[0] for key in RESET_OPTIONS)
    if not any(name in options for name in ("topic", "all-topics", "from-file")):
        raise UsageError("One of the reset scopes should be defined: --all-topics, --topic.")
    if "execute" not in options and "dry-run" not in options:
        print(
            "WARN: No action will be performed as the --execute option is missing.", file=sys.stderr
        )
    groups = await selected_groups(admin, options)
    targets = _targets(options, scenario, groups)
    plans = [await _plan(admin, options, group, targets.get(group)) for group in groups]
    if "execute" in options:
        steps = {plan.group_id: partial(_commit, admin, plan) for plan in plans if plan.changes}
        await apply_steps(steps, "these groups were reset")
    rows = [(p.group_id, *each.topic_partition, each.after) for p in plans for each in p.changes]
    titles = ("GROUP", "TOPIC", "PARTITION", "NEW-OFFSET")
    if "export" in options:
        first_column = 1 if len(options.values("group")) == 1 else 0
        for row in rows:
            print(",".join(map(_csv_cell, row[first_column:])))
    if groups and "export" not in options:
        print_table(titles, [dict(zip(titles, row, strict=True)) for row in rows])
    else:
        print()


async def _commit(admin: ScriptAdmin, plan: ResetPlan) -> None:
    try:
        await apply_reset(admin, plan)
    except OperationError as error:  # A member has joined in the meantime.
        raise BrokerError(ErrorCode.UNKNOWN_MEMBER_ID, plan.group_id, str(error)) from error


def _csv_cell(value: str | int) -> str:
    """Format a value as a CSV cell. Like the CSV library that Kafka uses, this quotes a string that
    is long or that contains a comma or any character with a lower ASCII code.
    """
    if isinstance(value, str) and (len(value) > _LONGEST_UNQUOTED or min(value, default="") <= ","):
        return '"' + value.replace('"', '""') + '"'
    return str(value)


async def _plan(
    admin: ScriptAdmin, options: Options, group: str, target: ResetTarget | None
) -> ResetPlan:
    """Compute the new offsets for `--reset-offsets` without committing them. If any selected
    partition does not exist or has no leader, raise an error instead of returning a partial plan.
    """
    found = await find_group(admin, group)
    if found is not None and found.state != "Empty":
        print(
            f"\nError: Assignments can only be reset if the group '{group}' is inactive, but the "
            f"current state is {found.state}."
        )
        return ResetPlan(group, [])
    if target is None:
        print(f"\nError: No reset plan for group {group} found")
        return ResetPlan(group, [])
    partitions = None
    if "topic" in options and "all-topics" not in options and "from-file" not in options:
        words = options.values("topic")
        partitions = sorted({p for word in words for p in await selected_partitions(admin, word)})
    survey = Survey(admin, _TIMEOUT_S)
    try:
        plan = await plan_reset(survey, group, target, partitions)
    except NoOffsetsError:
        return ResetPlan(group, [])
    except OperationError as error:
        raise UsageError(str(error)) from error
    if survey.gaps:
        raise BrokerError(ErrorCode.LEADER_NOT_AVAILABLE, group, "; ".join(map(str, survey.gaps)))
    return plan


def _targets(options: Options, scenario: str, groups: list[str]) -> dict[str, ResetTarget]:
    if scenario != "from-file":
        return dict.fromkeys(groups, _target(options, scenario))
    offsets = read_offsets_by_group(options.require(scenario))
    # As in Kafka, lines without a group apply only if exactly one --group is given.
    if None in offsets and len(options.values("group")) == 1:
        offsets.setdefault(groups[0], {}).update(offsets[None])
    return {group: ToOffsets(offsets[group]) for group in groups if group in offsets}


def _target(options: Options, scenario: str) -> ResetTarget:
    match scenario:
        case "to-earliest" | "to-latest":
            return ToTime(EARLIEST if scenario == "to-earliest" else LATEST)
        case "to-offset":
            return ToOffset(options.integer(scenario))
        case "shift-by":
            return ShiftBy(options.integer(scenario))
        case "to-datetime":
            return ToTime(date_ms(options.require(scenario), "--to-datetime"))
        case "by-duration":
            return ToTime(max(0, WallClock().now_ms() - duration_ms(options.require(scenario))))
        case _:
            return ToCurrent()


def duration_ms(text: str) -> int:
    """Convert an ISO 8601 duration such as `P1DT2H30M` to milliseconds. Raises UsageError if the
    text is invalid.
    """
    parts = _DURATION.fullmatch(text)
    if parts is None:
        raise UsageError(f"--by-duration: {text!r} is not a duration such as PT1H30M")
    days, hours, minutes, seconds = (float(each or 0) for each in parts.groups())
    return round((((days * 24 + hours) * 60 + minutes) * 60 + seconds) * 1000)


async def delete_offsets(admin: ScriptAdmin, options: Options) -> None:
    group = options.require("group")
    results: dict[TopicPartition, ClientError | None] = {}
    planned = []
    for word in options.values("topic"):
        partitions = [TopicPartition(word, -1)]  # This stands for a topic that does not exist.
        try:
            partitions = await selected_partitions(admin, word)
            # The SDK would retry a missing partition until the time limit.
            existing = (await admin.describe_topic(word.partition(":")[0])).partitions
            missing = [each for each in partitions if each.partition not in existing]
            results |= dict.fromkeys(missing, BrokerError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
            planned.append([each for each in partitions if each.partition in existing])
        except BrokerError as error:
            results |= dict.fromkeys(partitions, error)
    for partitions in planned:
        try:
            await admin.delete_group_offsets(group, partitions)
            results |= dict.fromkeys(partitions)
        except ClientError as error:
            results |= dict.fromkeys(partitions, error)
    failure = next((error for p, error in results.items() if error and p.partition >= 0), None)
    if failure is None:
        print(f"Request succeeded for deleting offsets from group {group}.")
    elif isinstance(failure, BrokerError) and failure.code in _PARTITION_ERRORS:
        print("\nError: Encountered some partition-level error, see the follow-up details.")
    else:
        print(f"\nError: {message_of(failure)}")
    rows = [
        {
            "TOPIC": topic,
            "PARTITION": None if number < 0 else number,
            "STATUS": "Successful" if result is None else f"Error: {exception_text(result)}",
        }
        for (topic, number), result in sorted(results.items(), key=lambda item: item[0])
    ]
    print_table(("TOPIC", "PARTITION", "STATUS"), rows, pad_last=True)
