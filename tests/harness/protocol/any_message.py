"""Builds a sample request for any API, and collects the error codes of any response."""

from typing import Any

from minikafka.protocol.apis import ApiKey, request_class
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.schema import fields_of
from minikafka.protocol.types import Message, Struct

_PLAIN = {"String": "", "Int32": 0}


def filled(struct: type[Struct], version: int) -> Any:
    """Return an instance of `struct` with one element in each array that `version` has."""
    return struct(
        **{
            field.name: [
                _PLAIN[field.type_name] if field.struct is None else filled(field.struct, version)
            ]
            for field in fields_of(struct)
            if field.is_array and field.since <= version <= field.until
            if field.struct is not None or field.type_name in _PLAIN
        }
    )


def request_of(key: ApiKey, version: int) -> Message:
    request: Message = filled(request_class(key), version)
    return request


def error_codes(value: Any) -> set[int]:
    """Return all error codes other than NONE in a response, including those of nested structs."""
    codes: set[int] = set()
    for field in fields_of(type(value)):
        inner = getattr(value, field.name)
        if field.name.endswith("error_code") and inner != ErrorCode.NONE:
            codes.add(inner)
        elif field.struct is not None and inner is not None:
            for element in inner if field.is_array else [inner]:
                codes |= error_codes(element)
    return codes
