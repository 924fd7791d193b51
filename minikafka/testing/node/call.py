"""Represents a client request that a test node has intercepted, together with the changes that the
test kit will make to its response.
"""

from collections.abc import Callable, Iterator, Mapping
from copy import copy
from typing import Any, Final

from minikafka.protocol.apis import ApiKey, response_class
from minikafka.protocol.codec import decode
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.fetch import FetchableTopicResponse, FetchResponse, PartitionData
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import Api
from minikafka.testing.ipc.topic_fields import TOPIC_FIELDS

PartitionKey = tuple[str, int | None]
"""A topic name and a partition index. The index is None for an API that lists only topics."""

_NO_FETCH_SESSION: Final = -1
_SESSION_ERRORS: Final = (
    ErrorCode.FETCH_SESSION_ID_NOT_FOUND,
    ErrorCode.INVALID_FETCH_SESSION_EPOCH,
    ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR,
)


class Call:
    """A client request that the test kit has intercepted, so that filter functions can inspect and
    modify it before the broker processes it.

    Attributes:
        request: The part of the request that the broker still has to process.
        is_refused: Whether to send the error response in `refusal` instead of processing the
            request.
        edits: Functions that modify the decoded response.
        observers: Functions to call with the decoded response when it is ready.
        send: The function that sends the encoded response to the client.
    """

    def __init__(self, api: Api, context: RequestContext, request: Any) -> None:
        self._api = api
        self._context = context
        self.services = context.services
        self.key = api.key
        self.version = context.version
        self.request = request
        self.client_id = context.client_id or ""
        self.exchange = exchange = context.exchange
        self.is_refused = False
        self.refusal: Any = None
        self.edits: list[Callable[[Any], None]] = []
        self.observers: list[Callable[[Any], None]] = []
        self.send: Callable[[bytes], None] = lambda data: exchange.answer((data,))

    def decode_response(self, data: bytes) -> Any:
        """Decode the body of a response frame, skipping its header."""
        position = 5 if self._context.response_header_version else 4
        return decode(response_class(self.key), self.version, data, position)[0]

    def encode_response(self, response: Any) -> bytes:
        """Encode a response with its header, but without the size prefix."""
        return b"".join(self._context.encode_response(response))

    def topic_name(self, topic: Any) -> str:
        """Return the topic name of an entry in a request or response, resolving a topic id if
        necessary. Return an empty string if the entry names no topic or its topic id is unknown.
        """
        name = getattr(topic, "name", None) or getattr(topic, "topic", None)
        if name or not hasattr(topic, "topic_id"):
            return name or ""
        known = self.services.image.topics_by_id.get(topic.topic_id)
        return "" if known is None else known.name

    def partition_entries(self) -> Iterator[tuple[PartitionKey, Any]]:
        """Yield `((topic name, partition index), entry)` for each partition entry in the client's
        request.

        For an API that lists only topics, yield the topic entries, with None as the index. The API
        must be listed in `TOPIC_FIELDS`.
        """
        fields = TOPIC_FIELDS[self.key]
        for topic in getattr(self.request, fields.topics) or ():
            name = self.topic_name(topic)
            if not fields.partitions:
                yield (name, None), topic
                continue
            for partition in getattr(topic, fields.partitions):
                yield (name, getattr(partition, fields.partition)), partition

    def copy_records(self) -> None:
        """Copy the records of a Produce request, so that the request can be processed later.

        The decoded records are views of a shared buffer that will be reused.
        """
        if self.key == ApiKey.PRODUCE:
            for _, entry in self.partition_entries():
                entry.records = entry.records and memoryview(bytearray(entry.records))

    def leave_fetch_session(self) -> None:
        """Make the client fetch without a fetch session (KIP-227), so that each of its Fetch
        requests lists all partitions.

        An incremental Fetch is rejected with FETCH_SESSION_ID_NOT_FOUND. A Fetch that would create
        a session is changed so that it does not.
        """
        if self.request.session_epoch > 0:
            self.refuse(ErrorCode.FETCH_SESSION_ID_NOT_FOUND)
        elif self.request.session_epoch == 0:
            self.request = _replace(self.request, "session_epoch", _NO_FETCH_SESSION)

    def refuse(self, code: ErrorCode) -> None:
        """Mark the whole client request as rejected, and build a response with the error `code`."""
        self.is_refused, self.refusal = True, self._refusal(self.request, code)

    def refuse_partitions(
        self, partition_entries: Mapping[PartitionKey, Any], code: ErrorCode
    ) -> None:
        """Reject the given partitions of the client's request with the error `code`, and leave its
        other partitions for the broker to process.
        """
        entries = {id(entry) for entry in partition_entries.values()}
        rest = self._part(lambda entry: id(entry) not in entries)
        if not getattr(rest, TOPIC_FIELDS[self.key].topics):
            self.refuse(code)
            return
        refusal = self._refusal(self._part(lambda entry: id(entry) in entries), code)
        self.request = rest
        if self.key == ApiKey.FETCH:
            rest.max_wait_ms = 0  # As in Kafka, a response with an error is sent without waiting.
        self.edits.append(lambda response: self._merge(response, refusal))

    def _part(self, is_wanted: Callable[[Any], bool]) -> Any:
        """Return a copy of the client's request that contains only the topic or partition entries
        for which `is_wanted` is true.
        """
        fields = TOPIC_FIELDS[self.key]
        topics: list[Any] = []
        for topic in getattr(self.request, fields.topics):
            if not fields.partitions:
                topics += filter(is_wanted, [topic])
            elif partitions := list(filter(is_wanted, getattr(topic, fields.partitions))):
                topics.append(_replace(topic, fields.partitions, partitions))
        return _replace(self.request, fields.topics, topics)

    def _merge(self, response: Any, refusal: Any) -> None:
        fields = TOPIC_FIELDS[self.key]
        topics = getattr(response, fields.response_topics)
        served = {self.topic_name(topic): topic for topic in topics}
        for refused in getattr(refusal, fields.response_topics):
            same = served.get(self.topic_name(refused))
            if same is None:
                topics.append(refused)
            else:
                partitions = fields.response_partitions
                getattr(same, partitions).extend(getattr(refused, partitions))

    def _refusal(self, request: Any, code: ErrorCode) -> Any:
        if self.key != ApiKey.FETCH or code in _SESSION_ERRORS:
            return self._api.refusal(self._context, request, KafkaError(code))
        # Clients treat a top-level error in a Fetch response as a fetch session error.
        return FetchResponse(responses=[_refused_fetch(topic, code) for topic in request.topics])


def _refused_fetch(topic: Any, code: ErrorCode) -> FetchableTopicResponse:
    partitions = [
        PartitionData(
            partition_index=each.partition, error_code=code, high_watermark=-1, records=b""
        )
        for each in topic.partitions
    ]
    return FetchableTopicResponse(topic=topic.topic, topic_id=topic.topic_id, partitions=partitions)


def _replace(struct: Any, field: str, value: object) -> Any:
    changed = copy(struct)
    setattr(changed, field, value)
    return changed
