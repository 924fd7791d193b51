"""Parses an Avro schema together with its references."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from avro.schema import Schema

from minikafka.registry.formats.avro.defaults import check_defaults
from minikafka.registry.formats.avro.printing import print_schema
from minikafka.registry.formats.avro.reading import Node, SchemaReader
from minikafka.registry.formats.avro.resolution import SchemaBuilder, resolution_failures
from minikafka.registry.formats.limits import bounded_reasons, bounded_recursion
from minikafka.registry.formats.schema import Dependency, ParsedSchema, inside, type_changed


@dataclass(frozen=True, eq=False, repr=False)
class AvroSchema:
    schema_type = "AVRO"
    text: str
    root: Node
    definitions: Mapping[str, Node]
    resolvable: Schema

    def formatted(self, format: str) -> str:
        if format != "resolved":
            return self.text
        with bounded_recursion():
            return print_schema(self.root, inlined=self.definitions)

    def incompatibilities(self, writer: ParsedSchema) -> list[str]:
        if not isinstance(writer, AvroSchema):
            return [type_changed(self, writer)]
        return bounded_reasons(lambda: resolution_failures(self.resolvable, writer.resolvable))


def parse(
    text: str, dependencies: Sequence[Dependency], *, normalize: bool, strict: bool
) -> ParsedSchema:
    definitions: dict[str, Node] = {}
    builder = SchemaBuilder()
    for dependency in dependencies:
        with inside(dependency):
            reader = SchemaReader(definitions, normalize=normalize, strict=False)
            builder.build(reader.read(dependency.text))
    reader = SchemaReader(definitions, normalize=normalize, strict=strict)
    root = reader.read(text)
    resolvable = builder.build(root)
    # Confluent's registry checks defaults only when it normalizes, so many schemas have wrong ones.
    if strict and normalize:
        check_defaults(reader.fields, definitions)
    return AvroSchema(print_schema(root, inlined={}), root, definitions, resolvable)
