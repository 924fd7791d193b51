"""Trace context in record headers, as `traceparent` and `tracestate` of W3C Trace Context."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from typing import Any, Final, NamedTuple, Protocol, TypeAlias, TypeGuard, runtime_checkable

from minikafka.runtime.entropy import random_source
from minikafka_client.serialization.interfaces import RecordLike

Header: TypeAlias = tuple[str, bytes | None]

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
    """The hooks that a client's `tracer` option takes."""

    def inject(self, topic: str, /) -> Mapping[str, str]:
        """The headers for a record that is being sent; called in the sender's context."""

    def process(self, record: RecordLike[Any], /) -> AbstractContextManager[object]:
        """A context manager around the handling of a record, which continues its trace."""


class SendSpan(Protocol):
    """The span of one call of `send` or `send_many`."""

    @property
    def headers(self) -> Mapping[str, str]:
        """What its records carry."""

    def end(self, error: BaseException | None, partition: int = -1, offset: int = -1) -> None:
        """Called once, with the outcome. -1 stands for unknown."""


@runtime_checkable
class SpanTracer(Tracer, Protocol):
    """A tracer that records spans. A producer calls `start_send` in place of `inject`."""

    def for_client(
        self,
        *,
        client_id: str | None = None,
        group: str | None = None,
        server: tuple[str, int] | None = None,
    ) -> SpanTracer:
        """The tracer for one client; `server` is its first bootstrap server."""

    def start_send(
        self,
        topic: str,
        headers: Iterable[Header],
        *,
        key: object = None,
        is_tombstone: bool = False,
        batch_count: int | None = None,
    ) -> SendSpan:
        """Called in the sender's context; `batch_count` is the number of records of `send_many`."""


def records_spans(tracer: object) -> TypeGuard[SpanTracer]:
    """Goes by the class: a wrapper's `__getattr__` would lead past its own `inject`."""
    return issubclass(type(tracer), SpanTracer)


def with_trace_headers(headers: Sequence[Header], injected: Mapping[str, str]) -> Sequence[Header]:
    """`headers` with a tracer's, which replace those of a forwarded record."""
    if not injected:
        return headers
    replaced = {name.lower() for name in injected}
    if "traceparent" in replaced:
        replaced.add("tracestate")  # it describes the traceparent that it came with
    kept = [header for header in headers if header[0].lower() not in replaced]
    return [*kept, *((name, value.encode()) for name, value in injected.items())]


def text_headers(headers: Iterable[Header]) -> dict[str, str]:
    """Values by lowercase name. Of a repeated header the last counts, but lists are joined."""
    values: dict[str, list[str]] = {}
    for name, value in headers:
        if value:
            values.setdefault(name.lower(), []).append(value.decode(errors="replace"))
    return {
        name: (",".join(texts) if name in _LIST_HEADERS else texts[-1]).strip(_WHITESPACE)
        for name, texts in values.items()
    }


def _valid_state(text: str) -> str:
    """A valid tracestate as it is; of another, the first members that are valid."""
    members = [member for each in text.split(",") if (member := each.strip(_WHITESPACE))]
    valid = [each for each in members if re.fullmatch(_STATE_MEMBER, each)][:_STATE_MAX_MEMBERS]
    return text if valid and valid == members else ",".join(valid)


class TraceContext(NamedTuple):
    """A position in a trace. The ids are 32 and 16 lowercase hex digits."""

    trace_id: str
    span_id: str
    sampled: bool = True
    state: str = ""

    @property
    def random_trace_id(self) -> bool:
        """The flag of Trace Context Level 2, which has to be passed on."""
        return isinstance(self, _RandomTraceContext)

    @classmethod
    def from_headers(cls, headers: Iterable[Header]) -> TraceContext | None:
        """The context in a record's headers; None if it is absent or invalid."""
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
        """`traceparent`, and `tracestate` if there is one."""
        flags = self.sampled * _SAMPLED | self.random_trace_id * _RANDOM_TRACE_ID
        headers = {"traceparent": f"00-{self.trace_id}-{self.span_id}-{flags:02x}"}
        if self.state:
            headers["tracestate"] = self.state
        return headers


class _RandomTraceContext(TraceContext):
    """The flag is no field, since applications unpack and compare the four."""

    __slots__ = ()


_CURRENT: Final[ContextVar[TraceContext | None]] = ContextVar("trace_context", default=None)


class W3CTracer:
    """Passes the trace context from consumed to produced records, without recording spans."""

    def __init__(self) -> None:
        self._random, self._pid = random_source(), os.getpid()

    @property
    def current(self) -> TraceContext | None:
        """The context of the running task, for example to put its trace id into log lines."""
        return _CURRENT.get()

    @contextmanager
    def trace(self, context: TraceContext | None = None) -> Iterator[TraceContext]:
        """Make `context` the current one; None starts a new trace."""
        if context is None:
            if self._pid != os.getpid():  # a forked process would repeat its parent's ids
                self._random, self._pid = random_source(), os.getpid()
            bits = self._random.getrandbits
            context = TraceContext(f"{bits(128) or 1:032x}", f"{bits(64) or 1:016x}")
        token = _CURRENT.set(context)
        try:
            yield context
        finally:
            _CURRENT.reset(token)

    def inject(self, topic: str, /) -> Mapping[str, str]:
        """The headers of the current context; none outside of a trace."""
        context = _CURRENT.get()
        return {} if context is None else context.to_headers()

    def process(self, record: RecordLike[Any], /) -> AbstractContextManager[TraceContext]:
        """Continue the record's trace, or start one if it has none."""
        return self.trace(TraceContext.from_headers(record.headers))
