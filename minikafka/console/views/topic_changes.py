"""Request handlers that create, expand, configure and delete a topic.

The broker's defaults apply to any value that the request omits.
"""

from __future__ import annotations

from http import HTTPStatus

from minikafka.console.arguments import INT16_MAX, INT32_MAX, Arguments, RequestError
from minikafka.console.reading.decoding import INTERNAL_TOPICS
from minikafka.console.watching.session import Session
from minikafka_client import NewTopic, ResourceType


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
    name, count = ordinary_topic(arguments, "expand"), arguments.number("partitions", 1, INT32_MAX)
    await (await session.admin()).create_partitions(name, count)


async def configure(session: Session, arguments: Arguments) -> None:
    """Set one topic config, or reset it if the value is null. Other configs are kept (KIP-339)."""
    change = {arguments.text("key"): arguments.text_or_null("value")}
    await (await session.admin()).alter_configs(ResourceType.TOPIC, arguments.text("name"), change)


async def delete(session: Session, arguments: Arguments) -> None:
    """Delete a topic, provided that the `confirm` argument repeats the topic's name."""
    name = ordinary_topic(arguments, "delete")
    if arguments.text("confirm", "") != name:
        raise RequestError("The name that you typed does not match the topic's name.")
    await (await session.admin()).delete_topic(name)


def ordinary_topic(arguments: Arguments, action: str) -> str:
    """Return the `name` argument. Raises RequestError if it names one of the coordinators' topics.

    Brokers allow these topics to be deleted or expanded, but the groups or transactions that are
    stored in them are then lost.
    """
    if (name := arguments.text("name")) in INTERNAL_TOPICS:
        raise RequestError(
            f"The console does not {action} {name}, because the brokers store the state of groups "
            "or transactions in it.",
            HTTPStatus.FORBIDDEN,
        )
    return name
