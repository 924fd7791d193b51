"""Diagnoses recent unexpected exceptions, and the replicas that have failed because of one."""

from collections.abc import Iterator
from typing import Final

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.wording import named, partition_names
from minikafka.operations import Health
from minikafka.text.wording import counted

_RECENT_S: Final = 3600


def judge_failed_replicas(health: Health) -> Iterator[Finding]:
    """Yield a finding for each broker with replicas that an exception has taken out of service."""
    failed = health.failed_replicas
    for broker_id in sorted(set[int]().union(*failed.values())):
        names = partition_names(each for each, brokers in failed.items() if broker_id in brokers)
        yield Finding(
            "replica-failed",
            f"The replica of {named('partition', names)} on broker {broker_id} has failed after an "
            "unexpected exception, and is being retried. It keeps its records.",
            "The broker tries again, normally within 30 s, so wait. If the replica keeps failing, "
            'search that broker\'s log for "Traceback". For a MemoryError, give the node more '
            "memory. Anything else is a bug, so please report it. Do not delete the replica's "
            "files. If it never recovers, see "
            "docs/reference/failures.md#giving-up-a-failed-replica.",
            names,
        )


def judge_exceptions(count: int, age_s: float) -> Iterator[Finding]:
    """Yield a fault if the last of a node's `count` exceptions is less than an hour old."""
    if count and age_s < _RECENT_S:
        minutes = int(age_s // 60)
        ago = counted(minutes, "minute") if minutes > 0 else "less than a minute"
        yield Finding(
            "unexpected-exception",
            f"The node has logged {counted(count, 'unexpected exception')} since it started, most "
            f"recently {ago} ago.",
            'Search the node\'s log for "Traceback". For a MemoryError, give the node more memory. '
            "Anything else is a bug, so please report it. The node repeats the failed work, "
            "except for a compaction, a move between log directories or a change of its listeners. "
            "Request such a move again, and restart the node for the other two.",
        )
