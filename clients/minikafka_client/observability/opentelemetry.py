"""A tracer that uses the OpenTelemetry API and follows its semantic conventions for Kafka."""

import asyncio
import contextlib
from collections.abc import Iterable, Iterator, Mapping
from contextvars import ContextVar
from traceback import TracebackException
from typing import Any, Final
from uuid import UUID

from minikafka_client.errors import BrokerError
from minikafka_client.extras import requires_extra
from minikafka_client.observability.tracing import Header, SendSpan, text_headers
from minikafka_client.serialization.interfaces import RecordLike

with requires_extra("opentelemetry"):
    from opentelemetry import context, propagate, trace
    from opentelemetry.propagators.textmap import Getter

_Attributes = dict[str, str | int | bool]

_IN_SEND: Final = context.create_key("minikafka-send")
_CLIENT: Final[ContextVar[_Attributes | None]] = ContextVar("minikafka-client", default=None)


class OpenTelemetryTracer:
    """A `Tracer` that records OpenTelemetry spans for sent and processed records.

    Pass an instance as a client's `tracer` option. It writes and reads record headers with the
    globally configured propagators.

    Args:
        provider: The tracer provider to create spans with. Defaults to the global provider.
    """

    def __init__(self, provider: trace.TracerProvider | None = None) -> None:
        self._tracer = trace.get_tracer("minikafka_client", tracer_provider=provider)

    def for_client(
        self,
        *,
        client_id: str | None = None,
        group: str | None = None,
        server: tuple[str, int] | None = None,
    ) -> ClientTracer:
        """Return a view of this tracer that adds a client's identity to its spans.

        Producers and services call this method themselves.

        Args:
            client_id: The value of `messaging.client.id`.
            group: The value of `messaging.consumer.group.name`.
            server: The `(host, port)` for `server.address` and `server.port`.
        """
        host, port = server or (None, None)
        named = {
            "messaging.client.id": client_id,
            "messaging.consumer.group.name": group,
            "server.address": host,
            "server.port": port,
        }
        return ClientTracer(self, {name: value for name, value in named.items() if value})

    def inject(self, topic: str, /) -> Mapping[str, str]:
        """Return the trace headers for a record.

        Within `start_send`, the headers refer to the `send` span. Otherwise this method records a
        `create` span and returns its headers.

        Args:
            topic: The topic that the record is sent to.
        """
        headers: dict[str, str] = {}
        if context.get_value(_IN_SEND):
            propagate.inject(headers)
            return headers
        with self._tracer.start_as_current_span(
            f"create {topic}",
            kind=trace.SpanKind.PRODUCER,
            attributes=self._attributes("create", topic),
        ):
            propagate.inject(headers)
        return headers

    def start_send(
        self,
        topic: str,
        headers: Iterable[Header],
        *,
        key: object = None,
        is_tombstone: bool = False,
        batch_count: int | None = None,
    ) -> SendSpan:
        """Start a `send` span for outgoing records, whose trace headers will refer to this span.

        Args:
            topic: The topic that the records are sent to.
            headers: The application's headers. If they contain a trace context, the span links to
                it.
            key: The record's key, which becomes an attribute if it is printable text.
            is_tombstone: Whether the record's value is None.
            batch_count: The number of records of a `send_many` call, otherwise None.

        Returns:
            The span, which the producer ends when the outcome is known.
        """
        attributes = self._attributes("send", topic) | _of_record(key, is_tombstone)
        if batch_count is not None:
            attributes["messaging.batch.message_count"] = batch_count
        links = _links(_extract(headers, context.Context()))
        span = self._tracer.start_span(
            f"send {topic}", kind=trace.SpanKind.PRODUCER, attributes=attributes, links=links
        )
        token = context.attach(context.set_value(_IN_SEND, True, trace.set_span_in_context(span)))
        try:
            # This goes through `inject` because a subclass may extend that method.
            return _SendSpan(span, self.inject(topic))
        finally:
            context.detach(token)

    @contextlib.contextmanager
    def process(self, record: RecordLike[Any], /) -> Iterator[trace.Span]:
        """Record a `process` span around the handling of a record.

        If the record has a trace context, the span is its child and links to both that context and
        the current span. Otherwise the span is a child of the current span.

        Args:
            record: The consumed record.

        Yields:
            The span, which is the current span within the block.
        """
        attributes = self._attributes("process", record.topic)
        attributes |= _of_record(record.key, record.value is None)
        attributes |= _of_position(record.partition, record.offset)
        ambient = context.get_current()
        # The extracted context includes the record's baggage.
        extracted = _extract(record.headers, ambient)
        has_own = trace.get_current_span(extracted) is not trace.get_current_span(ambient)
        token = context.attach(extracted)
        try:
            with self._tracer.start_as_current_span(
                f"process {record.topic}",
                kind=trace.SpanKind.CONSUMER,
                attributes=attributes,
                links=_links(extracted, ambient) if has_own else [],
                record_exception=False,
                set_status_on_exception=False,
            ) as span:
                try:
                    yield span
                except (Exception, asyncio.CancelledError) as error:
                    _record_failure(span, error)
                    raise
        finally:
            context.detach(token)

    def _attributes(self, operation: str, topic: str) -> _Attributes:
        return {
            "messaging.system": "kafka",
            "messaging.operation.name": operation,
            "messaging.operation.type": operation,
            "messaging.destination.name": topic,
            **(_CLIENT.get() or {}),
        }


