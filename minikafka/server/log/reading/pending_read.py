"""Lets a fetch wait for a read that cannot finish at once, because its data is cold or unverified.

Such a read runs in the background (docs/design/disks.md#cold-reads). The fetch then runs again with
all of its checks, and uses the read's result if the log has not changed. Repeating the read instead
might never succeed, because its pages or its index may be evicted again.
"""

from collections.abc import Callable
from enum import Enum, auto

from minikafka.protocol.errors import KafkaError
from minikafka.runtime.jobs import Job, while_valid
from minikafka.runtime.slices import Steps, Turns
from minikafka.server.log.reading.log_reader import LogReader
from minikafka.server.log.reading.requests import BatchRange, NoBatches, ReadOutcome, ReadRequest


class ReadState(Enum):
    WAITING = auto()
    """The read has not started and holds nothing. A wide fetch starts only some of its reads."""
    RUNNING = auto()
    DONE = auto()
    """The read has a result or an error."""
    STALE = auto()
    """Segments were truncated, deleted, replaced or closed, or the fetch wants something else. The
    read takes no further step. When its pause ends, it wakes the fetch, which starts over.
    """


class PendingRead:
    """A read that has to run in the background. `PartitionLog.read_or_pause` creates it, and later
    takes its result. In between, the fetch lets it `proceed`.
    """

    __slots__ = ("_on_end", "_outcome", "_reader", "_state", "_version", "max_size", "request")

    def __init__(self, reader: LogReader, request: ReadRequest) -> None:
        self._reader = reader
        self._version = reader.version
        self._state = ReadState.WAITING
        self._on_end: Callable[[], None] | None = None
        self._outcome: ReadOutcome | Exception | None = None
        self.request = request
        self.max_size = reader.max_size(request)

    @property
    def state(self) -> ReadState:
        return self._state if self._version == self._reader.version else ReadState.STALE

    def proceed(self, turns: Turns, on_end: Callable[[], None]) -> None:
        """Start the read in `turns`, unless it is running. `on_end` replaces earlier callbacks."""
        self._on_end = on_end
        if self._state is ReadState.WAITING:
            self._state = ReadState.RUNNING
            steps = while_valid(self._read(), lambda: self.state is ReadState.RUNNING)
            Job(steps).run(turns.add, self._wake_fetch)

    def _read(self) -> Steps[None]:
        try:
            self._outcome = yield from self._reader.locate_once(self.request)
        except Exception as error:  # noqa: BLE001  # `result` raises it in the waiting fetch.
            self._outcome = error.detached() if isinstance(error, KafkaError) else error
        self._state = ReadState.DONE

    def _wake_fetch(self) -> None:
        on_end, self._on_end = self._on_end, None
        assert on_end is not None, "a read runs only after `proceed`"
        on_end()

    def abandon(self) -> None:
        self._state, self._outcome = ReadState.STALE, None

    def serves(self, reader: LogReader, request: ReadRequest) -> bool:
        """Return whether this read is still running for `request`, or has a valid result for it."""
        own, found = self.request, self._outcome
        if (
            self.state in (ReadState.WAITING, ReadState.STALE)
            or (reader, request.offset, request.with_aborted)
            != (self._reader, own.offset, own.with_aborted)
            or request.max_offset < own.max_offset
        ):
            return False
        if found is NoBatches.TOO_LARGE:
            return not request.admits(own.max_bytes + 1)
        # Records that have become readable since then matter only if the fetch waits for more.
        wants_more = found is NoBatches.AT_END or (
            isinstance(found, BatchRange) and found.reaches_end and found.size < request.min_bytes
        )
        return not (wants_more and request.max_offset > own.max_offset)

    def result(self, request: ReadRequest) -> ReadOutcome:
        """Return the outcome of a read that is done, within the size limit of `request`."""
        self._reader.check_range(request.offset)
        found = self._outcome
        assert found is not None, "the read must be done"
        if isinstance(found, Exception):
            raise found
        return found.limited_to(request) if isinstance(found, BatchRange) else found
