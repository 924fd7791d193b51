"""The price of flushing: minikafka's default beside Apache Kafka's, which does not flush."""

import os
import statistics
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from harness.brokers.broker import Software

from bench import report
from bench.comparison import Results
from bench.contestants import NAMES
from bench.scenario import ReportedScenario
from minikafka.experiments.table import Table, text_table

TITLE = "The price of flushing"
INTRODUCTION = (
    "minikafka's default flushes before it acknowledges, and Apache Kafka's does not. The two ran "
    "one after the other, so the ratio divides their medians. The flushing Apache Kafka has "
    "log.flush.interval.messages=1. The disk's flush time is that of a 4 KiB append, measured "
    "before each of minikafka's rounds."
)
FLUSH_MS = "flush_ms"
_SAMPLES = 21


def flush_time_ms(directory: Path) -> float:
    """Return the median time that the disk of `directory` needs to flush a small append."""
    times_ms = []
    with tempfile.NamedTemporaryFile(dir=directory, buffering=0) as file:
        for _ in range(_SAMPLES):
            file.write(bytes(4096))
            started_s = time.perf_counter()
            os.fsync(file.fileno())
            times_ms.append((time.perf_counter() - started_s) * 1000)
    return statistics.median(times_ms)


def price_table(pairs: Sequence[tuple[ReportedScenario, str]], results: Results) -> Table | None:
    """Compare each flushed load with the named load without flushing. Return None unless both loads
    of a pair have run, on minikafka and on Apache Kafka.
    """
    rows = [row for flushed, name in pairs for row in _rows(flushed, name, results)]
    return text_table(rows) if rows else None


def _rows(
    flushed: ReportedScenario, unflushed: str, results: Results
) -> Iterator[Mapping[str, str]]:
    ours = results[flushed.name].get(NAMES[Software.MINIKAFKA])
    kafkas = results.get(unflushed, {}).get(NAMES[Software.APACHE])
    if not ours or not kafkas:
        return
    flushing = results[flushed.name][NAMES[Software.APACHE]]
    for index, figure in enumerate(flushed.figures):
        own, other = report.median(ours, figure.key), report.median(kafkas, figure.key)
        yield {
            "scenario": "" if index else unflushed,
            "figure": figure.label,
            "unit": figure.unit,
            "minikafka's default": report.show(own),
            "Apache Kafka's default": report.show(other),
            "ratio": report.show(own / other if other else None),
            "Apache Kafka, flushing": report.show(report.median(flushing, figure.key)),
            "disk's flush time (ms)": "" if index else report.show(report.median(ours, FLUSH_MS)),
        }
