"""Finds out whether a node on this machine is waiting for a disk.

The node's metrics give the full answer. If they are disabled, /proc still shows whether one of the
node's threads is stuck in the kernel.
"""

from __future__ import annotations

import asyncio
import re
from collections import defaultdict
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from minikafka.doctor.observations import Address, Stalls
from minikafka.doctor.observing.host import find_process
from minikafka.runtime.http.client import HttpRequest, send

if TYPE_CHECKING:
    from minikafka.server.settings.broker import BrokerSettings

_SAMPLE: Final = re.compile(r'^minikafka_(\w+)(?:\{directory="(.*)"\})? (\d+\.?\d*)$', re.MULTILINE)
_HEAD_BYTES: Final = 64 << 10
"""The watchdog's metrics come before those of the partitions, which can fill many megabytes."""
_POLL_S: Final = 0.1


async def observe_stalls(settings: BrokerSettings, timeout_s: float) -> Stalls:
    """Observe the node with the given settings. Reading its metrics may take `timeout_s`."""
    if (stalls := await _from_metrics(settings, timeout_s)) is not None:
        return stalls
    process, stall_s = find_process(settings.metadata_directory), settings.stall_timeout_ms / 1000
    if process is not None and await _has_stuck_thread(process.pid, stall_s):
        return Stalls(settings.directories)
    return Stalls()


async def _from_metrics(settings: BrokerSettings, timeout_s: float) -> Stalls | None:
    host, port = settings.minikafka_metrics_host, settings.minikafka_metrics_port
    if port <= 0:
        return None
    if host is None:
        host = [*settings.broker_listeners(), *settings.listeners][0].host
    url = f"http://{Address.of_listener(host, port)}/metrics"
    try:
        _, body = await send(HttpRequest(url, {}, timeout_s=timeout_s, enough_bytes=_HEAD_BYTES))
    except OSError:
        return None  # The other checks report a node that is down or frozen.
    values: defaultdict[str, dict[str, float]] = defaultdict(dict)
    for name, directory, value in _SAMPLE.findall(body.decode(errors="replace")):
        values[name][re.sub(r"\\(.)", r"\1", directory)] = float(value)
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
