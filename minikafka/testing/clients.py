"""Opens the SDK's clients for synchronous and async tests."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from typing import Any, Final, overload

from minikafka.testing.client_types import (
    BlockingAdmin,
    BlockingConsumer,
    BlockingProducer,
    BlockingShareConsumer,
    create_client,
)
from minikafka.testing.timing import timeout_s
from minikafka_client import Admin, Consumer, Producer, ShareConsumer
from minikafka_client.serialization.records import DeserializerLike, SerializerLike

_RETRY_S: Final = 15
"""The time that a client gets for one retry, in addition to the test kit's default timeout. A
request that gets no response uses up that whole timeout before it fails.
"""
__tracebackhide__ = True  # Hides these frames in pytest's tracebacks.


class Connection[Blocking, Client]:
    """The context manager that `connect` returns.

    `with` and `async with` yield the same object, and differ only in its static type. `with` gives
    the blocking type, such as `BlockingProducer`, and `async with` gives the SDK's own type.
    """

    def __init__(self, create: Callable[[], Client]) -> None:
        self._create = create
        self._opened = ExitStack()

    def __enter__(self) -> Blocking:
        with ExitStack() as opened:
            entered: Blocking = opened.enter_context(create_client(self._create, opened))
            self._opened = opened.pop_all()
        return entered

    def __exit__(self, *error: Any) -> None:
        self._opened.__exit__(*error)

    async def __aenter__(self) -> Client:
        with ExitStack() as opened:
            self._client = create_client(self._create, opened)
            entered: Client = await self._client.__aenter__()
            self._opened = opened.pop_all()
        return entered

    async def __aexit__(self, *error: object) -> None:
        with self._opened:
            await self._client.__aexit__(*error)


@overload
def connect[K = bytes, V = bytes](
    client: type[Producer[Any, Any]],
    /,
    *arguments: Any,
    key_serializer: SerializerLike[K] | None = None,
    value_serializer: SerializerLike[V] | None = None,
    **options: Any,
) -> Connection[BlockingProducer[K, V], Producer[K, V]]: ...
@overload
def connect[K = bytes, V = bytes](
    client: type[Consumer[Any, Any]],
    /,
    *arguments: Any,
    key_deserializer: DeserializerLike[K] | None = None,
    value_deserializer: DeserializerLike[V] | None = None,
    **options: Any,
) -> Connection[BlockingConsumer[K, V], Consumer[K, V]]: ...
@overload
def connect[K = bytes, V = bytes](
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

    In synchronous code, the result is a client of `minikafka_client.blocking`. In an event loop,
    await its methods. A consumer's read without `timeout_ms` raises WaitTimeout after the test
    kit's timeout. Set the consumer's `read_timeout` attribute to change that limit.

    Args:
        client: The asyncio class: `Producer`, `Consumer`, `ShareConsumer` or `Admin`.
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
    client = {"Producer": Producer, "Consumer": Consumer, "Admin": Admin}[kind]
    limit = "delivery_timeout_ms" if kind == "Producer" else "api_timeout_ms"
    own = {"client_id": f"kafka_{kind.lower()}", limit: 1000 * (timeout_s(None) + _RETRY_S)}
    return Connection(partial(client, bootstrap, *topics, **own, **options))
