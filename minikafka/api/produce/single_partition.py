"""Parses and packs a Produce of one batch without the codec, a third of a small one's cost (ADR 5).

Left to `handler`: acks=0, versions before 5, and a transaction's first batch in a partition.
"""

from __future__ import annotations

from copy import copy
from functools import partial
from itertools import repeat
from struct import Struct
from struct import error as StructError

from minikafka.api.context import RequestContext
from minikafka.api.produce.handler import delay_produce, produce_response
from minikafka.api.request_templates import (
    MARK,
    MARK_BYTES,
    MAX_TEMPLATE_BYTES,
    RequestTemplates,
    layout_of,
)
from minikafka.network.exchange import Answer, Exchange, complete_exchange
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.codec import decode, encode
from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages.produce import ProduceRequest
from minikafka.protocol.primitives import uvarint
from minikafka.records.batch import ATTRIBUTES_AT, HEADER_BYTES, TRANSACTIONAL_BIT, read_header
from minikafka.replication.appended import Appended, make_appended
from minikafka.replication.delayed_produce import Errors
from minikafka.replication.partition import Partition
from minikafka.replication.requested_partition import RequestedPartition

_FIRST_WITH_LOG_START = 5
FIRST_FLEXIBLE = 9
_FIRST_WITH_TOPIC_IDS = 13
_INT32 = Struct(">i")
_TAG_BYTES = 3
"""Behind the records: no tagged fields of partition, topic and request."""


class ProduceTemplate:
    """A request but for its records, and its response but for the offsets."""

    __slots__ = (
        "_encode",
        "_head",
        "_pack",
        "_services",
        "_size",
        "_tail",
        "request",
        "requested",
        "version",
    )

    def __init__(self, context: RequestContext, request: ProduceRequest) -> None:
        topic = request.topic_data[0]
        self.request, self.version = request, context.version
        self.requested = RequestedPartition(
            topic.name, topic.topic_id, topic.partition_data[0].index
        )
        self._services, self._encode = context.services, context.encode
        marked = produce_response(context, [(self.requested, Appended(MARK, MARK, MARK, 0))], {})
        self._head, _, _, self._tail = b"".join(context.encode_response(marked))[4:].split(
            MARK_BYTES
        )
        layout = layout_of(f">ii{len(self._head)}sqqq{len(self._tail)}s")
        self._pack = layout.pack
        self._size = layout.size - _INT32.size

    def records_start(self, frame: memoryview, at: int) -> int:
        """Where the records begin whose length stands at `at`; 0 unless they fill the request."""
        try:
            if self.version >= FIRST_FLEXIBLE:
                size, at = uvarint(frame, at + 1, frame[at])
                size, end = size - 1, len(frame) - _TAG_BYTES
            else:
                (size,), at, end = _INT32.unpack_from(frame, at), at + _INT32.size, len(frame)
        except (IndexError, StructError):
            return 0
        return at if HEADER_BYTES <= size == end - at else 0

    def records(self, frame: memoryview, start: int) -> memoryview | None:
        """The records at `records_start`, unless this request needs the decoder."""
        if not start:
            return None
        if self.version < FIRST_FLEXIBLE:
            records = frame[start:]
        elif frame[-3] or frame[-2] or frame[-1]:
            return None
        else:
            records = frame[start:-_TAG_BYTES]
        if records[ATTRIBUTES_AT + 1] & TRANSACTIONAL_BIT and not self._is_verified(records):
            return None
        return records

    def _is_verified(self, batch: memoryview) -> bool:
        """Whether the batch's transaction is open in the partition already."""
        requested, header = self.requested, read_header(batch)
        if requested.partition is None or requested.partition.retired:
            try:
                requested.partition = self._services.replicas.resolve(
                    requested.topic, requested.topic_id, requested.index
                )
            except KafkaError:
                return False  # the general handler answers with this error
        producers = requested.partition.log.producers
        is_open = producers.is_in_transaction(header.producer_id, header.producer_epoch)
        return is_open and self.request.transactional_id is not None

    def serve(
        self, correlation_id: int, records: memoryview, client_id: str | None = None
    ) -> Answer:
        """Append the records of one request, and answer it."""
        try:
            appended = self._services.appender.append(
                self.requested, records, self.request.acks, self.version, client_id
            )
        except KafkaError as error:
            return self._answer(correlation_id, error)
        return self._answer(correlation_id, appended)

    def serve_all(
        self, partition: Partition, correlation_ids: list[int], batches: list[memoryview]
    ) -> list[Answer]:
        """The same for several requests, with one write if none is exceptional."""
        if len(batches) < 2:
            return [self.serve(correlation_ids[0], batches[0])] if batches else []
        acks, appender = self.request.acks, self._services.appender
        try:
            offsets = appender.append_together(partition, batches, acks, self.version)
        except KafkaError as error:
            return list(map(self._answer, correlation_ids, repeat(error)))
        if offsets is None:
            return list(map(self.serve, correlation_ids, batches))
        start = partition.log.log_start_offset
        if partition.is_acknowledged(offsets[-1], acks):
            pack, size, head, tail = self._pack, self._size, self._head, self._tail
            return [
                pack(size, correlation_id, head, offsets[at], -1, start, tail)
                for at, correlation_id in enumerate(correlation_ids)
            ]
        return [
            self._answer(correlation_id, make_appended((offsets[at], -1, start, offsets[at + 1])))
            for at, correlation_id in enumerate(correlation_ids)
        ]

    def _answer(self, correlation_id: int, result: Appended | KafkaError) -> Answer:
        """The response to an append, or what will give it."""
        if type(result) is not Appended:
            return partial(self._send_error, correlation_id, copy(self.requested), result, {})
        base_offset, append_time, log_start_offset, required_offset = result
        response = self._pack(
            self._size,
            correlation_id,
            self._head,
            base_offset,
            append_time,
            log_start_offset,
            self._tail,
        )
        partition = self.requested.partition
        assert partition is not None, "it has been appended to"
        if partition.is_acknowledged(required_offset, self.request.acks):
            return response
        return partial(self._delay, correlation_id, partition, result, response)

    def _delay(
        self,
        correlation_id: int,
        partition: Partition,
        result: Appended,
        response: bytes,
        exchange: Exchange,
    ) -> None:
        def complete(errors: Errors) -> None:
            if errors:
                requested = copy(self.requested)
                requested.partition = partition  # a later request may have found it removed
                self._send_error(correlation_id, requested, result, errors, exchange)
            else:
                complete_exchange(exchange, response)

        offsets = {partition: result.required_offset}
        delay_produce(self._services.purgatory, exchange, self.request, offsets, complete)

    def _send_error(
        self,
        correlation_id: int,
        requested: RequestedPartition,
        result: Appended | KafkaError,
        errors: Errors,
        exchange: Exchange,
    ) -> None:
        header_version = int(self.version >= FIRST_FLEXIBLE)
        context = RequestContext(
            self._services,
            exchange,
            ApiKey.PRODUCE,
            self.version,
            correlation_id,
            None,
            header_version,
            self._encode,
        )
        context.send_response(produce_response(context, [(requested, result)], errors))


