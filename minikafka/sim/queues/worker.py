"""A share group member that uses the protocol directly instead of the SDK.

The worker fetches in both acquire modes and with random limits. It also holds on to records, renews
locks, reopens sessions, repeats old acknowledgements, and may keep fetching after it has left its
group.
"""

import asyncio
from contextlib import closing
from dataclasses import dataclass, field
from typing import Any, Final

from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages import share_acknowledge, share_fetch
from minikafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC
from minikafka.records.batch import walk
from minikafka.records.limits import STORED_LIMITS
from minikafka.records.record import decode_batch
from minikafka.server.broker_services.share.acknowledgements import AcknowledgeType
from minikafka.server.replication.fetch.fetch_metadata import FINAL_EPOCH, INITIAL_EPOCH
from minikafka.sim.cluster.parameters import Random, between
from minikafka.sim.queues.context import POISON, QueueContext
from minikafka.sim.queues.parameters import GROUP, HEARTBEAT_S, JOBS
from minikafka.sim.queues.queue_checker import NOT_EMPTY
from minikafka.sim.transactions.client import Call, ProtocolClient, Route

_JOIN, _LEAVE = 0, -1
_VERSION: Final = 2
_WORK_S: Final = 0.08

Acknowledgements = dict[int, dict[int, AcknowledgeType]]
"""Acknowledgement types by partition index and offset."""


@dataclass
class _Session:
    """A simulated share consumer's session with one broker.

    `held` contains the values of the acquired records by partition index and offset. The value is
    None for an offset that has no record (a gap). `acknowledgements` contains earlier
    acknowledgements, which the consumer may send again.
    """

    epoch: int = INITIAL_EPOCH
    indexes: list[int] = field(default_factory=list)
    held: dict[int, dict[int, bytes | None]] = field(default_factory=dict)
    acknowledgements: Acknowledgements = field(default_factory=dict)


async def run_worker(context: QueueContext, name: str, random: Random) -> None:
    """Run a share group member that uses the protocol directly, until the simulation ends or the
    member's process is killed.
    """
    with closing(ProtocolClient(context.cluster, name)) as client:
        await Worker(context, name, random, client).run()


