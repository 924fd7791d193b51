"""Runs a node, and restarts it when it exits, as a service manager would."""

import re
import signal
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple, Protocol

from harness.brokers.broker import RunningBroker, Software
from harness.waiting import WaitTimedOut, wait_until

from long_runs.failing_calls.interposer import Interposer

_SETTINGS = {
    "auto.create.topics.enable": "false",
    "transaction.state.log.num.partitions": "1",
    # The periodic work must happen within a trial of a few seconds.
    "log.initial.task.delay.ms": "0",
    "log.cleaner.backoff.ms": "100",
    "log.retention.check.interval.ms": "100",
    "log.segment.delete.delay.ms": "20",
    "log.flush.offset.checkpoint.interval.ms": "500",
    "log.flush.start.offset.checkpoint.interval.ms": "500",
    "replica.high.watermark.checkpoint.interval.ms": "500",
    "metadata.log.max.record.bytes.between.snapshots": "1024",
}
_BUSY_MACHINE = re.compile("the event loop was blocked|the disk of .* is slow")
"""Matches the warnings that other programs on the machine can cause."""


class BrokenRule(Exception):
    """The node did something that no failing call excuses."""


class Exit(NamedTuple):
    """A process that did not end gracefully, with its warnings and errors."""

    status: int
    complaints: list[str]
    had_started: bool


class Process(Protocol):
    def poll(self) -> int | None: ...
    def send_signal(self, number: int, /) -> None: ...


class Node:
    """`broker` has the node's ports and files, and `launch` starts a process for it.

    After `patience_s`, a node that neither does its work nor exits counts as hanging.
    """

    def __init__(
        self, directory: Path, launch: Callable[[RunningBroker], Process], patience_s: float
    ) -> None:
        self.broker = RunningBroker(directory, _SETTINGS, Software.MINIKAFKA)
        self.broker.output_file.touch()
        self.patience_s = patience_s
        self.interposer = Interposer(directory)
        self.exits: list[Exit] = []
        self._launch = launch
        self._process: Process | None = None
        self._earlier_hit_count = 0
        self._earlier_output_bytes = 0

    def spawn(self) -> None:
        self._earlier_hit_count = self.interposer.hit_count
        self._earlier_output_bytes = self.broker.output_file.stat().st_size
        self._process = self._launch(self.broker)

    def complaints(self, *, of_last_process: bool = False) -> list[str]:
        """Return the log's lines above the level INFO, without the frames of tracebacks."""
        lines = self._output(self._earlier_output_bytes if of_last_process else 0).splitlines()
        return [
            line
            for line in lines
            if line[:1].strip() and " INFO " not in line and not _BUSY_MACHINE.search(line)
        ]

    def _output(self, start: int) -> str:
        return self.broker.output_file.read_bytes()[start:].decode(errors="replace")

    def until[T](self, probe: Callable[[], T], what: Callable[[], str]) -> T:
        """Return the first true result of `probe`. If the node exits, end the fault and restart."""

        def attempt() -> T:
            assert self._process is not None
            if (status := self._process.poll()) is not None:
                self._note_exit(status)
                self.spawn()
            return probe()

        try:
            return wait_until(attempt, timeout_s=self.patience_s)
        except WaitTimedOut:
            raise BrokenRule(f"the node runs, but {what()}") from None

    def end(self, ending: str) -> None:
        """End the process gracefully if `ending` is `stop`, and with SIGKILL if it is `kill`."""
        assert self._process is not None
        self._process.send_signal({"stop": signal.SIGTERM, "kill": signal.SIGKILL}[ending])
        try:
            status = self._wait(self._process)
        except WaitTimedOut:
            raise BrokenRule("the node does not stop") from None
        if status and status != -signal.SIGKILL:
            self._note_exit(status)

    def close(self) -> None:
        if self._process is not None:
            self._process.send_signal(signal.SIGKILL)
            self._wait(self._process)

    def _wait(self, process: Process) -> int | None:
        return wait_until(process.poll, lambda each: each is not None, timeout_s=self.patience_s)

    def _note_exit(self, status: int) -> None:
        self.interposer.turn_off()
        if self.interposer.hit_count == self._earlier_hit_count:
            raise BrokenRule(f"the node exits with status {status}, although no call has failed")
        had_started = "Kafka Server started" in self._output(self._earlier_output_bytes)
        self.exits.append(Exit(status, self.complaints(of_last_process=True), had_started))
