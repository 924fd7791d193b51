"""`kafka-producer-perf-test`, which sends generated records and prints throughput and latency."""

import asyncio
import re
import sys
from argparse import ArgumentParser, ArgumentTypeError, Namespace
from collections.abc import Iterator, Sequence
from contextlib import AsyncExitStack
from itertools import count, repeat
from pathlib import Path
from random import Random
from time import perf_counter  # noqa: TID251  # The script reports real time.
from typing import Final

from minikafka.cli.connecting.client_configs import Arguments
from minikafka.cli.connecting.running import run_async
from minikafka.cli.exits import OK, ToolError, UsageError
from minikafka.runtime.entropy import random_source, random_uuid
from minikafka.runtime.streams import discard_stdout
from minikafka.runtime.system import is_broken_stdout
from minikafka.scripts.connecting import Table, file_properties, start_within, with_time_limit
from minikafka.scripts.java import exception_text
from minikafka.scripts.options import is_integer
from minikafka.scripts.perf_statistics import SentRecords, metrics_table
from minikafka.scripts.producer_properties import (
    MAX_BLOCK_MS,
    PROPERTIES,
    log_failure,
    producer_arguments,
)
from minikafka.text.properties import printable_argument
from minikafka_client import ClientError, Producer, TransactionHandle
from minikafka_client.producer.delivery import Delivery, ProduceResult

_PROPERTIES: Final[Table] = {
    **PROPERTIES,
    "transactional.id": ("transactional_id", str),
    "transaction.timeout.ms": ("transaction_timeout_ms", float),
}
_TRANSACTION_MS: Final = 3_000
_MAX_RECORD_BYTES: Final = (1 << 28) - 1
"""The most that `Random.randbytes` can generate."""
_TO_LETTERS: Final = bytes(ord("A") + byte % 26 for byte in range(256))
"""Values consist of capital letters as in Kafka's tool, so that they compress equally well."""


def _positive(text: str) -> int:
    if not is_integer(text) or int(text) <= 0:
        raise ArgumentTypeError("should be greater than zero")
    return int(text)


def _parser() -> ArgumentParser:
    parser = ArgumentParser(
        "kafka-producer-perf-test", description="Measure a producer's throughput and latency."
    )
    add = parser.add_argument
    add("--bootstrap-server", metavar="HOST:PORT", help="overrides bootstrap.servers")
    add("--topic", required=True, help="the topic to write to")
    add("--num-records", required=True, type=_positive, help="the number of records to send")
    add("--throughput", required=True, type=float, help="records per second, or -1 for no limit")
    payload = parser.add_mutually_exclusive_group(required=True).add_argument
    payload("--record-size", type=_positive, help="send random values of this many bytes")
    payload("--payload-file", help="send random lines of this file")
    payload("--payload-monotonic", action="store_true", help="send the numbers from 0")
    add("--payload-delimiter", help="a pattern that separates the values in --payload-file")
    add("--key-distribution", choices=("none", "range", "random"), default="none")
    add("--record-key-range", type=_positive, help="the number of different keys")
    add("--random-seed", type=int, default=0, help="the seed for random keys and values")
    add("--command-config", "--producer.config", metavar="FILE", help="a properties file")
    add(
        *("--command-property", "--producer-props"),
        action="extend",
        nargs="+",
        default=[],
        metavar="KEY=VALUE",
        help="properties of the producer",
    )
    add("--transactional-id", help="send the records in transactions")
    add("--transaction-duration-ms", type=_positive, help="commit each transaction at this age")
    add("--warmup-records", type=int, default=0, help="omit this many from a second summary")
    add("--reporting-interval", type=_positive, default=5_000, help="milliseconds between reports")
    add("--print-metrics", action="store_true", help="print the producer's metrics at the end")
    return parser


def run(words: Sequence[str]) -> int:
    options = _parser().parse_args(words or ["--help"])
    if options.warmup_records >= options.num_records:
        raise UsageError("--warmup-records must be less than --num-records")
    if (options.key_distribution == "none") != (options.record_key_range is None):
        raise UsageError("--record-key-range and --key-distribution range or random go together")
    if options.throughput == 0:
        raise UsageError("--throughput must be greater than zero, or -1 for no limit")
    if (options.record_size or 0) > _MAX_RECORD_BYTES:
        raise UsageError(f"--record-size must be at most {_MAX_RECORD_BYTES}")
    if options.payload_delimiter is not None and options.payload_file is None:
        print("minikafka: --payload-delimiter is ignored without --payload-file", file=sys.stderr)
    return run_async(_run(options))


async def _run(options: Namespace) -> int:
    bootstrap, arguments = _client(options)
    limit_ms = arguments.pop("max_block_ms", MAX_BLOCK_MS)
    producer: Producer[bytes, bytes] = Producer(
        bootstrap, on_failure=log_failure, **with_time_limit(arguments, limit_ms)
    )
    random = Random(options.random_seed)
    records = zip(_keys(options, random), _values(options, random), strict=True)
    try:
        await start_within(producer, limit_ms)
        await producer.partitions(options.topic, limit_ms)
        await _send(producer, records, options, in_transactions="transactional_id" in arguments)
        if options.print_metrics:
            print(metrics_table("producer-metrics", arguments["client_id"], producer.metrics()))
    except ClientError as error:
        raise ToolError(exception_text(error)) from error
    finally:
        await producer.close()
    return OK


