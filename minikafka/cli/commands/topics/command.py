"""Implements the actions of `minikafka topics`, except for `delete-records`."""

import sys
from argparse import Namespace
from functools import partial
from typing import Any, Final

from minikafka.cli.commands.topics.protection import confirm_protected
from minikafka.cli.commands.topics.records import delete_records
from minikafka.cli.connecting.administration import SurveyAction, key_values, run_survey
from minikafka.cli.connecting.client_configs import ADMIN
from minikafka.cli.connecting.client_security import is_security_key
from minikafka.cli.connecting.selection import (
    require_topics,
    select_names,
    select_topics,
    topics_to_change,
)
from minikafka.cli.exits import ToolError, UsageError
from minikafka.cli.notation.times import time_ms, time_text
from minikafka.cli.terminal.confirmation import confirm
from minikafka.cli.terminal.output import joined, print_json, print_message, print_rows, print_table
from minikafka.operations import (
    Survey,
    TopicSize,
    describe_topics,
    log_dirs,
    offsets_at,
    partitions_of,
    topic_sizes,
)
from minikafka.operations.health import replication_factor
from minikafka.operations.sizes import failed_replicas, record_unknown_sizes
from minikafka.operations.topic_changes import delete_topics
from minikafka.operations.topics import log_ranges
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.ids import uuid_text
from minikafka.runtime.printable import printable
from minikafka.text.wording import counted, size_text
from minikafka_client import (
    EARLIEST,
    LATEST,
    MAX_TIMESTAMP,
    BrokerError,
    ConfigSource,
    NewTopic,
    ResourceType,
    TopicDescription,
    TopicPartition,
)

_LogColumns = dict[tuple[str, int], dict[str, int | None]]
_TIMES: Final = {"earliest": EARLIEST, "latest": LATEST, "max-timestamp": MAX_TIMESTAMP}


def run(options: Namespace) -> int:
    if options.action == "create":
        # kafka-topics uses `--config` for topic configs, so treat keys that are not client settings
        # as topic configs.
        ours = [
            word
            for word in options.configs
            if word.partition("=")[0] in ADMIN or is_security_key(word)
        ]
        options.topic_configs += [word for word in options.configs if word not in ours]
        options.configs = ours
    return run_survey(options, _ACTIONS)


async def _list(survey: Survey, options: Namespace) -> None:
    there = await survey.admin.list_topics(internal=options.internal, timeout_ms=survey.timeout_ms)
    _print_names(select_names(there, options.topics, regex=options.regex), options)


def _print_names(names: list[str], options: Namespace) -> None:
    if options.json:
        print_json(names)
    else:
        sys.stdout.write("".join(f"{printable(name)}\n" for name in names))


async def _describe(survey: Survey, options: Namespace) -> None:
    names = await select_topics(survey, options.topics, regex=options.regex)
    found = await describe_topics(survey, names)
    configs = await survey.each(found, "configs of {}".format, partial(_changed_configs, survey))
    logs = await _log_columns(survey, partitions_of(found)) if options.offsets else {}
    if options.json:
        print_json([_as_json(topic, configs.get(name), logs) for name, topic in found.items()])
        return
    titles = ("start", "end", "newest") if options.offsets else ()
    for name, topic in found.items():
        changed = configs.get(name, {})
        print_table(
            ("topic", "id", "partitions", "internal", "configs"),
            [
                (
                    topic.name,
                    uuid_text(topic.topic_id),
                    len(topic.partitions),
                    topic.is_internal,
                    ",".join(f"{key}={value}" for key, value in changed.items()) or None,
                )
            ],
        )
        print_table(
            ("  partition", "leader", "epoch", "replicas", "isr", "offline", *titles),
            [
                (
                    each.partition,
                    each.leader,
                    each.leader_epoch,
                    joined(each.replicas),
                    joined(each.isr),
                    joined(each.offline_replicas) or None,
                    *_readable(logs.get((name, each.partition), {})),
                )
                for each in topic.partitions.values()
            ],
        )


