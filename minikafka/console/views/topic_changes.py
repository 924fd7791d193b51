"""Request handlers that create, expand, configure and delete a topic.

The broker's defaults apply to any value that the request omits.
"""

from __future__ import annotations

from minikafka.console.arguments import INT16_MAX, INT32_MAX, Arguments, RequestError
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
    name, count = arguments.text("name"), arguments.number("partitions", 1, INT32_MAX)
    await (await session.admin()).create_partitions(name, count)


async def configure(session: Session, arguments: Arguments) -> None:
    """Set one topic config, or reset it if the value is null. Other configs are kept (KIP-339)."""
    change = {arguments.text("key"): arguments.text_or_null("value")}
    await (await session.admin()).alter_configs(ResourceType.TOPIC, arguments.text("name"), change)


async def delete(session: Session, arguments: Arguments) -> None:
    """Delete a topic, provided that the `confirm` argument repeats the topic's name."""
    name = arguments.text("name")
    if arguments.text("confirm", "") != name:
        raise RequestError("The name that you typed does not match the topic's name.")
    await (await session.admin()).delete_topic(name)
