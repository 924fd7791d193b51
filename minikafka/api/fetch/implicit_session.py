"""Serves a consumer that names all its partitions in every Fetch as if it had a fetch session.

librdkafka, aiokafka and sarama use no sessions (KIP-227). Their connection remembers the bytes of
each partition in the last request and response. Only those that differ are decoded, and only
partitions that have changed are read and encoded. The response is that of `handler` (ADR 5).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import islice
from typing import Any

from minikafka.api.context import RequestContext
from minikafka.api.fetch.handler import fetch_params, fetch_response, partition_data, refuse_fetch
from minikafka.api.fetch.layout import FetchLayout
from minikafka.protocol.encoding import compile_element_encoder
from minikafka.protocol.errors import KafkaError, ProtocolError
from minikafka.protocol.messages.fetch import (
    FetchableTopicResponse,
    FetchRequest,
    FetchResponse,
    PartitionData,
)
from minikafka.protocol.types import EncodedArray
from minikafka.replication.delayed_fetch import UNRESOLVED, DelayedFetch, FetchResults
from minikafka.replication.fetch_metadata import FINAL_EPOCH, NO_SESSION
from minikafka.replication.fetch_session import FetchSession
from minikafka.replication.fetched_partitions import CONSUMER, PartitionFetch, key_of
from minikafka.replication.reading import FetchParams, without_records

MIN_PARTITIONS = 16
"""With fewer, comparing saves too little."""
_MAX_REQUEST_BYTES = 1 << 20
_ByEntry = dict[bytes, PartitionFetch]
"""The partitions of one topic."""


class ImplicitSession(FetchSession):
    """The partitions of a connection's last request, by their entries (see `FetchLayout`)."""

    def __init__(self, layout: FetchLayout, params: FetchParams) -> None:
        super().__init__(NO_SESSION, replica_id=CONSUMER, uses_topic_ids=False, now_ms=0)
        self.layout, self.params = layout, params
        self._topics: list[tuple[bytes, Sequence[bytes]]] = []
        self._fetches: dict[bytes, _ByEntry] = {}
        self._entry_of: dict[PartitionFetch, tuple[_ByEntry, bytes]] = {}
        self._order: list[PartitionFetch] = []
        self._encoded: dict[PartitionFetch, bytes] = {}

    def take_request(self, body: bytes) -> None:
        """Make a request's partitions those of the session. Raises as `FetchLayout.split`."""
        self._topics = self.layout.split(body)
        self._fetches = {name: self._fetches.get(name, {}) for name, _ in self._topics}
        self._order = []
        for name, entries in self._topics:
            self._order += self._take_topic(name, entries)
        named = set(self._order)
        if len(named) < len(self._order):
            raise ValueError("a partition is named twice")
        if len(named) < len(self._entry_of):
            for fetch in self._entry_of.keys() - named:
                self._forget_bytes(fetch)
                self.forget(fetch.key)

    def _take_topic(self, name: bytes, entries: Sequence[bytes]) -> list[PartitionFetch]:
        """The partition of each entry; only those that the last request lacked are decoded."""
        known = self._fetches[name]
        fetches: list[Any] = list(map(known.get, entries))
        if not all(fetches):
            changed = [at for at, fetch in enumerate(fetches) if fetch is None]
            topic = self.layout.decode_topic(name, [entries[at] for at in changed])
            self.update([topic])
            for at, wanted in zip(changed, topic.partitions, strict=True):
                fetch = self.entries[key_of(topic.topic, topic.topic_id, wanted.partition)]
                self._forget_bytes(fetch)
                fetches[at] = known[entries[at]] = fetch
                self._entry_of[fetch] = known, entries[at]
        return fetches

    def _forget_bytes(self, fetch: PartitionFetch) -> None:
        if fetch in self._entry_of:
            known, entry = self._entry_of.pop(fetch)
            del known[entry]
            self._encoded.pop(fetch, None)

    def to_read(self, is_incremental: bool) -> list[PartitionFetch]:
        """In the order of the request, by which the client shares out `max_bytes`."""
        dirty = set(self.dirty.values())
        return list(filter(dirty.__contains__, self._order) if len(dirty) > 1 else dirty)

    def respond(self, context: RequestContext, results: FetchResults | KafkaError) -> None:
        """Answer with what was read, and with the last answer of every other partition."""
        if isinstance(results, KafkaError):
            topics = [self.layout.decode_topic(*topic) for topic in self._topics]
            context.send_response(refuse_fetch(context, FetchRequest(topics=topics), results))
            return
        encode = compile_element_encoder(FetchResponse, PartitionData, context.version)
        answers: dict[PartitionFetch, Any] = {}
        for fetch, read in results:
            if fetch.key in self.dirty:
                answers[fetch] = partition_data(fetch.index, read)
            else:
                encode(partition_data(fetch.index, read), partial(self._encoded.__setitem__, fetch))
        if any(answer.error_code for answer in answers.values()):
            context.send_response(fetch_response(context, self, self._all_results(results)))
            return
        in_order: Iterator[Any] = map((self._encoded | answers).__getitem__, self._order)
        responses: dict[bytes, FetchableTopicResponse] = {}
        for name, entries in self._topics:
            if name not in responses:
                first = self._fetches[name][entries[0]]
                responses[name] = FetchableTopicResponse(
                    topic=first.topic, topic_id=first.topic_id, partitions=EncodedArray()
                )
            responses[name].partitions += islice(in_order, len(entries))
        context.send_response(FetchResponse(responses=list(responses.values())))

    def _all_results(self, results: FetchResults) -> FetchResults:
        """As if every partition had been read."""
        reads = dict(results)
        aborted: list[Any] | None = [] if self.params.reads_committed else None
        for fetch in self._order:
            if fetch not in reads and fetch.partition is not None:
                reads[fetch] = without_records(fetch.partition, aborted)
        unresolved = {
            fetch
            for fetch, read in results
            if isinstance(read, KafkaError) and read.code in UNRESOLVED
        }
        order = sorted(self._order, key=unresolved.__contains__)
        return [(fetch, reads[fetch]) for fetch in order]


