"""Reads the schema that `minikafka schemas` registers or checks."""

import json
import sys
from argparse import Namespace
from pathlib import Path
from typing import Final

from minikafka.cli.exits import ToolError, UsageError
from minikafka.text.text_file import TextFileError, decode_text
from minikafka_client.schema_registry import Schema, SchemaReference, SchemaRegistry
from minikafka_client.schema_registry.schemas import SchemaType

_FILE_BYTES_MAX: Final = 8 << 20
_TYPES: Final[dict[str, SchemaType]] = {"avro": "AVRO", "protobuf": "PROTOBUF", "json": "JSON"}
_SUFFIXES: Final = {".avsc": "avro", ".avro": "avro", ".proto": "protobuf"}


def read_schema(options: Namespace) -> Schema:
    """Read a schema from the file named on the command line, or from stdin. References to other
    schemas are added later, by `with_references`.
    """
    path = Path(options.file)
    if options.file == "-":
        data = sys.stdin.buffer.read(_FILE_BYTES_MAX + 1)
    else:
        with path.open("rb") as file:
            data = file.read(_FILE_BYTES_MAX + 1)
    if len(data) > _FILE_BYTES_MAX:
        raise ToolError(f"{path} is larger than {_FILE_BYTES_MAX} bytes")
    try:
        text = decode_text(data)
    except TextFileError as error:
        raise ToolError(f"{path}: {error}") from None
    name = options.type or _SUFFIXES.get(path.suffix.lower()) or _type_of(text)
    if name is None:
        raise UsageError(f"cannot infer the format of {path}; specify it with --type")
    return Schema(text, _TYPES[name])


async def with_references(registry: SchemaRegistry, schema: Schema, words: list[str]) -> Schema:
    """Return a copy of `schema` that refers to the other schemas given with `--reference`."""
    references = []
    for word in words:
        name, _, target = word.partition("=")
        if not name or not target:
            raise UsageError(f"--reference expects NAME=SUBJECT[:VERSION], not {word!r}")
        subject, _, version = target.rpartition(":")
        if subject and version.isdecimal():
            references.append(SchemaReference(name, subject, int(version)))
        else:
            subject = target.removesuffix(":latest")
            latest = await registry.get_version(subject)
            references.append(SchemaReference(name, subject, latest.version))
    return schema._replace(references=references)


def _type_of(text: str) -> str | None:
    """Guess from a schema's text whether it is Avro ("avro") or JSON Schema ("json"). Return None
    if the text is not JSON or if its format is unclear.
    """
    try:
        document = json.loads(text)
    except ValueError, RecursionError:
        return None
    match document:
        case str() | list() | {"type": "record" | "enum" | "fixed"}:
            return "avro"
        case {"$schema": _} | {"properties": _} | {"type": "object"}:
            return "json"
        case _:
            return None
