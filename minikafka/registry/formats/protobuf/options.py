"""Prints the options of Protobuf declarations, including custom options."""

from collections.abc import Sequence
from io import StringIO
from typing import Any, cast

from google.protobuf import message_factory, text_encoding, text_format
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import DecodeError, Message

from minikafka.registry.formats.protobuf.names import Symbols
from minikafka.registry.formats.schema import InvalidSchemaError


def quoted(value: str | bytes) -> str:
    """Return `value` as a quoted and escaped Protobuf string literal.

    `value` may be `bytes`, because descriptors return bytes for a string that is not valid UTF-8.
    """
    # The stubs of CEscape allow only bytes, but it keeps the letters of a `str` readable.
    escaped = text_encoding.CEscape(cast("bytes", value), as_utf8=isinstance(value, str))
    return f'"{escaped}"'


class OptionPrinter:
    """Formats the options of Protobuf declarations as text.

    Custom options are decoded with a separate descriptor pool, so Protobuf types that are loaded
    elsewhere in this process do not affect the result.
    """

    def __init__(self, files: Sequence[FileDescriptorProto], symbols: Symbols) -> None:
        self._files = files
        self._symbols = symbols
        self._pool: DescriptorPool | None = None
        self._may_be_custom = any(f.name == "google/protobuf/descriptor.proto" for f in files[:-1])

    def assignments(self, options: Message, scope: str) -> list[str]:
        """Return `name = value` for each option, in the order of their field numbers."""
        if not options.ByteSize():
            return []
        if self._may_be_custom:
            options = self._decoded(options)
        result = []
        for field, value in options.ListFields():
            if field.is_extension and self._may_be_custom:
                name = f"({self._symbols.spelling(f'.{field.full_name}', scope)})"
            elif field.is_extension or field.name == "map_entry":
                continue
            else:
                name = field.name
            values = value if field.is_repeated else [value]
            result += [f"{name} = {self._value(field, each)}" for each in values]
        return result

    def _value(self, field: Any, value: Any) -> str:
        if isinstance(value, Message):
            body = text_format.MessageToString(
                value, as_utf8=True, as_one_line=True, descriptor_pool=self._pool
            )
            return f"{{ {body} }}" if body else "{}"
        if isinstance(value, str | bytes):
            return quoted(value)
        output = StringIO()
        text_format.PrintFieldValue(field, value, output)
        return output.getvalue()

    def _decoded(self, options: Message) -> Message:
        try:
            if self._pool is None:
                self._pool = DescriptorPool()
                for file in self._files:
                    self._pool.AddSerializedFile(file.SerializeToString())
                message_factory.GetMessageClassesForFiles([f.name for f in self._files], self._pool)
            descriptor = self._pool.FindMessageTypeByName(options.DESCRIPTOR.full_name)
            return message_factory.GetMessageClass(descriptor).FromString(
                options.SerializeToString()
            )
        except (TypeError, KeyError, DecodeError) as error:
            raise InvalidSchemaError(f"The custom options cannot be decoded: {error}") from None