def learn(context: RequestContext, request: FetchRequest) -> bool:
    """Open a session for the connection, if this request is worth one and a slot is free."""
    if request.session_id or request.session_epoch != FINAL_EPOCH:
        return False
    if sum(len(topic.partitions) for topic in request.topics) < MIN_PARTITIONS:
        return False
    params, connection = fetch_params(context, request), context.exchange.connection
    sessions, settings = context.services.implicit_fetch_sessions, context.services.settings
    # The nearest replica may become another while the partition stays as it is.
    may_redirect = params.rack and settings.replica_selector_class is not None
    is_full = len(sessions) >= settings.max_incremental_fetch_session_cache_slots
    if params.replica_id != CONSUMER or may_redirect or is_full or context.exchange.closed:
        return False
    sessions[connection] = ImplicitSession(FetchLayout(request, context.version), params)
    connection.on_lost = partial(_close, sessions, connection)
    return True


def serve(context: RequestContext, frame: memoryview, start: int) -> bool:
    """Serve the request whose body is at `start`; if it does not fit the session, end that."""
    services, connection = context.services, context.exchange.connection
    session: ImplicitSession | None = services.implicit_fetch_sessions.get(connection)
    if session is None:
        return False
    try:
        if context.version != session.params.api_version or len(frame) > _MAX_REQUEST_BYTES:
            raise ValueError("another kind of request")
        session.take_request(frame[start:].tobytes())
    except (ValueError, IndexError, ProtocolError):
        _close(services.implicit_fetch_sessions, connection)
        return False
    complete = partial(session.respond, context)
    delayed = DelayedFetch(
        services.reader, services.purgatory, session, session.params, complete, False
    )
    if delayed.start():
        context.exchange.when_closed(delayed.cancel)
    return True


def _close(sessions: dict[Any, ImplicitSession], connection: object) -> None:
    if connection in sessions:
        sessions.pop(connection).close()
