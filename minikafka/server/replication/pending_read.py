"""Lets a fetch wait for a read that cannot finish at once, because its data is cold or unverified.

Such a read continues in the background (ADR 66). The fetch then runs again with all of its checks,
and uses the read's result if the log has not changed. Repeating the read instead might never
succeed, because its pages or its index may be evicted again.
"""

from collections.abc import Callable
from functools import partial

from minikafka.runtime.slices import Steps, Turns, Wait, is_slice_over, slice_clock_ns
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.reading.log_reader import BatchRange, ReadRequest


class PendingRead:
    """A read that has paused. It holds no file open, so it can be abandoned at any time."""

    __slots__ = (
        "_log",
        "_on_done",
        "_outcome",
        "_steps",
        "_truncation_count",
        "_version",
        "_wait",
        "is_done",
        "request",
    )

    def __init__(
        self,
        log: PartitionLog,
        request: ReadRequest,
        steps: Steps[BatchRange | None],
        wait: Wait | None,
    ) -> None:
        self._log = log
        self._steps = steps
        self._wait = wait
        self._on_done: Callable[[], None] | None = None
        self._outcome: BatchRange | Exception | None = None
        self._truncation_count = log.segments.truncation_count
        self._version = -1
        self.request = request
        self.is_done = False

    def proceed(self, turns: Turns, on_done: Callable[[], None]) -> None:
        """Continue the read in `turns`, unless it is running. `on_done` replaces earlier ones."""
        if self._on_done is None:
            turns.add(partial(_run_slice, turns, self._finish()))
        self._on_done = on_done

    def _finish(self) -> Steps[None]:
        yield self._wait
        try:
            self._outcome = yield from self._steps
        except Exception as error:  # noqa: BLE001  # `result` raises it in the waiting fetch.
            self._outcome = error
        self.is_done, self._version = True, self._log.segments.version
        on_done, self._on_done = self._on_done, None
        assert on_done is not None, "a read runs only after `proceed`"
        on_done()

    def serves(self, log: PartitionLog, request: ReadRequest) -> bool:
        """Return whether this read is still running for `request`, or has a valid result for it."""
        own, found = self.request, self._outcome
        if (
            log is not self._log
            # After a truncation, the read's `max_offset` no longer describes this log.
            or log.segments.truncation_count != self._truncation_count
            or (request.offset, request.with_aborted) != (own.offset, own.with_aborted)
            or request.max_offset < own.max_offset
        ):
            return False
        if not self.is_done:
            return self._on_done is not None
        if self._version != log.segments.version:
            return False
        if found is None:
            return request.max_bytes <= own.max_bytes and (
                request.min_one_batch <= own.min_one_batch
                and (request.max_offset == own.max_offset or not request.min_one_batch)
            )
        # Records that have become readable since then matter only if the fetch waits for more.
        return (
            request.max_offset == own.max_offset
            or isinstance(found, Exception)
            or found.size >= request.min_bytes
            or not found.reaches_end
        )

    def result(self, request: ReadRequest) -> BatchRange | None:
        """Return the batches that were read, within the size limit of `request`."""
        self._log.reader.check_range(request.offset)
        found = self._outcome
        if isinstance(found, Exception):
            raise found
        if found is None or (found.first_size > request.max_bytes and not request.min_one_batch):
            return None
        return found._replace(size=min(found.size, max(request.max_bytes, found.first_size)))


def _run_slice(turns: Turns, steps: Steps[None]) -> None:
    """Run `steps` for one time slice. The reads of a wide fetch take turns instead of adding up."""
    began_ns, again = slice_clock_ns(), partial(_run_slice, turns, steps)
    for wait in steps:
        if wait is not None:
            wait().add_done_callback(lambda _: turns.add(again))
            return
        if is_slice_over(began_ns):
            turns.add(again)
            return


def read_or_pause(
    log: PartitionLog, request: ReadRequest, pending: PendingRead | None
) -> tuple[BatchRange | None, PendingRead | None]:
    """Read from `log` without blocking. Return the batches, if any, and the pending read, if any.

    The caller passes the pending read to its next call for the same partition. If that read is not
    done, the caller must let it `proceed`.
    """
    if pending is not None and pending.serves(log, request):
        return pending.result(request) if pending.is_done else None, pending
    steps = log.reader.locate(request)
    try:
        wait = next(steps)
    except StopIteration as end:
        return end.value, None
    return None, PendingRead(log, request, steps, wait)
