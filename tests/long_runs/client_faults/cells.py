"""The matrix. A cell's name has the form `VERSION/CLIENT/LOOP/REQUEST/FAULT[+TWIST][/REMEDY]`."""

from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum, auto
from itertools import product
from typing import Self

from harness.third_party.producer_pools import PROGRAMS

from minikafka.protocol.apis import ApiKey

REQUESTS = {
    ApiKey.PRODUCE: "Produce",
    ApiKey.ADD_PARTITIONS_TO_TXN: "AddPartitionsToTxn",
    ApiKey.ADD_OFFSETS_TO_TXN: "AddOffsetsToTxn",
    ApiKey.TXN_OFFSET_COMMIT: "TxnOffsetCommit",
    ApiKey.END_TXN: "EndTxn",
    ApiKey.INIT_PRODUCER_ID: "InitProducerId",
}
OF_A_SEND = (ApiKey.PRODUCE, ApiKey.ADD_PARTITIONS_TO_TXN)
_ONLY_IN_VERSION_1 = (ApiKey.ADD_PARTITIONS_TO_TXN, ApiKey.ADD_OFFSETS_TO_TXN)
_SUPPORT_VERSION_2 = ("java", "franz-go", "minikafka")
_CAN_PURGE = ("confluent-kafka", "aiokafka", "franz-go")


class Loop(StrEnum):
    """What the application does. The fault hits its second transaction or record."""

    COMMIT = auto()
    """It commits every transaction."""
    ABORT = auto()
    """It aborts the second transaction, without waiting for its send."""
    ABORT_SLOW = "abort-slow"
    """It does that too, and keeps the third transaction open for some seconds."""
    PLAIN = auto()
    """It has no transactions, and waits for each record's result."""
    PURGE = auto()
    """It has no transactions, and gives up the second record after the fault."""

    @property
    def is_transactional(self) -> bool:
        return self not in (Loop.PLAIN, Loop.PURGE)

    @property
    def aborts(self) -> bool:
        return self in (Loop.ABORT, Loop.ABORT_SLOW)


class Fault(StrEnum):
    NONE = auto()
    TOO_LARGE = "too-large"
    """The broker refuses one record."""
    TIMED_OUT = "timed-out"
    """The transaction outlasts its timeout."""
    LOST = auto()
    """The connection closes before the request arrives."""
    UNANSWERED = auto()
    """The request takes effect, and the connection closes before its response."""
    ERROR = auto()
    """The request takes effect, but its response has a retriable error."""
    SILENT = auto()
    """The request takes effect, and the client times out."""
    LATE_START = "late-start"
    """The client times out, and its request arrives just before the next transaction's Produce."""
    LATE_END = "late-end"
    """The same, but it arrives just before the next transaction's EndTxn."""
    LATE_AFTER = "late-after"
    """The same, but it arrives after the next transaction."""


OF_RESPONSES = (Fault.UNANSWERED, Fault.ERROR, Fault.SILENT)
LATE = (Fault.LATE_START, Fault.LATE_END, Fault.LATE_AFTER)


class Twist(StrEnum):
    """What else happens after the fault of a Produce request."""

    OUTAGE = auto()
    """The retries are lost for some seconds, or until the application has an outcome."""
    RESET = auto()
    """The same, and the connection of a late request closes before the client times out."""
    PAUSE = auto()
    """One retry is lost, and the client's process stops until its delivery has timed out."""


class Remedy(StrEnum):
    FLUSH = auto()
    """The application waits for the result of every send before it commits or aborts."""
    REPLACE = auto()
    """It does that too, and replaces its producer after any error."""


@dataclass(frozen=True)
class Cell:
    version: int
    """The cluster's `transaction.version`."""
    client: str
    loop: Loop
    request: ApiKey | None
    """The request that the fault hits, or None if the network works."""
    fault: Fault
    twist: Twist | None = None
    remedy: Remedy | None = None

    @classmethod
    def parse(cls, name: str) -> Self:
        version, client, loop, request, faults, *remedy = name.split("/")
        fault, _, twist = faults.partition("+")
        apis = {"none": None} | {text: api for api, text in REQUESTS.items()}
        return cls(
            int(version.removeprefix("v")),
            client,
            Loop(loop),
            apis[request],
            Fault(fault),
            Twist(twist) if twist else None,
            Remedy(*remedy) if remedy else None,
        )

    def __str__(self) -> str:
        request = "none" if self.request is None else REQUESTS[self.request]
        faults = "+".join(filter(None, (self.fault, self.twist)))
        parts = f"v{self.version}", self.client, self.loop, request, faults, self.remedy
        return "/".join(filter(None, parts))

    @property
    def protocol_version(self) -> int:
        """The version of the transaction protocol that the client uses."""
        return self.version if self.client in _SUPPORT_VERSION_2 else 1


def matrix() -> Iterator[Cell]:
    """Yield every cell without a remedy. Neighbours have different clients, to spread the load."""
    for loop in Loop:
        for (request, fault, twist), version, client in product(_faults(loop), (1, 2), PROGRAMS):
            if _is_possible(cell := Cell(version, client, loop, request, fault, twist)):
                yield cell


def _faults(loop: Loop) -> Iterator[tuple[ApiKey | None, Fault, Twist | None]]:
    yield None, Fault.NONE, None
    if loop in (Loop.COMMIT, Loop.PLAIN):
        yield None, Fault.TOO_LARGE, None
    if loop is Loop.COMMIT:
        yield None, Fault.TIMED_OUT, None
    if loop is Loop.ABORT:
        yield ApiKey.PRODUCE, Fault.ERROR, Twist.PAUSE
    for request in OF_A_SEND if loop is Loop.ABORT_SLOW else REQUESTS:
        for fault in (Fault.LOST, *OF_RESPONSES, *LATE):
            yield request, fault, None
    for fault in (Fault.LOST, Fault.UNANSWERED, Fault.ERROR, *LATE):
        yield ApiKey.PRODUCE, fault, Twist.OUTAGE
    if loop.aborts:
        for fault in LATE:
            yield ApiKey.PRODUCE, fault, Twist.RESET


def _is_possible(cell: Cell) -> bool:
    if cell.loop.is_transactional:
        return cell.protocol_version == 1 or cell.request not in _ONLY_IN_VERSION_1
    return (
        cell.version == 2  # Without transactions, the other version would repeat the same cells.
        and cell.request in (None, ApiKey.PRODUCE)
        and cell.fault is not Fault.LATE_END
        and (cell.loop is Loop.PLAIN or cell.client in _CAN_PURGE)
    )
