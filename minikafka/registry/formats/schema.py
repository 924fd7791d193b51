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
    """A schema exceeds a limit on its size, its depth or the work that it causes."""


@dataclass(frozen=True)
class Dependency:
    """A referenced schema. `name` is Avro's full name, the import path or the `$ref`."""

    name: str
    text: str


class ParsedSchema(Protocol):
    """A valid schema whose references are resolved."""

    @property
    def schema_type(self) -> str:
        """`AVRO`, `PROTOBUF` or `JSON`."""

    @property
    def text(self) -> str:
        """The printed form, which is stored and is the identity of the schema."""

    def formatted(self, format: str) -> str:
        """Return the schema in another form, or `text` if this type has no such form.

        Protobuf has the form `serialized`, and Avro has the form `resolved`.
        """

    def incompatibilities(self, writer: "ParsedSchema") -> list[str]:
        """Return the reasons why this schema cannot read data that was written with `writer`.

        A writer of another type, and a comparison that exceeds a limit, also give a reason.
        """


def shortened(message: str) -> str:
    """Make a message that quotes a schema safe to send: short, and encodable as UTF-8."""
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
    """Name the dependency in the errors that are raised while it is parsed."""
    try:
        yield
    except InvalidSchemaError as error:
        raise type(error)(f"The reference {dependency.name!r} is invalid. {error}") from None
