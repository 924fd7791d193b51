"""Parses an Avro, Protobuf or JSON schema.

The libraries for each format are imported only when that format is first used.
"""

from collections.abc import Sequence
from importlib import import_module  # noqa: TID251  # Each format needs other packages.
from typing import Final

from minikafka.extras import install_hint
from minikafka.registry.formats.limits import (
    MAX_DEPENDENCY_COUNT,
    MAX_SCHEMA_BYTES,
    MAX_TOTAL_BYTES,
    bounded_recursion,
)
from minikafka.registry.formats.schema import (
    Dependency,
    InvalidSchemaError,
    ParsedSchema,
    SchemaTooLargeError,
)

_PACKAGES: Final = {"AVRO": "avro", "JSON": "json_schema", "PROTOBUF": "protobuf"}
SCHEMA_TYPES: Final = tuple(_PACKAGES)


def parse_schema(
    schema_type: str,
    text: str,
    dependencies: Sequence[Dependency] = (),
    *,
    normalize: bool = False,
    strict: bool = True,
) -> ParsedSchema:
    """Parse and validate a schema. The result includes the text that the registry stores for it.

    `dependencies` are all schemas that it refers to, directly or indirectly, each listed after its
    own dependencies. With `normalize`, the stored text is sorted wherever the order has no meaning.
    That covers Avro's properties and aliases, the keys of a JSON schema's objects, and Protobuf's
    imports, fields, reserved numbers and names, and enum values after the first.

    Pass `strict=False` for a schema that is already stored or is being imported. This tolerates
    mistakes that other registries accept and that do not prevent a comparison, such as an invalid
    Avro name.

    Raises `InvalidSchemaError` if the schema is invalid, or its subclass `SchemaTooLargeError` if a
    limit is exceeded.
    """
    if schema_type not in _PACKAGES:
        raise InvalidSchemaError(
            f"The schema type {schema_type!r} is unknown. Use one of {', '.join(SCHEMA_TYPES)}."
        )
    if not text.strip():
        raise InvalidSchemaError("The schema is empty.")
    distinct = list(dict.fromkeys(dependencies))
    _check_sizes(text, distinct)
    try:
        module = import_module(f"minikafka.registry.formats.{_PACKAGES[schema_type]}.schema")
    except ModuleNotFoundError as error:
        raise InvalidSchemaError(
            f"For {schema_type} schemas, the registry needs {install_hint('registry')}"
        ) from error
    with bounded_recursion():
        parsed: ParsedSchema = module.parse(text, distinct, normalize=normalize, strict=strict)
    # The printed form can be longer than the request, and it is parsed again later.
    _check_sizes(parsed.text, distinct)
    return parsed


def _check_sizes(text: str, dependencies: Sequence[Dependency]) -> None:
    size = _size_bytes(text)
    if size > MAX_SCHEMA_BYTES:
        raise SchemaTooLargeError(
            f"The schema has {size:,} bytes, and the limit is {MAX_SCHEMA_BYTES:,}."
        )
    if len(dependencies) > MAX_DEPENDENCY_COUNT:
        raise SchemaTooLargeError(
            f"The schema depends on {len(dependencies):,} other schemas, "
            f"and the limit is {MAX_DEPENDENCY_COUNT:,}."
        )
    size += sum(_size_bytes(each.name) + _size_bytes(each.text) for each in dependencies)
    if size > MAX_TOTAL_BYTES:
        raise SchemaTooLargeError(
            f"The schema and its references have {size:,} bytes, "
            f"and the limit is {MAX_TOTAL_BYTES:,}."
        )


def _size_bytes(text: str) -> int:
    try:
        return len(text.encode())
    except UnicodeEncodeError:
        raise InvalidSchemaError("The schema contains an unpaired Unicode surrogate.") from None
