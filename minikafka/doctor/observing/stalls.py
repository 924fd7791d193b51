"""Finds out whether a node on this machine is waiting for a disk.

The node's metrics give the full answer. If they are disabled, /proc still shows whether one of the
node's threads is stuck in the kernel.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from minikafka.doctor.observations import Stalls
from minikafka.doctor.observing.host import find_process

if TYPE_CHECKING:
    from minikafka.doctor.observing.metrics import Metrics
    from minikafka.server.settings.broker import BrokerSettings

_POLL_S: Final = 0.1


async def observe_stalls(settings: BrokerSettings, metrics: Metrics) -> Stalls:
    """Observe the node with the given settings and metrics."""
    if (stalls := _from_metrics(metrics)) is not None:
        return stalls
    process, stall_s = find_process(settings.metadata_directory), settings.stall_timeout_ms / 1000
    if process is not None and await _has_stuck_thread(process.pid, stall_s):
        return Stalls(settings.directories)
    return Stalls()


def _from_metrics(values: Metrics) -> Stalls | None:
    if not values["log_directory_stalled"]:
        return None
    return Stalls(
        tuple(path for path, is_stalled in values["log_directory_stalled"].items() if is_stalled),
        [(path, int(n)) for path, n in values["log_directory_slow_operations_total"].items() if n],
        values["event_loop_unresponsive_seconds"].get("", 0),
        int(values["event_loop_blocks_total"].get("", 0)),
    )


async def _has_stuck_thread(pid: int, for_s: float) -> bool:
    """Return whether a thread stays in one uninterruptible sleep for `for_s` seconds."""
    stuck = _uninterruptible_threads(pid)
    for _ in range(round(for_s / _POLL_S)):
        if not stuck:
            break
        await asyncio.sleep(_POLL_S)
        stuck &= _uninterruptible_threads(pid)
    return bool(stuck)


def _uninterruptible_threads(pid: int) -> set[tuple[Path, str]]:
    """Return the threads in state D, each with the number of times that it has gone to sleep."""
    found = set()
    for path in Path(f"/proc/{pid}/task").glob("*/status"):
        with suppress(OSError):  # The thread has exited.
            status = path.read_text()
            if "\nState:\tD" in status:
                sleeps = status.partition("\nvoluntary_ctxt_switches:")[2].partition("\n")[0]
                found.add((path, sleeps))
    return found
