"""Defines what all schema formats have in common: a parsed schema, a dependency and the errors."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final, Protocol

_MAX_MESSAGE_LENGTH: Final = 1000


class InvalidSchemaError(ValueError):
    """A schema cannot be used. The message gives the reason."""

    def __init__(self, reason: str) -> None:
        super().__init__(shortened(reason))


class SchemaTooLargeError(InvalidSchemaError):
    """A schema is too large, is nested too deeply, or takes too much work to process."""


@dataclass(frozen=True)
class Dependency:
    """A schema that another schema refers to.

    `name` is how the other schema refers to it: a full type name in Avro, an import path in
    Protobuf, or a `$ref` in JSON Schema.
    """

    name: str
    text: str


class ParsedSchema(Protocol):
    """A valid schema whose references are resolved."""

    @property
    def schema_type(self) -> str:
        """The format of the schema: `AVRO`, `PROTOBUF` or `JSON`."""

    @property
    def text(self) -> str:
        """The schema's canonical text, which the registry stores and uses to recognize equal
        schemas.
        """

    def formatted(self, format: str) -> str:
        """Return the schema in the representation that `format` names.

        Protobuf supports `serialized` (a descriptor in base64), and Avro supports `resolved` (with
        referenced types inlined). For any other value, the ordinary `text` is returned.
        """

    def incompatibilities(self, writer: ParsedSchema, *, lenient: bool = False) -> list[str]:
        """Return the reasons why this schema cannot read data that was written with `writer`.

        The schemas also count as incompatible if they have different schema types, or if they are
        too complex to compare. `lenient` lets a JSON schema add and remove optional properties.
        """


def shortened(message: str) -> str:
    """Shorten a long error message and escape any characters that cannot be encoded as UTF-8.

    Error messages need this before they are sent, because they may quote parts of a client's
    schema.
    """
    if len(message) > _MAX_MESSAGE_LENGTH:
        half = _MAX_MESSAGE_LENGTH // 2
        message = f"{message[:half]} ... {message[-half:]}"
    return message.encode(errors="backslashreplace").decode()


def type_changed(reader: ParsedSchema, writer: ParsedSchema) -> str:
    return (
        f"SCHEMA_TYPE_CHANGED: The reader's schema is {reader.schema_type}, "
        f"but the writer's is {writer.schema_type}."
    )


@contextmanager
def inside(dependency: Dependency) -> Iterator[None]:
    """Add the name of `dependency` to any `InvalidSchemaError` that is raised in the `with`
    block.
    """
    try:
        yield
    except InvalidSchemaError as error:
        raise type(error)(f"The reference {dependency.name!r} is invalid. {error}") from None
