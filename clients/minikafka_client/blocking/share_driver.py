"""Lets threads take and acknowledge a share consumer's records without a call for each.

After a loop's read, the driver *offers* a copy of the next waiting records to all loops. It
*settles* before every call, and after a short time: it withdraws what is left, and tells the
asyncio consumer what the threads have taken and acknowledged. No offer is open during a call, so
the rules of that consumer apply unchanged.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from functools import cached_property, partial
from itertools import islice
from typing import Any, Final

from minikafka_client.blocking.client import Driver
from minikafka_client.blocking.offers import withdraw
from minikafka_client.fetched import ConsumerRecord
from minikafka_client.share import ShareConsumer
from minikafka_client.share.batches import AcknowledgeType
from minikafka_client.share.holdings import Held
from minikafka_client.share.reader import ShareLoop, ShareReader
from minikafka_client.share.record import ShareRecord

_SETTLE_AFTER_S: Final = 0.02
"""Acknowledgements linger for longer than this anyway, so settling does not delay them."""


class ShareDriver(Driver[ShareConsumer[Any, Any]]):
    """Operates an asyncio share consumer for any number of threads."""

    def __init__(self, client: ShareConsumer[Any, Any]) -> None:
        super().__init__(client)
        self._offered: deque[Held] = deque()
        self._offered_count = 0
        self._next_count = 1
        """The size of the next offer. It follows the application's pace."""
        self._acknowledgements: deque[tuple[ShareRecord, AcknowledgeType, float]] = deque()
        self._call_count = 0
        self._timer: asyncio.TimerHandle | None = None
        self._will_settle = False

    @cached_property
    def _reader(self) -> ShareReader:
        assert self.client._runtime is not None, "only a started consumer has records"
        return self.client._runtime.reader

    @cached_property
    def _now(self) -> Callable[[], float]:
        return self.thread.loop.time

    # --- in the application's threads

    def next_record(self, loop: ShareLoop) -> ShareRecord[Any, Any] | None:
        """Finish a loop's current record, and return its next one, or None if the loop ends."""
        offered, record = self._offered, None
        try:
            if offered and self._reader.is_flowing and offered[0].lock.ends > self._now():
                record = loop.move_on(iter(offered.popleft, None), self._queue)
        except IndexError:  # The offer has just been used up or withdrawn.
            pass
        return record or self.call(partial(self._read, loop))

    def acknowledge(self, record: ConsumerRecord[Any, Any], kind: AcknowledgeType) -> None:
        if self.is_started and not self.is_closed and isinstance(record, ShareRecord):
            self._queue(record, kind)
            if not self.is_closed:  # Otherwise another thread's `close` may have missed it.
                return
        self.call(lambda: self.client._open.reader.acknowledge(record, kind))

    def _queue(self, record: ShareRecord, kind: AcknowledgeType = AcknowledgeType.ACCEPT) -> None:
        self._acknowledgements.append((record, kind, self._now()))
        if not self._will_settle:
            try:
                self._will_settle = True
                self.thread.loop.call_soon_threadsafe(self._settle_soon)
            except BaseException:  # Ctrl-C must not leave later acknowledgements without a timer.
                self._will_settle = False
                raise

    # --- in the loop thread

    async def start(self) -> None:
        await super().start()
        if self.is_stopped:
            self.client.stop(drain=True)

    async def perform(self, function: Callable[[], Any]) -> Any:
        self._call_count += 1
        try:
            return await super().perform(function)
        finally:
            self._call_count -= 1

    async def _read(self, loop: ShareLoop) -> ShareRecord[Any, Any] | None:
        record = await anext(loop, None)
        if record is not None and self._call_count == 1:
            offer = [*islice(self._reader.preview(), self._next_count)]
            if offer:
                self._offered_count = len(offer)
                self._offered += offer
                self._settle_soon()
        return record

    def _settle_soon(self) -> None:
        self._will_settle = True
        if self._timer is None:
            self._timer = self.thread.loop.call_later(_SETTLE_AFTER_S, self.synchronize)

    def synchronize(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer, self._will_settle = None, False
        if self._offered_count:
            self._withdraw_offer()
        for _ in range(len(self._acknowledgements)):
            self._reader.acknowledge_at(*self._acknowledgements.popleft())

    def _withdraw_offer(self) -> None:
        untaken_count = withdraw(self._offered)
        taken_count, self._offered_count = self._offered_count - untaken_count, 0
        self._reader.note_yielded(taken_count)
        self._next_count = max(2 * taken_count + 1, 0 if untaken_count else self._next_count)
