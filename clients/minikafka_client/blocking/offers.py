"""Lets the consuming thread take many records without a call to the loop thread for each.

An *offer* is a copy of the first records in a partition's buffer. The records stay in that buffer
until the offer is *settled*, and then only those that the thread has taken are removed. Positions
and commits therefore never include a record that the application has not received.
"""

import asyncio
from bisect import bisect_right
from collections import deque
from contextlib import suppress
from functools import partial
from itertools import islice
from operator import attrgetter
from typing import Any, Final

from minikafka_client.consumer.iteration import ReadIterator
from minikafka_client.consumer.leases import Lease
from minikafka_client.consumer.runtime import ConsumerRuntime
from minikafka_client.errors import ClientError
from minikafka_client.fetched import DecodedBatch, FetchedBatch, decode_if_small

_RECORDS_AT_MOST: Final = 1024
_SHORT_LIST: Final = 100
"""For longer lists, decoding ahead costs more in garbage collection than it saves in calls."""
_OFFER_S: Final = 0.05
"""How long an offer stays open, and thus how far auto commit can lag behind the application."""
_DECODED_BYTES_AT_MOST: Final = 1 << 20


class Offer:
    """Consecutive records of one partition. The consuming thread pops them from `items`.

    An item is a record, or a list of exactly `list_size` records. The size of the offer follows the
    application's pace in the `previous` one, because withdrawn batches are decoded again.
    """

    def __init__(
        self,
        runtime: ConsumerRuntime,
        lease: Lease,
        previous: Offer | None,
        list_size: int | None = None,
    ) -> None:
        self.lease, self.list_size = lease, list_size
        self._step = step = list_size or 1
        wanted = 1 if previous is None else previous._next_count
        self._next_count: int = max(1, min(wanted, _RECORDS_AT_MOST) // step) * step
        self._subscriptions = runtime.subscriptions
        self._offered = offered = list(islice(lease.state.records, self._next_count))
        self._decoded: dict[FetchedBatch, DecodedBatch] = {}
        deserializer = runtime.reader.deserializer
        if step <= _SHORT_LIST and (deserializer is None or not deserializer.needs_preparation):
            # A damaged batch is reported when the consumer reaches it.
            with suppress(ClientError):
                self._add_later_batches(self._next_count)
        ends = range(step, len(offered) + 1, step)
        self.items: deque[Any] = deque(
            offered if list_size is None else (offered[end - step : end] for end in ends)
        )
        self._item_count = len(self.items)

    @property
    def is_untouched(self) -> bool:
        return len(self.items) == self._item_count

    def _add_later_batches(self, count: int) -> None:
        size_bytes = 0
        for batch in self.lease.state.batches:
            if len(self._offered) >= count or size_bytes > _DECODED_BYTES_AT_MOST:
                return
            if (decoded := decode_if_small(batch)) is None:
                return
            self._decoded[batch] = decoded
            self._offered += decoded.records
            size_bytes += len(decoded.records) * decoded.record_bytes

    def settle(self) -> None:
        """Withdraw the remaining items, and move the lease to the last one that was taken."""
        untaken_count = withdraw(self.items)
        end = (self._item_count - untaken_count) * self._step
        self._next_count = end if untaken_count else 2 * self._next_count
        if not end:
            self._subscriptions.leases.finish(self.lease)
        elif self.lease.is_current:
            last_offset = self._offered[end - 1].offset
            self._remove_through(last_offset)
            self._move_lease(self._offered[end - self._step].offset, last_offset + 1)
        self._offered, self._decoded = [], {}

    def _move_lease(self, start: int, end: int) -> None:
        lease = self.lease
        for batch in (lease.batch, *self._decoded):
            offset = max(start, batch.first_offset)
            count = min(end, batch.next_offset) - offset
            if offset == start:
                lease.batch, lease.offset, lease.count = batch, offset, count
            elif count > 0:
                self._subscriptions.leases.grant_with(lease, lease.state, batch, offset, count)

    def _remove_through(self, offset: int) -> None:
        state = self.lease.state
        while state.position <= offset:
            if state.records:
                state.take_records(bisect_right(state.records, offset, key=attrgetter("offset")))
            elif state.batches and state.batches[0] in self._decoded:
                state.open_batch(self._decoded[state.batches[0]])
                self._subscriptions.note_taken(state)
            else:  # The buffer was discarded in the meantime.
                state.refetch_from(offset + 1)
                self._subscriptions.fetch_due.set()


class OpenOffer:
    """Holds a consumer's unsettled offer, if any, and settles it after a short time."""

    def __init__(self) -> None:
        self._open: tuple[Offer, asyncio.TimerHandle] | None = None

    def set(self, offer: Offer) -> None:
        self._open = offer, asyncio.get_running_loop().call_later(_OFFER_S, self._expire, offer)

    def settle(self) -> None:
        if self._open is not None:
            (offer, timer), self._open = self._open, None
            timer.cancel()
            offer.settle()

    def _expire(self, offer: Offer) -> None:
        # Among busy threads or greenlets, the consuming thread may be too late for every offer.
        if offer.is_untouched and not offer.lease.interrupted:
            self.set(offer)
        else:
            self.settle()


class Offers(ReadIterator[Offer]):
    """The counterpart of one `for` loop in the loop thread."""

    def __init__(self, runtime: ConsumerRuntime, timeout_ms: float | None) -> None:
        super().__init__(runtime.reader.joining, timeout_ms)
        self._runtime = runtime
        self._previous: Offer | None = None

    async def __anext__(self) -> Offer:
        reader = self._runtime.reader
        lease = await self._wait_for(reader.lease_record)
        self._on_exit.append(partial(reader.leases.leave_loop, lease))
        self._previous = Offer(self._runtime, lease, self._previous)
        return self._previous


def withdraw(items: deque[Any]) -> int:
    """Empty an offer from which threads may be taking items, and return how many were left."""
    untaken_count = 0
    # Each pop is atomic, so every item is either taken or withdrawn.
    with suppress(IndexError):
        while True:
            items.pop()
            untaken_count += 1
    return untaken_count
