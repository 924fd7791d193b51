"""Parses and packs a Fetch that names one partition without the codec (ADR 5)."""

from __future__ import annotations

from functools import lru_cache
from struct import Struct

from minikafka.api.context import RequestContext
from minikafka.api.fetch.handler import fetch_params, fetch_response, start_fetch
from minikafka.api.request_templates import MARK, MARK_BYTES, MAX_TEMPLATE_BYTES, layout_of
from minikafka.protocol.codec import encode
from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages.fetch import FetchRequest
from minikafka.protocol.primitives import put_uvarint
from minikafka.replication.delayed_fetch import FetchResults
from minikafka.replication.fetch_metadata import FINAL_EPOCH
from minikafka.replication.fetched_partitions import CONSUMER, FetchedPartitions, PartitionFetch
from minikafka.replication.reading import PartitionRead
from minikafka.settings.kinds import LONG_MAX

_FIRST_WITH_SESSIONS = 7
_FIRST_FLEXIBLE = 12
_FIRST_WITHOUT_REPLICA_ID = 15
_int32 = Struct(">i").pack
_compact_length = lru_cache(lambda size: put_uvarint(size + 1))  # Sizes of responses repeat.


class FetchTemplate:
    """A request but for its offset and session epoch, and its response around what is read."""

    def __init__(self, context: RequestContext, request: FetchRequest) -> None:
        self.request, self.params = request, fetch_params(context, request)
        self.wanted = request.topics[0].partitions[0]
        self.fetch = PartitionFetch(request.topics[0], self.wanted)
        self.is_stateless = self.params.replica_id == CONSUMER and not request.session_id
        self._aborted: list[object] | None = [] if self.params.reads_committed else None
        self._length = _compact_length if context.version >= _FIRST_FLEXIBLE else _int32
        read = PartitionRead(MARK_BYTES, len(MARK_BYTES), MARK, MARK, MARK, self._aborted)
        marked = fetch_response(context, FetchedPartitions(), [(self.fetch, read)])
        marked.session_id = request.session_id
        body = b"".join(context.encode_response(marked))[4:]
        self._head, _, _, middle, self._tail = body.rsplit(MARK_BYTES, 4)
        self._middle = middle.removesuffix(self._length(read.size))
        self._pack = layout_of(f">i{len(self._head)}sqqq{len(self._middle)}s").pack

    def send_read(self, context: RequestContext, read: PartitionRead) -> bool:
        """Answer with a read of this partition, unless it needs other fields of the response."""
        records, size, watermark, stable, start, aborted, is_elsewhere, _, _ = read
        if is_elsewhere or aborted != self._aborted:
            return False
        head = self._pack(
            context.correlation_id, self._head, watermark, stable, start, self._middle
        )
        context.exchange.answer((head + self._length(size), records, self._tail))
        return True

    def send_results(self, context: RequestContext, session_id: int, results: FetchResults) -> bool:
        """Answer if this partition alone was read; a session may bring others."""
        if len(results) != 1 or session_id != self.request.session_id:
            return False
        ((fetch, read),) = results
        is_own = fetch.key == self.fetch.key
        return is_own and isinstance(read, PartitionRead) and self.send_read(context, read)


def learn(context: RequestContext, request: FetchRequest) -> bool:
    """Make the template of a decoded request; False if it has another shape."""
    topics, version = request.topics, context.version
    if len(topics) != 1 or len(topics[0].partitions) != 1 or version < _FIRST_WITH_SESSIONS:
        return False
    wanted, templates = topics[0].partitions[0], context.services.request_templates
    if wanted.high_watermark != LONG_MAX or not request.session_epoch:
        return False  # It will not come again like this.
    offset, wanted.fetch_offset = wanted.fetch_offset, MARK
    body, wanted.fetch_offset = encode(request, version), offset
    if len(body) > MAX_TEMPLATE_BYTES or body.count(MARK_BYTES) != 1:
        return False
    before, after = body.split(MARK_BYTES)
    epoch_at = 17 if version >= _FIRST_WITHOUT_REPLICA_ID else 21
    head, middle = before[:epoch_at], before[epoch_at + 4 :]
    templates.remember((version, head, middle, after), FetchTemplate(context, request))
    templates.remember(
        (version, len(body)), layout_of(f">{epoch_at}si{len(middle)}sq{len(after)}s")
    )
    return True


def serve(context: RequestContext, frame: memoryview, start: int) -> bool:
    """Serve the request whose body is at `start`; False, with nothing changed, if it is unknown."""
    templates, version = context.services.request_templates, context.version
    layout = templates.get((version, len(frame) - start))
    if layout is None:
        return False
    head, session_epoch, middle, offset, after = layout.unpack_from(frame, start)
    template: FetchTemplate | None = templates.get((version, head, middle, after))
    if template is None:
        return False
    params = template.params
    if template.is_stateless and session_epoch == FINAL_EPOCH:
        # Such a read changes nothing, so `start_fetch` may repeat it.
        template.fetch.fetch_offset = offset
        region_from = context.exchange.connection.min_piped_bytes
        try:
            read = context.services.reader.read(template.fetch, params, 0, region_from)
        except KafkaError:
            read = None
        if read is not None:
            if read.size >= params.min_bytes and template.send_read(context, read):
                return True
            read.release()
    template.request.session_epoch, template.wanted.fetch_offset = session_epoch, offset
    start_fetch(context, template.request, params, template.send_results)
    return True
