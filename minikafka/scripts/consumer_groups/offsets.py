"""The actions `--reset-offsets` and `--delete-offsets` of `kafka-consumer-groups`."""

from __future__ import annotations

import re
import sys
from typing import Final

from minikafka.cli.exits import UsageError
from minikafka.cli.notation.partition_files import read_offsets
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
from minikafka.operations.errors import NoOffsetsError
from minikafka.operations.group_kinds import find_group
from minikafka.runtime.clock import WallClock
from minikafka.scripts.admin import ScriptAdmin
from minikafka.scripts.consumer_groups.selection import selected_groups, selected_partitions
from minikafka.scripts.consumer_groups.tables import print_table
from minikafka.scripts.java import exception_text
from minikafka.scripts.options import Options
from minikafka_client import EARLIEST, LATEST, BrokerError, ErrorCode, TopicPartition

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
    rows = []
    groups = await selected_groups(admin, options)
    for group in groups:
        plan = await _plan(admin, options, group, _target(options, scenario, group))
        if plan.changes and "execute" in options:
            try:
                await apply_reset(admin, plan)
            except OperationError as error:  # A member has joined in the meantime.
                raise BrokerError(ErrorCode.UNKNOWN_MEMBER_ID, group, str(error)) from error
        rows += [(group, *change.topic_partition, change.after) for change in plan.changes]
    titles = ("GROUP", "TOPIC", "PARTITION", "NEW-OFFSET")
    if "export" in options:
        first_column = 1 if len(options.values("group")) == 1 else 0
        for row in rows:
            print(",".join(map(_csv_cell, row[first_column:])))
    if groups and "export" not in options:
        print_table(titles, [dict(zip(titles, row, strict=True)) for row in rows])
    else:
        print()


def _csv_cell(value: str | int) -> str:
    """Format a value as a CSV cell. Like the CSV library that Kafka uses, this quotes a string that
    is long or that contains a comma or any character with a lower ASCII code.
    """
    if isinstance(value, str) and (len(value) > _LONGEST_UNQUOTED or min(value, default="") <= ","):
        return '"' + value.replace('"', '""') + '"'
    return str(value)


async def _plan(admin: ScriptAdmin, options: Options, group: str, target: ResetTarget) -> ResetPlan:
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


def _target(options: Options, scenario: str, group: str) -> ResetTarget:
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
        case "from-file":
            return ToOffsets(read_offsets(options.require(scenario), group))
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
    results: dict[TopicPartition, BrokerError | None] = {}
    for word in options.values("topic"):
        partitions = [TopicPartition(word, -1)]  # This stands for a topic that does not exist.
        try:
            partitions = await selected_partitions(admin, word)
            # The SDK would retry a missing partition until the time limit.
            existing = (await admin.describe_topic(word.partition(":")[0])).partitions
            missing = [each for each in partitions if each.partition not in existing]
            results |= dict.fromkeys(missing, BrokerError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
            partitions = [each for each in partitions if each.partition in existing]
            await admin.delete_group_offsets(group, partitions)
            results |= dict.fromkeys(partitions)
        except BrokerError as error:
            results |= dict.fromkeys(partitions, error)
    failure = next((error for p, error in results.items() if error and p.partition >= 0), None)
    if failure is None:
        print(f"Request succeeded for deleting offsets from group {group}.")
    elif failure.code in _PARTITION_ERRORS:
        print("\nError: Encountered some partition-level error, see the follow-up details.")
    else:
        print(f"\nError: {failure.message}")
    rows = [
        {
            "TOPIC": topic,
            "PARTITION": None if number < 0 else number,
            "STATUS": "Successful" if result is None else f"Error: {exception_text(result)}",
        }
        for (topic, number), result in sorted(results.items(), key=lambda item: item[0])
    ]
    print_table(("TOPIC", "PARTITION", "STATUS"), rows, pad_last=True)
