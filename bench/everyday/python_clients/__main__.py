"""Runs one benchmark round. The only command-line argument is a `Plan` as JSON.

The program prints "begin" and "end" around the measured period, and then its results as JSON, for
`rounds.run_program`. The producers run in this process. The consumers run in a few other processes,
so that they do not compete with the producers for the GIL.
"""

import json
import multiprocessing
import os
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from importlib import import_module
from multiprocessing.connection import Connection
from threading import Thread
from types import ModuleType

from bench.everyday.python_clients.plan import (
    TIMEOUT_S,
    Plan,
    Progress,
    Reader,
    Record,
    poisson_records,
)

_CONSUMER_PROCESSES = 3
# Consumers need this time after the last assignment to start fetching.
_SETTLING_S = 0.6

Timings = dict[int, list[tuple[int, float, float]]]
"""Maps a consumer to the number, the send time and the read time of each record that it read."""


class Round:
    """One benchmark round. It supplies the records to send, prints "begin" and "end" around the
    measured period, and counts the records that were sent and read.
    """

    def __init__(self, plan: Plan, progress: Progress) -> None:
        self._plan, self._progress = plan, progress
        self._sent = self._sent_before = 0
        self._began_s = 0.0

    def wait_for_groups(self) -> None:
        """Wait until the consumer groups have finished rebalancing.

        Every consumer must own a partition, and each partition must have one owner in each group.
        """
        plan, owned = self._plan, self._progress.owned
        total = sum(map(len, plan.end_offsets.values())) * plan.groups
        if not _eventually(lambda: all(owned) and sum(owned) == total):
            sys.exit(f"timed out after {TIMEOUT_S} s waiting for the groups to assign partitions")
        time.sleep(_SETTLING_S)

    def records(self) -> Iterator[Record]:
        """Yield the records that the producers must send in this round.

        A backlog builds up while the producers connect. The measurement therefore starts only when
        the consumers have caught up, or after five seconds at the latest.
        """
        plan, started_s = self._plan, time.monotonic()
        for record in poisson_records(plan):
            now_s = time.monotonic()
            if not self._began_s and now_s > started_s + plan.warm_up_s:
                if self._unread() <= plan.records_per_s / 10 or now_s > started_s + 5:
                    self.begin()
            elif self._began_s and now_s > self._began_s + plan.seconds:
                return
            self._sent += 1
            yield record

    def begin(self) -> None:
        self._began_s, self._sent_before = time.monotonic(), self._sent
        print("begin", flush=True)

    def end(self) -> None:
        # Records that never arrive are not an error here, because the outcome counts them.
        _eventually(lambda: self._unread() <= 0)
        print("end", flush=True)
        self._progress.is_over.value = True

    def _unread(self) -> int:
        return self._sent * self._plan.groups - sum(self._progress.received)

    def outcome(self, timings: Timings) -> dict[str, float]:
        """Return the round's record counts and latencies, as keyword arguments for
        `rounds.Outcome`.

        Each consumer group is expected to read each record exactly once. Missing reads are counted
        as "unread", and extra reads as "surplus".
        """
        reads = Counter(
            (self._plan.group_of(consumer), number)
            for consumer, read in timings.items()
            for number, _, _ in read
        )
        expected = sum(number < self._sent for _, number in reads)
        latencies_ms: list[float] = []
        first_ms: list[float] = []
        for read in timings.values():
            for _, sent_s, read_s in read:
                period = first_ms if sent_s < self._began_s else latencies_ms
                period.append((read_s - sent_s) * 1000)
        return {
            "acknowledged": self._sent,
            "measured": self._sent - self._sent_before,
            "unread": self._sent * self._plan.groups - expected,
            "surplus": reads.total() - expected,
            "p50_ms": _percentile(latencies_ms, 50),
            "p99_ms": _percentile(latencies_ms, 99),
            "first_p99_ms": _percentile(first_ms, 99),
        }


def _percentile(values: list[float], percent: int) -> float:
    return sorted(values)[len(values) * percent // 100] if values else 0.0


def _eventually(condition: Callable[[], bool]) -> bool:
    deadline_s = time.monotonic() + TIMEOUT_S
    while not condition():
        if time.monotonic() > deadline_s:
            return False
        time.sleep(0.002)
    return True


def _exit_with_parent() -> None:
    """Wait until the parent process exits or is killed, and then exit this process too."""
    parent = multiprocessing.parent_process()
    assert parent is not None
    parent.join()
    os._exit(1)


def _consume(library: ModuleType, plan: Plan, readers: Sequence[Reader], pipe: Connection) -> None:
    """Run each consumer in a thread. When all have finished, send the send and read times of their
    records to the parent process through `pipe`.
    """
    Thread(target=_exit_with_parent, daemon=True).start()
    with ThreadPoolExecutor(len(readers)) as threads:
        list(threads.map(partial(library.consume, plan), readers))
    pipe.send({reader.index: reader.timings for reader in readers})


def main(plan: Plan) -> None:
    library = import_module(f"{__package__}.with_{plan.module_name}")
    context = multiprocessing.get_context("fork")  # No thread has been started yet.
    progress = Progress(context, plan.consumers)
    readers = [Reader(index, progress) for index in range(plan.consumers)]
    pipes = []
    for first in range(min(plan.consumers, _CONSUMER_PROCESSES)):
        receiving, sending = context.Pipe(duplex=False)
        arguments = (library, plan, readers[first::_CONSUMER_PROCESSES], sending)
        context.Process(target=_consume, args=arguments, daemon=True).start()
        sending.close()
        pipes.append(receiving)
    this_round = Round(plan, progress)
    this_round.wait_for_groups()
    if plan.producers:
        library.produce(plan, this_round.records())
    else:
        this_round.begin()
        time.sleep(plan.seconds)
    this_round.end()
    timings: Timings = {}
    for pipe in pipes:
        timings |= pipe.recv()
    print(json.dumps(this_round.outcome(timings)), flush=True)


if __name__ == "__main__":
    main(Plan(**json.loads(sys.argv[1])))
