"""Encodes JSON as a Protobuf message, or refuses it with the path of the field that does not fit.

The library's parser is not used, because it changes much of the input that Protobuf's JSON mapping
forbids. For example, it skips invalid characters in base64, and reads "" as an empty message.
Checks in front of that parser would have to walk the same types, and would be nearly as long.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final

from minikafka.operations.schema_codecs.json_input import Number, load_json, mismatch, quoted
from minikafka.operations.schema_codecs.protobuf_json import ANY, UNDECODED, VALUE
from minikafka.operations.schema_codecs.protobuf_scalars import (
    NULL_VALUE,
    binary,
    duration,
    floating,
    scalar,
    string,
    timestamp,
)
from minikafka.text.wording import some_of
from minikafka_client.extras import requires_extra

with requires_extra("protobuf"):
    from google.protobuf.message import DecodeError, EncodeError, Message
    from google.protobuf.message_factory import GetMessageClass

_PATH_CHARACTERS: Final = 200


def from_json(kind: type[Message], text: str) -> bytes:
    """Encode valid JSON. Raises ValueError unless the message can hold all of it."""
    root = kind.DESCRIPTOR.name
    value = load_json(text, root, parse_int=Number, parse_float=Number)
    try:
        return _encoded(kind(), value)
    except ValueError as error:
        path = root + "".join(reversed(getattr(error, "__notes__", ())))
        if len(path) > _PATH_CHARACTERS:
            path = f"…{path[-_PATH_CHARACTERS:]}"
        raise ValueError(f"{path}: {error}") from None


class _At:
    """A context manager that adds one step of the path to a ValueError, as a note.

    The step is a field's name, an index, or a map's key in a tuple. Only an error formats it.
    """

    def __init__(self, step: str | int | tuple[str]) -> None:
        self._step = step

    def __enter__(self) -> None:
        pass

    def __exit__(self, _kind: object, error: object, _traceback: object) -> None:
        if isinstance(error, ValueError):
            match self._step:
                case str(name):
                    error.add_note(f".{name}")
                case (key,):
                    error.add_note(f"[{quoted(key)}]")
                case index:
                    error.add_note(f"[{index}]")


def _encoded(message: Any, value: object) -> bytes:
    _fill(message, value)
    if not message.IsInitialized():
        with _At(message.FindInitializationErrors()[0]):
            raise ValueError("the field is required")
    try:
        data: bytes = message.SerializeToString()
        message.FromString(data)  # Readers accept less nesting than the writer does.
    except DecodeError, EncodeError:
        raise ValueError("the data is nested too deeply") from None
    return data


def _fill(message: Any, value: object) -> None:
    message.SetInParent()
    _filler(message.DESCRIPTOR)(message, value)


def _filler(kind: Any) -> Callable[[Any, object], None]:
    if kind.file.name == "google/protobuf/wrappers.proto":
        return _fill_wrapper
    return _WELL_KNOWN.get(kind.full_name, _fill_fields)


def _fill_fields(message: Any, value: object) -> None:
    kind = message.DESCRIPTOR
    fields = {each.json_name: each for each in kind.fields} | dict(kind.fields_by_name)
    keys: dict[int, str] = {}
    for key, each in _object(value).items():
        field = fields.get(key) or _extension(kind, key)
        with _At(key):
            if (other := keys.setdefault(field.number, key)) != key:
                raise ValueError(f"the field is also given as {other}; remove one")
            if each is not None or _holds_null(field):
                _set_field(message, field, each)


def _extension(kind: Any, key: str) -> Any:
    if key.startswith("[") and key.endswith("]") and key.isprintable():
        with suppress(KeyError):
            if (field := kind.file.pool.FindExtensionByName(key[1:-1])).containing_type == kind:
                return field
    known = some_of([each.name for each in kind.fields], 10) or "none"
    raise ValueError(f"{kind.full_name} has no field named {quoted(key)}; it has {known}")


def _holds_null(field: Any) -> bool:
    """Return whether null is a value of a field. Otherwise it leaves the field unset."""
    kind = field.message_type or field.enum_type
    return not field.is_repeated and kind is not None and kind.full_name in (VALUE, NULL_VALUE)


def _set_field(message: Any, field: Any, value: object) -> None:
    if (oneof := field.containing_oneof) and (other := message.WhichOneof(oneof.name)):
        raise ValueError(f"{other} is also given, but the oneof {oneof.name} holds only one field")
    if field.message_type or field.is_repeated:
        target = message.Extensions[field] if field.is_extension else getattr(message, field.name)
        if not field.is_repeated:
            _fill_or_restore(target, value)
        elif field.message_type and field.message_type.GetOptions().map_entry:
            _fill_map(target, field.message_type, value)
        else:
            _fill_repeated(target, field, value)
    elif field.is_extension:
        message.Extensions[field] = scalar(field, value)
    else:
        setattr(message, field.name, scalar(field, value))


def _fill_repeated(target: Any, field: Any, value: object) -> None:
    for index, each in enumerate(_array(value)):
        with _At(index):
            if field.message_type:
                _fill_or_restore(target.add(), each)
            else:
                target.append(scalar(field, each))


def _fill_map(target: Any, entry: Any, value: object) -> None:
    key_field, value_field = entry.fields_by_name["key"], entry.fields_by_name["value"]
    literals = {"true": True, "false": False} if key_field.type == key_field.TYPE_BOOL else {}
    for text, each in _object(value).items():
        with _At((text,)):
            try:
                key = scalar(key_field, literals.get(text, text))
            except ValueError as error:
                raise ValueError(f"invalid key: {error}") from None
            if key in target:
                raise ValueError("the key appears twice; remove one")
            if value_field.message_type:
                _fill_or_restore(target[key], each)
            else:
                target[key] = scalar(value_field, each)


def _fill_or_restore(message: Any, value: Any) -> None:
    """Fill a field's message from its JSON, or from the bytes that `to_json` could not decode."""
    keys = value.keys() if isinstance(value, dict) else None
    if keys == {"@type", UNDECODED} and message.DESCRIPTOR.full_name == ANY:
        message.type_url, message.value = string(value["@type"]), binary(value[UNDECODED])
    elif keys == {UNDECODED}:
        message.SetInParent()
        try:
            message.MergeFromString(binary(value[UNDECODED]))
        except DecodeError:
            raise ValueError(f"{UNDECODED} holds no {message.DESCRIPTOR.full_name}") from None
    else:
        _fill(message, value)


