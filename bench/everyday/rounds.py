"""Runs a client program for one round, measures broker CPU, and checks the record counts."""

import json
import mmap
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import IO

from harness.brokers.broker import PROJECT
from harness.brokers.cluster import RunningCluster
from harness.protocol.wire import AnswerError

from bench.cluster.scenario import pids_of
from minikafka.experiments.lab.meters import Stopwatch, Usage
from minikafka.records.batch import walk
from minikafka.runtime.interpreter import python_environment

# Maps a topic to the end offset of each of its partitions.
EndOffsets = dict[str, list[int]]

_EXIT_TIMEOUT_S = 60


class LoadFailed(Exception):
    """A client failed or the record counts do not match, so the results of the run are invalid."""


@dataclass(frozen=True)
class Outcome:
    """The record counts, latencies and resource usage of one round.

    `usage` covers only the measured part of the round, and `measured` is the number of acknowledged
    records in that part. `unread` counts records that never reached a consumer. `surplus` counts
    records that a consumer received twice or that were never sent. `first_p99_ms` is the latency
    before the measured part, while the producers connect. `transactions` counts the commits in the
    measured part.
    """

    usage: Usage
    acknowledged: int
    measured: int
    unread: int = 0
    surplus: int = 0
    p50_ms: float = 0.0
    p99_ms: float = 0.0
    first_p99_ms: float = 0.0
    transactions: int = 0

    def verify(self, stored: int) -> None:
        """Raise `LoadFailed` unless each acknowledged record was stored exactly once.

        If the load has consumers, each record must also have been read exactly once. `stored` is
        the number of records by which the logs grew.
        """
        if stored != self.acknowledged or self.unread or self.surplus:
            raise LoadFailed(
                f"{self.acknowledged:,} records were acknowledged and {stored:,} stored; "
                f"{self.unread:,} were never read, and {self.surplus:,} were duplicated or "
                "unexpected"
            )
        if self.acknowledged and self.measured <= 0:
            raise LoadFailed("the client finished before the measurement started")


def end_offsets(cluster: RunningCluster, topics: Sequence[str]) -> EndOffsets:
    """Return the high watermarks of the topics, waiting until every partition's leader is ready."""
    return {
        topic: cluster.until(f"the end offsets of {topic}", partial(_end_offsets, cluster, topic))
        for topic in topics
    }


def _end_offsets(cluster: RunningCluster, topic: str) -> list[int] | None:
    (described,) = cluster.metadata(topic).topics
    leaders = {each.partition_index: each.leader_id for each in described.partitions}
    offsets = [0] * len(leaders)
    if not set(leaders.values()) <= set(cluster.node_ids):
        return None
    try:
        for node in cluster.nodes:
            with node.connect() as wire:
                for index in (index for index in leaders if leaders[index] == node.node_id):
                    offsets[index] = wire.end_offset(topic, index)
    except AnswerError:
        return None  # The node has not learned of the new topic yet.
    return offsets


def record_count(offsets: EndOffsets) -> int:
    """Return the total number of records ever written to the partitions."""
    return sum(map(sum, offsets.values()))


def records_per_batch(log_dir: Path, before: EndOffsets) -> float:
    """Return the mean size of the batches that were stored from the offsets `before` on, or 0."""
    counts = batch_sizes(log_dir, before)
    return sum(counts) / len(counts) if counts else 0.0


def batch_sizes(log_dir: Path, before: EndOffsets) -> list[int]:
    """Return the record count of each batch from the offsets `before` on, except for markers.

    The counts are read from the segment files, which works for every client and for both brokers.
    """
    return [
        count
        for topic, offsets in before.items()
        for index, offset in enumerate(offsets)
        for segment in (log_dir / f"{topic}-{index}").glob("*.log")
        for count in _record_counts(segment, offset)
    ]


def _record_counts(segment: Path, first_offset: int) -> list[int]:
    if not segment.stat().st_size:
        return []  # An empty file cannot be mapped.
    with (
        segment.open("rb") as file,
        mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as mapped,
        memoryview(mapped) as batches,
    ):
        return [
            each.record_count
            for _, each in walk(batches)
            if each.base_offset >= first_offset and not each.is_control
        ]


@dataclass(frozen=True)
class Program:
    """A client process and the temporary file that captures its standard error."""

    process: subprocess.Popen[str]
    stderr_file: IO[str]

    def line_with(self, text: str) -> str:
        """Return the next line of the client process's stdout that contains `text`.

        Raises `LoadFailed` if the process exits first.
        """
        assert self.process.stdout is not None
        for line in self.process.stdout:
            if text in line:
                return line
        raise self.failure()

    def failure(self) -> LoadFailed:
        """Wait for the process to exit, and return an exception that describes the failure.

        The exception's message includes the last part of the process's standard error output.
        """
        code = self.process.wait()
        self.stderr_file.seek(0)
        stderr = self.stderr_file.read()[-2000:].strip()
        return LoadFailed(f"the client exited with status {code}: {stderr}")


@contextmanager
def running(command: Sequence[str], stdin: IO[str] | int | None = None) -> Iterator[Program]:
    """Run the command as a child process, and kill it when the block exits."""
    with (
        tempfile.TemporaryFile("w+") as stderr_file,
        subprocess.Popen(
            command,
            stdin=stdin,
            stdout=subprocess.PIPE,
            stderr=stderr_file,
            text=True,
            cwd=PROJECT,
            env=python_environment(PROJECT),
        ) as process,
    ):
        try:
            yield Program(process, stderr_file)
        finally:
            process.kill()


def run_program(cluster: RunningCluster, command: Sequence[str]) -> Outcome:
    """Run a benchmark client program, and return its record counts together with the brokers'
    resource usage.

    The program must print "begin", then "end", and then its counts as a JSON object. Broker CPU is
    measured between "begin" and "end". Raises `LoadFailed` if the program exits before it has
    printed these lines. Its stdin is closed once the measurement has started, so that a program
    with a short round can wait for that.
    """
    with running(command, subprocess.PIPE) as program:
        assert program.process.stdin is not None
        program.line_with("begin")
        watch = Stopwatch(pids_of(cluster.nodes))
        program.process.stdin.close()
        program.line_with("end")
        usage = watch.read()
        outcome = Outcome(usage, **json.loads(program.line_with("{")))
        # If the program were killed, its children's CPU time would count as that of other programs.
        program.process.wait(_EXIT_TIMEOUT_S)
        return outcome
