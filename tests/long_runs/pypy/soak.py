"""Checks that a broker's descriptors and memory level off while its clients and topics change."""

import time
from collections.abc import Callable
from pathlib import Path
from statistics import median_high

from harness.brokers.broker import RunningBroker, Software
from harness.brokers.churn import RECORDS_PER_ROUND, Churn, descriptor_count, memory_mb

MEMORY_MAX_MB = 400
_KEPT_ROUNDS = 20
_ROUND_S = 1.0
_PERIODS = 10
_DESCRIPTOR_NOISE = 20
"""How many descriptors may belong to the clients of the last round and to unfinished deletions."""


def soak(directory: Path, minutes: float, say: Callable[[str], None]) -> list[str]:
    """Run the load, and return a description of each problem."""
    broker = RunningBroker(directory, software=Software.MINIKAFKA)
    churn, descriptors = Churn(broker, _KEPT_ROUNDS), []
    with broker:
        began_s = time.monotonic()
        for period in range(1, _PERIODS + 1):
            counts: list[int] = []
            while not counts or time.monotonic() < began_s + minutes * 60 * period / _PERIODS:
                due_s = time.monotonic() + _ROUND_S
                churn.run_round()
                counts.append(descriptor_count(broker.pid))
                time.sleep(max(0, due_s - time.monotonic()))
            descriptors.append(median_high(counts))
            say(
                f"{(time.monotonic() - began_s) / 60:4.1f} min: {churn.rounds} topics and groups, "
                f"{churn.rounds * RECORDS_PER_ROUND:,} records, {descriptors[-1]} descriptors "
                f"(at most {max(counts)}), {memory_mb(broker.pid):.0f} MB"
            )
        peak_mb, status = memory_mb(broker.pid, "VmHWM"), broker.stop()
    say(f"The peak memory was {peak_mb:.0f} MB.")
    half = _PERIODS // 2
    early, late = max(descriptors[:half]), max(descriptors[half:])
    log = broker.output_file.read_text()
    findings = {
        f"the descriptors grew from {early} to {late}": late > early + _DESCRIPTOR_NOISE,
        f"the memory exceeded {MEMORY_MAX_MB} MB": peak_mb >= MEMORY_MAX_MB,
        f"the broker exited with status {status}": status != 0,
        f"the log has a traceback:\n{log.partition('Traceback')[2][:3000]}": "Traceback" in log,
    }
    return [text for text, is_true in findings.items() if is_true]
