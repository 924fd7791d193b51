"""Tells a node's process its memory limit."""

import logging

from minikafka.runtime.memory_limit import memory_limit
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.memory_budgets import FULL_BYTES

_LOG = logging.getLogger("minikafka.broker")


def adopt_memory_limit(settings: BrokerSettings) -> None:
    """Give `settings` the machine's memory limit, and log the limit that applies."""
    source = "minikafka.memory.limit.bytes"
    if settings.minikafka_memory_limit_bytes is None and (found := memory_limit()) is not None:
        settings.machine_memory_bytes, source = found
    if (limit_bytes := settings.memory_limit_bytes) is None:
        _LOG.info("the memory limit is unknown; set %s if it is below 1 GiB", source)
        return
    effect = "; the default budgets for requests, compaction and fetch sessions shrink to fit"
    _LOG.info(
        "the memory limit is %d MiB (%s)%s",
        limit_bytes >> 20,
        source,
        effect if limit_bytes < FULL_BYTES else "",
    )
