"""The failures that a broker cannot prevent, each with its row in docs/reference/guarantees.md.

An exemption covers only the kinds of failure that its row describes, so any other failure of the
same cell still fails the run. In particular, none allows a transaction to lose a confirmed output
without a trace, which happens if the broker takes a batch for the duplicate of an aborted one.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from long_runs.client_faults.cells import Cell, Remedy
from long_runs.client_faults.verdict import Failure, Result


@dataclass(frozen=True)
class Exemption:
    row: str
    """The first words of the row."""
    cells: str
    """A regular expression for `CLIENT/LOOP/REQUEST/FAULT[+TWIST]`."""
    failures: set[Failure]
    remedy: Remedy | None
    """The row's remedy, with which the cells must pass, or None if it is a newer protocol."""

    def applies_to(self, cell: Cell) -> bool:
        if cell.protocol_version != 1 or (cell.remedy and self.remedy):
            return False
        _, name = str(replace(cell, remedy=None)).split("/", 1)
        return re.fullmatch(self.cells, name) is not None


EXEMPTIONS = (
    Exemption(
        "With `idempotent: true`, kafkajs",
        r"kafkajs/plain/Produce/.*\+outage",
        {Failure.LOST},
        Remedy.REPLACE,
    ),
    Exemption(
        "aiokafka and kafka-python report a successful commit",
        r"aiokafka/commit/none/too-large",
        {Failure.FAILED_SEND_COMMITTED},
        Remedy.REPLACE,
    ),
    Exemption(
        "aiokafka and kafka-python report a successful commit",
        r"kafka-python/(commit|abort).*",  # On a busy machine, a send can time out in any cell.
        # After some errors, the client takes a new epoch, which also aborts the offsets.
        {Failure.FAILED_SEND_COMMITTED, Failure.WRONG_OFFSET},
        Remedy.REPLACE,
    ),
    Exemption(
        "In version 1, a batch that",
        r"(confluent-kafka|java|kafkajs)/abort.*/Produce/late-start\+.*"
        # On a busy machine, this client can give up a batch without a second fault.
        r"|kafka-python/abort.*/Produce/late-start.*",
        {Failure.ABORTED_VISIBLE, Failure.DISPLACED},
        Remedy.REPLACE,
    ),
    Exemption(
        "kafkajs keeps retrying a send",
        r"kafkajs/abort.*/(Produce|AddPartitionsToTxn)/.*",
        {Failure.ABORTED_VISIBLE},
        Remedy.REPLACE,
    ),
    Exemption(
        "In version 1, a late TxnOffsetCommit",
        # librdkafka sends that request behind the Produce request, on the same connection.
        r".*/TxnOffsetCommit/late-.*|confluent-kafka/commit/Produce/late-end.*",
        {Failure.WRONG_OFFSET},
        None,
    ),
)


def unexpected(result: Result) -> frozenset[Failure]:
    """Return the failures of a cell that no exemption covers."""
    allowed = (each.failures for each in EXEMPTIONS if each.applies_to(result.cell))
    return result.failures.difference(*allowed)


def with_remedies(cells: Iterable[Cell]) -> Iterator[Cell]:
    """Yield each cell, and after an exempt one also the same cell with its row's remedy."""
    for cell in cells:
        yield cell
        remedies = {each.remedy for each in EXEMPTIONS if each.remedy and each.applies_to(cell)}
        yield from (replace(cell, remedy=remedy) for remedy in sorted(remedies))
