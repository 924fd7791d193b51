"""Serves a consumer that names all its partitions in every Fetch as if it had a fetch session.

librdkafka, aiokafka and sarama use no sessions (KIP-227). Their connection remembers the bytes of
each partition in the last request and response. Only those that differ are decoded, and only
partitions that have changed are read and encoded. The response is that of `handler` (ADR 5).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial
from itertools import chain, compress, islice
from operator import not_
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


class ImplicitSession(FetchSession):
    """The partitions of a connection's last request, by their entries (see `FetchLayout`)."""

    def __init__(self, layout: FetchLayout, params: FetchParams) -> None:
        super().__init__(NO_SESSION, replica_id=CONSUMER, uses_topic_ids=False, now_ms=0)
        self.layout, self.params = layout, params
        self._topics: list[tuple[bytes, list[bytes]]] = []
        self._fetches: dict[bytes, PartitionFetch] = {}
        self._entry_of: dict[PartitionFetch, bytes] = {}
        self._order: list[PartitionFetch] = []
        self._encoded: dict[PartitionFetch, bytes] = {}

    def take_request(self, body: bytes) -> None:
        """Make a request's partitions those of the session. Raises as `FetchLayout.split`."""
        self._topics = self.layout.split(body)
        # Hashing and comparing entries is the largest cost, so each is looked up once.
        known = [list(map(self._fetches.get, entries)) for _, entries in self._topics]
        for fetch in self._entry_of.keys() - chain.from_iterable(known):
            del self._fetches[self._entry_of.pop(fetch)]
            self._encoded.pop(fetch, None)
            self.forget(fetch.key)
        self._order = []
        for (name, entries), fetches in zip(self._topics, known, strict=True):
            added = self._add(name, compress(entries, map(not_, fetches)))
            self._order += [fetch or next(added) for fetch in fetches]
        if len(self._order) != len(self.entries):
            raise ValueError("a partition is named twice")

    def _add(self, name: bytes, new_entries: Iterable[bytes]) -> Iterator[PartitionFetch]:
        """Decode a topic's new entries, all at once when the first is asked for."""
        entries = list(new_entries)
        topic = self.layout.decode_topic(name, entries)
        self.update([topic])
        for entry, wanted in zip(entries, topic.partitions, strict=True):
            fetch = self.entries[key_of(topic.topic, topic.topic_id, wanted.partition)]
            self._fetches[entry], self._entry_of[fetch] = fetch, entry
            yield fetch

    def to_read(self, is_incremental: bool) -> list[PartitionFetch]:
        """In the order of the request, by which the client shares out `max_bytes`."""
        return list(filter(set(self.dirty.values()).__contains__, self._order))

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
        in_order = map((self._encoded | answers).__getitem__, self._order)
        responses: dict[bytes, FetchableTopicResponse] = {}
        for name, entries in self._topics:
            if name not in responses:
                first = self._fetches[entries[0]]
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
