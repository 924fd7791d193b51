"""The part of a deserializer that fetches the schemas with which records were written."""

import asyncio
from abc import abstractmethod
from collections.abc import Callable, Iterable
from functools import cache, partial
from typing import TYPE_CHECKING, Any, ClassVar, Final, NamedTuple
from uuid import UUID

from minikafka_client.errors import ConfigError, SchemaRegistryError
from minikafka_client.schema_registry.client import SchemaRegistry
from minikafka_client.schema_registry.lag import is_not_found
from minikafka_client.schema_registry.schemas import ResolvedSchema, SchemaType
from minikafka_client.schema_registry.subjects import SubjectNameStrategy
from minikafka_client.schema_registry.wire_format import (
    FramedDeserializer,
    SchemaId,
    prefix_of,
    unframe,
)
from minikafka_client.serialization.interfaces import SerializationContext

if TYPE_CHECKING:
    from typing_extensions import TypeVar

    T = TypeVar("T", default=Any)
else:
    from typing import TypeVar

    T = TypeVar("T")

Decode = Callable[[bytes], Any]

_MISS_REMEMBERED_S: Final = 60.0
_MISS_BELIEVED_MAX_S: Final = 1.0


class _Miss(NamedTuple):
    """The registry's last "not found" for an id. The more of them, the longer one is believed."""

    reason: str
    at_s: float
    believed_s: float


class RegistryDeserializer(FramedDeserializer[T]):
    """Keeps a decoder for each schema id of each topic, as topics may lie in different contexts."""

    _schema_type: ClassVar[SchemaType]
    _without_schema: Decode | None = None
    """Set if payloads can be decoded without asking the registry."""

    def __init__(
        self,
        registry: SchemaRegistry,
        from_dict: Callable[[Any], T] | None,
        subject_name_strategy: SubjectNameStrategy,
    ) -> None:
        self._registry = registry
        self._from_dict = from_dict
        self._subject_name_strategy = subject_name_strategy
        self._decoders: dict[tuple[SerializationContext, bytes], Decode] = {}
        self._misses: dict[tuple[SerializationContext, bytes], _Miss] = {}

    async def prepare(self, payloads: Iterable[bytes], context: SerializationContext) -> None:
        """Fetch the schemas that are new. Raises SchemaRegistryError, but not for an unknown id."""
        if self._without_schema is not None:
            return
        now = asyncio.get_running_loop().time
        if self._misses:
            oldest = now() - _MISS_REMEMBERED_S
            self._misses = {key: miss for key, miss in self._misses.items() if miss.at_s > oldest}
        for head in filter(None, dict.fromkeys(map(prefix_of, payloads))):
            key = context, head
            miss = self._misses.get(key)
            if key in self._decoders or (miss and now() < miss.at_s + miss.believed_s):
                continue
            found = await self._fetch(unframe(head)[0], context, is_new=miss is None)
            if isinstance(found, ResolvedSchema):
                self._decoders[key] = self._decoder(found)
            else:
                believed_s = min(2 * miss.believed_s + 0.01, _MISS_BELIEVED_MAX_S) if miss else 0
                self._misses[key] = _Miss(str(found), now(), believed_s)

    def deserialize(self, data: bytes, context: SerializationContext) -> T:
        """Decode a payload that `prepare` has seen."""
        head = prefix_of(data)
        decode = self._decoders.get((context, head), self._without_schema)
        if decode is None or not head:
            schema_id, _ = unframe(data)
            miss = self._misses.get((context, head))
            reason = "it has not been fetched" if miss is None else miss.reason
            raise ValueError(f"schema id {schema_id} is unknown: {reason}")
        decoded: T = decode(data[len(head) :])
        return decoded if self._from_dict is None else self._from_dict(decoded)

    async def _fetch(
        self, schema_id: SchemaId, context: SerializationContext, *, is_new: bool
    ) -> ResolvedSchema | SchemaRegistryError:
        """The schema, or the registry's word that it has none. Other errors are raised."""
        registry, subject = self._registry, self._subject(context)
        try:
            ask = partial(registry.resolve, schema_id, subject)
            return await registry.lag.wait_out(ask, is_new=is_new)
        except SchemaRegistryError as error:
            if is_not_found(error):
                return error
            if not isinstance(schema_id, UUID) or error.status != 404:
                raise
            # Either a registry from before GUIDs, or a wrong URL, for which this raises.
            await self._fetch(0, context, is_new=False)
            return error

    def _subject(self, context: SerializationContext) -> str | None:
        try:
            return self._subject_name_strategy(context, None)
        except ConfigError:  # it needs the record's name, which only the schema tells
            return None

    def _decoder(self, writer: ResolvedSchema) -> Decode:
        """Compiled at first use, so that a schema that is not valid fails only its own records."""
        if (written_as := writer.schema.schema_type) != self._schema_type:
            return refusal(f"it was written as {written_as}, not as {self._schema_type}")
        compiled = cache(partial(self._compile, writer))
        return lambda payload: compiled()(payload)

    @abstractmethod
    def _compile(self, writer: ResolvedSchema) -> Decode:
        """The decoder for payloads that were written with this schema."""


def refusal(reason: str) -> Callable[[Any], Any]:
    """A conversion that raises ValueError, whatever it is given."""

    def refuse(_: object) -> None:
        raise ValueError(reason)

    return refuse
