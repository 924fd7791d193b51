"""Implements the actions of `minikafka groups` that list, describe and delete groups and show their
lag.
"""

from argparse import Namespace
from typing import Any, Final

from minikafka.cli.commands.groups.offsets import delete_offsets, export_offsets, reset_offsets
from minikafka.cli.connecting.administration import SurveyAction, run_survey
from minikafka.cli.connecting.selection import groups_matching, select_names
from minikafka.cli.exits import UsageError
from minikafka.cli.terminal.confirmation import confirm
from minikafka.cli.terminal.output import by_topic_text, print_json, print_message, print_table
from minikafka.operations import GroupLag, PartitionProgress, Survey, group_lags, list_groups
from minikafka.operations.group_kinds import SHARE
from minikafka.operations.groups import lags_of_listed
from minikafka.text.wording import counted
from minikafka_client import StreamsGroupDescription, StreamsMemberDescription

_OFFSET_COLUMNS: Final = ("topic", "partition", "offset", "end", "lag", "lost", "member")


def run(options: Namespace) -> int:
    if options.action == "describe" and bool(options.groups) == options.all_groups:
        raise UsageError("specify either GROUP names or --all-groups")
    return run_survey(options, _ACTIONS)


async def _list(survey: Survey, options: Namespace) -> None:
    listed = {each.group_id: each for each in await list_groups(survey, options.states)}
    found = [listed[name] for name in select_names(listed, options.groups, regex=options.regex)]
    found = [each for each in found if not options.types or each.group_type in options.types]
    if options.json:
        names = ("group", "protocolType", "state", "type")
        print_json([dict(zip(names, each, strict=True)) for each in found])
        return
    rows = [(each.group_id, each.group_type, each.protocol_type, each.state) for each in found]
    print_table(("group", "type", "protocol", "state"), rows)


async def _lags(survey: Survey, options: Namespace) -> list[GroupLag]:
    if options.groups and options.regex:
        lags = await lags_of_listed(survey, await groups_matching(survey, options.groups))
    else:
        lags = await group_lags(survey, options.groups or None)
    for omission in filter(None, (each.omission for each in lags)):
        print_message(omission)
    return lags


async def _lag(survey: Survey, options: Namespace) -> None:
    lags = sorted(await _lags(survey, options), key=lambda each: -each.total_lag)
    documents = [_lag_json(each) for each in lags]
    # While groups or partitions are missing, a sum is a lower bound, and zero says nothing.
    nothing = None if survey.gaps else 0
    total = sum(each.total_lag for each in lags) or nothing
    lost = sum(each.total_lost for each in lags) or nothing
    if options.json:
        print_json({"totalLag": total, "totalLost": lost, "groups": documents})
        return
    rows: list[tuple[object, ...]] = [
        (
            *(each["group"], each["protocolType"] or None, each["state"], each["members"]),
            *(each["lag"], each["lost"], each["unknownPartitions"] or None),
            " ".join(f"{topic}={lag}" for topic, lag in each["topics"].items()) or None,
        )
        for each in documents
    ]
    if len(rows) > 1:
        unknown = sum(each["unknownPartitions"] for each in documents)
        members = sum(each["members"] for each in documents)
        rows.append(("(total)", "", "", members, total, lost, unknown or None, ""))
    titles = ("group", "protocol", "state", "members", "lag", "lost", "unknown", "by topic")
    print_table(titles, rows)


def _lag_json(lag: GroupLag) -> dict[str, Any]:
    topics: dict[str, int] = {}
    for each in lag.partitions:
        if each.lag is not None:
            topics[each.topic_partition.topic] = (
                topics.get(each.topic_partition.topic, 0) + each.lag
            )
    unavailable = {each.topic_partition.topic for each in lag.partitions if each.end_offset is None}
    return {
        "group": lag.group.group_id,
        "protocolType": lag.group.protocol_type,
        "state": lag.group.state,
        "members": len(lag.group.members),
        "lag": lag.shown_lag,
        "lost": lag.shown_lost,
        "unknownPartitions": sum(each.lag is None for each in lag.partitions),
        "recordsWithoutCommit": sum(lag.without_commit.values()),
        "topics": {name: sum_ for name, sum_ in topics.items() if sum_ or name not in unavailable},
    }


