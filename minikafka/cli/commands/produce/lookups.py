"""Looks up what `minikafka produce` checks before it copies records, if the brokers tell."""

from typing import Final

import minikafka_client
from minikafka.cli.connecting.client_configs import Arguments, admin_arguments
from minikafka_client import ClientError

_TIMEOUT_MS: Final = 5_000


async def topic_configs(bootstrap: str, arguments: Arguments, topic: str) -> dict[str, str | None]:
    """Return a topic's configs, or none if that fails. A producer may lack DESCRIBE_CONFIGS."""
    try:
        # The SDK imports its admin client on first use, and most runs do not need it.
        async with minikafka_client.Admin(bootstrap, **admin_arguments(arguments)) as admin:
            kind = minikafka_client.ResourceType.TOPIC
            found = await admin.describe_configs(kind, topic, timeout_ms=_TIMEOUT_MS)
    except ClientError:
        return {}
    return {key: entry.value for key, entry in found.items()}


async def partition_count(bootstrap: str, arguments: Arguments, topic: str) -> int | None:
    """Return a topic's number of partitions, or None if that fails. No topic is created."""
    try:
        async with minikafka_client.Admin(bootstrap, **admin_arguments(arguments)) as admin:
            found = (await admin.describe_topics([topic], timeout_ms=_TIMEOUT_MS))[topic]
    except ClientError:
        return None
    return None if isinstance(found, ClientError) else len(found.partitions)
