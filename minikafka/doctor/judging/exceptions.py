"""Diagnoses a node that has recently survived an unexpected exception."""

from collections.abc import Iterator
from typing import Final

from minikafka.doctor.findings import Finding
from minikafka.text.wording import counted

_RECENT_S: Final = 3600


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