class Worker:
    """A simulated share group member that keeps a share session with each broker that it believes
    to lead one of its partitions.
    """

    def __init__(
        self, context: QueueContext, name: str, random: Random, client: ProtocolClient
    ) -> None:
        self._context = context
        self._name = name
        self._random = random
        self._client = client
        self._topic_id = context.cluster.metadata.image.topics[JOBS].topic_id
        self._epoch = _JOIN
        self._heartbeat_at_s = 0.0
        self._assigned: list[int] = []
        self._leaders: dict[int, int] = {}
        self._sessions: dict[int, _Session] = {}

    async def run(self) -> None:
        """Send heartbeats, fetches and acknowledgements until the simulation run ends."""
        context, fetches_outside = self._context, self._random() < 0.3
        while not context.is_over:
            await self._heartbeat()
            if not context.alterations or fetches_outside:
                for broker_id, indexes in self._by_leader().items():
                    await self._visit(broker_id, indexes)
            await asyncio.sleep(0.001 + _WORK_S * self._random())

    async def _heartbeat(self) -> None:
        now_s, is_out = self._context.cluster.loop.now, self._context.alterations > 0
        if now_s < self._heartbeat_at_s or (is_out and self._epoch == _JOIN):
            return
        self._heartbeat_at_s = now_s + HEARTBEAT_S / 2
        request = ShareGroupHeartbeatRequest(
            group_id=GROUP,
            member_id=self._name,
            member_epoch=_LEAVE if is_out else self._epoch,
            subscribed_topic_names=[JOBS],
        )
        try:
            response = await self._client.call_once(
                Call(Route(CONSUMER_OFFSETS_TOPIC, GROUP), request, 1)
            )
        except KafkaError as error:
            if not error.code.retriable:
                self._epoch = _JOIN
            return
        self._epoch = max(_JOIN, response.member_epoch)
        if not is_out:
            topics = response.assignment.topic_partitions
            self._assigned = [index for topic in topics for index in topic.partitions]

    def _by_leader(self) -> dict[int, list[int]]:
        """Group a share consumer's assigned partitions by the broker that it believes to be their
        leader.

        The consumer keeps using a leader until that broker returns an error, so deposed leaders
        receive requests too. A broker whose share session still has partitions or acquired records
        is included even if it leads none of the assigned partitions.
        """
        found: dict[int, list[int]] = {
            broker_id: [] for broker_id, each in self._sessions.items() if each.held or each.indexes
        }
        for index in self._assigned:
            if self._leaders.get(index, -1) < 0:
                self._leaders[index] = self._client.leader_of(Route(JOBS, index))
            found.setdefault(self._leaders[index], []).append(index)
        return found

    async def _visit(self, broker_id: int, indexes: list[int]) -> None:
        session = self._sessions.setdefault(broker_id, _Session())
        if self._context.chance(self._random, 0.03):
            session.epoch = INITIAL_EPOCH
        try:
            if session.epoch == INITIAL_EPOCH:
                session.indexes = []
                await self._fetch(broker_id, session, indexes, {})
            elif session.acknowledgements and self._context.chance(self._random, 0.1):
                await self._acknowledge(broker_id, session, session.acknowledgements)
            elif session.held and self._random() < 0.4:
                await self._acknowledge(
                    broker_id, session, self._decisions(session, may_renew=True)
                )
            else:
                acknowledgements = self._decisions(session, may_renew=False)
                await self._fetch(broker_id, session, indexes, acknowledgements)
        except KafkaError:
            self._leaders.clear()
            session.epoch = INITIAL_EPOCH
            if not indexes:
                del self._sessions[broker_id]

    def _decisions(self, session: _Session, *, may_renew: bool) -> Acknowledgements:
        """Choose at random which acquired records of a share session to acknowledge, and with which
        type.

        Return the types by partition index and offset. The consumer continues to hold the records
        that the result renews or omits.
        """
        acknowledgements: Acknowledgements = {}
        for index, held in list(session.held.items()):
            keeps = self._context.chance(self._random, 0.3)
            for offset, value in sorted(held.items()):
                if not keeps or self._random() < 0.5:
                    acknowledgements.setdefault(index, {})[offset] = self._acknowledge_type(
                        held.pop(offset)
                    )
                elif may_renew and value is not None:
                    acknowledgements.setdefault(index, {})[offset] = AcknowledgeType.RENEW
            if not held:
                del session.held[index]
        if acknowledgements and (not session.acknowledgements or self._random() < 0.3):
            session.acknowledgements = acknowledgements
        return acknowledgements

    def _acknowledge_type(self, value: bytes | None) -> AcknowledgeType:
        if value is None:
            return AcknowledgeType.GAP
        if value.startswith(POISON) or self._context.chance(self._random, 0.15):
            return AcknowledgeType.RELEASE
        return AcknowledgeType.REJECT if self._random() < 0.05 else AcknowledgeType.ACCEPT

    async def _fetch(
        self,
        broker_id: int,
        session: _Session,
        indexes: list[int],
        acknowledgements: Acknowledgements,
    ) -> None:
        random = self._random
        named = [
            share_fetch.FetchPartition(
                partition_index=index,
                acknowledgement_batches=self._batches(share_fetch, acknowledgements.get(index, {})),
            )
            for index in sorted({*acknowledgements, *(set(indexes) - set(session.indexes))})
        ]
        forgotten = sorted({*acknowledgements, *session.indexes} - set(indexes))
        request = share_fetch.ShareFetchRequest(
            group_id=GROUP,
            member_id=self._name,
            share_session_epoch=session.epoch,
            max_wait_ms=int(150 * random()),
            min_bytes=1 if random() < 0.8 else 300,
            max_bytes=1 if random() < 0.2 else 1 << 20,
            max_records=int(between(random, 1, 8 * self._context.workload.batch_size)),
            batch_size=int(between(random, 1, 20)),
            share_acquire_mode=int(random() * 2),
            topics=[share_fetch.FetchTopic(topic_id=self._topic_id, partitions=named)],
            forgotten_topics_data=[
                share_fetch.ForgottenTopic(topic_id=self._topic_id, partitions=forgotten)
            ],
        )
        response = await self._client.call_at(broker_id, Call(None, request, _VERSION))
        session.epoch, session.indexes = session.epoch + 1, indexes
        for data in (each for topic in response.responses for each in topic.partitions):
            if data.error_code:
                self._leaders.pop(data.partition_index, None)
            elif data.acquired_records:
                session.held.setdefault(data.partition_index, {}).update(self._process(data))

    def _process(self, data: Any) -> dict[int, bytes | None]:
        values = {
            record.offset: record.value
            for position, header in walk(data.records)
            if not header.is_control
            for record in decode_batch(
                data.records[position : position + header.size_bytes], STORED_LIMITS
            )
        }
        acquired = {
            offset: values.get(offset)
            for each in data.acquired_records
            for offset in range(each.first_offset, each.last_offset + 1)
        }
        findings = self._context.cluster.findings
        message = f"{self._name} acquired {list(acquired)} of partition {data.partition_index}"
        findings.require(not acquired.keys().isdisjoint(values), NOT_EMPTY, message)
        if values and max(values) > max(acquired):
            findings.reach("part of a batch acquired")
        for offset in sorted(acquired.keys() & values):
            self._context.queue.processed(data.partition_index, offset, values[offset])
        return acquired

    async def _acknowledge(
        self, broker_id: int, session: _Session, acknowledgements: Acknowledgements
    ) -> None:
        closes = self._context.chance(self._random, 0.1)
        named = [
            share_acknowledge.AcknowledgePartition(
                partition_index=index,
                acknowledgement_batches=self._batches(share_acknowledge, types),
            )
            for index, types in acknowledgements.items()
        ]
        request = share_acknowledge.ShareAcknowledgeRequest(
            group_id=GROUP,
            member_id=self._name,
            share_session_epoch=FINAL_EPOCH if closes else session.epoch,
            is_renew_ack=any(
                AcknowledgeType.RENEW in types.values() for types in acknowledgements.values()
            ),
            topics=[share_acknowledge.AcknowledgeTopic(topic_id=self._topic_id, partitions=named)],
        )
        await self._client.call_at(broker_id, Call(None, request, _VERSION))
        session.epoch = INITIAL_EPOCH if closes else session.epoch + 1

    def _batches(self, messages: Any, types: dict[int, AcknowledgeType]) -> list[Any]:
        """Group the acknowledgements of consecutive offsets into batches, with occasional random
        splits.

        If all offsets in a batch have the same acknowledgement type, the batch lists that type only
        once.
        """
        batches: list[Any] = []
        for offset, kind in sorted(types.items()):
            if not batches or batches[-1].last_offset != offset - 1 or self._random() < 0.1:
                batches.append(messages.AcknowledgementBatch(first_offset=offset))
            batches[-1].last_offset = offset
            batches[-1].acknowledge_types = [*batches[-1].acknowledge_types, int(kind)]
        for batch in batches:
            if len(set(batch.acknowledge_types)) == 1:
                del batch.acknowledge_types[1:]
        return batches