def _fill_any(message: Any, value: object) -> None:
    if not (members := dict(_object(value))):
        return
    if "@type" not in members:
        raise ValueError('an Any needs "@type", such as "type.googleapis.com/shop.Order"')
    with _At("@type"):
        message.type_url = string(members.pop("@type"))
        name = message.type_url.rpartition("/")[2]
        try:
            kind = message.DESCRIPTOR.file.pool.FindMessageTypeByName(name)
        except KeyError:
            raise ValueError(f"the schema and its imports have no message {quoted(name)}") from None
    if _filler(kind) is _fill_fields:
        message.value = _encoded(GetMessageClass(kind)(), members)
    elif members.keys() == {"value"}:
        with _At("value"):
            message.value = _encoded(GetMessageClass(kind)(), members["value"])
    else:
        raise ValueError(f'an Any that holds a {name} must have exactly "@type" and "value"')


def _fill_value(message: Any, value: object) -> None:
    match value:
        case None:
            message.null_value = 0
        case bool():
            message.bool_value = value
        case Number():
            message.number_value = floating(value, "double")
        case str():
            message.string_value = string(value)
        case list():
            _fill(message.list_value, value)
        case dict():
            _fill(message.struct_value, value)
        case _:
            raise mismatch(value, "a finite number")


def _fill_struct(message: Any, value: object) -> None:
    for key, each in _object(value).items():
        with _At((key,)):
            _fill(message.fields[string(key)], each)


def _fill_list(message: Any, value: object) -> None:
    for index, each in enumerate(_array(value)):
        with _At(index):
            _fill(message.values.add(), each)


def _fill_wrapper(message: Any, value: object) -> None:
    message.value = scalar(message.DESCRIPTOR.fields_by_name["value"], value)


def _fill_timestamp(message: Any, value: object) -> None:
    message.seconds, message.nanos = timestamp(value)


def _fill_duration(message: Any, value: object) -> None:
    message.seconds, message.nanos = duration(value)


def _fill_mask(message: Any, value: object) -> None:
    if "_" in string(value):
        raise mismatch(value, 'paths in camel case, such as "id,to.postalCode"')
    message.FromJsonString(value)


def _object(value: object) -> dict[str, object]:
    if not isinstance(value, dict):
        raise mismatch(value, "an object")
    return value


def _array(value: object) -> list[object]:
    if not isinstance(value, list):
        raise mismatch(value, "an array")
    return value


_WELL_KNOWN: Final[Mapping[str, Callable[[Any, object], None]]] = {
    ANY: _fill_any,
    VALUE: _fill_value,
    "google.protobuf.Struct": _fill_struct,
    "google.protobuf.ListValue": _fill_list,
    "google.protobuf.Timestamp": _fill_timestamp,
    "google.protobuf.Duration": _fill_duration,
    "google.protobuf.FieldMask": _fill_mask,
}
