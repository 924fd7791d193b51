"""Reads the requests and responses that the relay intercepts, and forges errors."""

from collections.abc import Iterator
from typing import Any

from harness.protocol.peer import records_of

from long_runs.client_faults.cells import REQUESTS
from minikafka.protocol import apis, codec, framing
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.schema import fields_of
from minikafka.protocol.types import Struct
from minikafka.records.batch import read_header

_SIZE_BYTES = 4


class Request:
    """A request of any API. `frame` includes the size prefix."""

    def __init__(self, frame: bytes) -> None:
        self.frame = frame
        self.header, start = framing.split_request(frame[_SIZE_BYTES:])
        self.api = ApiKey(self.header.request_api_key)
        self.version = self.header.request_api_version
        self._body = frame[_SIZE_BYTES + start :]

    def __str__(self) -> str:
        if self.api not in REQUESTS:
            return self.api.name
        message: Any = codec.decode(apis.request_class(self.api), self.version, self._body)[0]
        if self.api is ApiKey.PRODUCE:
            records = message.topic_data[0].partition_data[0].records
            batch = read_header(records)
            values = [(each.value or b"")[:8].decode() for each in records_of(records)]
            details = f"epoch {batch.producer_epoch}, sequence {batch.base_sequence}, {values}"
        else:
            names = "producer_epoch", "v3_and_below_producer_epoch", "committed"
            details = ", ".join(f"{n} {getattr(message, n)}" for n in names if hasattr(message, n))
        return f"{REQUESTS[self.api]} v{self.version} ({details})"


class Response:
    """The response to one of `REQUESTS`."""

    def __init__(self, request: Request, frame: bytes) -> None:
        self._request = request
        self._header_version = apis.response_header_version(request.api, request.version)
        start = _SIZE_BYTES + len(framing.response_header(0, self._header_version))
        kind = apis.response_class(request.api)
        self._message, _ = codec.decode(kind, request.version, frame, start)
        self._coded = [each for each in _structs(self._message) if hasattr(each, "error_code")]
        self.error = ErrorCode(max(each.error_code for each in self._coded))

    def with_retriable_error(self) -> bytes:
        """Return a frame with an error that leaves open whether the request has taken effect."""
        request, error = self._request, ErrorCode.COORDINATOR_NOT_AVAILABLE
        if request.api is ApiKey.PRODUCE:
            error = ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND
        for each in self._coded:
            each.error_code = error
        body = codec.encode(self._message, request.version)
        return framing.frame_response(request.header.correlation_id, self._header_version, body)


def _structs(value: object) -> Iterator[Any]:
    """Yield the structures in a value, at any depth."""
    if isinstance(value, list | tuple):
        for each in value:
            yield from _structs(each)
    elif isinstance(value, Struct):
        yield value
        for field in fields_of(type(value)):
            yield from _structs(getattr(value, field.name))
