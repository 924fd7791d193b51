"""Runs the SDK's clients on a background event loop, so that synchronous and async tests can use
them.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import AsyncIterator, Awaitable, Callable, Generator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import ExitStack
from functools import partial
from typing import TYPE_CHECKING, Any, Final, Generic, TypeVar, overload

from minikafka.runtime.threads import result_of
from minikafka.testing.awaitable import in_thread, running_library
from minikafka.testing.client_loop import ClientLoop
from minikafka.testing.errors import WaitTimeout
from minikafka.testing.other_tools import real_import
from minikafka.testing.timing import Duration, timeout_s

if TYPE_CHECKING:
    from minikafka.testing.client_types import (
        BlockingAdmin,
        BlockingConsumer,
        BlockingProducer,
        BlockingShareConsumer,
    )
    from minikafka_client import Admin, Consumer, Producer, ShareConsumer
    from minikafka_client.serialization.records import DeserializerLike, K, SerializerLike, V

Blocking = TypeVar("Blocking")
Client = TypeVar("Client")

_READS: Final = ("__aiter__", "records", "batches", "next_batch")
"""The consumer methods that wait indefinitely unless they are called with `timeout_ms`."""
_RETRY_S: Final = 15
"""The time that a client gets for one retry, in addition to the test kit's default timeout. A
request that gets no response uses up that whole timeout before it fails.
"""
__tracebackhide__ = True  # Hides these frames in pytest's tracebacks.


class ClientProxy:
    """A proxy for the methods and attributes of a client that runs on `loop` in another thread.

    Inside an event loop, the proxy is used exactly like the client. Outside of one, calls block and
    return their result, and `for` and `with` replace `async for` and `async with`.

    If `target` is an endless iterator over a consumer, `reader` is that consumer's proxy. Its
    `read_timeout` then limits each step of the iteration.
    """

    read_timeout: Duration | None = None
    """How long a read from this consumer waits if the call has no `timeout_ms`. None selects the
    test kit's timeout.
    """

    def __init__(self, target: Any, loop: ClientLoop, reader: ClientProxy | None = None) -> None:
        self._target = target
        self._loop = loop
        self._reader = reader

    def __repr__(self) -> str:
        return f"<ClientProxy of {self._target!r}>"

    def __getattr__(self, name: str) -> Any:
        found = self._call(partial(getattr, self._target, name))
        return partial(self._call_method, name, found) if callable(found) else found

    def __aiter__(self) -> Any:
        return self._call_method("__aiter__", partial(aiter, self._target))

    def __anext__(self) -> Any:
        return self._call(partial(anext, self._target), self._reader)

    def __aenter__(self) -> Any:
        return self._call(self._target.__aenter__)

    def __aexit__(self, *error: object) -> Any:
        return self._call(partial(self._target.__aexit__, *error))

    def __next__(self) -> Any:
        try:
            return self._loop.call(partial(_read, partial(anext, self._target), self._reader))
        except StopAsyncIteration:
            raise StopIteration from None

    def __enter__(self) -> Any:
        return self._wrap(self._loop.call(self._target.__aenter__))

    def __exit__(self, *error: object) -> Any:
        return self._loop.call(partial(self._target.__aexit__, *error))

    __iter__ = __aiter__

    def _call_method(
        self, name: str, method: Callable[..., Any], /, *arguments: Any, **options: Any
    ) -> Any:
        reader = self._reader
        if name in _READS and hasattr(self._target, "next_batch"):
            timeout_ms = arguments[0] if arguments else options.get("timeout_ms")
            reader = self if timeout_ms is None else None
        return self._call(partial(method, *arguments, **options), reader)

    def _call(self, function: Callable[[], Any], reader: ClientProxy | None = None) -> Any:
        async def call() -> Any:
            return function()

        async def finish() -> Any:
            return self._wrap(await _read(lambda: result, reader))

        # The caller is a client callback, and waiting for the loop would deadlock.
        if self._loop.is_current:
            return function()
        result = self._loop.call(call)
        if not inspect.isawaitable(result):
            return self._wrap(result, reader)
        return _Pending(self._loop.submit(finish)) if running_library() else self._loop.call(finish)

    def _wrap(self, value: Any, reader: ClientProxy | None = None) -> Any:
        needs_loop = isinstance(value, AsyncIterator) or hasattr(value, "__aenter__")
        return ClientProxy(value, self._loop, reader) if needs_loop else value


class _Pending:
    """An awaitable for the result of a client method that is running in a background thread. The
    method runs even if this object is never awaited.
    """

    def __init__(self, future: Future[Any]) -> None:
        self._future = future

    def __await__(self) -> Generator[Any, None, Any]:
        if running_library() == "asyncio":
            return (yield from asyncio.wrap_future(self._future))
        try:
            return (yield from in_thread(partial(result_of, self._future)).__await__())
        finally:
            self._future.cancel()


async def _read(begin: Callable[[], Awaitable[Any]], reader: ClientProxy | None) -> Any:
    """Await `begin()`, a call to a client method, and return its result.

    If the call reads from a consumer, `reader` is the proxy of that consumer. WaitTimeout is then
    raised when the proxy's `read_timeout` expires.
    """
    if reader is None:
        return await begin()
    limit_s = timeout_s(reader.read_timeout)
    try:
        async with asyncio.timeout(limit_s) as deadline:
            return await begin()
    except TimeoutError:
        if not deadline.expired():
            raise
    raise WaitTimeout(
        f"timed out after {limit_s:g} s: {_describe_idle_consumer(reader._target)} "
        "(to wait longer, set the consumer's `read_timeout` or --minikafka-timeout)"
    )


def _describe_idle_consumer(consumer: Any) -> str:
    """Describe the state of a consumer that received no record, for the message of WaitTimeout."""
    settings = consumer._settings
    if hasattr(consumer, "release"):
        return _describe_idle_share_consumer(consumer)
    sought = [*settings.topics, *([settings.pattern.pattern] if settings.pattern else [])]
    states = [
        f"{topic_partition.topic}-{topic_partition.partition} "
        + {None: "was not fetched", 0: "has no new records"}.get(lag, f"has lag {lag} (paused?)")
        for topic_partition in sorted(consumer.assignment)
        for lag in [consumer.lag(topic_partition)]
    ]
    return (
        f"{consumer._config.client_id} received no record"
        + (f" from {', '.join(sought)}" if sought else "")
        + (f" in the group {settings.group_id}" if settings.group_id else "")
        + f"; {', '.join(states) or 'it has no assigned partitions'}"
    )


def _describe_idle_share_consumer(consumer: Any) -> str:
    settings = consumer._settings
    assigned = ", ".join(f"{topic}-{index}" for topic, index in consumer.assignment)
    reads = f"it is assigned {assigned}" if assigned else "it has no assigned partitions"
    if held := consumer.metrics().get("records-held"):
        reads += f", and has not acknowledged {held:g} records"
    return (
        f"{consumer._config.client_id} received no record from {', '.join(settings.topics)} in the "
        f"share group {settings.group}; {consumer.problem or reads}"
    )


class Connection(Generic[Blocking, Client]):
    """The context manager that `connect` returns.

    `with` and `async with` yield the same proxy, and differ only in its static type. `with` gives
    the blocking type, such as `BlockingProducer`, and `async with` gives the SDK's own type.
    """

    def __init__(self, create: Callable[[], Client]) -> None:
        self._create = create
        self._opened = ExitStack()

    def __enter__(self) -> Blocking:
        with ExitStack() as opened:
            proxy: Any = self._open(opened)
            entered: Blocking = opened.enter_context(proxy)
            self._opened = opened.pop_all()
        return entered

    def __exit__(self, *error: Any) -> None:
        self._opened.__exit__(*error)

    async def __aenter__(self) -> Client:
        with ExitStack() as opened:
            self._proxy = self._open(opened)
            entered: Client = await self._proxy.__aenter__()
            self._opened = opened.pop_all()
        return entered

    async def __aexit__(self, *error: object) -> None:
        with self._opened:
            await self._proxy.__aexit__(*error)

    def _open(self, until: ExitStack) -> ClientProxy:
        async def create() -> Client:
            return self._create()

        loop = ClientLoop()
        until.callback(loop.close)
        return ClientProxy(result_of(loop.submit(create)), loop)


@overload
def connect(
    client: type[Producer[Any, Any]],
    /,
    *arguments: Any,
    key_serializer: SerializerLike[K] | None = None,
    value_serializer: SerializerLike[V] | None = None,
    **options: Any,
) -> Connection[BlockingProducer[K, V], Producer[K, V]]: ...
@overload
def connect(
    client: type[Consumer[Any, Any]],
    /,
    *arguments: Any,
    key_deserializer: DeserializerLike[K] | None = None,
    value_deserializer: DeserializerLike[V] | None = None,
    **options: Any,
) -> Connection[BlockingConsumer[K, V], Consumer[K, V]]: ...
@overload
def connect(
    client: type[ShareConsumer[Any, Any]],
    /,
    *arguments: Any,
    key_deserializer: DeserializerLike[K] | None = None,
    value_deserializer: DeserializerLike[V] | None = None,
    **options: Any,
) -> Connection[BlockingShareConsumer[K, V], ShareConsumer[K, V]]: ...
@overload
def connect(
    client: type[Admin], /, *arguments: Any, **options: Any
) -> Connection[BlockingAdmin, Admin]: ...
@overload
def connect(
    client: Callable[..., Any], /, *arguments: Any, **options: Any
) -> Connection[Any, Any]: ...
def connect(client: Callable[..., Any], /, *arguments: Any, **options: Any) -> Connection[Any, Any]:
    """Open one of the SDK's clients for use in a synchronous or async test.

        with connect(Producer, kafka.bootstrap) as producer:
            producer.send("orders", b"1")

    The client runs on an event loop in a background thread. In synchronous code, its methods block
    and need no `await`. A consumer's read without `timeout_ms` raises WaitTimeout after the test
    kit's timeout. Set the consumer's `read_timeout` attribute to change that limit.

    Args:
        client: The client class: `Producer`, `Consumer`, `ShareConsumer` or `Admin`.
        *arguments: Positional arguments for the class, starting with the bootstrap servers.
        **options: Keyword arguments for the class. Type checkers infer the key and value types from
            `key_serializer` and `value_serializer`, or from `key_deserializer` and
            `value_deserializer`.

    Returns:
        A context manager for `with` or `async with`. It starts the client on entry and closes it on
        exit. Errors from creating or starting the client are raised on entry.
    """
    return Connection(partial(client, *arguments, **options))


def connect_fixture(
    kind: str, bootstrap: str, topics: Sequence[str], options: Mapping[str, Any]
) -> Connection[Any, Any]:
    """Return a context manager that opens the client of a pytest fixture. `kind` is "Producer",
    "Consumer" or "Admin".

    The client's delivery timeout or API timeout is set to 15 seconds more than the test kit's
    default timeout.
    """
    client = getattr(real_import(f"minikafka_client.{kind.lower()}"), kind)
    limit = "delivery_timeout_ms" if kind == "Producer" else "api_timeout_ms"
    own = {"client_id": f"kafka_{kind.lower()}", limit: 1000 * (timeout_s(None) + _RETRY_S)}
    return Connection(partial(client, bootstrap, *topics, **own, **options))
