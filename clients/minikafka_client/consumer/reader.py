"""Returns buffered records and errors to the application, which may read from several tasks."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Any, Final

from minikafka.runtime.tasks import call_in_loop
from minikafka_client.callbacks import call_hook
from minikafka_client.cluster.lifetime import check_loop
from minikafka_client.consumer.error_queue import ErrorQueue
from minikafka_client.consumer.leases import Lease
from minikafka_client.consumer.partition_state import PartitionState
from minikafka_client.consumer.settings import ConsumerSettings
from minikafka_client.consumer.subscription_state import SubscriptionState
from minikafka_client.consumer.time_slice import TimeSlice
from minikafka_client.errors import ClientError, Closed, DeserializationError
from minikafka_client.fetched import ConsumerRecord, FetchedBatch
from minikafka_client.serialization.records import RecordDeserializer

_STEPS_PER_BATCH: Final = 16


class Reader:
    """Returns a consumer's buffered records to the application.

    When an asyncio task reads, the records that it received earlier are marked as processed, and
    the new records are tracked as being processed by that task.
    """

    def __init__(
        self,
        subscriptions: SubscriptionState,
        errors: ErrorQueue,
        settings: ConsumerSettings,
        retry_backoff_s: float,
        spawn: Callable[[Coroutine[Any, Any, None], str], object],
    ) -> None:
        self._spawn = spawn
        self._subscriptions = subscriptions
        self._leases = subscriptions.leases
        self._errors = errors
        self._deserializer = settings.deserializer
        self._on_unreadable = settings.on_deserialization_error
        self._refill_below_bytes = settings.fetch.refill_below_bytes
        self._retry_backoff_s = retry_backoff_s
        self._loop = asyncio.get_running_loop()
        self._now = self._loop.time
        self._slice = TimeSlice()
        self._is_stopped = False
        self._is_closed = False
        self._has_raised_fatal = False

    def stop(self) -> None:
        """Make every `async for` loop over the consumer exit before its next record.

        This method is thread-safe.
        """
        self._is_stopped = True
        call_in_loop(self._loop, self._subscriptions.changed)

    def close(self) -> None:
        """Stop all `async for` loops over the consumer, and make later reads raise Closed."""
        self._is_closed = True
        self.stop()

    async def records(self, timeout_ms: float | None) -> AsyncIterator[ConsumerRecord[Any, Any]]:
        """Yield the consumed records one at a time, as documented in `Consumer.records`.

        The inner loop is performance-critical. It is measured by bench/sdk/consume.py.
        """
        self._check_open()
        leases, deserializer, time_slice = self._leases, self._deserializer, self._slice
        while (state := await self._next(self._deadline(timeout_ms), decoded=True)) is not None:
            records = state.records
            lease = leases.grant(state, state.position, 1, self._now())
            steps = max(1, min(time_slice.steps_left, len(records)))
            time_slice.steps_left -= steps
            try:
                for _ in range(steps):
                    record = records.popleft()
                    lease.offset = record.offset
                    yield record if deserializer is None else _deserialize(deserializer, record)
                    if lease.interrupted or not records:
                        break
            except DeserializationError as error:
                await self._skip_unreadable(lease, error)
            except GeneratorExit:
                leases.leave_loop(lease)
                raise
            leases.finish(lease)

    async def batches(self, timeout_ms: float | None) -> AsyncIterator[FetchedBatch[Any, Any]]:
        self._check_open()
        while (taken := await self._next_batch(timeout_ms)) is not None:
            lease, batch = taken
            try:
                yield batch
            except GeneratorExit:
                self._leases.leave_loop(lease)
                raise
            self._leases.finish(lease)

    async def next_batch(self, timeout_ms: float | None) -> FetchedBatch[Any, Any] | None:
        taken = await self._next_batch(timeout_ms)
        if taken is None:
            self._check_open()
            return None
        return taken[1]

    async def _next_batch(
        self, timeout_ms: float | None
    ) -> tuple[Lease, FetchedBatch[Any, Any]] | None:
        deserializer, deadline = self._deserializer, self._deadline(timeout_ms)
        while (state := await self._next(deadline, decoded=deserializer is not None)) is not None:
            self._slice.steps_left -= _STEPS_PER_BATCH
            if deserializer is None:
                batch = state.take_batch()
                self._refill(state)
            else:
                try:
                    batch = _deserialize_batch(deserializer, state)
                except DeserializationError as error:
                    lease = self._leases.grant(state, error.offset, 1, self._now())
                    await self._skip_unreadable(lease, error)
                    continue
            first = batch.first_offset
            return self._leases.grant(state, first, batch.next_offset - first, self._now()), batch
        return None

    async def _next(self, deadline: float | None, *, decoded: bool) -> PartitionState | None:
        """Wait for a partition that has buffered records, and return its state.

        Return None if `deadline` passes or the consumer is stopped. This method takes no records
        from the buffer, so a cancelled read loses none.
        """
        check_loop(self._loop)
        self._leases.finish_previous()
        if self._slice.steps_left <= 0 or self._is_stopped:
            await self._slice.renew()
        # Sleep so that an application that logs the error and reads again does not spin.
        if self._has_raised_fatal:
            left_s = self._retry_backoff_s if deadline is None else deadline - self._now()
            await asyncio.sleep(min(self._retry_backoff_s, left_s))
        expired = False
        while not self._is_stopped:
            state = self._poll(decoded)
            if state is not None or expired:
                return state
            expired = not await self._wait(deadline)
        return None

    def _poll(self, decoded: bool) -> PartitionState | None:
        """Return the state of a partition that has records ready for the application, or None.

        Raise the error of a background task or of a partition if one is waiting to be reported.
        """
        if (failure := self._errors.take()) is not None:
            self._has_raised_fatal = failure is self._errors.fatal
            raise failure
        while (state := self._subscriptions.next_ready()) is not None:
            if state.records or (state.batches and not decoded):
                return state
            if state.batches:
                state.open_batch()
                deserializer = self._deserializer
                if deserializer is not None and deserializer.needs_preparation:
                    state.is_preparing = True
                    self._spawn(self._prepare(deserializer, state), "deserializer")
                self._refill(state)
            elif (error := state.error) is not None:
                state.error = None
                state.retry_at = self._now() + self._retry_backoff_s
                self._subscriptions.fetch_due.set()
                raise error
        return None

    async def _wait(self, deadline: float | None) -> bool:
        """Wait until a record or an error may be available, and return False if `deadline` passes
        first.
        """
        self._subscriptions.readable.clear()
        try:
            async with asyncio.timeout_at(deadline):
                await self._subscriptions.readable.wait()
        except TimeoutError:
            return False
        finally:
            self._slice.restart(self._now())
        return True

    async def _prepare(self, deserializer: RecordDeserializer, state: PartitionState) -> None:
        """Let the deserializers fetch the schemas for a partition's decoded records.

        This runs as a separate task, so it survives short read timeouts and delays no other
        partition.
        """
        records = state.records
        try:
            await deserializer.prepare(state.topic_partition.topic, records)
        except ClientError as error:
            if records:  # If `records` is empty, a seek has discarded them.
                state.refetch_from(state.position)
                state.error = error
        state.is_preparing = False
        self._subscriptions.readable.set()

    async def _skip_unreadable(self, lease: Lease, error: DeserializationError) -> None:
        if self._on_unreadable is None:
            lease.unreadable = lease.loop_left = True
            raise error
        try:
            await call_hook(self._on_unreadable, error)
        except BaseException:
            # The hook may have failed to save the record, so the record is delivered again.
            self._leases.give_back(lease)
            raise

    def _refill(self, state: PartitionState) -> None:
        """Wake the fetcher if the partition's buffer has just dropped below the refill level."""
        assert state.current is not None, "a batch must have been taken from the buffer"
        if 0 < self._refill_below_bytes - state.buffered_bytes <= state.current.size_bytes:
            self._subscriptions.fetch_due.set()

    def _deadline(self, timeout_ms: float | None) -> float | None:
        return None if timeout_ms is None else self._now() + timeout_ms / 1000

    def _check_open(self) -> None:
        if self._is_closed:
            raise Closed("the consumer is closed")


def _deserialize(deserializer: RecordDeserializer, raw: ConsumerRecord) -> ConsumerRecord[Any, Any]:
    return tuple.__new__(ConsumerRecord, (*raw[:4], *deserializer.deserialize(raw), raw.headers))


def _deserialize_batch(
    deserializer: RecordDeserializer, state: PartitionState
) -> FetchedBatch[Any, Any]:
    """Remove decoded records from the partition's buffer and deserialize them.

    Stop before the first record that cannot be deserialized. If that is the very first record,
    remove it and raise DeserializationError.
    """
    assert state.current is not None, "the current batch must be decoded"
    raw = state.records
    records = [_deserialize(deserializer, raw.popleft())]
    while raw:
        try:
            records.append(_deserialize(deserializer, raw[0]))
        except DeserializationError:
            break  # The next read starts with the unreadable record.
        raw.popleft()
    end = raw[0].offset if raw else state.current.next_offset
    return state.current.part(records[0].offset, end, records)
