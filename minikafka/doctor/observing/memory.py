"""Finds out how much memory a node on this machine uses.

The node's metrics give the full answer. If they are disabled, /proc still shows the memory and its
limit, but only two of the counts that explain it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.doctor.observations import Memory
from minikafka.runtime.memory_limit import memory_limit
from minikafka.runtime.memory_watch import MemoryUsage
from minikafka.runtime.process_usage import private_memory_bytes

if TYPE_CHECKING:
    from minikafka.doctor.observations import Host
    from minikafka.doctor.observing.metrics import Metrics
    from minikafka.server.settings.broker import BrokerSettings


def memory_in(metrics: Metrics) -> Memory | None:
    """Return the memory that a node's metrics show, if they do."""
    if (used := metrics["memory_used_bytes"]) and (limit := metrics["memory_limit_bytes"]):
        counts = {kind: int(count) for kind, count in metrics["memory_objects"].items()}
        return Memory(MemoryUsage(int(used[""]), int(limit[""])), counts)
    return None


def observe_memory(settings: BrokerSettings, metrics: Metrics, host: Host) -> Memory | None:
    """Return the memory of a running node, or None if it is not visible."""
    if (memory := memory_in(metrics)) is not None:
        return memory
    if (process := host.process) is None:
        return None
    used_bytes, found = private_memory_bytes(process.pid), memory_limit(pid=process.pid)
    if used_bytes is None or found is None:
        return None
    usage = MemoryUsage(used_bytes, settings.minikafka_memory_limit_bytes or found.size_bytes)
    partition_count = sum(each.partition_count for each in host.directories)
    return Memory(usage, {"partition": partition_count, "socket": process.socket_count})
