"""Diagnoses a node that is close to its memory limit."""

from collections.abc import Iterator

from minikafka.doctor.findings import Finding
from minikafka.doctor.observations import Memory
from minikafka.server.metrics.series.memory import SHORTAGE_REMEDY, describe_shortage


def judge_memory(memory: Memory | None) -> Iterator[Finding]:
    """Yield a fault under the same condition under which the node logs its warning."""
    if memory is not None and memory.usage.is_short:
        yield Finding("memory-short", describe_shortage(*memory), SHORTAGE_REMEDY)
