"""Fails each disk call of an operation in turn, and compares a log with a replay of its batches."""

import logging
import pickle
from collections.abc import Iterator
from errno import EIO, EMFILE, ENOSPC
from itertools import count
from typing import NamedTuple

import pytest
from unit.log.making import NOW_MS, append, batch, largest_timestamp, marker, stored

from minikafka.records.batch import walk
from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.formats.markers import read_marker
from minikafka.server.log.partition_log import PartitionLog
from minikafka.sim.device import Fault
from minikafka.sim.disk import SimDisk

READS = ("open", "pread", "scan")


class Failure(NamedTuple):
    """An error, whether all later writes fail too, and whether the process then continues, is
    killed or loses power.
    """

    error: int
    lasts: bool
    ending: str


_QUICK = [(ENOSPC, True, "continue"), (EMFILE, False, "continue"), (EIO, False, "kill")]
FAILURES = [
    pytest.param(
        Failure(error, lasts, ending),
        id=f"{name}-{'lasting' if lasts else 'once'}-{ending}",
        marks=() if (error, lasts, ending) in _QUICK else pytest.mark.slow,
    )
    for name, error in {"ENOSPC": ENOSPC, "EMFILE": EMFILE, "EIO": EIO}.items()
    for lasts in (False, True)
    for ending in ("continue", "kill", "power")
    if (error, ending) != (EIO, "continue")
]


class FailingCall(Fault):
    """Fails the disk call that follows the first `after` calls, whatever its kind.

    `failed` lists the (operation, path) of the calls that have failed.
    """

    def __init__(self, failure: Failure, after: int) -> None:
        super().__init__("", "", failure.error, after, None)
        self.lasts = failure.lasts
        self.again = lambda: FailingCall(failure, after)
        self.failed: list[tuple[str, str]] = []

    def matches(self, operation: str, path: str) -> bool:
        self.after -= 1
        fails = self.after == -1 or (self.after < 0 and self.lasts and operation not in READS)
        if fails:
            logging.getLogger(__name__).warning("failing %s of %s", operation, path)
            self.failed.append((operation, path))
        return fails


def each_call(failure: Failure) -> Iterator[FailingCall]:
    """Yield a fault for the first call, the second and so on, until one is never reached."""
    for number in count():
        fault = FailingCall(failure, number)
        yield fault
        if not fault.failed:
            assert number, "the operation must use the disk"
            return


def copy_of(disk: SimDisk) -> SimDisk:
    """Return a new disk with the same files, which is quicker than writing them again."""
    disk.mount().fsync_dir_now("/")
    copy = SimDisk(disk.random.getrandbits(32))
    copy.names, copy._numbers = pickle.loads(pickle.dumps(disk.names)), disk._numbers
    return copy


def fill(log: PartitionLog) -> None:
    """Write three segments of four offsets, with several epochs, producers and transactions."""
    for number in range(3):
        made = [
            batch(producer=(1, 0, number)),
            marker(2, 0, committed=False) if number else batch(),
            batch(producer=(2, 0, number), transactional=True),
            batch() if number < 2 else marker(2, 0, committed=True),
        ]
        log.roll(NOW_MS)
        for at, each in enumerate(made):
            append(log, each, epoch=2 * number + at // 2)


def assert_matches_replay(log: PartitionLog) -> None:
    """Check a log's epochs, producers and aborted transactions against its batches."""
    data, start, end = stored(log), log.log_start_offset, log.log_end_offset
    assert log.segments.active.base_offset <= end
    last_offsets: dict[int, int] = {}
    ongoing: dict[int, list[int]] = {}
    transactional, aborted, timestamps = [], [], []
    for position, header in walk(data):
        producer_id, offset = header.producer_id, header.last_offset
        assert log.leader_epochs.at(offset) == header.partition_leader_epoch
        timestamps.append(header.max_timestamp)
        if header.is_control:
            ending = read_marker(header, data[position : position + header.size_bytes])
            offsets = ongoing.pop(producer_id, [])
            aborted += offsets if ending and not ending.committed else []
        elif producer_id >= 0:
            last_offsets[producer_id] = offset
            if header.is_transactional and header.record_count:
                transactional.append((producer_id, offset))
                ongoing.setdefault(producer_id, []).append(offset)
    known = log.producers.entries.values()
    assert {p.producer_id: p.last_offset for p in known if p.last_offset >= start} == last_offsets
    assert log.last_stable_offset(end) == min((each[0] for each in ongoing.values()), default=end)
    entries = log.reader.aborted_transactions(start, end)
    assert sorted(aborted) == [
        offset
        for producer_id, offset in transactional
        if any(
            each.producer_id == producer_id and each.first_offset <= offset < each.last_offset
            for each in entries
        )
    ]
    markers = {header.base_offset for _, header in walk(data) if header.is_control}
    assert {each.last_offset for each in entries} <= markers
    assert largest_timestamp(log) == max(timestamps, default=-1)
    for timestamp in (0, None):
        assert bool(run_to_completion(log.reader.search_by_time(timestamp))) == bool(data)
