"""`kafka-get-offsets`, which prints `topic:partition:offset` for the selected partitions."""

import re
import sys
from collections.abc import Container, Sequence
from typing import Final, NamedTuple

from minikafka.cli.connecting.running import run_async
from minikafka.cli.exits import OK, ToolError, UsageError
from minikafka.scripts.admin import connected_admin
from minikafka.scripts.java import exception_text
from minikafka.scripts.options import CONNECTION, Options, Syntax, is_integer, topic_pattern
from minikafka_client import ClientError, TopicDescription, TopicPartition

SYNTAX: Final = Syntax(
    "Print the offsets of partitions.",
    {
        **CONNECTION,
        "topic PATTERN": "the topics, as a regular expression (default: all)",
        "partitions 0,1": "the partitions of those topics (default: all)",
        "topic-partitions a:1,b:0-3": "topic patterns, each optionally with a partition or a "
        "range of partitions; a range excludes its end",
        "time TIME": "which offsets to print: latest (the default), earliest, max-timestamp or a "
        "time in milliseconds",
        "exclude-internal-topics": "omit internal topics",
        "offsets COUNT": "has no effect",
        "max-wait-ms MS": "has no effect",
    },
    {"broker-list": "bootstrap-server"},
)
_TIMES: Final = {
    "latest": -1,
    "earliest": -2,
    "max-timestamp": -3,
    "earliest-local": -4,
    "latest-tiered": -5,
    "earliest-pending-upload": -6,
}
_PARTITION_LIMIT: Final = 1 << 31


class _Rule(NamedTuple):
    topics: re.Pattern[str]
    partitions: Container[int]


def run(words: Sequence[str]) -> int:
    try:
        return run_async(_print_offsets(SYNTAX.parse(words)))
    except ToolError as error:
        raise ToolError(f"Error occurred: {error}") from error


async def _print_offsets(options: Options) -> int:
    rules, timestamp = _rules(options), _timestamp(options.get("time") or "latest")
    async with connected_admin(options) as admin:
        partitions = [
            TopicPartition(name, number)
            for name, topic in (await admin.describe_topics()).items()
            if isinstance(topic, TopicDescription)
            and not (topic.is_internal and "exclude-internal-topics" in options)
            for number in topic.partitions
            if any(number in rule.partitions and rule.topics.fullmatch(name) for rule in rules)
        ]
        if not partitions:
            raise ToolError("Could not match any topic-partitions with the specified filters")
        found = await admin.try_list_offsets(dict.fromkeys(partitions, timestamp))
    # Kafka sorts by name, which puts partition 10 before partition 2.
    for name, partition in sorted((f"{each.topic}-{each.partition}", each) for each in found):
        if isinstance(result := found[partition], ClientError):
            reason = exception_text(result)
            print(
                f"Skip getting offsets for topic-partition {name} due to error: {reason}",
                file=sys.stderr,
            )
        elif result.offset >= 0:
            print(f"{partition.topic}:{partition.partition}:{result.offset}")
    return OK


def _timestamp(text: str) -> int:
    if text not in _TIMES and not is_integer(text):
        choices = " / ".join(f"{number} or {name}" for name, number in _TIMES.items())
        raise UsageError(
            f"Malformed time argument {text}. Please use {choices}, or a specified long format "
            "timestamp"
        )
    return _TIMES.get(text) or int(text)


def _rules(options: Options) -> list[_Rule]:
    if (specifications := options.get("topic-partitions")) is not None:
        if "topic" in options or "partitions" in options:
            raise UsageError("--topic-partitions cannot be used with --topic or --partitions")
        return [_rule(each) for each in specifications.rstrip(",").split(",")]
    topic, numbers = options.get("topic"), options.get("partitions")
    topics = topic_pattern(".*" if topic is None else topic)
    if not numbers:
        return [_Rule(topics, range(_PARTITION_LIMIT))]
    if not all(map(is_integer, numbers.split(","))):
        raise UsageError(
            "--partitions expects a comma separated list of numeric partition ids, but received: "
            + numbers
        )
    return [_Rule(topics, set(map(int, numbers.split(","))))]


def _rule(text: str) -> _Rule:
    parts = re.fullmatch(r"([^:]*)(?::([0-9]{0,10})(?:(-)([0-9]{0,10}))?)?", text)
    if parts is None:
        raise UsageError(f"Invalid rule specification: {text}")
    topic, first, dash, end = parts.groups()
    start = int(first or 0)
    stop = start + 1 if first and not dash else int(end or _PARTITION_LIMIT)
    return _Rule(topic_pattern(topic or ".*"), range(start, stop))