def _client(options: Namespace) -> tuple[str, Arguments]:
    """Return the bootstrap servers and the other arguments of the producer."""
    properties = {}
    for word in options.command_property:
        key, equals, value = word.partition("=")
        if not equals:
            raise UsageError(f"Invalid property: {printable_argument(word)}")
        properties[key] = value
    configured = file_properties(options.command_config) | properties
    bootstrap = options.bootstrap_server or configured.get("bootstrap.servers")
    if not bootstrap:
        raise UsageError("specify --bootstrap-server or the property bootstrap.servers")
    found = producer_arguments(options.command_config, properties, _PROPERTIES)
    if options.transactional_id is not None:
        found["transactional_id"] = options.transactional_id
    if options.transaction_duration_ms is not None:
        found.setdefault("transactional_id", f"performance-producer-{random_uuid(random_source())}")
    return bootstrap, {"client_id": "perf-producer-client"} | found


def _keys(options: Namespace, random: Random) -> Iterator[bytes | None]:
    if options.key_distribution == "range":
        return (b"%d" % (number % options.record_key_range) for number in count())
    if options.key_distribution == "random":
        return (b"%d" % random.randrange(options.record_key_range) for _ in count())
    return repeat(None)


def _values(options: Namespace, random: Random) -> Iterator[bytes]:
    if options.payload_monotonic:
        return (b"%d" % number for number in count())
    if options.record_size is not None:
        return (random.randbytes(options.record_size).translate(_TO_LETTERS) for _ in count())
    path, delimiter = Path(options.payload_file), options.payload_delimiter or "\n"
    print(f"Reading payloads from: {path.absolute()}")
    try:
        pattern = re.compile(delimiter.encode())
    except re.error, RecursionError, OverflowError:
        raise UsageError(f"{delimiter} is an invalid regex.") from None
    payloads = pattern.split(path.read_bytes())[:: pattern.groups + 1]
    if not payloads[-1]:
        payloads.pop()
    if not payloads:
        raise ToolError(f"{path}: the file is empty")
    print(f"Number of records read: {len(payloads)}")
    return (random.choice(payloads) for _ in count())


async def _send(
    producer: Producer[bytes, bytes],
    records: Iterator[tuple[bytes | None, bytes]],
    options: Namespace,
    *,
    in_transactions: bool,
) -> None:
    if options.warmup_records > 0:
        print(
            f"Warmup first {options.warmup_records} records. Steady state results will print "
            "after the complete test summary."
        )
    transaction_s = (options.transaction_duration_ms or _TRANSACTION_MS) / 1000
    began_s, commit_at_s = perf_counter(), None
    meter = _Meter(options.reporting_interval / 1000)
    sender: Producer | TransactionHandle = producer
    async with AsyncExitStack() as block:  # Closing it commits the open transaction.
        for number, (key, value) in zip(range(options.num_records), records, strict=False):
            if (early_s := began_s + number / options.throughput - perf_counter()) > 0:
                await asyncio.sleep(early_s)
            if number and number == options.warmup_records:
                meter.end_warmup()
            if in_transactions and commit_at_s is None:
                sender = await block.enter_async_context(producer.transaction())
                commit_at_s = perf_counter() + transaction_s
            sent_s = perf_counter()  # As in Java, the latency includes the wait for buffer space.
            await producer.ready()
            meter.watch(sender.send(options.topic, value, key=key), len(value), sent_s)
            if commit_at_s is not None and sent_s >= commit_at_s:
                await block.aclose()
                commit_at_s = None
    await producer.flush()
    meter.print_summary()


class _Meter:
    """Measures the time until each record is acknowledged, and prints the reports.

    It watches batches, because awaiting a record would send its batch before `linger.ms` is over.
    """

    def __init__(self, interval_s: float) -> None:
        self._interval_s = interval_s
        self._total = SentRecords(perf_counter())
        self._recent = SentRecords(self._total.began_s)
        self._steady: SentRecords | None = None
        self._waiting: dict[ProduceResult, list[tuple[Delivery, int, float]]] = {}

    def end_warmup(self) -> None:
        self._steady = SentRecords(perf_counter())

    def watch(self, delivery: Delivery, size_bytes: int, sent_s: float) -> None:
        if not delivery.done:
            if (batch := delivery.batch) not in self._waiting:
                self._waiting[batch] = []
                batch.wait().add_done_callback(lambda _: self._collect(batch))
            self._waiting[batch].append((delivery, size_bytes, sent_s))
        elif delivery.failure is None:
            self._count(size_bytes, sent_s)

    def print_summary(self) -> None:
        for batch in list(self._waiting):  # Their callbacks have not run yet.
            self._collect(batch)
        print(self._total.summary(perf_counter()))
        if self._steady is not None:
            print(self._steady.summary(perf_counter(), "steady state records"))

    def _collect(self, batch: ProduceResult) -> None:
        # The records of a batch that was split are now waiting in other batches.
        for record in self._waiting.pop(batch, ()):
            self.watch(*record)

    def _count(self, size_bytes: int, sent_s: float) -> None:
        now_s = perf_counter()
        latency_ms = round(1000 * (now_s - sent_s))
        self._total.add(size_bytes, latency_ms)
        self._recent.add(size_bytes, latency_ms)
        if self._steady is not None and sent_s >= self._steady.began_s:
            self._steady.add(size_bytes, latency_ms)
        if now_s - self._recent.began_s >= self._interval_s:
            self._print_progress(now_s)

    def _print_progress(self, now_s: float) -> None:
        recent, self._recent = self._recent, SentRecords(now_s)
        try:
            if self._steady is not None and recent.began_s <= self._steady.began_s:
                print("In steady state.")
            print(recent.progress(now_s), flush=True)
        except OSError as error:
            if not is_broken_stdout(error):
                raise
            discard_stdout()  # Kafka's tool also keeps sending.
