"""Checks a log's producer state against its files after each recovery and truncation.

Clients notice a wrong state only if they happen to retry the affected batch.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final

from minikafka.records.batch import BatchHeader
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
    """While the `with` block runs, check each log that a broker opens or truncates."""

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

    with (
        wrap(LogDirectory, "add", add_and_check),
        wrap(PartitionLog, "truncate_to", truncate_and_check),
    ):
        yield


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