async def _log_columns(survey: Survey, partitions: list[TopicPartition]) -> _LogColumns:
    logs = await log_ranges(survey, partitions)
    found = await offsets_at(survey, [each for each in logs if logs[each]], MAX_TIMESTAMP)
    newest = {each: at.timestamp_ms for each, at in found.items() if at.timestamp_ms >= 0}
    return {
        each: {
            "startOffset": logs[each].start if each in logs else None,
            "endOffset": logs[each].stop if each in logs else None,
            "maxTimestamp": newest.get(each),
        }
        for each in partitions
    }


def _readable(log: dict[str, int | None]) -> list[int | str | None]:
    return [
        time_text(n) if n is not None and key == "maxTimestamp" else n for key, n in log.items()
    ]


async def _changed_configs(survey: Survey, name: str, timeout_ms: float) -> dict[str, str | None]:
    entries = await survey.admin.describe_configs(ResourceType.TOPIC, name, timeout_ms=timeout_ms)
    return {
        key: entry.value
        for key, entry in entries.items()
        if entry.source == ConfigSource.DYNAMIC_TOPIC_CONFIG
    }


def _as_json(
    topic: TopicDescription, configs: dict[str, str | None] | None, logs: _LogColumns
) -> dict[str, Any]:
    return {
        "name": topic.name,
        "topicId": uuid_text(topic.topic_id),
        "internal": topic.is_internal,
        "configs": configs,
        "partitions": [
            {
                "partition": each.partition,
                "leader": each.leader,
                "leaderEpoch": each.leader_epoch,
                "replicas": list(each.replicas),
                "isr": list(each.isr),
                "offlineReplicas": list(each.offline_replicas),
                **logs.get((topic.name, each.partition), {}),
            }
            for each in topic.partitions.values()
        ],
    }


async def _create(survey: Survey, options: Namespace) -> None:
    topic = NewTopic(
        options.topic,
        options.partitions,
        options.replication_factor,
        key_values(options.topic_configs, "--topic-config"),
        _assignments(options.replica_assignment),
    )
    if options.like is not None:
        topic = await _like(survey, options.like, topic)
    try:
        made = await survey.admin.create_topic(topic, validate_only=options.validate_only)
    except BrokerError as error:
        if error.code == ErrorCode.TOPIC_ALREADY_EXISTS and options.if_not_exists:
            return
        raise
    if options.json:
        print_json(
            {
                "name": made.name,
                "topicId": uuid_text(made.topic_id),
                "partitions": made.partitions,
                "replicationFactor": made.replication_factor,
            }
        )


async def _like(survey: Survey, name: str, topic: NewTopic) -> NewTopic:
    """Fill in what `topic` leaves open from the existing topic `name`."""
    await require_topics(survey, [name])
    if isinstance(source := (await survey.admin.describe_topics([name]))[name], BrokerError):
        raise source
    changed = await _changed_configs(survey, name, survey.timeout_ms)
    kept = {k: v for k, v in changed.items() if v is not None and ".throttled." not in k}
    topic = topic._replace(configs={**kept, **(topic.configs or {})})
    if topic.assignments is None and topic.partitions == -1:
        topic = topic._replace(partitions=len(source.partitions))
    if topic.assignments is None and topic.replication_factor == -1:
        moves = await survey.for_optional_data().try_request(
            "reassignments", lambda ms: survey.admin.list_partition_reassignments(timeout_ms=ms)
        )
        factors = (
            replication_factor(state, (moves or {}).get(TopicPartition(name, number)))
            for number, state in source.partitions.items()
        )
        topic = topic._replace(replication_factor=max(factors))
    return topic


def _assignments(text: str | None) -> dict[int, list[int]] | None:
    if text is None:
        return None
    try:
        lists = [[int(number) for number in each.split(":")] for each in text.split(",")]
    except ValueError:
        raise UsageError(
            f"invalid --replica-assignment {text}: expected broker ids such as 0:1,1:2"
        ) from None
    return dict(enumerate(lists))


