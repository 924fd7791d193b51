"""Recognises produces that differ from an earlier one only in correlation id and batch (ADR 24).

A producer of records of one size sends little else. What was found out about the earlier request
holds for all of them, so one comparison takes the place of parsing.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from minikafka.api.request_header import CLIENT_ID_AT
from minikafka.api.request_templates import layout_of
from minikafka.records.batch import ATTRIBUTES_AT, TRANSACTIONAL_BIT

if TYPE_CHECKING:
    from minikafka.api.produce.single_partition import ProduceTemplate
    from minikafka.network.exchange import Answer
    from minikafka.replication.partition import Partition

_FLAGS_AT = ATTRIBUTES_AT + 1


class RequestShape:
    """The size of a request to `partition`, and its bytes before and behind the batch."""

    __slots__ = ("_api", "_batch", "_head", "_partition", "_read", "_size", "_tail", "_template")

    def __init__(
        self, template: ProduceTemplate, partition: Partition, frame: memoryview, batch: slice
    ) -> None:
        """`batch` is where `template` has found the records in `frame`."""
        self._template, self._partition = template, partition
        self._size, self._batch = len(frame), batch
        self._read = layout_of(
            f">ii{batch.start - CLIENT_ID_AT}s{_FLAGS_AT}xB"
            f"{batch.stop - batch.start - _FLAGS_AT - 1}x{self._size - batch.stop}s"
        ).unpack
        self._api, _, self._head, _, self._tail = self._read(frame)

    def serve(self, frames: Sequence[memoryview]) -> list[Answer] | None:
        """Serve all; None, with nothing changed, if one has another shape or is transactional."""
        if self._partition.retired:
            return None
        batches, correlation_ids = [], []
        for frame in frames:
            if len(frame) != self._size:
                return None
            api, correlation_id, head, flags, tail = self._read(frame)
            if head != self._head or api != self._api or tail != self._tail:
                return None
            if flags & TRANSACTIONAL_BIT:
                return None
            batches.append(frame[self._batch])
            correlation_ids.append(correlation_id)
        return self._template.serve_all(self._partition, correlation_ids, batches)
