"""Schemas as the registry stores them, and their form in its JSON API."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any, Literal, NamedTuple, TypeAlias

from minikafka_client.errors import ConfigError

SchemaType: TypeAlias = Literal["AVRO", "PROTOBUF", "JSON"]


class SchemaReference(NamedTuple):
    """Another schema that one uses. `name` is an Avro type's full name, an import or a `$ref`."""

    name: str
    subject: str
    version: int


class Schema(NamedTuple):
    """The text of a schema, and the registered schemas that it refers to."""

    text: str
    schema_type: SchemaType = "AVRO"
    references: Sequence[SchemaReference] = ()

    @classmethod
    def from_json(cls, document: Mapping[str, Any]) -> Schema:
        """Read a response; the registry leaves out the type if it is Avro."""
        references = tuple(
            SchemaReference(each["name"], each["subject"], each["version"])
            for each in document.get("references") or ()
        )
        return cls(document["schema"], document.get("schemaType") or "AVRO", references)

    def to_json(self) -> dict[str, Any]:
        """The body of a request."""
        references = [each._asdict() for each in self.references]
        return {"schema": self.text, "schemaType": self.schema_type, "references": references}


class RegisteredSchema(NamedTuple):
    """A version of a subject. Records carry the `schema_id`, which is unique in its context."""

    subject: str
    version: int
    schema_id: int
    schema: Schema

    @classmethod
    def from_json(cls, document: Mapping[str, Any]) -> RegisteredSchema:
        """Read a response."""
        schema = Schema.from_json(document)
        return cls(document["subject"], document["version"], document["id"], schema)


class ResolvedSchema(NamedTuple):
    """A schema with all that it refers to, by reference name, each after those that it needs."""

    schema: Schema
    references: Mapping[str, Schema]


SchemaSource: TypeAlias = Schema | str | Mapping[str, Any] | list[Any]
"""An Avro or JSON schema: as JSON text, parsed, or with references."""


def as_schema(source: SchemaSource, schema_type: SchemaType) -> Schema:
    """Raises ConfigError if the source is not JSON."""
    try:
        if not isinstance(source, Schema):
            source = Schema(source if isinstance(source, str) else json.dumps(source))
        json.loads(source.text)
    except (TypeError, ValueError) as error:
        raise ConfigError(f"the schema is not JSON: {error}") from error
    return source._replace(schema_type=schema_type)
