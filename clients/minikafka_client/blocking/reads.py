"""The three ways in which a thread reads: batches, the lists of `poll`, and single records."""

import asyncio
import threading
from collections.abc import Awaitable, Callable, Iterator
from functools import partial
from typing import Any

from minikafka.runtime.unpatched import monotonic_s
from minikafka_client.blocking.client import BlockingClient
from minikafka_client.blocking.consumer_driver import ConsumerDriver
from minikafka_client.blocking.offers import Offer, Offers
from minikafka_client.consumer.leases import Lease
from minikafka_client.consumer.polling import Records
from minikafka_client.consumer.reader import _deserialize
from minikafka_client.errors import DeserializationError
from minikafka_client.fetched import ConsumerRecord, FetchedBatch


def read_batch(
    driver: ConsumerDriver,
    function: Callable[[], Awaitable[FetchedBatch[Any, Any] | None]],
    *,
    has_deadline: bool = False,
) -> FetchedBatch[Any, Any] | None:
    async def take() -> FetchedBatch[Any, Any] | None:
        if (batch := await function()) is not None:
            (driver.unreceived,) = driver.runtime.reader.leases.of(asyncio.current_task())
        return batch

    # A hook that ran during the read may have put the batch back or given up its partition.
    while (batch := driver.read(take, has_deadline=has_deadline)) is not None:
        lease, driver.unreceived = driver.unreceived, None
        if lease is not None and lease.is_current:
            break
    return batch


def poll(
    driver: ConsumerDriver, max_records: int, timeout_ms: float | None, *, fill: bool
) -> Records:
    deadline = None if timeout_ms is None else monotonic_s() + timeout_ms / 1000
    while (taken := _take_list(driver, max_records, deadline, fill)) is not None:
        poller, (lease, raw) = driver.runtime.poller, taken
        try:
            driver.unreceived = None
            records, error = poller.deserialize(raw)
            if error is not None:
                driver.call(partial(poller.keep_first, len(records) or 1, raw))
            if error is None or records:
                return records
        except BaseException:  # After Ctrl-C, the records must be delivered again.
            driver.unreceived = lease
            raise
        _skip_unreadable(driver, lease, error)
    return []


def _skip_unreadable(driver: ConsumerDriver, lease: Lease, error: DeserializationError) -> None:
    driver.call_as_reader(partial(driver.runtime.reader.skip_unreadable, lease, error))


def _take_list(
    driver: ConsumerDriver, size: int, deadline: float | None, fill: bool
) -> tuple[Lease, Records] | None:
    """Return the next records and their first lease, which remains `driver.unreceived`."""
    while True:
        offer = driver.offered_lists
        if (
            offer is not None
            and offer.list_size == size
            and not (offer.lease.interrupted or driver.is_stopped or driver.unreceived)
            and driver.consuming_thread == threading.get_ident()
        ):
            try:
                driver.unreceived = offer.lease
                return offer.lease, offer.items.popleft()
            except IndexError:  # The offer is used up or withdrawn.
                driver.unreceived = None
        read = partial(_next_list, driver, size, deadline, fill)
        if (raw := driver.read(read, has_deadline=deadline is not None)) is None:
            return None
        # A hook that ran during the read may have put the records back or given up a partition.
        lease = driver.unreceived
        if raw and lease and (not lease.interrupted or driver.runtime.poller.may_return(lease)):
            return lease, raw


class RecordIterator(Iterator[ConsumerRecord[Any, Any]]):
    """Takes records from offers. Unlike a generator, it remains usable after an error."""

    def __init__(
        self, consumer: BlockingClient[ConsumerDriver], driver: ConsumerDriver, offers: Offers
    ) -> None:
        self._consumer = consumer
        self._driver = driver
        self._offers = offers
        self._offer: Offer | None = None
        self._deserializer = self._driver.runtime.reader.deserializer

    def __next__(self) -> ConsumerRecord[Any, Any]:
        driver = self._driver
        while True:
            offer = self._offer
            if (
                offer is None
                or offer.lease.interrupted
                or driver.is_stopped
                or driver.process.is_replaced
            ):
                self._offer = None
                self._offer = self._consumer._driver.read(
                    partial(_next_offer, driver, self._offers)
                )
                if self._offer is None:
                    raise StopIteration
                continue
            try:
                record: ConsumerRecord = offer.items.popleft()
                if self._deserializer is None:
                    return record
                return _deserialize(self._deserializer, record)
            except IndexError:  # The offer is used up or withdrawn.
                self._offer = None
            except DeserializationError as error:
                _skip_unreadable(driver, offer.lease, error)
            except BaseException:  # After Ctrl-C, the record must be delivered again.
                self._offer, driver.unreceived = None, offer.lease
                raise


# --- in the loop thread


async def _next_offer(driver: ConsumerDriver, offers: Offers) -> Offer | None:
    if (offer := await anext(offers, None)) is not None:
        driver.open_offer.set(offer)
    return offer


async def _next_list(
    driver: ConsumerDriver, size: int, deadline: float | None, fill: bool
) -> Records | None:
    """Collect records for `poll`, or return an empty list after making an offer instead."""
    runtime = driver.client._open
    if (lease := await runtime.reader.lease_record_until(deadline, size if fill else 1)) is None:
        runtime.reader.check_open()
        return None
    lease.method = "poll"
    if (offer := Offer(runtime, lease, driver.offered_lists, size)).items:
        driver.offered_lists = offer
        driver.open_offer.set(offer)
        return []
    driver.unreceived = lease
    return await runtime.poller.collect(lease, size)