class ClientTracer:
    """A view of an `OpenTelemetryTracer`, with the same methods, whose spans name one client.

    The view calls the original tracer instead of a copy, because a subclass of the tracer may
    keep state.
    """

    def __init__(self, tracer: OpenTelemetryTracer, client: _Attributes) -> None:
        self.for_client = tracer.for_client
        self._tracer = tracer
        self._client = client

    def inject(self, topic: str, /) -> Mapping[str, str]:
        with self._named():
            return self._tracer.inject(topic)

    def start_send(self, topic: str, headers: Iterable[Header], **facts: Any) -> SendSpan:
        with self._named():
            return self._tracer.start_send(topic, headers, **facts)

    @contextlib.contextmanager
    def process(self, record: RecordLike[Any], /) -> Iterator[trace.Span]:
        with contextlib.ExitStack() as stack:
            with self._named():
                span = stack.enter_context(self._tracer.process(record))
            yield span

    @contextlib.contextmanager
    def _named(self) -> Iterator[None]:
        token = _CLIENT.set(self._client)
        try:
            yield
        finally:
            _CLIENT.reset(token)


class _SendSpan:
    def __init__(self, span: trace.Span, headers: Mapping[str, str]) -> None:
        self._span = span
        self.headers = headers

    def end(self, error: BaseException | None, partition: int = -1, offset: int = -1) -> None:
        self._span.set_attributes(_of_position(partition, offset))
        if error is not None:
            _record_failure(self._span, error)
        self._span.end()


class _AnyCase(Getter[dict[str, str]]):
    """A getter with which OpenTelemetry propagators read record headers, ignoring the case of
    names.
    """

    def get(self, carrier: dict[str, str], key: str) -> list[str] | None:
        value = carrier.get(key.lower())
        return None if value is None else [value]

    def keys(self, carrier: dict[str, str]) -> list[str]:
        return list(carrier)


def _extract(headers: Iterable[Header], into: context.Context) -> context.Context:
    return propagate.extract(text_headers(headers), into, _AnyCase())


def _links(*contexts: context.Context) -> list[trace.Link]:
    spans = (trace.get_current_span(each).get_span_context() for each in contexts)
    return [trace.Link(each) for each in spans if each.is_valid]


def _of_record(key: object, is_tombstone: bool) -> _Attributes:
    attributes: _Attributes = {"messaging.kafka.message.tombstone": True} if is_tombstone else {}
    if (text := _key_text(key)) is not None:
        attributes["messaging.kafka.message.key"] = text
    return attributes


def _key_text(key: object) -> str | None:
    """Return a record key as printable text, or None for keys such as binary data or Avro
    records.
    """
    if isinstance(key, bytes | bytearray | memoryview):
        key = bytes(key).decode(errors="surrogateescape")
    text = str(key) if isinstance(key, str | int | UUID) else None
    return text if text is not None and text.isprintable() else None


def _of_position(partition: int, offset: int) -> _Attributes:
    attributes: _Attributes = {}
    if partition >= 0:
        attributes["messaging.destination.partition.id"] = str(partition)
    if offset >= 0:
        attributes["messaging.kafka.offset"] = offset
    return attributes


def _record_failure(span: trace.Span, error: BaseException) -> None:
    kind = type(error)
    name = f"{kind.__module__}.{kind.__qualname__}".removeprefix("builtins.")
    span.set_attribute("error.type", error.code.name if isinstance(error, BrokerError) else name)
    # This replaces `span.record_exception`, which fails if the exception's `__str__` raises.
    details = TracebackException.from_exception(error)
    span.set_status(trace.StatusCode.ERROR, str(details) or name)
    event = {"type": name, "message": str(details), "stacktrace": "".join(details.format())}
    span.add_event("exception", {f"exception.{key}": text for key, text in event.items()})
