"""A share session with one broker, which sends one ShareFetch or ShareAcknowledge at a time.

Both requests advance the same session epoch, so nothing can be acknowledged while a fetch is
waiting. Records are fetched only while a reader waits for them, because acquiring a record uses up
one of its deliveries.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection, Iterable
from math import inf
from typing import Final, TypeVar
from uuid import UUID

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import share_acknowledge, share_fetch
from minikafka.protocol.messages.share_acknowledge import ShareAcknowledgeResponse
from minikafka.protocol.messages.share_fetch import ShareFetchResponse
from minikafka_client.errors import BrokerError, ClientError
from minikafka_client.fetched import by_topic, describe
from minikafka_client.share.batches import AcknowledgeType, acknowledgement_ranges, read_acquired
from minikafka_client.share.holdings import Acknowledgements, Locks, SharePartition
from minikafka_client.share.worker import Worker
from minikafka_client.wakeup import Wakeup

logger = logging.getLogger(__name__)

R = TypeVar("R", ShareFetchResponse, ShareAcknowledgeResponse)

_OPEN_EPOCH: Final = 0
_CLOSE_EPOCH: Final = -1
_LAST_EPOCH: Final = 2**31 - 1
_LINGER_S: Final = 0.05
"""How long acknowledgements wait for a ShareFetch request that can carry them. Sending them in a
separate request costs the broker an additional write.
"""
_FIRST_WAIT_S: Final = 0.25


class ShareSession:
    """A share session with one broker.

    It holds the session epoch, the record locks, and the partitions that the broker has registered
    for the session.
    """

    def __init__(self, worker: Worker, node_id: int) -> None:
        self.due = Wakeup()
        self.locks = Locks(self._note_pending)
        self.wanted: Collection[SharePartition] = ()
        """The consumer's assigned partitions that this share session should fetch from its
        broker.
        """
        self.is_fetching = False
        self._worker = worker
        self._cluster = worker.cluster
        self._node_id = node_id
        self._epoch = _OPEN_EPOCH
        self._partitions: set[SharePartition] = set()
        self._send_at = inf
        self._in_flight: Acknowledgements = {}
        self._is_closing = False
        self._has_warned = False

    @property
    def unanswered(self) -> list[Acknowledgements]:
        """The share session's acknowledgements that are unsent or are waiting for a response.

        The list has one dict for each of these two groups that is not empty. A dict is emptied when
        the broker responds to its acknowledgements or the session fails.
        """
        return [each for each in (self._in_flight, self.locks.pending) if each]

    def flush(self) -> None:
        """Make the share session send its pending acknowledgements now instead of with the next
        fetch.
        """
        self._send_at = 0.0
        self.due.set()

    def close(self) -> None:
        """Ask the share session's task to send its last acknowledgements, close the session, and
        exit.

        The broker then releases all records that were not acknowledged.
        """
        self._is_closing = True
        self.due.set()

    async def run(self) -> None:
        """Send a share session's fetches, acknowledgements and lock renewals until the session
        closes.
        """
        worker, locks, backoff = self._worker, self.locks, self._cluster.backoff()
        what = f"requests to broker {self._node_id}"
        while not self._is_closing:
            now = worker.now()
            due_at = min(self._send_at if locks.pending else inf, locks.renewal_due)
            try:
                if locks.renewal_due <= now:
                    await self._renew(now)
                elif worker.demand and self.wanted:
                    await self._fetch(worker.demand)
                elif due_at <= now:
                    await self._acknowledge(self._take_pending(), self._epoch)
                else:
                    worker.trouble.clear(what)
                    await self.due.wait(None if due_at == inf else due_at - now)
                    continue
            except ClientError as error:
                self._reset(error)
                worker.failed(what, error)
                await asyncio.sleep(backoff.next_delay_s())
            else:
                worker.trouble.clear(what)
                backoff.reset()
        if self._epoch != _OPEN_EPOCH:
            try:
                await self._acknowledge(self._take_pending(), _CLOSE_EPOCH)
            except ClientError as error:
                self._reset(error)

    def _note_pending(self) -> None:
        self._send_at = self._worker.now() + _LINGER_S
        self.due.set()

    def _take_pending(self) -> Acknowledgements:
        self._in_flight = self.locks.take_pending()
        return self._in_flight

    # --- requests

    async def _fetch(self, max_records: int) -> None:
        worker, settings, wanted = self._worker, self._worker.settings, set(self.wanted)
        acknowledgements = self._take_pending()
        named = (wanted - self._partitions).union(acknowledgements)
        forgotten = (self._partitions | named) - wanted
        # The wait must be short, because locks cannot be renewed while a fetch is waiting.
        longest_s = _FIRST_WAIT_S if self.locks.duration_s == inf else self.locks.duration_s / 4
        wait_ms = min(settings.fetch_max_wait_ms, int(1000 * longest_s))
        request = share_fetch.ShareFetchRequest(
            group_id=settings.group,
            member_id=worker.member_id,
            share_session_epoch=self._epoch,
            max_wait_ms=wait_ms,
            min_bytes=settings.fetch_min_bytes,
            max_bytes=settings.fetch_max_bytes,
            max_records=max_records,
            batch_size=max_records,
            share_acquire_mode=settings.acquire_mode,
            topics=_fetch_topics(named, acknowledgements),
            forgotten_topics_data=[
                share_fetch.ForgottenTopic(topic_id=topic_id, partitions=indexes)
                for topic_id, indexes in by_topic(_by_id(forgotten)).items()
            ],
        )
        self.is_fetching = True
        try:
            answer = await self._ask(request, ShareFetchResponse, wait_ms / 1000)
        finally:
            self.is_fetching = False
            worker.readable.set()
        self._partitions = wanted
        self.locks.duration_s = answer.acquisition_lock_timeout_ms / 1000
        known = _by_id(wanted | forgotten)
        for topic in answer.responses:
            for data in topic.partitions:
                if (partition := known.get((topic.topic_id, data.partition_index))) is not None:
                    self._receive(partition, data)
        self._answered()

    def _receive(self, partition: SharePartition, data: share_fetch.PartitionData) -> None:
        worker, where = self._worker, describe([partition.topic_partition])
        if data.acknowledge_error_code:
            error = BrokerError(data.acknowledge_error_code, where, data.acknowledge_error_message)
            worker.not_acknowledged(error)
        if data.error_code:
            worker.back_off(partition, BrokerError(data.error_code, where, data.error_message))
            return
        worker.recovered(partition)
        if data.acquired_records:
            acquired = read_acquired(
                partition.topic_partition, data, check_crcs=worker.settings.check_crcs
            )
            worker.holdings.add(self.locks, partition, acquired.records, worker.now())
            worker.received.value += len(acquired.records)
            for offset, kind in acquired.others.items():
                self.locks.add_acknowledgement(partition, offset, kind)
            if acquired.error is not None:
                worker.back_off(partition, acquired.error)

    async def _acknowledge(self, acknowledgements: Acknowledgements, epoch: int) -> None:
        for error in (await self._send(acknowledgements, epoch)).values():
            self._worker.not_acknowledged(error)
        self._answered()

    async def _renew(self, now: float) -> None:
        """Renew the acquisition locks of the records that this share session holds.

        Expired locks and records held for longer than `max_hold_ms` are skipped. Renewals use a
        separate request, because an error applies to all acknowledgements of a partition.
        """
        locks = self.locks
        if not (due := locks.take_renewals(now)):
            return
        acknowledgements: Acknowledgements = {}
        for held in due:
            acknowledgements.setdefault(held.partition, {})[held.record.offset] = (
                AcknowledgeType.RENEW
            )
        try:
            refusals = await self._send(acknowledgements, self._epoch, is_renewal=True)
        except BrokerError as error:
            # Brokers before Kafka 4.2 cannot renew locks.
            if error.code is not ErrorCode.UNSUPPORTED_VERSION:
                raise
            refusals = dict.fromkeys(acknowledgements, error)
        for held in due:
            if held.partition not in refusals and locks.is_locked(held, now):
                locks.lock(held, self._worker.now())
        if refusals and not self._has_warned:
            logger.warning("record locks could not be renewed: %s", next(iter(refusals.values())))
        self._has_warned = bool(refusals)

    async def _send(
        self, acknowledgements: Acknowledgements, epoch: int, *, is_renewal: bool = False
    ) -> dict[SharePartition, BrokerError]:
        """Send one ShareAcknowledge request, and return the errors by partition."""
        request = share_acknowledge.ShareAcknowledgeRequest(
            group_id=self._worker.settings.group,
            member_id=self._worker.member_id,
            share_session_epoch=epoch,
            is_renew_ack=is_renewal,
            topics=_acknowledge_topics(acknowledgements),
        )
        answer = await self._ask(request, ShareAcknowledgeResponse, 0)
        if answer.acquisition_lock_timeout_ms > 0:
            self.locks.duration_s = answer.acquisition_lock_timeout_ms / 1000
        known = _by_id(acknowledgements)
        return {
            partition: BrokerError(
                each.error_code, describe([partition.topic_partition]), each.error_message
            )
            for topic in answer.responses
            for each in topic.partitions
            if each.error_code and (partition := known.get((topic.topic_id, each.partition_index)))
        }

    async def _ask(
        self,
        request: share_fetch.ShareFetchRequest | share_acknowledge.ShareAcknowledgeRequest,
        response: type[R],
        wait_s: float,
    ) -> R:
        cluster = self._cluster
        timeout_s = cluster.config.request_timeout_s + wait_s
        answer = await cluster.ask(
            self._node_id,
            request,
            response,
            cluster.deadline(timeout_s),
            response_timeout_s=timeout_s,
        )
        if answer.error_code:
            where = f"group {request.group_id} at broker {self._node_id}"
            raise BrokerError(answer.error_code, where, answer.error_message)
        self._epoch = self._epoch % _LAST_EPOCH + 1
        return answer

    def _answered(self) -> None:
        self._in_flight.clear()
        self._worker.answered.set()

    def _reset(self, cause: ClientError) -> None:
        """Discard the share session's state after an error, so that the next fetch opens a new
        session.

        Unconfirmed acknowledgements are reported as failed. If the session still has acquired
        records, also close the connection, which makes the broker release them.
        """
        if self.unanswered:
            self._worker.not_acknowledged(cause)
        if (self.locks or self.unanswered) and (channel := self._cluster.connected(self._node_id)):
            channel.close("the share session on this connection has ended")
        self._epoch, self._partitions = _OPEN_EPOCH, set()
        self.locks.lose_all()
        self.locks.take_pending().clear()
        self._answered()


def _by_id(partitions: Iterable[SharePartition]) -> dict[tuple[UUID, int], SharePartition]:
    return {(each.topic_id, each.topic_partition.partition): each for each in partitions}


def _fetch_topics(
    named: Iterable[SharePartition], acknowledgements: Acknowledgements
) -> list[share_fetch.FetchTopic]:
    topics: dict[UUID, list[share_fetch.FetchPartition]] = {}
    for each in named:
        batches = [
            share_fetch.AcknowledgementBatch(
                first_offset=first, last_offset=last, acknowledge_types=[kind]
            )
            for first, last, kind in acknowledgement_ranges(acknowledgements.get(each, {}))
        ]
        topics.setdefault(each.topic_id, []).append(
            share_fetch.FetchPartition(
                partition_index=each.topic_partition.partition, acknowledgement_batches=batches
            )
        )
    return [share_fetch.FetchTopic(topic_id=key, partitions=each) for key, each in topics.items()]


def _acknowledge_topics(
    acknowledgements: Acknowledgements,
) -> list[share_acknowledge.AcknowledgeTopic]:
    topics: dict[UUID, list[share_acknowledge.AcknowledgePartition]] = {}
    for each, types in acknowledgements.items():
        batches = [
            share_acknowledge.AcknowledgementBatch(
                first_offset=first, last_offset=last, acknowledge_types=[kind]
            )
            for first, last, kind in acknowledgement_ranges(types)
        ]
        topics.setdefault(each.topic_id, []).append(
            share_acknowledge.AcknowledgePartition(
                partition_index=each.topic_partition.partition, acknowledgement_batches=batches
            )
        )
    return [
        share_acknowledge.AcknowledgeTopic(topic_id=key, partitions=each)
        for key, each in topics.items()
    ]