async def _delete(survey: Survey, options: Namespace) -> None:
    if_exists = options.if_exists
    names = await topics_to_change(survey, options.topics, regex=options.regex, if_exists=if_exists)
    if options.dry_run:
        found = list(await describe_topics(survey, names, if_exists=if_exists))
        await confirm_protected(found, "Deleting", yes=True)
        _print_names(found, options)
        print_message(f"Without --dry-run, this would delete {counted(len(found), 'topic')}.")
        return
    await confirm_protected(names, "Deleting", yes=options.yes)
    if options.regex and names:
        what = (
            f"This deletes {counted(len(names), 'topic')}, including all records: "
            f"{', '.join(names)}."
        )
        await confirm(what, yes=options.yes)
    deleted, errors = await delete_topics(survey.admin, names, if_exists=if_exists)
    failures = [
        f"{error}{' (a pattern needs --regex)' if '*' in name else ''}"
        for name, error in errors.items()
    ]
    if options.json:
        print_json(deleted)
    if failures:
        others = f"; deleted: {', '.join(deleted)}" if deleted else ""
        raise ToolError(f"{'; '.join(failures)}{others}")


async def _alter(survey: Survey, options: Namespace) -> None:
    await require_topics(survey, [options.topic])
    await confirm_protected([options.topic], "Adding partitions to", yes=options.yes)
    await survey.admin.create_partitions(options.topic, options.partitions)
    if options.json:
        print_json({"name": options.topic, "partitions": options.partitions})


async def _offsets(survey: Survey, options: Namespace) -> None:
    time = options.time
    stamp = _TIMES[time] if time in _TIMES else time_ms(time, "--time")
    names = await select_topics(survey, options.topics, regex=options.regex)
    topic_partitions = partitions_of(await describe_topics(survey, names))
    found = await offsets_at(survey, topic_partitions, stamp)
    rows = []
    for topic_partition in topic_partitions:
        offset, timestamp_ms = (
            found[topic_partition][:2] if topic_partition in found else (None, None)
        )
        rows.append(
            (
                *topic_partition,
                offset,
                None if timestamp_ms == -1 and not options.json else timestamp_ms,
            )
        )
    titles = ("topic", "partition", "offset", "timestamp")
    print_rows(dict(zip(titles, titles, strict=True)), rows, as_json=options.json)


async def _sizes(survey: Survey, options: Namespace) -> None:
    reported = await log_dirs(survey)
    sizes = {size.topic: size for size in topic_sizes(reported)}
    is_partial = bool(survey.gaps or failed_replicas(reported))
    # This call also reports the named topics that do not exist.
    topics = await describe_topics(survey, None if options.regex else options.topics or None)
    names = dict.fromkeys([*sizes, *(topics if is_partial else ())])
    selected = dict.fromkeys(select_names(names, options.topics, regex=options.regex))
    record_unknown_sizes(survey, reported, lambda each: each.topic in selected)
    rows: list[tuple[Any, ...]] = []
    for name in selected:
        size = sizes.get(name, TopicSize(name, 0, 0, 0, 0))
        if name in topics and size.partitions < len(topics[name].partitions) and is_partial:
            rows.append((name, *(count or None for count in size[1:])))
        else:
            rows.append(size)
    if options.json:
        keys = ("topic", "size", "oneCopySize", "partitions", "replicas")
        print_json([dict(zip(keys, row, strict=True)) for row in rows])
        return
    if len(rows) > 1:
        columns = list(zip(*rows, strict=True))[1:]
        sums = [sum(filter(None, each)) or (None if None in each else 0) for each in columns]
        rows.append(("(total)", *sums))
    shown = [(*row, None if row[1] is None else size_text(row[1])) for row in rows]
    print_table(("topic", "bytes", "one copy", "partitions", "replicas", "size"), shown)


_ACTIONS: Final[dict[str, SurveyAction]] = {
    "list": _list,
    "describe": _describe,
    "create": _create,
    "delete": _delete,
    "alter": _alter,
    "offsets": _offsets,
    "sizes": _sizes,
    "delete-records": delete_records,
}
