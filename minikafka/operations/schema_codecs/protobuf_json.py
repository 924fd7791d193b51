"""Protobuf's standard JSON mapping, extended to the fields that the mapping cannot represent.

Such a field, like a Timestamp after the year 9999, becomes `{"@undecoded": BASE64}`. An `Any` keeps
its `@type` too. The library has no public hook for single fields, so this module extends its
internal classes.
"""

import json
from base64 import b64decode, b64encode
from typing import Any, Final

from minikafka.operations.schema_codecs.protobuf_repair import repaired
from minikafka_client.extras import requires_extra

with requires_extra("protobuf"):
    from google.protobuf import json_format
    from google.protobuf.message import DecodeError, Message
    from google.protobuf.unknown_fields import UnknownFieldSet

_LIBRARY: Final[Any] = json_format
_ANY: Final = "google.protobuf.Any"
_BYTES_VALUE: Final = "google.protobuf.BytesValue"
_MAX_DEPTH: Final = 100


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


def parse_into(message: Message, text: str) -> None:
    value = json.loads(text, object_pairs_hook=_LIBRARY._DuplicateChecker)
    _Parser(False, message.DESCRIPTOR.file.pool, _MAX_DEPTH).ConvertMessage(value, message, "")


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
        try:
            return super()._FieldToJsonObject(field, value)
        except (TypeError, ValueError, OverflowError, DecodeError, json_format.Error) as error:
            # The JSON of a Value does not say which of its fields is set.
            if not field.message_type or field.containing_type.full_name == "google.protobuf.Value":
                raise
            self.warnings.append(f"the field {field.full_name} is not decoded: {error}")
        if value.DESCRIPTOR.full_name == _ANY:
            return {"@type": value.type_url, "@undecoded": b64encode(value.value).decode()}
        return {"@undecoded": b64encode(value.SerializePartialToString()).decode()}


class _Parser(_LIBRARY._Parser):  # type: ignore[misc]  # The stubs omit internal classes.
    def ConvertMessage(self, value: object, message: Any, path: str) -> None:
        is_any = message.DESCRIPTOR.full_name == _ANY
        match value:
            case {"@type": str(url), "@undecoded": str(data), **rest} if is_any and not rest:
                message.type_url, message.value = url, b64decode(data, validate=True)
            case {"@undecoded": str(data), **rest} if not rest:
                message.MergeFromString(b64decode(data, validate=True))
            case _:
                super().ConvertMessage(value, message, path)

    # The library reads bytes with the URL-safe decoder, which warns about `+` and `/` in Python
    # 3.15. All bytes pass through one of these two methods, even those inside an `Any`.

    def _ConvertFieldValuePair(self, js: object, message: Any, path: str) -> None:
        if isinstance(js, dict):
            for name, value in js.items():
                if _may_need_conversion(value) and _holds_bytes(message.DESCRIPTOR, name):
                    js[name] = _url_safe_field(value)
        super()._ConvertFieldValuePair(js, message, path)

    def _ConvertWrapperMessage(self, value: object, message: Any, path: str) -> None:
        is_bytes = message.DESCRIPTOR.full_name == _BYTES_VALUE
        super()._ConvertWrapperMessage(_url_safe(value) if is_bytes else value, message, path)


def _may_need_conversion(value: object) -> bool:
    if isinstance(value, str):
        return "+" in value or "/" in value
    return isinstance(value, (list, dict))


def _holds_bytes(kind: Any, name: str) -> bool:
    """Return whether a JSON key names a field of bytes, or a map whose values are bytes."""
    by_json_name = (each for each in kind.fields if each.json_name == name)
    field = next(by_json_name, None) or kind.fields_by_name.get(name)
    try:
        field = field or kind.file.pool.FindExtensionByName(name[1:-1])
    except KeyError:  # The library reports the unknown field.
        return False
    if field.message_type and field.message_type.GetOptions().map_entry:
        field = field.message_type.fields_by_name["value"]
    return bool(field.type == field.TYPE_BYTES)


def _url_safe_field(value: object) -> object:
    if isinstance(value, list):
        return [_url_safe(each) for each in value]
    if isinstance(value, dict):
        return {key: _url_safe(each) for key, each in value.items()}
    return _url_safe(value)


def _url_safe(value: object) -> object:
    return value.replace("+", "-").replace("/", "_") if isinstance(value, str) else value
