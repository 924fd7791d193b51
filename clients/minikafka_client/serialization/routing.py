"""Serializers and deserializers that delegate by topic or by type."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from minikafka_client.errors import ConfigError
from minikafka_client.serialization.interfaces import Deserializer, SerializationContext, Serializer
from minikafka_client.serialization.runs import accepts_runs

_AnySerializer = Callable[[Any], bytes] | Serializer[Any]
_AnyDeserializer = Callable[[bytes], Any] | Deserializer[Any]


class SerializerByTopic(Serializer[Any]):
    """A serializer that uses a different serializer for each topic.

    Args:
        serializers: A function or `Serializer` for each topic name.
    """

    def __init__(self, serializers: Mapping[str, _AnySerializer]) -> None:
        self._serializers = dict(serializers)

    async def bind(self, context: SerializationContext) -> Callable[[Any], bytes]:
        """Return the serializing function for a topic.

        Args:
            context: The topic and the field to serialize.

        Raises:
            ConfigError: There is no serializer for the topic.
        """
        if context.topic not in self._serializers:
            raise ConfigError(f"no {context.field} serializer for topic {context.topic}")
        return await _bind(self._serializers[context.topic], context)

    def _stale_header(self, context: SerializationContext, kind: type) -> str | None:
        return stale_header(self._serializers.get(context.topic), context, kind)


class SerializerByType(Serializer[Any]):
    """A serializer that chooses by the object's class, for topics with several event types.

    Args:
        serializers: A function or `Serializer` for each class. An object of a class that is not
            listed uses the serializer of its nearest listed base class.
    """

    def __init__(self, serializers: Mapping[type, _AnySerializer]) -> None:
        self._serializers = dict(serializers)

    async def bind(self, context: SerializationContext) -> Callable[[Any], bytes]:
        """Bind all serializers to a topic, and return a function that chooses among them.

        The function raises TypeError for an object whose class has no serializer.

        Args:
            context: The topic and the field to serialize.
        """
        bound = {kind: await _bind(each, context) for kind, each in self._serializers.items()}

        def serialize(data: object) -> bytes:
            for kind in type(data).__mro__:
                if kind in bound:
                    return bound[kind](data)
            raise TypeError(f"no serializer for {type(data).__name__}")

        return serialize

    def _stale_header(self, context: SerializationContext, kind: type) -> str | None:
        listed = (self._serializers[each] for each in kind.__mro__ if each in self._serializers)
        return stale_header(next(listed, None), context, kind)


class DeserializerByTopic(Deserializer[Any]):
    """A deserializer that uses a different deserializer for each topic.

    Args:
        deserializers: A function or `Deserializer` for each topic name.
    """

    def __init__(self, deserializers: Mapping[str, _AnyDeserializer]) -> None:
        self._deserializers = dict(deserializers)

    @accepts_runs
    async def prepare(self, payloads: Iterable[bytes], context: SerializationContext) -> None:
        """Call `prepare` on the topic's deserializer.

        Args:
            payloads: The keys or values that will be deserialized.
            context: Their topic and field.

        Raises:
            ConfigError: There is no deserializer for the topic. Its records are not skipped.
        """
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
        """Return the result of `with_headers` of the topic's deserializer.

        Args:
            data: The key or value.
            headers: The record's headers.
            context: The topic and the field.
        """
        chosen = self._deserializers.get(context.topic)
        if isinstance(chosen, Deserializer):
            return chosen.with_headers(data, headers, context)
        return data

    def deserialize(self, data: bytes, context: SerializationContext) -> Any:
        """Convert a key or value with the topic's deserializer, and return the result.

        Args:
            data: The key or value.
            context: Its topic and field.
        """
        chosen = self._deserializers[context.topic]
        return (
            chosen.deserialize(data, context) if isinstance(chosen, Deserializer) else chosen(data)
        )


def stale_header(serializer: object, context: SerializationContext, kind: type) -> str | None:
    """Return the header that any kind of serializer makes wrong for a class, or None."""
    return serializer._stale_header(context, kind) if isinstance(serializer, Serializer) else None


async def _bind(
    serializer: _AnySerializer, context: SerializationContext
) -> Callable[[Any], bytes]:
    return await serializer.bind(context) if isinstance(serializer, Serializer) else serializer
