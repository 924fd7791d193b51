"""Propagates W3C Trace Context in the `traceparent` and `tracestate` headers of records."""

import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from typing import Any, Final, NamedTuple, Protocol, TypeIs, runtime_checkable

from minikafka.runtime.entropy import random_source
from minikafka_client.serialization.interfaces import RecordLike

type Header = tuple[str, bytes | None]

_TRACEPARENT: Final = (
    r"(?!ff)([0-9a-f]{2})-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})(-.*)?"
)
_SAMPLED: Final = 0x01
_RANDOM_TRACE_ID: Final = 0x02
_STATE_MEMBER: Final = r"[a-z0-9][a-z0-9_*/@-]{0,255}=[\x20-\x2b\x2d-\x3c\x3e-\x7e]{1,256}"
_STATE_MAX_MEMBERS: Final = 32
_LIST_HEADERS: Final = ("tracestate", "baggage")
_WHITESPACE: Final = " \t"


@runtime_checkable
class Tracer(Protocol):
    """The interface of the objects that a client's `tracer` option accepts."""

    def inject(self, topic: str, /) -> Mapping[str, str]:
        """Return the trace headers to add to a record.

        The producer calls this method in the context of the task that sends the record.

        Args:
            topic: The topic that the record is sent to.
        """

    def process(self, record: RecordLike[Any], /) -> AbstractContextManager[object]:
        """Return a context manager that continues a record's trace while it is handled.

        Args:
            record: The consumed record.
        """


class SendSpan(Protocol):
    """The tracing span of one call of `Producer.send` or `Producer.send_many`."""

    @property
    def headers(self) -> Mapping[str, str]:
        """The trace headers that the producer adds to the records that this span covers."""

    def end(self, error: BaseException | None, partition: int = -1, offset: int = -1) -> None:
        """End the span. The producer calls this method exactly once.

        Args:
            error: The reason why sending failed, or None if it succeeded.
            partition: The partition that the record was written to, or -1 if unknown.
            offset: The record's offset, or -1 if unknown.
        """


@runtime_checkable
class SpanTracer(Tracer, Protocol):
    """A tracer that records spans in addition to propagating trace headers.

    For outgoing records, a producer calls the `start_send` method of such a tracer instead of its
    `inject` method.
    """

    def for_client(
        self,
        *,
        client_id: str | None = None,
        group: str | None = None,
        server: tuple[str, int] | None = None,
    ) -> SpanTracer:
        """Return the tracer that one client should use.

        Args:
            client_id: The client's id.
            group: The client's consumer group, if any.
            server: The `(host, port)` of the client's first bootstrap server.
        """

    def start_send(
        self,
        topic: str,
        headers: Iterable[Header],
        *,
        key: object = None,
        is_tombstone: bool = False,
        batch_count: int | None = None,
    ) -> SendSpan:
        """Start and return the span of a send, in the context of the sending task.

        Args:
            topic: The topic that the records are sent to.
            headers: The headers that the application passed.
            key: The record's key before serialization.
            is_tombstone: Whether the record's value is None.
            batch_count: The number of records of a `send_many` call, otherwise None.
        """


def records_spans(tracer: object) -> TypeIs[SpanTracer]:
    """Return whether the tracer's class implements `SpanTracer`.

    The class is checked instead of the instance, because a wrapper that delegates with
    `__getattr__` would otherwise have its `inject` bypassed.
    """
    return issubclass(type(tracer), SpanTracer)


def with_trace_headers(headers: Sequence[Header], injected: Mapping[str, str]) -> Sequence[Header]:
    """Return a record's `headers` together with the trace headers in `injected`.

    Any trace headers that the record already has, for example because it is being forwarded, are
    replaced.
    """
    if not injected:
        return headers
    replaced = {name.lower() for name in injected}
    if "traceparent" in replaced:
        # A `tracestate` is valid only with the `traceparent` that it came with.
        replaced.add("tracestate")
    kept = [header for header in headers if header[0].lower() not in replaced]
    return [*kept, *((name, value.encode()) for name, value in injected.items())]


def text_headers(headers: Iterable[Header]) -> dict[str, str]:
    """Return a record's non-empty header values as text, keyed by lowercase header name.

    The last value of a repeated header wins, but `tracestate` and `baggage` values are joined.
    """
    values: dict[str, list[str]] = {}
    for name, value in headers:
        if value:
            values.setdefault(name.lower(), []).append(value.decode(errors="replace"))
    return {
        name: (",".join(texts) if name in _LIST_HEADERS else texts[-1]).strip(_WHITESPACE)
        for name, texts in values.items()
    }


