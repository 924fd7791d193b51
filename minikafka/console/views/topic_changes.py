"""Request handlers that create, expand, configure, empty and delete a topic.

The broker's defaults apply to any value that the request omits.
"""

from __future__ import annotations

from http import HTTPStatus
from typing import Final

from minikafka.console.arguments import INT16_MAX, INT32_MAX, Arguments, RequestError
from minikafka.console.reading.decoding import INTERNAL_TOPICS
from minikafka.console.watching.history import some_of
from minikafka.console.watching.session import Session, describe_gaps
from minikafka.operations import Survey
from minikafka.operations.topics import partition_name
from minikafka_client import BrokerError, ErrorCode, NewTopic, ResourceType, TopicPartition

PROTECTED_TOPICS: Final = {
    **dict.fromkeys(
        INTERNAL_TOPICS, "the brokers store the state of groups or transactions in that topic"
    ),
    "_schemas": "the schema registry stores its schemas in that topic",
}
"""The topics whose records the console neither writes nor deletes, each with the reason."""

_EMPTYING_TIMEOUT_S: Final = 30
_HIGH_WATERMARK: Final = -1


async def create(session: Session, arguments: Arguments) -> None:
    """Create a topic. The `configs` argument consists of `name=value` lines."""
    topic = NewTopic(
        arguments.text("name"),
        arguments.number_or("partitions", -1, 1, INT32_MAX),
        arguments.number_or("replicas", -1, 1, INT16_MAX),
        {key: value.strip() for key, value in arguments.pairs("configs")},
    )
    await (await session.admin()).create_topic(topic)


async def grow(session: Session, arguments: Arguments) -> None:
    """Increase a topic's total number of partitions to the `partitions` argument."""
    name = ordinary_topic(arguments.text("name"), "expand")
    count = arguments.number("partitions", 1, INT32_MAX)
    await (await session.admin()).create_partitions(name, count)


async def configure(session: Session, arguments: Arguments) -> None:
    """Set one topic config, or reset it if the value is null. Other configs are kept (KIP-339)."""
    name, key = arguments.text("name"), arguments.text("key")
    value = arguments.text_or_null("value")
    if key == "cleanup.policy" and value != "compact":
        ordinary_topic(name, "let retention delete the records of")
    await (await session.admin()).alter_configs(ResourceType.TOPIC, name, {key: value})


async def delete(session: Session, arguments: Arguments) -> None:
    """Delete a topic, provided that the `confirm` argument repeats the topic's name."""
    name = _confirmed_topic(arguments, "delete")
    await (await session.admin()).delete_topic(name)


async def empty(session: Session, arguments: Arguments) -> None:
    """Delete all records of a topic, provided that the `confirm` argument repeats its name.

    The topic keeps its configs, and offsets continue where they were. Nothing is deleted if a
    partition has no leader, or if the topic's cleanup policy does not allow deletion.
    """
    name = _confirmed_topic(arguments, "empty")
    partitions = (await session.topology()).topic(name).partitions
    if offline := [f"{name}-{n}" for n, each in sorted(partitions.items()) if each.leader < 0]:
        text = f"Nothing was deleted, because there is no leader for {some_of(offline)}."
        raise RequestError(text, HTTPStatus.CONFLICT)
    admin = await session.admin()
    survey = Survey(admin, _EMPTYING_TIMEOUT_S)
    emptied = await survey.each(
        [TopicPartition(name, number) for number in sorted(partitions)],
        partition_name,
        lambda each, ms: admin.delete_records({each: _HIGH_WATERMARK}, timeout_ms=ms),
    )
    errors = [each.error for each in survey.gaps if isinstance(each.error, BrokerError)]
    if not emptied and any(each.code is ErrorCode.POLICY_VIOLATION for each in errors):
        raise RequestError(
            f"Nothing was deleted, because the cleanup.policy of {name} does not include delete. "
            "Change it to compact,delete on the Configs tab, empty the topic, and change it back.",
            HTTPStatus.CONFLICT,
        )
    if survey.gaps:
        done = f"Only {len(emptied):,} of {len(partitions):,} partitions are known to be empty."
        raise RequestError(" ".join([done, *describe_gaps(survey.gaps)]), HTTPStatus.CONFLICT)


def _confirmed_topic(arguments: Arguments, action: str) -> str:
    name = ordinary_topic(arguments.text("name"), action)
    if arguments.text("confirm", "") != name:
        raise RequestError("The name that you typed does not match the topic's name.")
    return name


def ordinary_topic(name: str, action: str) -> str:
    """Return `name` unchanged, or raise RequestError if it is a protected topic such as
    `__consumer_offsets` or `_schemas`. `action` is the verb for the error message.

    Brokers allow such a topic to be deleted or given more partitions, but the state that is stored
    in it would then be lost.
    """
    if name in PROTECTED_TOPICS:
        raise RequestError(
            f"The console does not {action} {name}, because {PROTECTED_TOPICS[name]}.",
            HTTPStatus.FORBIDDEN,
        )
    return name
