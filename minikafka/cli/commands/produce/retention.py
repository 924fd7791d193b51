"""Predicts whether a topic's retention will delete the records that `minikafka produce` copies."""

import math
from collections.abc import Mapping
from typing import Final

from minikafka.server.settings.kinds import LONG, parse_list

_DEFAULT_RETENTION_MS: Final = str(7 * 86_400_000)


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
