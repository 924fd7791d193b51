"""Diagnoses a node whose disk is slow or stalled, or whose event loop is blocked."""

from collections.abc import Iterator
from typing import Final

from minikafka.doctor.findings import Finding
from minikafka.doctor.observations import Stalls
from minikafka.text.wording import counted

_FIND_LOCATION: Final = (
    'Search the node\'s log for "event loop" to see where it was. If that is a file operation, '
    "check the disk. Otherwise check whether the machine is short of CPU or memory."
)


def judge_stalls(stalls: Stalls) -> Iterator[Finding]:
    """Yield a fault for a wait that is going on, and notes for the waits that have ended."""
    if stalls.stalled:
        yield Finding(
            "disk-stalled",
            f"The node is running, but the disk of {' or '.join(stalls.stalled)} does not respond.",
            "Check the device or network volume, and the kernel's log (dmesg). Do not restart the "
            "node: it resumes by itself when the disk responds.",
            stalls.stalled,
        )
    elif stalls.loop_blocked_s:
        problem = f"The node's event loop has been blocked for {stalls.loop_blocked_s:.0f} s."
        yield Finding("loop-blocked", problem, _FIND_LOCATION)
    for path, count in stalls.slow_counts:
        yield Finding(
            "disk-slow",
            f"Since the node started, {counted(count, 'disk operation')} in {path} took a second "
            "or longer.",
            "Check the volume's limits for throughput and IOPS, and which other programs use it.",
            (path,),
            is_note=True,
        )
    if stalls.loop_block_count:
        problem = (
            "Since the node started, its event loop was blocked "
            f"{counted(stalls.loop_block_count, 'time')} for a second or longer."
        )
        yield Finding("loop-was-blocked", problem, _FIND_LOCATION, is_note=True)
