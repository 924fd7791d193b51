"""Parses an Avro schema together with its references."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from minikafka.registry.formats import json_text
from minikafka.registry.formats.avro.defaults import check_defaults
from minikafka.registry.formats.avro.printing import print_schema
from minikafka.registry.formats.avro.reading import Node, SchemaReader
from minikafka.registry.formats.avro.resolution import Resolution
from minikafka.registry.formats.limits import bounded_reasons, bounded_recursion
from minikafka.registry.formats.schema import Dependency, ParsedSchema, inside, type_changed


@dataclass(frozen=True, eq=False, repr=False)
class AvroSchema:
    schema_type = "AVRO"
    text: str
    root: Node
    definitions: Mapping[str, Node]

    def formatted(self, format: str) -> str:
        if format != "resolved":
            return self.text
        with bounded_recursion():
            return print_schema(self.root, inlined=self.definitions)

    def incompatibilities(self, writer: ParsedSchema, *, lenient: bool = False) -> list[str]:
        if not isinstance(writer, AvroSchema):
            return [type_changed(self, writer)]
        resolution = Resolution(self.definitions, writer.definitions)
        return bounded_reasons(lambda: resolution.failures(self.root, writer.root))


def parse(
    text: str, dependencies: Sequence[Dependency], *, normalize: bool, strict: bool
) -> ParsedSchema:
    definitions: dict[str, Node] = {}
    for dependency in dependencies:
        with inside(dependency):
            SchemaReader(definitions, normalize=normalize, strict=False).read(dependency.text)
    reader = SchemaReader(definitions, normalize=normalize, strict=strict)
    root = reader.read(text)
    # Confluent's registry checks defaults only when it normalizes, so many schemas have wrong ones.
    if strict and normalize:
        check_defaults(reader.fields, definitions)
    # Like Java, this moves a definition to the type's first use, where every parser accepts it.
    printed = print_schema(root, inlined={name: definitions[name] for name in reader.used_early})
    if reader.used_early:  # The stored text is nested more deeply, and must be valid too.
        json_text.load(printed)
    return AvroSchema(printed, root, definitions)
