"""One round of a client program: what it reports, what the brokers spent and what they hold."""

import json
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from typing import IO

from harness.broker import PROJECT
from harness.cluster import RunningCluster
from harness.wire import AnswerError

from bench import accounting

# Topic to the end offset of each of its partitions.
EndOffsets = dict[str, list[int]]


class LoadFailed(Exception):
    """A client has failed or the records do not add up, so no figure of the run is to be used."""


@dataclass(frozen=True)
class Outcome:
    """What became of the records of a round.

    `measured` of the `acknowledged` records fell into the time for which `spent` was taken.
    `unread` ones never reached a consumer; `surplus` ones reached one again, or were never sent.
    """

    spent: accounting.Spent
    acknowledged: int
    measured: int
    unread: int = 0
    surplus: int = 0
    p50_ms: float = 0.0
    p99_ms: float = 0.0

    def verify(self, stored: int) -> None:
        """Raises LoadFailed unless each record is in the logs once and, if any was read, read once.

        `stored` is by how many records the logs have grown.
        """
        if stored != self.acknowledged or self.unread or self.surplus:
            raise LoadFailed(
                f"{self.acknowledged:,} records were acknowledged and {stored:,} stored; "
                f"{self.unread:,} were never read, {self.surplus:,} read too often"
            )
        if self.measured <= 0:
            raise LoadFailed("the round was over before its measurement began")


def end_offsets(cluster: RunningCluster, topics: Sequence[str]) -> EndOffsets:
    """The high watermarks, as soon as all partitions have leaders that know it."""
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
        return None  # This node has not heard of a new topic yet.
    return offsets


def record_count(offsets: EndOffsets) -> int:
    """How many records have ever been written to these partitions."""
    return sum(map(sum, offsets.values()))


@dataclass(frozen=True)
class Program:
    """A client's process, and the file that takes its complaints."""

    process: subprocess.Popen[str]
    complaints: IO[str]

    def line_with(self, text: str) -> str:
        """The next line of its output that has the text. Raises LoadFailed if it ends before."""
        assert self.process.stdout is not None
        for line in self.process.stdout:
            if text in line:
                return line
        raise self.failure()

    def failure(self) -> LoadFailed:
        """Wait for its end; the error has the last that it said."""
        code = self.process.wait()
        self.complaints.seek(0)
        said = self.complaints.read()[-2000:].strip()
        return LoadFailed(f"the client ended with exit code {code}: {said}")


@contextmanager
def running(command: Sequence[str]) -> Iterator[Program]:
    """The command as a child process, which does not outlive the body."""
    with (
        tempfile.TemporaryFile("w+") as complaints,
        subprocess.Popen(
            command, stdout=subprocess.PIPE, stderr=complaints, text=True, cwd=PROJECT
        ) as process,
    ):
        try:
            yield Program(process, complaints)
        finally:
            process.kill()


def run_program(cluster: RunningCluster, command: Sequence[str]) -> Outcome:
    """Run a client that prints "begin", "end" and then the counts of an `Outcome` as JSON.

    The brokers' CPU is taken between the first two lines. Raises LoadFailed if the client fails.
    """
    with running(command) as program:
        program.line_with("begin")
        with accounting.spending([node.pid for node in cluster.nodes]) as spent:
            program.line_with("end")
        return Outcome(spent, **json.loads(program.line_with("{")))
