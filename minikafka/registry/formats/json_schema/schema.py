"""Parses a JSON schema together with its references."""

from collections.abc import Sequence
from dataclasses import dataclass

from minikafka.registry.formats import json_text
from minikafka.registry.formats.json_schema.compatibility import Comparison
from minikafka.registry.formats.json_schema.documents import Documents
from minikafka.registry.formats.json_schema.linking import Linker
from minikafka.registry.formats.json_schema.nodes import Node
from minikafka.registry.formats.limits import Budget, bounded_reasons
from minikafka.registry.formats.schema import Dependency, ParsedSchema, inside, type_changed


@dataclass(frozen=True, eq=False, repr=False)
class JsonSchema:
    schema_type = "JSON"
    text: str
    root: Node

    def formatted(self, format: str) -> str:
        return self.text

    def incompatibilities(self, writer: ParsedSchema, *, lenient: bool = False) -> list[str]:
        if not isinstance(writer, JsonSchema):
            return [type_changed(self, writer)]
        reasons = bounded_reasons(lambda: Comparison().reasons(self.root, writer.root))
        if reasons and lenient:
            return bounded_reasons(lambda: Comparison(lenient=True).reasons(self.root, writer.root))
        return reasons


def parse(
    text: str, dependencies: Sequence[Dependency], *, normalize: bool, strict: bool
) -> ParsedSchema:
    budget = Budget()
    documents = Documents(budget)
    for dependency in dependencies:
        with inside(dependency):
            documents.add(dependency.name, json_text.load(dependency.text), strict=False)
    source = json_text.load(text)
    documents.add("", source, strict=strict)
    root = Linker(documents, budget, strict=strict).link(source)
    return JsonSchema(json_text.dump(source, sort_keys=normalize), root)
