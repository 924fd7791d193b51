"""Serves single-partition produces that have arrived together, with one write for each log.

They may have been pipelined on one connection or come from many. Each request gets the answer that
it would get alone (ADR 24).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from struct import error as StructError
from typing import TYPE_CHECKING

from minikafka.api.produce.request_shape import RequestShape
from minikafka.api.produce.single_partition import FIRST_FLEXIBLE, ProduceTemplate, find_template
from minikafka.api.request_header import CLIENT_ID_AT, read_client_id, unpack_fixed
from minikafka.api.request_templates import MAX_TEMPLATE_BYTES, RequestTemplates, layout_of
from minikafka.metadata.topic_names import INTERNAL_TOPICS
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ProtocolError

if TYPE_CHECKING:
    from minikafka.network.exchange import Answer
    from minikafka.replication.partition import Partition

_PRODUCE = int(ApiKey.PRODUCE)
_Requests = tuple[ProduceTemplate, list[memoryview], list[int]]
"""The requests to one partition: their template, records and correlation ids."""


def _reader(head_bytes: int) -> Callable[[memoryview], tuple[int, int, bytes, bytes]]:
    """Gives API key and version as one number, correlation id, head, and the records' length."""
    return layout_of(f">ii{head_bytes}s5s").unpack_from


class ProduceBursts:
    """Knows requests by their head: what lies between correlation id and the records' length.

    A head is taken to be as long as the one before. If it is not, no known one has its bytes.
    """

    __slots__ = ("_last_size", "_read", "_templates")

    def __init__(self, templates: RequestTemplates) -> None:
        self._templates = templates
        self._read = _reader(0)
        self._last_size = 0

    def serve(self, frames: Sequence[memoryview]) -> list[Answer]:
        """Serve `frames` up to the first that needs the dispatcher; returns their answers."""
        shape: RequestShape | None = self._templates.shape
        if shape is not None and (served := shape.serve(frames)) is not None:
            return served
        order, by_partition = self._parse(frames)
        answers = {}
        for partition, (template, batches, correlation_ids) in by_partition.items():
            answered = template.serve_all(partition, correlation_ids, batches)
            if len(answered) == len(order):
                return answered
            answers[template] = iter(answered)
        return [next(answers[template]) for template in order]

    def _parse(
        self, frames: Sequence[memoryview]
    ) -> tuple[list[ProduceTemplate], dict[Partition, _Requests]]:
        """The template of each request that can be served here, and those requests by partition."""
        order: list[ProduceTemplate] = []
        found: dict[Partition, _Requests] = {}
        read, last_api, last_head, last_length, last_size = self._read, 0, None, b"", 0
        try:
            for frame in frames:
                api, correlation_id, head, length = read(frame)
                if head != last_head or api != last_api:
                    known = self._templates.by_head.get((api, head))
                    if known is None or known[1].retired:
                        if (known := self._learn(frame)) is None:
                            break
                        api, _, head, length = (read := self._read)(frame)
                    template, partition = known
                    first, batches, ids = found.setdefault(partition, (template, [], []))
                    if first is not template:
                        break
                    last_api, last_head, last_size = api, head, 0
                if len(frame) != last_size or length != last_length:
                    last_size, last_length = len(frame), length
                    start = template.records_start(frame, CLIENT_ID_AT + len(head))
                if (records := template.records(frame, start)) is None:
                    break
                order.append(template)
                batches.append(records)
                ids.append(correlation_id)
            else:
                earlier_size = len(frames[0]) if len(frames) > 1 else self._last_size
                self._last_size = last_size
                if len(found) == 1 and earlier_size == last_size:
                    batch = slice(start, start + len(batches[-1]))
                    self._templates.shape = RequestShape(template, partition, frame, batch)
        except (ProtocolError, StructError):
            # Malformed, which the dispatcher reports; or shorter than the head before it.
            self._read = _reader(0)
        return order, found

    def _learn(self, frame: memoryview) -> tuple[ProduceTemplate, Partition] | None:
        """Remember the head of a request that can be served here, and expect its length next."""
        api_key, version, _, client_id_size = unpack_fixed(frame)
        if api_key != _PRODUCE:
            return None
        _, start = read_client_id(frame, client_id_size, 1 + (version >= FIRST_FLEXIBLE))
        template, at = find_template(self._templates, version, frame, start)
        if template is None or (partition := template.requested.partition) is None:
            return None
        # Who may write to an internal topic depends on the client id.
        if partition.retired or partition.topic in INTERNAL_TOPICS or at > MAX_TEMPLATE_BYTES:
            return None
        self._read = _reader(at - CLIENT_ID_AT)
        api, _, head, _ = self._read(frame)
        self._templates.remember_head((api, head), known := (template, partition))
        return known
