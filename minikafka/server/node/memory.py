"""Gives a node's process its memory limit, and warns when the node comes close to it."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from minikafka.runtime.memory_limit import memory_limit
from minikafka.runtime.memory_watch import MemoryUsage, MemoryWatch
from minikafka.runtime.slices import run_to_completion
from minikafka.server.metrics.series.memory import SHORTAGE_REMEDY, count_objects, describe_shortage
from minikafka.server.metrics.status import NodeStatus, Phase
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


@contextmanager
def watching_memory(settings: BrokerSettings, status: NodeStatus) -> Iterator[None]:
    """Warn of a shortage of memory while the block runs, and let `status` report the usage."""
    if (limit_bytes := settings.memory_limit_bytes) is None:
        yield
        return
    with MemoryWatch(limit_bytes, partial(_limit_now, settings), partial(_warn, status)) as watch:
        status.memory_usage = watch.usage
        yield


def _limit_now(settings: BrokerSettings) -> int | None:
    if settings.minikafka_memory_limit_bytes is None and (found := memory_limit()) is not None:
        return found.size_bytes
    return None


def _warn(status: NodeStatus, usage: MemoryUsage) -> None:
    during = "" if status.phase is Phase.RUNNING else f" ({status.phase.text})"
    shortage = describe_shortage(usage, run_to_completion(count_objects(status)))
    _LOG.warning("memory is short%s. %s %s", during, shortage, SHORTAGE_REMEDY)
