"""Prints Protobuf's standard JSON mapping, extended to the fields that it cannot represent.

Such a field, like a Timestamp after the year 9999, becomes `{"@undecoded": BASE64}`. An `Any` keeps
its `@type` too. The library has no public hook for single fields, so this module extends its
internal printer.
"""

from base64 import b64encode
from typing import Any, Final

from minikafka.operations.schema_codecs.protobuf_repair import repaired
from minikafka_client.extras import requires_extra

with requires_extra("protobuf"):
    from google.protobuf import json_format
    from google.protobuf.message import DecodeError, Message
    from google.protobuf.unknown_fields import UnknownFieldSet

ANY: Final = "google.protobuf.Any"
VALUE: Final = "google.protobuf.Value"
UNDECODED: Final = "@undecoded"
_LIBRARY: Final[Any] = json_format


def to_json(kind: type[Message], data: bytes) -> tuple[object, list[str], bool]:
    """Return an encoded message as a JSON value, a warning for each field that is not fully shown,
    and whether the content of any field was changed.
    """
    printer = _Printer(kind.DESCRIPTOR.file.pool)
    try:
        message = kind.FromString(data)
    except DecodeError, UnicodeDecodeError:
        message = kind.FromString(repaired(kind.DESCRIPTOR, data, printer.repairs))
    value = printer._MessageToJsonObject(message)
    return value, list(dict.fromkeys(printer.repairs + printer.warnings)), bool(printer.repairs)


class _Printer(_LIBRARY._Printer):  # type: ignore[misc]  # The stubs omit internal classes.
    def __init__(self, pool: object) -> None:
        # Default values are included, so that a search finds an enum's first symbol or a zero.
        options = {
            "always_print_fields_with_no_presence": True,
            "preserving_proto_field_name": True,
        }
        super().__init__(descriptor_pool=pool, **options)
        self.warnings: list[str] = []
        self.repairs: list[str] = []

    def _RegularMessageToJsonObject(self, message: Message, js: object) -> object:
        if len(UnknownFieldSet(message)):
            name = message.DESCRIPTOR.full_name
            self.warnings.append(f"fields that the schema of {name} does not know are left out")
        return super()._RegularMessageToJsonObject(message, js)

    def _FieldToJsonObject(self, field: Any, value: Any) -> object:
        if isinstance(value, bytes) and field.type == field.TYPE_STRING:
            self.repairs.append(f"invalid UTF-8 in the field {field.full_name} is replaced")
            return value.decode(errors="replace")
        # The JSON of a Value does not say which of its fields is set.
        if not field.message_type or field.containing_type.full_name == VALUE:
            return super()._FieldToJsonObject(field, value)
        try:
            shown = super()._FieldToJsonObject(field, value)
            if not isinstance(shown, dict) or shown.keys() != {UNDECODED}:
                return shown
            reason = f"its key {UNDECODED} would be misread"
        except (TypeError, ValueError, OverflowError, DecodeError, json_format.Error) as error:
            reason = str(error)
        self.warnings.append(f"the field {field.full_name} is not decoded: {reason}")
        if value.DESCRIPTOR.full_name == ANY:
            return {"@type": value.type_url, UNDECODED: b64encode(value.value).decode()}
        return {UNDECODED: b64encode(value.SerializePartialToString()).decode()}
