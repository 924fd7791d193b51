"""Data types for one benchmark round: its parameters, the records to send, and the consumers'
progress.
"""

import math
import time
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import count
from random import Random
from struct import Struct
from typing import Any, NamedTuple

# These values match franz/producers.go and franz/consumers.go.
HEARTBEAT_INTERVAL_MS = 500
COMMIT_INTERVAL_MS = 2000
KEY_COUNT = 50_000
_VALUE_COUNT = 4096
_MEDIAN_VALUE_BYTES = 300
_MAX_VALUE_BYTES = 4000
_SIZE_DEVIATION = 0.6

TIMEOUT_S = 60
STAMP = Struct(">Qd")
"""A record's header, which holds its sequence number and its send time."""


@dataclass(frozen=True)
class Plan:
    """The workload of one round. Every consumer subscribes to all topics.

    `end_offsets` maps each topic to the offsets at which this round's records will start. The
    consumers are spread over `groups` groups, whose names start with `name`.
    """

    module_name: str
    producers: int
    consumers: int
    groups: int
    records_per_s: int
    seconds: float
    name: str
    bootstrap: str
    end_offsets: dict[str, list[int]]
    warm_up_s: float = 0.0
    fetch_min_bytes: int = 1
    lz4: bool = False

    def group_of(self, consumer: int) -> str:
        return f"{self.name}-{consumer % self.groups}"


class Record(NamedTuple):
    """A record that the producer with the index `producer` must send at the time `due_s`."""

    due_s: float
    producer: int
    topic: str
    key: bytes
    value: bytes
    number: int

    def headers(self) -> list[tuple[str, Any]]:
        """Return the record's headers, which contain its sequence number and the current time."""
        return [("trace", STAMP.pack(self.number, time.monotonic()))]


def random_values(random: Random) -> list[bytes]:
    """Generate random values with log-normal sizes."""
    median = math.log(_MEDIAN_VALUE_BYTES)
    sizes = [random.lognormvariate(median, _SIZE_DEVIATION) for _ in range(_VALUE_COUNT)]
    return [random.randbytes(min(_MAX_VALUE_BYTES, round(size))) for size in sizes]


def _json_order(random: Random, size: int) -> bytes:
    """Generate a JSON order of about `size` bytes, like those of franz/producers.go."""
    value = b'{"id":"%016x","lines":[' % random.getrandbits(64)
    while len(value) < size:
        value += b'{"part":%d,"qty":%d},' % (random.randrange(100_000), random.randint(1, 9))
    return value[:-1] + b"]}"


def poisson_records(plan: Plan) -> Iterator[Record]:
    """Yield an endless sequence of records, each with the time at which it must be sent.

    The times are random (a Poisson process), and do not depend on how fast the broker responds.
    """
    random, topics = Random(0), sorted(plan.end_offsets)
    values = random_values(random)
    if plan.lz4:
        # librdkafka sends a batch uncompressed if compression does not make it smaller.
        values = [_json_order(random, len(value)) for value in values]
    due_s = time.monotonic()
    for number in count():
        due_s += random.expovariate(plan.records_per_s)
        key = b"account-%d" % random.randrange(KEY_COUNT)
        producer = random.randrange(plan.producers)
        yield Record(due_s, producer, random.choice(topics), key, random.choice(values), number)


class Progress:
    """The progress of all consumers of a benchmark round, in memory that is shared between
    processes.

    For each consumer, `owned` has the number of its assigned partitions, and `received` has the
    number of records that it has read. Each consumer writes only its own entries.
    """

    def __init__(self, context: Any, consumers: int) -> None:
        self.owned = context.RawArray("q", consumers)
        self.received = context.RawArray("q", consumers)
        self.is_over = context.RawValue("b", False)


class Reader:
    """Notes the sequence number, the send time and the read time of each record that one consumer
    reads.
    """

    def __init__(self, index: int, progress: Progress) -> None:
        self.index = index
        self.timings: list[tuple[int, float, float]] = []
        self._progress = progress

    @property
    def should_stop(self) -> bool:
        return bool(self._progress.is_over.value)

    def owns(self, partition_count: int) -> None:
        self._progress.owned[self.index] = partition_count

    def read(self, stamp: bytes) -> None:
        number, sent_s = STAMP.unpack(stamp)
        self.timings.append((number, sent_s, time.monotonic()))
        self._progress.received[self.index] = len(self.timings)
