"""Converts between JSON text and record data that has a JSON Schema.

Data is validated against the schema only when it is written, so reading needs no validator library.
"""

import json
from collections.abc import Callable, Sequence
from functools import cached_property
from typing import Any, Final

from minikafka.operations.schema_codecs.documents import Document, Encoded
from minikafka.records.json_text import check_json, compact
from minikafka_client.schema_registry.schemas import ResolvedSchema

_EMPTY: Final = {"string": "", "integer": 0, "number": 0, "boolean": False, "array": ()}


class JsonSchemaFormat:
    """Converts between JSON text and the payloads of one JSON Schema.

    Numbers keep exactly the digits with which they were written.
    """

    messages: Sequence[str] = ()

    def __init__(self, schema: ResolvedSchema) -> None:
        self._schema = schema

    def decode(self, payload: bytes) -> Document:
        check_json(text := payload.decode())
        return Document(text)

    def encode(self, document: Document) -> Encoded:
        # The validator accepts NaN. Like the SDK's serializer, refuse it for strict readers' sake.
        json.loads(document.text, parse_int=str, parse_constant=_refuse_constant)
        self.validate(payload := compact(document.text).encode())
        return Encoded(payload)

    def example(self, message: str | None) -> object:
        return _example(json.loads(self._schema.schema.text))

    @cached_property
    def validate(self) -> Callable[[bytes], object]:
        from minikafka_client.schema_registry.json_schema import validating_parser  # noqa: PLC0415  # It needs an extra.

        return validating_parser(self._schema)


def _refuse_constant(name: str) -> None:
    raise ValueError(f"{name} is not valid JSON; use null or a string")


def _example(schema: Any) -> object:
    match schema:
        case {"default": value} | {"const": value} | {"enum": [value, *_]}:
            return value
        case {"properties": dict(properties)}:
            return {name: _example(each) for name, each in properties.items()}
        case {"type": str(kind) | [str(kind), *_]}:
            return {} if kind == "object" else _EMPTY.get(kind)
        case _:
            return None
