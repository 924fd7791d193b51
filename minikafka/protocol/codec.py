"""Encodes and decodes messages. A codec is compiled for each class and version on first use.

    message, position = decode(FetchRequest, 13, buffer)
    data = encode(message, 13)

Code that handles many messages of one type should keep the compiled function from
`decoder(cls, version)` or `encoder(cls, version)`. Malformed bytes, values that cannot be encoded
and unknown versions always raise ProtocolError. A broker decodes what clients send with
`limited_decoder` or `decode_in_steps`, which limit the number of elements.

Generated source for each version would add tens of thousands of lines to the repository. Reading
Kafka's JSON schemas at startup would be slower, and mypy would not know the messages' types.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from functools import cache
from typing import Any, Protocol

from minikafka.protocol.decoding import DecoderCompiler
from minikafka.protocol.encoding import EncoderCompiler
from minikafka.protocol.errors import UnsupportedVersion
from minikafka.protocol.types import Buffer, Message


class Decode[M: Message](Protocol):
    """A compiled decoder. It reads one message at `position`, and returns the message and the
    position at which the message ends.
    """

    def __call__(self, buffer: Buffer, position: int = 0, /) -> tuple[M, int]: ...


# A compiled encoder, which passes each part of the message to a callback. Record batches are passed
# on without being copied.
Encode = Callable[[Any, Callable[[Any], None]], None]

_decoders: dict[tuple[type[Message], int], Any] = {}
_encoders: dict[tuple[type[Message], int], Encode] = {}


def decoder[M: Message](cls: type[M], version: int) -> Decode[M]:
    """Return the compiled decoder for one version of a message class."""
    found = _decoders.get((cls, version))
    if found is None:
        _check_version(cls, version)
        found = _decoders[cls, version] = DecoderCompiler(cls, version).write().compile()
    decode: Decode[M] = found
    return decode


@cache
def _limited(cls: type[Message], version: int, max_elements: int, in_steps: bool) -> Any:
    _check_version(cls, version)
    return DecoderCompiler(cls, version, max_elements, in_steps=in_steps).write().compile()


def limited_decoder[M: Message](cls: type[M], version: int, max_elements: int) -> Decode[M]:
    """Return a decoder that raises TooManyElements if a message has more than `max_elements`
    elements, such as array items and tagged fields.

    The module `decoding` describes how elements are counted. A separate decoder is compiled for
    each value of `max_elements`.
    """
    decode: Decode[M] = _limited(cls, version, max_elements, False)
    return decode


def decode_in_steps[M: Message](
    cls: type[M], version: int, buffer: Buffer, position: int, max_elements: int
) -> Generator[None, None, tuple[M, int]]:
    """Return a generator that decodes one message and yields after each array element, so that the
    caller can pause the work.

    The generator returns the message and the number of its elements. It raises TooManyElements if
    there are more than `max_elements`.
    """
    start = _limited(cls, version, 0, True)
    steps: Generator[None, None, tuple[M, int]] = start(buffer, position, max_elements)
    return steps


def encoder(cls: type[Message], version: int) -> Encode:
    """Return the compiled encoder for one version of a message class."""
    found = _encoders.get((cls, version))
    if found is None:
        _check_version(cls, version)
        found = _encoders[cls, version] = EncoderCompiler(cls, version).write().compile()
    return found


def decode[M: Message](
    cls: type[M], version: int, buffer: Buffer, position: int = 0
) -> tuple[M, int]:
    """Decode one message, and return the message and the buffer position at which it ends.

    Fields that hold record batches are views of the buffer. All other fields are copied.
    """
    return decoder(cls, version)(buffer, position)


def encode(message: Message, version: int) -> bytes:
    """Encode a message as bytes. If its record batches are file regions, use `encode_parts`
    instead.
    """
    parts = encode_parts(message, version)
    return parts[0] if len(parts) == 1 else b"".join(parts)


def encode_parts(message: Message, version: int) -> list[Any]:
    """Encode a message as a list of parts. Large record batches are separate parts and are not
    copied.
    """
    parts: list[Any] = []
    encoder(type(message), version)(message, parts.append)
    return parts


def _check_version(cls: type[Message], version: int) -> None:
    first, last = cls.versions
    if not first <= version <= last:
        raise UnsupportedVersion(f"{cls.__name__} has versions {first} to {last}, not {version}")
