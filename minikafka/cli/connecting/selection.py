"""Resolves names and patterns from the command line to topics, partitions and groups."""

from collections.abc import Iterable, Sequence
from typing import Final

from minikafka.cli.exits import ToolError, UsageError
from minikafka.operations import Survey, describe_topics, list_groups, partitions_of
from minikafka.operations.topic_changes import PROTECTED_TOPICS
from minikafka.regex.errors import PatternError
from minikafka.regex.pattern import Pattern
from minikafka_client import BrokerError, ErrorCode, GroupListing, TopicPartition

_PROPAGATION_S: Final = 1.0


def matching(names: Iterable[str], patterns: Sequence[str]) -> list[str]:
    """Return the names that fully match any of the RE2 patterns. Raises UsageError for a bad
    pattern.
    """
    try:
        compiled = [Pattern(pattern) for pattern in patterns]
    except PatternError as error:
        raise UsageError(f"--regex: {error}") from None
    return [name for name in names if any(pattern.matches(name) for pattern in compiled)]


def select_names(names: Iterable[str], words: Sequence[str], *, regex: bool) -> list[str]:
    """Filter `names` by the command-line arguments in `words`, which are literal names or, if
    `regex` is true, RE2 patterns that must match a whole name.

    Return all names if `words` is empty.
    """
    if regex and words:
        return matching(names, words)
    return [name for name in names if not words or name in words]


async def select_topics(survey: Survey, words: Sequence[str], *, regex: bool) -> list[str]:
    """Return the topics selected by the given names or patterns, or all topics if none are given.

    Internal topics are included only if they are named literally. Raises ToolError if the patterns
    match no topic.
    """
    if words and not regex:
        return list(words)
    there = await survey.admin.list_topics(timeout_ms=survey.timeout_ms)
    return _some(select_names(there, words, regex=regex), "topic", words)


async def topics_to_change(
    survey: Survey, words: Sequence[str], *, regex: bool, if_exists: bool = False
) -> list[str]:
    """Resolve the topic arguments of a command that changes or deletes topics.

    Patterns never match a protected topic. Unless `if_exists` is true, raises ToolError if they
    match nothing.
    """
    if not regex:
        return list(words)
    found = matching(await survey.admin.list_topics(timeout_ms=survey.timeout_ms), words)
    names = [name for name in found if name not in PROTECTED_TOPICS]
    return names if if_exists else _some(names, "unprotected topic" if found else "topic", words)


async def missing_topics(survey: Survey, names: Sequence[str]) -> list[str]:
    """Return the topics in `names` that do not exist. Retry for up to a second, because the brokers
    may not yet know a topic that was just created.
    """
    missing = list(names)

    async def are_known() -> bool:
        missing[:] = await unknown_topics(survey, missing)
        return not missing

    await Survey(survey.admin, _PROPAGATION_S).until(are_known)
    return missing


async def unknown_topics(survey: Survey, names: Sequence[str]) -> list[str]:
    """Return the topics in `names` that a broker reports as nonexistent, without retrying."""
    topics = await survey.admin.describe_topics(names, timeout_ms=survey.timeout_ms)
    return [
        name
        for name, topic in topics.items()
        if isinstance(topic, BrokerError) and topic.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    ]


async def require_topics(survey: Survey, names: Sequence[str]) -> None:
    """Raise ToolError if any of the topics does not exist. Without this check, the SDK would keep
    retrying the missing topic until its timeout.
    """
    if missing := await missing_topics(survey, names):
        raise ToolError(f"the topic {missing[0]} does not exist (UNKNOWN_TOPIC_OR_PARTITION)")


async def groups_matching(survey: Survey, patterns: Sequence[str]) -> list[GroupListing]:
    """Return the groups that match any of the patterns. Raises ToolError if no group matches."""
    there = {each.group_id: each for each in await list_groups(survey)}
    return [there[name] for name in _some(matching(there, patterns), "group", patterns)]


async def select_partitions(
    survey: Survey, words: Sequence[str], *, regex: bool = False
) -> list[TopicPartition]:
    """Return the distinct partitions selected by `TOPIC`, `TOPIC:1,2` or pattern arguments.

    Patterns never match a protected topic. Raises BrokerError for an unknown topic and ToolError
    for an invalid argument.
    """
    if regex:
        names = await topics_to_change(survey, words, regex=True)
        return partitions_of(await describe_topics(survey, names))
    names = [word.partition(":")[0] for word in words]
    topics = await survey.admin.describe_topics(names, timeout_ms=survey.timeout_ms)
    found: dict[TopicPartition, None] = {}
    for word in words:
        name, colon, numbers = word.partition(":")
        if isinstance(topic := topics[name], BrokerError):
            raise topic
        if colon and not all(number.isdecimal() for number in numbers.split(",")):
            raise UsageError(f"invalid partition list in {word}: expected TOPIC or TOPIC:1,2")
        for partition in map(int, numbers.split(",")) if colon else topic.partitions:
            if partition not in topic.partitions:
                raise UsageError(f"{name} has no partition {partition}")
            found[TopicPartition(name, partition)] = None
    return list(found)


def _some(found: list[str], kind: str, patterns: Sequence[str]) -> list[str]:
    if patterns and not found:
        raise ToolError(
            f"no {kind} matches {' or '.join(patterns)} (a pattern must match the whole name)"
        )
    return found
