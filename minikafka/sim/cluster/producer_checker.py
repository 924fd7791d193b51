"""Checks a log's producer state after each recovery, truncation and failed copy of batches.

Clients notice a wrong state only if they happen to retry the affected batch.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final

from minikafka.protocol.types import Buffer
from minikafka.records.batch import BatchHeader, walk
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.errors import is_shortage
from minikafka.server.log.partition_log import PartitionLog
from minikafka.sim.cluster.branch_probes import wrap
from minikafka.sim.cluster.findings import Findings
from minikafka.sim.cluster.log_files import LogReader, holds

_GUARANTEE: Final = "the producer state matches the log"


@contextmanager
def watch_producer_state(
    findings: Findings, has_expired: Callable[[BatchHeader], bool]
) -> Iterator[None]:
    """While the `with` block runs, check each log that a broker opens, truncates or fails to
    extend as a follower.
    """

    def add_and_check(add: Any, self: LogDirectory, log: PartitionLog) -> None:
        add(self, log)
        _check(log, findings, has_expired)

    def truncate_and_check(truncate_to: Any, self: PartitionLog, *args: Any, **named: Any) -> None:
        try:
            truncate_to(self, *args, **named)
        except OSError as error:
            if is_shortage(error):  # The log stays in use.
                _check(self, findings, has_expired)
            raise
        _check(self, findings, has_expired)

    def follow_and_check(
        append: Any, self: PartitionLog, batches: Buffer, *args: Any, **named: Any
    ) -> Any:
        start = self.log_end_offset
        try:
            return append(self, batches, *args, **named)
        except OSError:
            if not self.has_failed:  # A failed log is recovered before its next use.
                _check_run(self, batches, start, findings)
            raise

    with (
        wrap(LogDirectory, "add", add_and_check),
        wrap(PartitionLog, "truncate_to", truncate_and_check),
        wrap(PartitionLog, "append_replicated", follow_and_check),
    ):
        yield


def _check_run(log: PartitionLog, batches: Buffer, start: int, findings: Findings) -> None:
    """Check that a failed append at the offset `start` has tracked exactly the batches it kept."""
    kept = range(start, log.log_end_offset)
    headers = [header for _, header in walk(batches) if header.producer_id >= 0]
    last = {header.producer_id: header for header in headers if header.base_offset in kept}
    for header in headers:
        entry = log.producers.entries.get(header.producer_id)
        if header is not last.get(header.producer_id):
            is_right = entry is None or entry.last_offset < log.log_end_offset
        elif header.is_control:
            is_right = not header.record_count or bool(entry and entry.transaction_first_offset < 0)
        else:
            is_right = header.base_sequence < 0 or bool(
                entry and entry.last_offset == header.last_offset
            )
        message = (
            f"{log.directory}: a failed append has left the log end at {log.log_end_offset}, but "
            f"the state of producer {header.producer_id} disagrees at offset {header.base_offset}"
        )
        findings.require(is_right, _GUARANTEE, message)


def _check(
    log: PartitionLog, findings: Findings, has_expired: Callable[[BatchHeader], bool]
) -> None:
    entries = log.producers.entries
    for entry in entries.values():
        message = f"{log.directory}: producer {entry.producer_id} has a batch beyond the log end"
        findings.require(entry.last_offset < log.log_end_offset, _GUARANTEE, message)
    mount: Any = log._disk
    reader = LogReader(mount._disk, log.directory)
    reader.rewind(max(log.log_start_offset, log.segments.active.base_offset))
    last = {batch.header.producer_id: batch for batch in reader.below(log.log_end_offset)}
    for producer_id, batch in last.items():
        header = batch.header
        if not holds(mount._disk, log.directory, batch, surely=False):
            continue  # The reader sees through a flipped bit, but the broker cannot.
        if producer_id >= 0 and header.base_sequence >= 0 and not has_expired(header):
            known = entries[producer_id].last_offset if producer_id in entries else None
            message = (
                f"{log.directory}: producer {producer_id} last wrote offset {header.last_offset}, "
                f"but its state says {known}"
            )
            findings.require(known == header.last_offset, _GUARANTEE, message)
