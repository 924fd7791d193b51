"""Resolves the `--group`, `--all-groups` and `--topic` options of `kafka-consumer-groups`."""

from minikafka.cli.exits import UsageError
from minikafka.scripts.options import Options, is_integer
from minikafka_client import Admin, GroupListing, TopicPartition


async def consumer_groups(admin: Admin) -> list[GroupListing]:
    """List the consumer groups, excluding share groups, streams groups and Kafka Connect groups."""
    return [each for each in await admin.list_groups() if each.protocol_type in ("consumer", "")]


async def selected_groups(admin: Admin, options: Options) -> list[str]:
    if "all-groups" in options:
        return [each.group_id for each in await consumer_groups(admin)]
    return sorted(set(options.values("group")))


async def selected_partitions(admin: Admin, word: str) -> list[TopicPartition]:
    """Return the partitions that an argument of the form `TOPIC` or `TOPIC:0,1` selects.

    `TOPIC` selects all partitions, so the topic must exist. Partitions that are listed by number
    are returned without checking that they exist.
    """
    topic, colon, numbers = word.partition(":")
    if not colon:
        return [TopicPartition(topic, n) for n in (await admin.describe_topic(topic)).partitions]
    if wrong := [each for each in numbers.split(",") if not is_integer(each)]:
        raise UsageError(f"Invalid partition '{wrong[0]}' specified in topic arg '{word}'")
    return [TopicPartition(topic, int(each)) for each in numbers.split(",")]
