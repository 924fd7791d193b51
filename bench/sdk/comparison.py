"""Measures the clients against one broker, prints tables and saves all rounds."""

import json
import statistics
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from functools import partial
from operator import truediv
from pathlib import Path
from random import Random
from typing import NamedTuple
from uuid import uuid4

from bench import RESULTS
from bench.bounds import SDK_BOUNDS
from bench.sdk import blocking, consume, latency, produce, services, share
from bench.sdk.workload import PARTITION_COUNT, KeyKind, Workload, make_orders, order_json
from minikafka.experiments.report.markdown import table_markdown
from minikafka.experiments.table import text_table
from minikafka_client import Admin, ClientError, NewTopic

RECORD_COUNT = 200_000
SENDS_PER_ROUND = 1_000
CONFLUENT = "confluent-kafka"
KAFKA_PYTHON = "kafka-python"
BLOCKING, ASYNCIO = "blocking SDK", "asyncio SDK"


class ClientVariant(NamedTuple):
    """One way of producing or consuming that the client benchmark measures, such as a library
    together with one of its APIs.

    `share` is the fraction of the benchmark's records that the client handles. It is below 1 for
    slow producers.
    """

    measure: Callable[[Workload], Awaitable[float]]
    share: float = 1


PRODUCERS = {
    "SDK `send`": ClientVariant(produce.send),
    CONFLUENT: ClientVariant(produce.confluent),
    f"{CONFLUENT}, default settings": ClientVariant(partial(produce.confluent, defaults=True)),
    "SDK `send_many`": ClientVariant(produce.send_many),
    "aiokafka": ClientVariant(produce.aiokafka, 0.1),
}
PRODUCERS_OF_UNIQUE_KEYS = {
    "SDK `send`": ClientVariant(produce.send),
    f"{BLOCKING} `post`": ClientVariant(blocking.post),
    CONFLUENT: ClientVariant(produce.confluent),
}
PRODUCERS_OF_UUID_KEYS = {
    "SDK `send`": ClientVariant(produce.send),
    f"{BLOCKING} `post`": ClientVariant(blocking.post),
    CONFLUENT: ClientVariant(produce.confluent),
    "SDK `send_many`": ClientVariant(produce.send_many),
}
CONSUMERS = {
    "SDK `async for`": ClientVariant(consume.async_for),
    CONFLUENT: ClientVariant(consume.confluent),
    f"{CONFLUENT}, default settings": ClientVariant(partial(consume.confluent, defaults=True)),
    "SDK `batches()`": ClientVariant(consume.batches),
    "SDK `batches()`, only `values()`": ClientVariant(partial(consume.batches, values_only=True)),
    "aiokafka": ClientVariant(consume.aiokafka),
}
BLOCKING_PRODUCERS = {
    BLOCKING: ClientVariant(blocking.post),
    ASYNCIO: ClientVariant(produce.send),
    KAFKA_PYTHON: ClientVariant(blocking.kafka_python_send, 0.1),
    CONFLUENT: ClientVariant(produce.confluent),
}
BLOCKING_CONSUMERS = {
    BLOCKING: ClientVariant(blocking.read),
    ASYNCIO: ClientVariant(consume.async_for),
    KAFKA_PYTHON: ClientVariant(blocking.kafka_python_read),
    CONFLUENT: ClientVariant(consume.confluent),
}
POLLING_CONSUMERS = {
    f"{BLOCKING}, 500 records": ClientVariant(partial(blocking.poll, max_records=500)),
    f"{ASYNCIO}, 500 records": ClientVariant(partial(consume.poll, max_records=500)),
    CONFLUENT: ClientVariant(consume.confluent),
    f"{BLOCKING}, 1 record": ClientVariant(partial(blocking.poll, max_records=1)),
    f"{ASYNCIO}, 1 record": ClientVariant(partial(consume.poll, max_records=1), 0.25),
}
SMALL_BATCH_CONSUMERS = {
    ASYNCIO: ClientVariant(consume.async_for),
    BLOCKING: ClientVariant(blocking.read),
    CONFLUENT: ClientVariant(consume.confluent),
    "aiokafka": ClientVariant(consume.aiokafka),
}
SHARE_CONSUMERS = {
    ASYNCIO: ClientVariant(share.async_for, 0.25),
    BLOCKING: ClientVariant(share.blocking_for, 0.25),
    f"{BLOCKING}, `accept`": ClientVariant(partial(share.blocking_for, accepts=True), 0.25),
    CONFLUENT: ClientVariant(share.confluent, 0.25),
}


