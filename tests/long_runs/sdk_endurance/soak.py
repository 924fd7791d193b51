"""Runs a mixed SDK load against one broker and looks for resource leaks (Linux only).

    PYTHONPATH=tests python -m long_runs.sdk_endurance.soak --minutes 20

In addition to the steady load, clients join and leave, which rebalances a group, and some records
fail. The exit status is 1 if memory grows after the first quarter of the run, a task or descriptor
leaks, a record is lost or repeated, or an idle producer and consumer together use at least 0.5 % of
a core.

`make soak` takes 20 minutes.
"""

import argparse
import asyncio
import gc
import logging
import os
import statistics
import sys
import tempfile
import time
from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple

import uvloop
from harness.brokers.broker import RunningBroker

from long_runs.sdk_endurance.load import Load, say
from minikafka_client import Admin, Consumer, Producer, RecordsLost
from minikafka_client.observability.metrics import LATENCY_WINDOW

_ALLOWED_IDLE_CPU = 0.005
_VISIT_S = 10
_IDLE_S = 15


class Usage(NamedTuple):
    rss_kib: int
    allocated_blocks: int
    tasks: int
    descriptors: int


def usage() -> Usage:
    gc.collect()
    pages = int(Path("/proc/self/statm").read_text().split()[1])
    descriptors = len(list(Path("/proc/self/fd").iterdir()))
    rss_kib = pages * os.sysconf("SC_PAGE_SIZE") // 1024
    # Latency samples are not counted. Their windows are bounded, but can take hours to fill.
    windows = (each for each in gc.get_objects() if type(each) is deque)
    samples = sum(len(each) for each in windows if each.maxlen == LATENCY_WINDOW)
    return Usage(rss_kib, sys.getallocatedblocks() - samples, len(asyncio.all_tasks()), descriptors)


@asynccontextmanager
async def losing_producer(bootstrap: str, **options: Any) -> AsyncIterator[Producer]:
    """Open a producer without a hook, so that its count of lost records is checked for leaks."""
    async with Producer(bootstrap, **options) as producer:
        yield producer
        with suppress(RecordsLost):
            await producer.flush()


async def visit(bootstrap: str, load: Load, resident: Producer) -> None:
    """Run a short-lived client of each kind, and exercise the error paths of a
    long-lived producer.
    """
    service = load.service()
    running = asyncio.create_task(service.run())
    async with Admin(bootstrap) as admin, losing_producer(bootstrap, compression="gzip") as visitor:
        await admin.describe_topic("plain")
        for producer in (visitor, resident):
            producer.post("not a topic", b"fails")
            producer.post("bulk", b"fails", partition=99)
            await producer.send_many("bulk", [b"x" * 100] * 2_000)
    await asyncio.sleep(_VISIT_S)
    service.stop()
    await running


async def idle_cpu() -> float:
    before = time.process_time()
    await asyncio.sleep(_IDLE_S)
    return (time.process_time() - before) / _IDLE_S


def is_flat(samples: list[Usage], max_growth: float) -> bool:
    """Return whether memory use in the last quarter of the run is close to that in the second."""
    quarter = max(1, len(samples) // 4)
    flat = True
    for name in ("rss_kib", "allocated_blocks"):
        values = [getattr(each, name) for each in samples]
        early, late = map(statistics.median, (values[quarter : 2 * quarter], values[-quarter:]))
        say(f"{name}: {early:.0f} after warm-up, {late:.0f} at the end ({late / early - 1:+.1%})")
        flat &= late <= early * (1 + max_growth)
    return flat


async def run(bootstrap: str, minutes: float, max_growth: float) -> bool:
    async with Admin(bootstrap):
        pass  # The event loop opens some descriptors with its first connection.
    await asyncio.sleep(0.1)
    before, began = usage(), time.monotonic()
    samples: list[Usage] = []
    async with losing_producer(bootstrap) as resident:
        async with Load(bootstrap, width=2, interval_s=0.05) as load:
            while time.monotonic() - began < 60 * minutes or len(samples) < 2:
                await visit(bootstrap, load, resident)
                load.check()
                samples.append(usage())
                say(f"{time.monotonic() - began:5.0f} s: {samples[-1]}")
            await load.settle()
            say(f"idle CPU, all clients of the load: {await idle_cpu():.2%}")
        async with Consumer(bootstrap, "plain", group="readers", start="latest") as consumer:
            await consumer.next_batch(timeout_ms=2_000)
            idle = await idle_cpu()
    say(f"idle CPU, a producer and a group member: {idle:.2%}")
    await asyncio.sleep(0.1)  # Transports close their sockets in a later iteration.
    after = usage()
    left = (after.tasks - before.tasks, after.descriptors - before.descriptors)
    say(f"leaked: {left[0]} tasks, {left[1]} descriptors")
    is_exact, has_flat_memory = load.report(), is_flat(samples, max_growth)
    return is_exact and has_flat_memory and idle < _ALLOWED_IDLE_CPU and not any(left)


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m long_runs.sdk_endurance.soak", description=__doc__
    )
    parser.add_argument("--minutes", type=float, default=20)
    parser.add_argument(
        "--max-growth",
        type=float,
        default=0.02,
        help="the share by which memory may grow; a short run is noisier, and needs more",
    )
    options = parser.parse_args()
    logging.basicConfig(level=logging.ERROR)
    with tempfile.TemporaryDirectory() as directory, RunningBroker(Path(directory)) as broker:
        return 0 if uvloop.run(run(broker.bootstrap, options.minutes, options.max_growth)) else 1


if __name__ == "__main__":
    sys.exit(main())
