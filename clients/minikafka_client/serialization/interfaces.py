"""Base classes for serializers that need more than the data: its topic, or a remote lookup.

A plain callable is enough for all others. Both classes keep I/O apart from the work per record, so
that `Producer.send` and `FetchedBatch.records` remain synchronous.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from typing import Generic, Literal, NamedTuple, Protocol, TypeAlias, TypeVar

T_contra = TypeVar("T_contra", contravariant=True)
T_co = TypeVar("T_co", covariant=True)


class RecordLike(Protocol[T_co]):
    """What deserializers and tracers see of a ConsumerRecord."""

    @property
    def topic(self) -> str: ...
    @property
    def partition(self) -> int: ...
    @property
    def offset(self) -> int: ...
    @property
    def timestamp_ms(self) -> int: ...
    @property
    def key(self) -> T_co | None: ...
    @property
    def value(self) -> T_co | None: ...
    @property
    def headers(self) -> Sequence[tuple[str, bytes | None]]: ...


RawRecord: TypeAlias = RecordLike[bytes]


class SerializationContext(NamedTuple):
    """The topic of a record, and which of its parts is being converted."""

    topic: str
    field: Literal["key", "value"]


class Serializer(ABC, Generic[T_contra]):
    """A serializer that is set up once for each topic."""

    @abstractmethod
    async def bind(self, context: SerializationContext) -> Callable[[T_contra], bytes]:
        """Return the function that serializes this topic's keys or values.

        The producer holds the topic's records back meanwhile, and calls again after a retriable
        ClientError.
        """


class Deserializer(ABC, Generic[T_co]):
    """A deserializer that may look something up before a batch is read."""

    async def prepare(self, payloads: Iterable[bytes], context: SerializationContext) -> None:
        """Fetch what `deserialize` will need for these payloads; by default nothing.

        Raise only for failures that are not a payload's fault: the batch is then not consumed.
        """

    def with_headers(
        self,
        data: bytes,
        headers: Sequence[tuple[str, bytes | None]],
        context: SerializationContext,
    ) -> bytes:
        """The payload that `prepare` and `deserialize` get of a record with headers; by default
        `data` itself. A format that keeps a part in a header adds it here. This must not raise.
        """
        return data

    @abstractmethod
    def deserialize(self, data: bytes, context: SerializationContext) -> T_co:
        """Convert one key or value. An exception affects that record alone."""
