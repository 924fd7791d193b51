"""Checks whether a reader's Avro schema can read a writer's data, and explains any incompatibility.

The rules are those of the section "Schema Resolution" in Avro's specification.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from minikafka.registry.formats.avro.reading import ELEMENT_KEYS, NAMED_TYPES, Node, type_name
from minikafka.registry.formats.limits import MAX_REASON_COUNT, Budget
from minikafka.registry.formats.schema import shortened

_PROMOTIONS: Final = {
    "int": ("long", "float", "double"),
    "long": ("float", "double"),
    "float": ("double",),
    "string": ("bytes",),
    "bytes": ("string",),
}
"""The other types that can read a writer's primitive type."""


class Resolution:
    """Compares the types of two schemas, given the named types of the reader and of the writer."""

    def __init__(self, read: Mapping[str, Node], written: Mapping[str, Node]) -> None:
        self._read, self._written = read, written
        self._budget = Budget()
        self._path: list[str] = []
        self._branches: dict[int, dict[str, Node]] = {}
        self._results: dict[tuple[int, int], list[str]] = {}

    def failures(self, reader: Node, writer: Node) -> list[str]:
        """Return the reasons why the type `reader` cannot read the type `writer`."""
        reader, writer = _defined(reader, self._read), _defined(writer, self._written)
        pair = id(reader), id(writer)
        # Python shares equal strings, but each field of a primitive type needs its own reason.
        if pair not in self._results or isinstance(reader, str) or isinstance(writer, str):
            # A recursive type is assumed to be compatible while it is being compared.
            self._results[pair] = []
            with self._budget.nested():
                self._results[pair] = sorted(set(self._compare(reader, writer)))[:MAX_REASON_COUNT]
        self._budget.spend(1 + len(self._results[pair]))
        return self._results[pair]

    def _compare(self, reader: Node, writer: Node) -> Iterator[str]:
        kind = _kind(reader)
        if isinstance(writer, list):
            for branch in writer:
                yield from self.failures(reader, branch)
        elif isinstance(reader, list):
            yield from self._union(reader, writer)
        elif kind != _kind(writer):
            if kind not in _PROMOTIONS.get(_kind(writer), ()):
                yield self._mismatch("TYPE_MISMATCH", reader, writer)
        elif key := ELEMENT_KEYS.get(kind):
            yield from self.failures(reader[key], writer[key])
        elif kind in NAMED_TYPES:
            yield from self._named(reader, writer)

    def _union(self, reader: list[Node], writer: Node) -> Iterator[str]:
        if id(reader) not in self._branches:
            self._branches[id(reader)] = {_name(_defined(b, self._read)): b for b in reader}
        # Trying the branch of the same name first keeps a large union from taking n * n steps.
        name, reasons = _name(writer), []
        namesake = self._branches[id(reader)].get(name)
        if namesake is not None and not (reasons := self.failures(namesake, writer)):
            return
        if all(self.failures(branch, writer) for branch in reader):
            yield self._reason("MISSING_UNION_BRANCH", f"The reader's union cannot read {name}")
            yield from reasons

    def _named(self, reader: Node, writer: Node) -> Iterator[str]:
        aliases = reader.get("aliases", ())
        self._budget.spend(len(aliases) // 10)
        is_renamed = reader["name"].rpartition(".")[2] != writer["name"].rpartition(".")[2]
        if is_renamed and writer["name"] not in aliases:
            yield self._mismatch("NAME_MISMATCH", reader, writer)
        if "fields" in reader:
            yield from self._fields(reader, writer)
        elif "symbols" in reader:
            self._budget.spend((len(reader["symbols"]) + len(writer["symbols"])) // 10)
            missing = set(writer["symbols"]) - set(reader["symbols"])
            if missing and "default" not in reader:
                problem = f"The reader's {_name(reader)} lacks {', '.join(sorted(missing))}"
                yield self._reason("MISSING_ENUM_SYMBOLS", problem)
        elif (ours := reader["size"]) != (theirs := writer["size"]):
            problem = f"The reader's fixed type has size {ours}, but the writer's has size {theirs}"
            yield self._reason("FIXED_SIZE_MISMATCH", problem)

    def _fields(self, reader: Node, writer: Node) -> Iterator[str]:
        written = {field["name"]: field for field in writer["fields"]}
        self._budget.spend(len(written))
        for field in reader["fields"]:
            names = [field["name"], *field.get("aliases", ())]
            self._budget.spend(len(names))
            self._path.append(field["name"])
            if match := next((written[name] for name in names if name in written), None):
                yield from self.failures(field["type"], match["type"])
            elif "default" not in field:
                problem = f"The writer lacks the field '{field['name']}', which has no default"
                yield self._reason("READER_FIELD_MISSING_DEFAULT_VALUE", problem)
            self._path.pop()

    def _mismatch(self, kind: str, reader: Node, writer: Node) -> str:
        problem = f"The reader's {_name(reader)} cannot read the writer's {_name(writer)}"
        return self._reason(kind, problem)

    def _reason(self, kind: str, problem: str) -> str:
        self._budget.spend(len(self._path) // 10)
        path = "/".join(name[:100] for name in self._path)
        return shortened(f"{kind}: {problem} (at /{path}).")


def _defined(node: Node, definitions: Mapping[str, Node]) -> Node:
    return definitions.get(node, node) if isinstance(node, str) else node


def _kind(node: Node) -> str:
    kind: str = node["type"] if isinstance(node, dict) else type_name(node)
    return "record" if kind == "error" else kind


def _name(node: Node) -> str:
    kind = _kind(node)
    return f"{kind} {node['name']}" if kind in NAMED_TYPES else kind
