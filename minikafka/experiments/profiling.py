"""Profiles brokers under a predefined load, and draws a flame graph."""

import asyncio
import sys
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

from minikafka.experiments.errors import ExperimentError
from minikafka.experiments.experiment import Options
from minikafka.experiments.lab.loads import consume_bulk, produce_bulk, produce_singly
from minikafka.experiments.lab.meters import now_s
from minikafka.experiments.lab.sampled_brokers import sampled_brokers
from minikafka.experiments.lab.target import Target, open_target
from minikafka.experiments.report.flame_graph import Stacks, broker_stacks, flame_graph_svg

_STEP_MB: Final = 30
_BOUNDED_LOG: Final = {
    "log.segment.bytes": str(64 << 20),
    "log.retention.bytes": str(64 << 20),
    "log.retention.check.interval.ms": "500",
    "log.segment.delete.delay.ms": "0",
    "log.initial.task.delay.ms": "0",
}


class Load(NamedTuple):
    """A client workload under which brokers are profiled.

    `prepare` is called once if it is given. `step` is then called repeatedly while the profiler is
    sampling.
    """

    description: str
    step: Callable[[Target, str], Awaitable[object]]
    brokers: int = 1
    prepare: Callable[[Target, str], Awaitable[object]] | None = None


async def _produce(target: Target, topic: str) -> None:
    await produce_bulk(target, topic, [bytes(1_000)] * 1_000, _STEP_MB, batch_bytes=16_384)


async def _produce_large(target: Target, topic: str) -> None:
    await produce_bulk(target, topic, [bytes(10_000)] * 100, 5 * _STEP_MB, batch_bytes=1_000_000)


async def _small_requests(target: Target, topic: str) -> None:
    await asyncio.gather(*(produce_singly(target, topic, 200) for _ in range(50)))


async def _fetch(target: Target, topic: str) -> None:
    await consume_bulk(target, topic, 1_000 * _STEP_MB)


LOADS: Final[Mapping[str, Load]] = {
    "produce-16k": Load("one producer, batches of 16 KiB", _produce),
    "produce-1m": Load("one producer, batches of 1 MB", _produce_large),
    "small-requests": Load("fifty producers, one small record per request", _small_requests),
    "fetch-1m": Load("one consumer, 1 MiB per fetch", _fetch, prepare=_produce),
    "replication": Load("three replicas, batches of 16 KiB", _produce, brokers=3),
}


async def profile(load: Load, duration_s: int) -> str:
    """Profile the brokers under `load`, and return an SVG flame graph with one root per broker.

    Raises `ExperimentError` if the profiler records nothing, or if the system is not Linux.
    """
    if sys.platform != "linux":
        raise ExperimentError("profiling is supported only on Linux")
    with TemporaryDirectory(prefix="minikafka-bench-") as directory:
        async with (
            sampled_brokers(load.brokers, _BOUNDED_LOG, Path(directory)) as bootstrap,
            open_target(Options(bootstrap=bootstrap)) as target,
            target.topic(1, load.brokers) as topic,
        ):
            if load.prepare is not None:
                await load.prepare(target, topic)
            end_s = now_s() + duration_s
            while now_s() < end_s:
                await load.step(target, topic)
        stacks = _read_stacks(Path(directory))
    if not stacks:
        raise ExperimentError("the profiler recorded no samples from the brokers")
    return flame_graph_svg(f"minikafka: {load.description}, {duration_s} s", stacks)


def _read_stacks(directory: Path) -> Stacks:
    stacks = Stacks()
    for file in directory.glob("*.stacks"):
        stacks += broker_stacks(file.stem, file.read_text(encoding="utf-8"))
    return stacks