def learn(context: RequestContext, request: ProduceRequest) -> bool:
    """Make the template of a decoded request; False if it is known or has another shape."""
    topics, version = request.topic_data, context.version
    if len(topics) != 1 or len(topics[0].partition_data) != 1:
        return False
    if not request.acks or version < _FIRST_WITH_LOG_START:
        return False
    data, templates = topics[0].partition_data[0], context.services.request_templates
    records, data.records = data.records, None
    body, data.records = encode(request, version), records
    key = version, body[:-4]  # without the length of the records and, if it is compact, the tags
    if key in templates or request.unknown_tags or len(body) > MAX_TEMPLATE_BYTES:
        return False
    request, _ = decode(ProduceRequest, version, body)  # a copy that does not hold the frame
    templates.remember(key, ProduceTemplate(context, request))
    return True


def find_template(
    templates: RequestTemplates, version: int, frame: memoryview, start: int
) -> tuple[ProduceTemplate | None, int]:
    """The template of the body at `start`, and where the length of its records stands."""
    try:
        # A guess. If it is wrong, no template has the bytes before that position.
        if version >= FIRST_FLEXIBLE:
            at = start + (frame[start] or 1)  # behind the transactional id
            at += 28 if version >= _FIRST_WITH_TOPIC_IDS else 12 + frame[at + 7]
        else:
            at = start + (0 if frame[start] else frame[start + 1])
            at += 22 + frame[at + 13]
    except IndexError:
        return None, start
    return templates.get((version, frame[start:at].tobytes())), at


def serve(context: RequestContext, frame: memoryview, start: int) -> bool:
    """Serve the request whose body is at `start`; False, with nothing changed, if it is unknown."""
    version, services = context.version, context.services
    template, at = find_template(services.request_templates, version, frame, start)
    if template is None:
        return False
    if (records := template.records(frame, template.records_start(frame, at))) is None:
        return False
    answer = template.serve(context.correlation_id, records, context.client_id)
    complete_exchange(context.exchange, answer)
    return True
