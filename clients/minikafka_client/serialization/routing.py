"""Chooses among several serializers, for a client that handles more than one kind of record."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from minikafka_client.errors import ConfigError
from minikafka_client.serialization.interfaces import Deserializer, SerializationContext, Serializer

_AnySerializer = Callable[[Any], bytes] | Serializer[Any]
_AnyDeserializer = Callable[[bytes], Any] | Deserializer[Any]


class SerializerByTopic(Serializer[Any]):
    """Uses the serializer of each record's topic."""

    def __init__(self, serializers: Mapping[str, _AnySerializer]) -> None:
        self._serializers = dict(serializers)

    async def bind(self, context: SerializationContext) -> Callable[[Any], bytes]:
        """Raises ConfigError for a topic that is not listed."""
        if context.topic not in self._serializers:
            raise ConfigError(f"no {context.field} serializer for topic {context.topic}")
        return await _bind(self._serializers[context.topic], context)


class SerializerByType(Serializer[Any]):
    """Uses the serializer of each object's class, for several event types in one topic."""

    def __init__(self, serializers: Mapping[type, _AnySerializer]) -> None:
        self._serializers = dict(serializers)

    async def bind(self, context: SerializationContext) -> Callable[[Any], bytes]:
        """Binds all serializers to the topic."""
        bound = {kind: await _bind(each, context) for kind, each in self._serializers.items()}

        def serialize(data: object) -> bytes:
            for kind in type(data).__mro__:
                if kind in bound:
                    return bound[kind](data)
            raise TypeError(f"no serializer for {type(data).__name__}")

        return serialize


class DeserializerByTopic(Deserializer[Any]):
    """Uses the deserializer of each record's topic."""

    def __init__(self, deserializers: Mapping[str, _AnyDeserializer]) -> None:
        self._deserializers = dict(deserializers)

    async def prepare(self, payloads: Iterable[bytes], context: SerializationContext) -> None:
        """Raises ConfigError for a topic that is not listed, whose records are then not skipped."""
        chosen = self._deserializers.get(context.topic)
        if chosen is None:
            raise ConfigError(f"no {context.field} deserializer for topic {context.topic}")
        if isinstance(chosen, Deserializer):
            await chosen.prepare(payloads, context)

    def with_headers(
        self,
        data: bytes,
        headers: Sequence[tuple[str, bytes | None]],
        context: SerializationContext,
    ) -> bytes:
        """What the topic's deserializer makes of them."""
        chosen = self._deserializers.get(context.topic)
        if isinstance(chosen, Deserializer):
            return chosen.with_headers(data, headers, context)
        return data

    def deserialize(self, data: bytes, context: SerializationContext) -> Any:
        """What the topic's deserializer returns."""
        chosen = self._deserializers[context.topic]
        return (
            chosen.deserialize(data, context) if isinstance(chosen, Deserializer) else chosen(data)
        )


async def _bind(
    serializer: _AnySerializer, context: SerializationContext
) -> Callable[[Any], bytes]:
    return await serializer.bind(context) if isinstance(serializer, Serializer) else serializer
