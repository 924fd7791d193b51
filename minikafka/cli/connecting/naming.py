"""From the words of a command line to topics, partitions and groups: names, or patterns."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from minikafka.cli.exits import ToolError, UsageError
from minikafka.operations import Survey, describe_topics, list_groups, partitions_of
from minikafka.server.regex.errors import PatternError
from minikafka.server.regex.pattern import Pattern
from minikafka_client import BrokerError, GroupListing, TopicPartition


def matching(names: Iterable[str], patterns: Sequence[str]) -> list[str]:
    """The names that one of the patterns (RE2) matches as a whole. UsageError."""
    try:
        compiled = [Pattern(pattern) for pattern in patterns]
    except PatternError as error:
        raise UsageError(f"--regex: {error}") from None
    return [name for name in names if any(pattern.matches(name) for pattern in compiled)]


def among(names: Iterable[str], words: Sequence[str], *, regex: bool) -> list[str]:
    """The names that the words name or match; all without words. UsageError."""
    if regex and words:
        return matching(names, words)
    return [name for name in names if not words or name in words]


async def topics_named(survey: Survey, words: Sequence[str], *, regex: bool) -> list[str]:
    """The words themselves, or the topics that they match; all without words.

    Internal topics are only ever meant by name. ToolError if patterns match nothing.
    """
    if words and not regex:
        return list(words)
    there = await survey.admin.list_topics(timeout_ms=survey.timeout_ms)
    return _some(among(there, words, regex=regex), "topic", words)


async def groups_matching(survey: Survey, patterns: Sequence[str]) -> list[GroupListing]:
    """ToolError if there is none."""
    there = {each.group_id: each for each in await list_groups(survey)}
    return [there[name] for name in _some(matching(there, patterns), "group", patterns)]


async def places_named(
    survey: Survey, words: Sequence[str], *, regex: bool = False
) -> list[TopicPartition]:
    """The partitions of `TOPIC`, `TOPIC:1,2` or patterns, each once. BrokerError, ToolError."""
    if regex:
        names = await topics_named(survey, words, regex=True)
        return partitions_of(await describe_topics(survey, names))
    names = [word.partition(":")[0] for word in words]
    topics = await survey.admin.describe_topics(names, timeout_ms=survey.timeout_ms)
    found: dict[TopicPartition, None] = {}
    for word in words:
        name, colon, numbers = word.partition(":")
        if isinstance(topic := topics[name], BrokerError):
            raise topic
        if colon and not all(number.isdecimal() for number in numbers.split(",")):
            raise UsageError(f"--topic {word}: TOPIC or TOPIC:1,2")
        for partition in map(int, numbers.split(",")) if colon else topic.partitions:
            if partition not in topic.partitions:
                raise UsageError(f"{name} has no partition {partition}")
            found[TopicPartition(name, partition)] = None
    return list(found)


def _some(found: list[str], kind: str, patterns: Sequence[str]) -> list[str]:
    if patterns and not found:
        raise ToolError(f"no {kind} matches {' or '.join(patterns)} as a whole")
    return found