class Row(NamedTuple):
    """One client's result for one measurement of the client benchmark. `ratios` holds, for each
    round, this result divided by the result of the client named in `baseline`.
    """

    what: str
    client: str
    rounds_us: list[float]
    ratios: list[float]
    baseline: str

    @property
    def bound(self) -> float | None:
        return SDK_BOUNDS.get((self.what, self.client))

    @property
    def is_within_bound(self) -> bool:
        return self.bound is None or statistics.median(self.ratios) <= self.bound

    def cells(self) -> dict[str, str]:
        ratio = f"{statistics.median(self.ratios):.2f} × {self.baseline}"
        if min(self.ratios) < max(self.ratios):
            ratio += f" ({min(self.ratios):.2f}–{max(self.ratios):.2f})"
        if self.bound is not None:
            ratio += f", {'within' if self.is_within_bound else 'EXCEEDS'} the bound {self.bound}"
        us = statistics.median(self.rounds_us)
        return {
            "measurement": self.what,
            "client": self.client,
            "µs": f"{us:.2f}",
            "ratio (range over rounds)": ratio,
        }


@asynccontextmanager
async def temporary_topics(
    bootstrap: str, partition_count: int, count: int = 1
) -> AsyncIterator[list[str]]:
    names = [f"bench-sdk-{uuid4().hex[:12]}" for _ in range(count)]
    async with Admin(bootstrap) as admin:
        configs, created = {"file.delete.delay.ms": "0"}, []
        try:
            for name in names:
                await admin.create_topic(NewTopic(name, partition_count, configs=configs))
                created.append(name)
            yield names
        finally:
            # Ctrl-C also stops a local broker, so do not wait long for its response.
            try:
                for name in created:
                    await admin.delete_topic(name, timeout_ms=5_000)
            except ClientError as error:
                print(f"Not all topics bench-sdk-* were deleted: {error}", file=sys.stderr)


async def cpu_rows(
    what: str,
    variants: Mapping[str, ClientVariant],
    bootstrap: str,
    rounds: int,
    *,
    keys: KeyKind = "repeated",
    baseline: str = CONFLUENT,
    write: Callable[[Workload], Awaitable[object]] = produce.confluent,
    record_count: int = RECORD_COUNT,
) -> list[Row]:
    """Measure each client's CPU time per record. The order of the clients rotates every round."""
    names = list(variants)
    costs: dict[str, list[float]] = {name: [] for name in names}
    for number in range(rounds):
        orders = make_orders(record_count, seed=number, keys=keys)
        async with temporary_topics(bootstrap, PARTITION_COUNT) as (topic,):
            # This write warms up the broker and provides the records that the consumers read.
            await write(Workload(bootstrap, topic, orders))
            first = number % len(names)
            for name in names[first:] + names[:first]:
                load = Workload(
                    bootstrap, topic, orders[: int(record_count * variants[name].share)]
                )
                costs[name].append(await variants[name].measure(load))
    return [
        Row(what, name, us, list(map(truediv, us, costs[baseline], strict=False)), baseline)
        for name, us in costs.items()
    ]


async def blocking_rows(bootstrap: str, rounds: int) -> list[Row]:
    """Compare the blocking clients with kafka-python and with the asyncio clients too."""
    rows: list[Row] = []
    for what, variants in (("post", BLOCKING_PRODUCERS), ("read", BLOCKING_CONSUMERS)):
        measured = await cpu_rows(what, variants, bootstrap, rounds)
        costs = {row.client: row.rounds_us for row in measured}
        for baseline in (KAFKA_PYTHON, ASYNCIO):
            ratios = list(map(truediv, costs[BLOCKING], costs[baseline], strict=False))
            rows.append(Row(what, BLOCKING, costs[BLOCKING], ratios, baseline))
        rows += measured
    return rows