def _valid_state(text: str) -> str:
    """Return the value of a `tracestate` header unchanged if it is valid.

    Otherwise, return a value that contains only its first 32 valid list entries.
    """
    members = [member for each in text.split(",") if (member := each.strip(_WHITESPACE))]
    valid = [each for each in members if re.fullmatch(_STATE_MEMBER, each)][:_STATE_MAX_MEMBERS]
    return text if valid and valid == members else ",".join(valid)


class TraceContext(NamedTuple):
    """A W3C trace context, which identifies one span of a trace.

    Attributes:
        trace_id: The id of the trace, as 32 lowercase hex digits.
        span_id: The id of the span, as 16 lowercase hex digits.
        sampled: Whether the trace is being recorded.
        state: The vendor data from the `tracestate` header, or an empty string.
    """

    trace_id: str
    span_id: str
    sampled: bool = True
    state: str = ""

    @property
    def random_trace_id(self) -> bool:
        """Whether the context has the random-trace-id flag of W3C Trace Context Level 2.

        The flag is passed on in the headers of outgoing records.
        """
        return isinstance(self, _RandomTraceContext)

    @classmethod
    def from_headers(cls, headers: Iterable[Header]) -> TraceContext | None:
        """Read the trace context from a record's headers.

        Args:
            headers: The `(name, value)` pairs of the headers.

        Returns:
            The context, or None if `traceparent` is missing or invalid.
        """
        by_name = text_headers(headers)
        match = re.fullmatch(_TRACEPARENT, by_name.get("traceparent", ""))
        if match is None:
            return None
        version, trace_id, span_id, digits, extension = match.groups()
        if extension and version == "00":
            return None
        flags, state = int(digits, 16), _valid_state(by_name.get("tracestate", ""))
        kind = _RandomTraceContext if flags & _RANDOM_TRACE_ID and cls is TraceContext else cls
        return kind(trace_id, span_id, bool(flags & _SAMPLED), state)

    def to_headers(self) -> dict[str, str]:
        """Return this trace context as W3C headers: `traceparent`, and `tracestate` if it has a
        value.
        """
        flags = self.sampled * _SAMPLED | self.random_trace_id * _RANDOM_TRACE_ID
        headers = {"traceparent": f"00-{self.trace_id}-{self.span_id}-{flags:02x}"}
        if self.state:
            headers["tracestate"] = self.state
        return headers


class _RandomTraceContext(TraceContext):
    """A trace context whose random-trace-id flag is set.

    The flag is represented by this subclass instead of by a fifth field, because applications
    unpack and compare the four fields of `TraceContext`.
    """

    __slots__ = ()


_CURRENT: Final[ContextVar[TraceContext | None]] = ContextVar("trace_context", default=None)


class W3CTracer:
    """A `Tracer` that passes trace context from consumed to produced records.

    It records no spans and needs no other package. Pass an instance as a client's `tracer` option.

    Header names are not case-sensitive. The last `traceparent` header is used, and several
    `tracestate` headers are joined. Of an invalid `tracestate`, the first 32 valid entries remain.
    """

    def __init__(self) -> None:
        self._random, self._pid = random_source(), os.getpid()

    @property
    def current(self) -> TraceContext | None:
        """The running task's trace context, or None. Use it to add trace ids to log lines."""
        return _CURRENT.get()

    @contextmanager
    def trace(self, context: TraceContext | None = None) -> Iterator[TraceContext]:
        """Make a trace context current for the duration of a `with` block.

        Args:
            context: The context to use. By default a new trace is started.

        Yields:
            The context that is current within the block.
        """
        if context is None:
            # A forked process would otherwise generate the same ids as its parent.
            if self._pid != os.getpid():
                self._random, self._pid = random_source(), os.getpid()
            bits = self._random.getrandbits
            context = TraceContext(f"{bits(128) or 1:032x}", f"{bits(64) or 1:016x}")
        token = _CURRENT.set(context)
        try:
            yield context
        finally:
            _CURRENT.reset(token)

    def inject(self, topic: str, /) -> Mapping[str, str]:
        """Return the headers of the current trace context, or no headers outside a trace.

        Args:
            topic: The topic that the record is sent to. This tracer ignores it.
        """
        context = _CURRENT.get()
        return {} if context is None else context.to_headers()

    def process(self, record: RecordLike[Any], /) -> AbstractContextManager[TraceContext]:
        """Return a context manager that continues a record's trace, or starts a new trace.

        Args:
            record: The consumed record.
        """
        return self.trace(TraceContext.from_headers(record.headers))
