"""Generates the records that the client benchmark produces and consumes."""

import gc
import time
from collections.abc import Iterator
from random import Random
from typing import Literal, NamedTuple
from uuid import UUID

from minikafka.experiments.lab.meters import Stopwatch

PARTITION_COUNT = 12
CUSTOMER_COUNT = 50_000
_DISTINCT_VALUES = 4096
_RECORDS_PER_CHUNK = 500

KeyKind = Literal["repeated", "unique", "uuid"]
Order = tuple[bytes, bytes, bytes]
"""A record's key, its value, and the value of its "sent" header."""


class Workload(NamedTuple):
    """The topic and the records of one measurement. Each item of `orders` is one record."""

    bootstrap: str
    topic: str
    orders: list[Order]

    def chunks(self) -> Iterator[list[Order]]:
        """Yield the benchmark's records in lists of up to 500, so that the caller can let its
        producer do I/O between two lists.
        """
        for start in range(0, len(self.orders), _RECORDS_PER_CHUNK):
            yield self.orders[start : start + _RECORDS_PER_CHUNK]


def order_json(random: Random, size_bytes: float) -> bytes:
    """Return a JSON document of at least `size_bytes` bytes."""
    text = b'{"order":%d,"items":[' % random.getrandbits(63)
    while len(text) < size_bytes:
        text += b'{"sku":"A%d","n":%d},' % (random.randrange(100_000), random.randrange(9))
    return text + b"{}]}"


def make_orders(count: int, *, seed: int, keys: KeyKind) -> list[Order]:
    """Generate records whose value sizes are log-normal, with a median of 300 bytes.

    Each key is a separate `bytes` object, as it would be in a real service.
    """
    random = Random(seed)
    sizes = [min(4000, random.lognormvariate(5.7, 0.6)) for _ in range(_DISTINCT_VALUES)]
    values = [order_json(random, size) for size in sizes]
    now_us = time.time_ns() // 1000
    first = seed * count
    customers = (
        range(first, first + count)
        if keys == "unique"
        else random.choices(range(CUSTOMER_COUNT), k=count)
    )

    def key(customer: int) -> bytes:
        if keys == "uuid":
            return str(UUID(int=random.getrandbits(128), version=4)).encode()
        return b"customer-%d" % customer

    return [
        (key(customer), random.choice(values), b"%d" % (now_us + number))
        for number, customer in enumerate(customers)
    ]


def start_stopwatch() -> Stopwatch:
    """Run the garbage collector, and then start a stopwatch.

    This keeps the cleanup of the previously measured client's objects out of the measurement.
    """
    gc.collect()
    return Stopwatch()


def us_per_record(watch: Stopwatch, count: int) -> float:
    """Return this process's CPU time since `watch` started, in microseconds per record."""
    return watch.read().client_cpu_s / count * 1e6
