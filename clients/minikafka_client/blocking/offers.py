"""Lets the consuming thread take many records without a call to the loop thread for each.

An *offer* is a copy of the first records in a partition's buffer. The records stay in that buffer
until the offer is *settled*, and then only those that the thread has taken are removed. Positions
and commits therefore never include a record that the application has not received.
"""

from __future__ import annotations

from collections import deque
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Final

from minikafka_client.consumer.iteration import ReadIterator
from minikafka_client.consumer.leases import Lease
from minikafka_client.consumer.runtime import ConsumerRuntime
from minikafka_client.errors import ClientError
from minikafka_client.fetched import ConsumerRecord, DecodedBatch, FetchedBatch, decode_if_small

_RECORDS_AT_MOST: Final = 1024
_DECODED_BYTES_AT_MOST: Final = 1 << 20


class Offer:
    """Consecutive records of one partition. The consuming thread pops them from `records`."""

    def __init__(self, runtime: ConsumerRuntime, lease: Lease, count: int) -> None:
        self.lease = lease
        self.untaken_count = self.taken_count = 0
        self._subscriptions = runtime.subscriptions
        self._offered = list(islice(lease.state.records, count))
        self._decoded: dict[FetchedBatch, DecodedBatch] = {}
        deserializer = runtime.reader.deserializer
        if deserializer is None or not deserializer.needs_preparation:
            # A damaged batch is reported when the consumer reaches it.
            with suppress(ClientError):
                self._add_later_batches(count)
        self.records: deque[ConsumerRecord] = deque(self._offered)

    @property
    def is_untouched(self) -> bool:
        return len(self.records) == len(self._offered)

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
        """Withdraw the remaining records, and move the lease to the last one that was taken."""
        lease, state = self.lease, self.lease.state
        # Each pop is atomic, so every record is either taken or withdrawn.
        with suppress(IndexError):
            while True:
                self.records.pop()
                self.untaken_count += 1
        self.taken_count = len(self._offered) - self.untaken_count
        if not self.taken_count:
            self._subscriptions.leases.finish(lease)
        elif lease.version == state.version:
            lease.offset = self._offered[self.taken_count - 1].offset
            self._remove_through(lease.offset)
            for batch in self._decoded:
                if batch.first_offset <= lease.offset:
                    lease.batch = batch
        self._offered, self._decoded = [], {}

    def _remove_through(self, offset: int) -> None:
        state = self.lease.state
        while state.position <= offset:
            if state.records and state.records[-1].offset <= offset:
                state.records.clear()
            elif state.records:
                state.records.popleft()
            elif state.batches and state.batches[0] in self._decoded:
                state.open_batch(self._decoded[state.batches[0]])
                self._subscriptions.note_taken(state)
            else:  # The buffer was discarded in the meantime.
                state.refetch_from(offset + 1)
                self._subscriptions.fetch_due.set()


class Offers(ReadIterator[Offer]):
    """The counterpart of one `for` loop in the loop thread."""

    def __init__(self, runtime: ConsumerRuntime, timeout_ms: float | None) -> None:
        super().__init__(runtime.reader.joining, timeout_ms)
        self._runtime = runtime
        self._previous: Offer | None = None
        self._count = 1

    async def __anext__(self) -> Offer:
        reader = self._runtime.reader
        lease = await self._wait_for(reader.lease_record)
        self._on_exit.append(partial(reader.leases.leave_loop, lease))
        # The size follows the application's pace, because withdrawn batches are decoded again.
        if (previous := self._previous) is not None:
            wanted = previous.taken_count if previous.untaken_count else 2 * self._count
            self._count = max(1, min(wanted, _RECORDS_AT_MOST))
        self._previous = Offer(self._runtime, lease, self._count)
        return self._previous
