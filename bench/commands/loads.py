"""Runs a command and kcat on the same records, and measures each process from start to exit."""

import json
import os
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, datetime
from functools import cache, partial
from random import Random
from typing import IO, NamedTuple

from harness.brokers.broker import RunningBroker, new_id

from bench.everyday.rounds import LoadFailed
from bench.scenario import Figure, Figures, Scenario
from bench.sdk.workload import CUSTOMER_COUNT, PARTITION_COUNT, order_json
from minikafka_client import LATEST, NewTopic, TopicPartition, blocking

RECORD_COUNT = 500_000
_DISTINCT_ORDERS = 4096
_WANTED_KEY = "customer-12345"
_COMMAND = (sys.executable, "-m", "minikafka")


class Order(NamedTuple):
    """A record whose value is a JSON document that repeats its key and its time."""

    key: str
    value: str
    timestamp_ms: int


@cache
def orders() -> list[Order]:
    """Generate records whose value sizes are log-normal, with a median of about 300 bytes."""
    random, first_ms = Random(0), time.time_ns() // 10**6 - RECORD_COUNT
    sizes = [min(4000, random.lognormvariate(5.4, 0.7)) for _ in range(_DISTINCT_ORDERS)]
    members = [order_json(random, size)[1:].decode() for size in sizes]

    def order(at_ms: int) -> Order:
        key = f"customer-{random.randrange(CUSTOMER_COUNT)}"
        at = datetime.fromtimestamp(at_ms / 1000, UTC).isoformat(timespec="milliseconds")
        return Order(key, f'{{"customer":"{key}","at":"{at}",{random.choice(members)}', at_ms)

    return [order(first_ms + number) for number in range(RECORD_COUNT)]


def _keyed_line(order: Order) -> str:
    return f"{order.key}\t{order.value}"


def _json_record(order: Order) -> str:
    return json.dumps({"timestamp": order.timestamp_ms, "key": order.key, "value": order.value})


def _input_file(lines: Iterable[str]) -> IO[bytes]:
    file = tempfile.TemporaryFile()  # noqa: SIM115  # The caller closes it.
    file.writelines(f"{line}\n".encode() for line in lines)
    return file


def _run(words: Sequence[str], source: IO[bytes] | None = None) -> tuple[float, int]:
    """Run a program whose output is a pipe. Return its CPU time, and its number of lines."""
    if source is not None:
        source.seek(0)
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    cached = os.environ | {"PYTHONDONTWRITEBYTECODE": ""}  # An installed program has its bytecode.
    with subprocess.Popen(words, 0, stdin=source, stdout=subprocess.PIPE, env=cached) as process:
        assert process.stdout is not None, "the output must be a pipe"
        count = sum(data.count(b"\n") for data in iter(partial(process.stdout.read, 1 << 16), b""))
    if process.returncode:
        raise LoadFailed(f"`{' '.join(words)}` exited with status {process.returncode}")
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, count


def _require_count(found: int, expected: int) -> None:
    if found != expected:
        raise LoadFailed(f"there were {found} records instead of {expected}")


def _new_topic(admin: blocking.Admin) -> str:
    admin.create_topic(NewTopic(topic := f"commands-{new_id()}", PARTITION_COUNT))
    return topic


def _kcat_producer(broker: RunningBroker) -> list[str]:
    """Return a kcat that has the guarantees and the partitioner of `minikafka produce`."""
    settings = ("-X", "enable.idempotence=true", "-X", "partitioner=murmur2_random")
    return ["kcat", "-P", "-K", "\t", "-b", broker.bootstrap, *settings, "-t"]


class Load(Scenario):
    """The same work for a command and for kcat. `options` are the command's."""

    figures = (
        Figure("ours_us", "CPU of the command", "µs per record"),
        Figure("kcat_us", "CPU of kcat", "µs per record"),
        Figure("ratio", "the command's CPU divided by kcat's", "×"),
    )
    warm_up_rounds = 0

    def __init__(self, name: str, options: str) -> None:
        self.name, self._options = name, options

    @staticmethod
    def _compared(ours_s: float, kcat_s: float) -> Figures:
        ours_us, kcat_us = (each / RECORD_COUNT * 1e6 for each in (ours_s, kcat_s))
        return {"ours_us": ours_us, "kcat_us": kcat_us, "ratio": ours_s / kcat_s}


class Produce(Load):
    """Sends a file whose lines `line_of` formats. kcat always gets keys, tabs and values."""

    def __init__(self, name: str, options: str, line_of: Callable[[Order], str]) -> None:
        super().__init__(name, options)
        self._line_of = line_of

    def run(self, broker: RunningBroker) -> Figures:
        ours = [*_COMMAND, "produce", "-b", broker.bootstrap, *self._options.split()]
        return self._compared(
            self._send(broker, ours, self._line_of),
            self._send(broker, _kcat_producer(broker), _keyed_line),
        )

    @staticmethod
    def _send(broker: RunningBroker, words: list[str], line_of: Callable[[Order], str]) -> float:
        with blocking.Admin(broker.bootstrap) as admin, _input_file(map(line_of, orders())) as file:
            topic = _new_topic(admin)
            cpu_s, _ = _run([*words, topic], file)
            partitions = [TopicPartition(topic, index) for index in range(PARTITION_COUNT)]
            ends = admin.list_offsets(dict.fromkeys(partitions, LATEST))
            _require_count(sum(each.offset for each in ends.values()), RECORD_COUNT)
            admin.delete_topic(topic)
        return cpu_s


class Consume(Load):
    """Reads a topic that kcat has written. kcat always prints every value."""

    def __init__(self, name: str, options: str = "", *, key: str | None = None) -> None:
        super().__init__(name, options)
        self._key = key

    def prepare(self, broker: RunningBroker) -> None:
        with blocking.Admin(broker.bootstrap) as admin:
            self._topic = _new_topic(admin)
        with _input_file(map(_keyed_line, orders())) as file:
            _run([*_kcat_producer(broker), self._topic], file)

    def run(self, broker: RunningBroker) -> Figures:
        source = ("-b", broker.bootstrap, "-t", self._topic, "-e", "-q")
        ours_s, count = _run([*_COMMAND, "consume", *source, *self._options.split()])
        _require_count(count, sum(self._key in (None, each.key) for each in orders()))
        kcat_s, count = _run(["kcat", "-C", *source])
        _require_count(count, RECORD_COUNT)
        return self._compared(ours_s, kcat_s)

    def finish(self, broker: RunningBroker) -> None:
        with blocking.Admin(broker.bootstrap) as admin:
            admin.delete_topic(self._topic)


def all_loads() -> list[Load]:
    return [
        Produce("produce-keyed", r"-K \t", _keyed_line),
        Produce("produce-json", "--json", _json_record),
        Produce("produce-fields", "--key-field customer --time-field at", lambda each: each.value),
        Consume("consume-plain"),
        Consume("consume-json", "--json"),
        Consume("consume-filter", f"--filter customer={_WANTED_KEY}", key=_WANTED_KEY),
        Consume("consume-key", f"--key {_WANTED_KEY}", key=_WANTED_KEY),
        Consume("consume-times", "-o s@2020-01-01 -o e@2100-01-01"),
    ]