async def latency_rows(bootstrap: str, rounds: int) -> list[Row]:
    """Measure the p50 and p99 send latency, over the sends of all rounds together."""
    rows: list[Row] = []
    async with (
        temporary_topics(bootstrap, 1) as (topic,),
        latency.contestants(bootstrap, topic, order_json(Random(0), 300)) as sends,
    ):
        for loop, measure in (("idle", latency.one_at_a_time), ("busy", latency.on_a_busy_loop)):
            waits = await measure(sends, rounds * SENDS_PER_ROUND)
            percentiles = {name: statistics.quantiles(each, n=100) for name, each in waits.items()}
            for rank in (50, 99):
                what, theirs = f"latency p{rank}, {loop} loop", percentiles["aiokafka"][rank - 1]
                for name, each in percentiles.items():
                    us = each[rank - 1]
                    rows.append(Row(what, name, [us], [us / theirs], "aiokafka"))
    return rows


async def rebalance_rows(bootstrap: str, rounds: int) -> list[Row]:
    """Compare a rebalance's CPU time per partition for 500 topics with that for 50."""
    costs: dict[int, list[float]] = {50: [], 500: []}
    async with temporary_topics(bootstrap, services.PARTITIONS_PER_TOPIC, max(costs)) as topics:
        for _ in range(rounds):
            for count, us in costs.items():
                group = f"bench-sdk-{uuid4().hex[:12]}"
                us.append(await services.rebalance(bootstrap, topics[:count], group))
    return [
        Row(
            "rebalance",
            f"{count} topics",
            us,
            list(map(truediv, us, costs[50], strict=False)),
            "50 topics",
        )
        for count, us in costs.items()
    ]


PARTS: Mapping[str, Callable[[str, int], Awaitable[list[Row]]]] = {
    "produce": partial(cpu_rows, "produce", PRODUCERS),
    "unique-keys": partial(
        cpu_rows, "produce, unique keys", PRODUCERS_OF_UNIQUE_KEYS, keys="unique"
    ),
    "uuid-keys": partial(cpu_rows, "produce, UUID keys", PRODUCERS_OF_UUID_KEYS, keys="uuid"),
    "consume": partial(cpu_rows, "consume", CONSUMERS),
    "latency": latency_rows,
    "blocking": blocking_rows,
    "poll": partial(cpu_rows, "poll", POLLING_CONSUMERS),
    "share": partial(cpu_rows, "share group", SHARE_CONSUMERS),
    "small-batches": partial(
        cpu_rows,
        "small batches",
        SMALL_BATCH_CONSUMERS,
        baseline="aiokafka",
        write=services.write_singly,
        record_count=30_000,
    ),
    "rebalance": rebalance_rows,
}


async def compare(bootstrap: str, broker: str, parts: Sequence[str], rounds: int) -> bool:
    """Run the parts, print a table for each, and return whether all rows are within their bounds.

    The finished parts are saved even if a later part fails or is interrupted.
    """
    rows: list[Row] = []
    try:
        for part in parts:
            found = await PARTS[part](bootstrap, rounds)
            rows += found
            table = text_table([row.cells() for row in found])
            print(table_markdown(table), end="\n\n", flush=True)
    finally:
        if rows:
            print(f"All rounds are saved in {save(rows, broker)}")
    return all(row.is_within_bound for row in rows)


def save(rows: list[Row], broker: str) -> Path:
    RESULTS.mkdir(exist_ok=True)
    path = RESULTS / time.strftime("sdk-%Y%m%d-%H%M%S.json")
    saved = [row._asdict() | {"goal": row.bound, "met": row.is_within_bound} for row in rows]
    found = {"broker": broker, "rows": saved}
    path.write_text(json.dumps(found, indent=1, ensure_ascii=False))
    return path
