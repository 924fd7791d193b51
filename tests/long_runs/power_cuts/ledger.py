"""What the clients have attempted, and what the cluster has acknowledged.

The workload is killed at any moment, so it appends each event to a file, as a line of JSON.
"""

import json
from collections import defaultdict
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal, NamedTuple

Event = Literal["stored", "changing", "changed", "committing", "committed", "trimming", "trimmed"]


class Partition(NamedTuple):
    topic: str
    number: int = 0

    def __str__(self) -> str:
        return f"{self.topic}-{self.number}"


def note(path: Path, event: Event, *details: str | int | None) -> None:
    with path.open("ab", buffering=0) as file:
        file.write(json.dumps([event, *details]).encode() + b"\n")


@dataclass
class Register:
    """A value that clients overwrite, such as a committed offset. None means that it is absent."""

    acknowledged: str | None = None
    unanswered: list[str | None] = field(default_factory=list)
    """A change without a response may or may not have taken effect."""


@dataclass
class Ledger:
    """The state that the events require."""

    records: dict[Partition, dict[int, set[str]]] = field(
        default_factory=lambda: defaultdict(lambda: defaultdict(set))
    )
    """The names of the records that were acknowledged or read at each offset."""
    registers: dict[str, Register] = field(default_factory=lambda: defaultdict(Register))
    committing: set[int] = field(default_factory=set)
    """The transactions whose commit was requested. All others were aborted or left open."""
    committed: set[int] = field(default_factory=set)
    requested_start: int = 0
    """The highest offset that was sent in a DeleteRecords request."""
    acknowledged_start: int = 0

    def read(self, path: Path) -> None:
        """Apply the events in a file, and empty it."""
        for line in path.read_text().splitlines():
            self.apply(json.loads(line))
        path.write_text("")

    def apply(self, event: object) -> None:
        match event:
            case ["stored", str(topic), int(number), int(offset), str(name)]:
                self.records[Partition(topic, number)][offset].add(name)
            case ["changing", str(key), str() | None as value]:
                self.registers[key].unanswered.append(value)
            case ["changed", str(key), str() | None as value]:
                self.registers[key].unanswered.remove(value)
                self.registers[key].acknowledged = value
            case ["committing", int(transaction)]:
                self.committing.add(transaction)
            case ["committed", int(transaction)]:
                self.committed.add(transaction)
            case ["trimming", int(offset)]:
                self.requested_start = max(self.requested_start, offset)
            case ["trimmed", int(offset)]:
                self.acknowledged_start = max(self.acknowledged_start, offset)
            case _:
                raise AssertionError(f"the ledger has an unknown event: {event}")
