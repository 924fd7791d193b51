"""Compares what a cluster serves after a cut with the ledger. This module does no I/O."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from long_runs.power_cuts import topics
from long_runs.power_cuts.ledger import Ledger, Partition, Register


@dataclass
class Log:
    """A partition as a consumer sees it. `names` has the name of the record at each offset."""

    start: int
    end: int
    names: dict[int, str]


@dataclass
class Observation:
    logs: dict[Partition, Log]
    registers: dict[str, str]
    """The values that are present, by the keys of `Ledger.registers`."""
    committed_names: list[str]
    """The records that a `read_committed` consumer gets from the transactional topics."""
    transactional_offset: int | None

    def count_by_transaction(self) -> Counter[int]:
        return Counter(int(name.partition(".")[0]) for name in self.committed_names)


def find_faults(ledger: Ledger, seen: Observation) -> Iterator[str]:
    """Yield a sentence for each promise that the cluster has broken."""
    for partition, log in seen.logs.items():
        if partition.topic in topics.BRIEF_TOPICS:
            yield from _brief_topic_faults(ledger, partition, log, seen)
        else:
            yield from _record_faults(partition, ledger.records[partition], log)
            yield from _start_faults(ledger, partition, log.start)
    for key in sorted(ledger.registers.keys() | seen.registers.keys()):
        register, value = ledger.registers[key], seen.registers.get(key)
        if value != register.acknowledged and value not in register.unanswered:
            yield f"The value of {key} is {value}, but {register.acknowledged} was acknowledged."
    yield from _transaction_faults(ledger, seen)


def _record_faults(partition: Partition, known: dict[int, set[str]], log: Log) -> Iterator[str]:
    if known and log.end <= max(known):
        yield f"{partition} continues at offset {log.end}, but {max(known)} was acknowledged."
    expected = [offset for offset in known if log.start <= offset < log.end]
    if missing := [offset for offset in expected if offset not in log.names]:
        yield f"{partition} lacks {len(missing)} acknowledged records, from offset {min(missing)}."
    for offset, names in known.items():
        if len(found := names | {log.names.get(offset, min(names))}) > 1:
            yield f"{partition} has used offset {offset} for the records {sorted(found)}."
            break
    if repeated := [name for name, count in Counter(log.names.values()).items() if count > 1]:
        yield f"{partition} has the record {repeated[0]} twice."


def _start_faults(ledger: Ledger, partition: Partition, start: int) -> Iterator[str]:
    is_trimmed = partition == topics.TRIMMED
    if is_trimmed and start < ledger.acknowledged_start:
        yield f"{partition} starts at {start}, but was deleted up to {ledger.acknowledged_start}."
    if partition not in topics.PURGED and start > (ledger.requested_start if is_trimmed else 0):
        yield f"{partition} has lost its records before offset {start}."


def _brief_topic_faults(
    ledger: Ledger, partition: Partition, log: Log, seen: Observation
) -> Iterator[str]:
    """Check that a recreated topic has its own first record, and none of its predecessors'."""
    incarnation = seen.registers[f"the topic {partition.topic}"]
    was_stored = any(incarnation in names for names in ledger.records[partition].values())
    if was_stored and incarnation not in log.names.values():
        yield f"{partition} lacks its acknowledged first record."
    if any(int(name) < int(incarnation) for name in log.names.values()):
        yield f"{partition} has a record of a deleted topic with the same name."


def _transaction_faults(ledger: Ledger, seen: Observation) -> Iterator[str]:
    counts = seen.count_by_transaction()
    if lost := ledger.committed - counts.keys():
        yield f"The committed transactions {sorted(lost)} are lost."
    if exposed := counts.keys() - ledger.committing:
        yield f"The transactions {sorted(exposed)} are visible, but were never committed."
    if partial := [each for each in counts if counts[each] != topics.RECORDS_PER_TRANSACTION]:
        yield f"The transactions {partial} are visible with too few or too many records."
    if seen.transactional_offset != (last := max(counts, default=None)):
        yield f"The last transaction is {last}, but its group is at {seen.transactional_offset}."


def settle(ledger: Ledger, seen: Observation) -> None:
    """Require from now on what was observed, including the outcomes that were in doubt."""
    for partition, log in seen.logs.items():
        for offset, name in log.names.items():
            ledger.records[partition][offset].add(name)
    for key in list(ledger.registers):
        ledger.registers[key] = Register(seen.registers.get(key))
    ledger.committed = set(seen.count_by_transaction())
    ledger.committing = set(ledger.committed)
