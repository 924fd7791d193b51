"""Predicts whether a topic's retention will delete the records that `minikafka produce` copies."""

import math
from collections.abc import Mapping
from typing import Final

import minikafka_client
from minikafka.cli.connecting.client_configs import Arguments, admin_arguments
from minikafka.server.settings.kinds import LONG, parse_list
from minikafka_client import ClientError

_DEFAULT_RETENTION_MS: Final = str(7 * 86_400_000)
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


class Retention:
    """Compares copied records with a topic's limits, or with Kafka's defaults if it has no
    `configs`.
    """

    def __init__(
        self, topic: str, configs: Mapping[str, str | None], partition_count: int, now_ms: int
    ) -> None:
        self._topic, self._configs = topic, configs
        self._oldest_ms, self._free_bytes = -math.inf, math.inf
        self._policy = parse_list(configs.get("cleanup.policy", "delete") or "")
        if "delete" in self._policy:
            limit_ms = LONG.parse(configs.get("retention.ms") or _DEFAULT_RETENTION_MS)
            if limit_ms >= 0 and configs.get("message.timestamp.type") != "LogAppendTime":
                self._oldest_ms = now_ms - limit_ms
            if (limit_bytes := LONG.parse(configs.get("retention.bytes") or "-1")) >= 0:
                self._free_bytes = limit_bytes * partition_count

    def add(self, timestamp_ms: int, size_bytes: int) -> str | None:
        """Count a record, and return a warning if it is the first to exceed a limit."""
        self._free_bytes -= size_bytes
        if 0 <= timestamp_ms < self._oldest_ms:
            key, problem = "retention.ms", "records keep their timestamps, and some are older"
        elif self._free_bytes < 0:
            key, problem = "retention.bytes", "the records per partition are larger"
        else:
            return None
        self._oldest_ms, self._free_bytes = -math.inf, math.inf
        if not (limit := self._configs.get(key)):
            return (
                f"{problem} than 7 days, the default of {key}. The configs of {self._topic} could "
                "not be read, so make sure that it is compacted or has a longer retention"
            )
        when = "within minutes"
        if key == "retention.ms" and "compact" not in self._policy:
            when += ", or by minikafka's default once they have been stored for that long"
        return (
            f"{problem} than the {key} of {self._topic} ({limit}), so the brokers can delete "
            f"them {when}; raise that limit, and check the copy before you delete its source"
        )