async def _describe(survey: Survey, options: Namespace) -> None:
    lags = await _lags(survey, options)
    if options.json:
        print_json([_as_json(each) for each in lags])
        return
    for lag in lags:
        group = lag.group
        if options.members:
            _print_members(lag)
        else:
            headline = (group.group_id, group.state, group.protocol or None, len(group.members))
            print_table(("group", "state", "assignor", "members"), [headline])
            print_table(_OFFSET_COLUMNS, map(_offset_row, lag.partitions))


def _offset_row(each: PartitionProgress) -> tuple[object, ...]:
    return *each.topic_partition, each.offset, each.end_offset, each.lag, each.lost, each.member_id


def _print_members(lag: GroupLag) -> None:
    group = lag.group
    print_table(
        ("group", "member", "instance", "client", "host", "partitions"),
        [(group.group_id, *each[:4], by_topic_text(each.assignment)) for each in group.members],
    )
    print_table(
        ("member", "process", "endpoint", "active tasks", "standby tasks"),
        [
            (
                *(each.member_id, each.process_id, each.endpoint),
                ",".join(map(str, each.active_tasks)) or None,
                ",".join(map(str, each.standby_tasks)) or None,
            )
            for each in _streams_members(lag)
        ],
    )


def _streams_members(lag: GroupLag) -> list[StreamsMemberDescription]:
    return lag.details.members if isinstance(lag.details, StreamsGroupDescription) else []


def _as_json(lag: GroupLag) -> dict[str, Any]:
    group = lag.group
    tasks = {
        each.member_id: {
            "processId": each.process_id,
            "endpoint": each.endpoint,
            "activeTasks": list(map(str, each.active_tasks)),
            "standbyTasks": list(map(str, each.standby_tasks)),
        }
        for each in _streams_members(lag)
    }
    return {
        "group": group.group_id,
        "state": group.state,
        "protocolType": group.protocol_type,
        "assignor": group.protocol,
        "members": [
            {
                "memberId": each.member_id,
                "instanceId": each.instance_id,
                "clientId": each.client_id,
                "host": each.client_host,
                "partitions": [list(topic_partition) for topic_partition in each.assignment],
                **tasks.get(each.member_id, {}),
            }
            for each in group.members
        ],
        "offsets": [
            dict(zip(_OFFSET_COLUMNS, _offset_row(each), strict=True))
            for each in lag.partitions
            if each.offset is not None or each.member_id or lag.group_type == SHARE
        ],
        "withoutCommit": [
            {"topic": topic, "partition": number, "records": count}
            for (topic, number), count in lag.without_commit.items()
        ],
    }


async def _delete(survey: Survey, options: Namespace) -> None:
    names = options.groups
    if options.regex:
        names = [each.group_id for each in await groups_matching(survey, names)]
        what = (
            f"This deletes {counted(len(names), 'group')}, including all committed offsets: "
            f"{', '.join(names)}."
        )
        await confirm(what, yes=options.yes)
    deleted = await survey.each(
        names, "group {}".format, lambda name, ms: survey.admin.delete_group(name, timeout_ms=ms)
    )
    if options.json:
        print_json(list(deleted))
    elif deleted and survey.gaps:
        print_message(f"minikafka groups: deleted: {', '.join(deleted)}")


_ACTIONS: Final[dict[str, SurveyAction]] = {
    "list": _list,
    "describe": _describe,
    "lag": _lag,
    "delete": _delete,
    "reset-offsets": reset_offsets,
    "export-offsets": export_offsets,
    "delete-offsets": delete_offsets,
}
