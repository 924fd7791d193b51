"""Checks whether a reader's Avro schema can read a writer's data, and explains any incompatibility.

The check itself uses the schema resolution rules in Apache's `avro` library.
"""

from collections.abc import Iterator, Sequence
from typing import Any, Final, cast

from avro.compatibility import (
    ReaderWriterCompatibilityChecker,
    SchemaCompatibilityResult,
    SchemaCompatibilityType,
    SchemaIncompatibilityType,
)
from avro.constants import PRIMITIVE_TYPES
from avro.errors import AvroException
from avro.name import Names
from avro.schema import NamedSchema, RecordSchema, Schema, UnionSchema, make_avsc_object

from minikafka.registry.formats.avro.reading import ELEMENT_KEYS, NAMED_TYPES, Node
from minikafka.registry.formats.limits import MAX_REASON_COUNT, Budget
from minikafka.registry.formats.schema import InvalidSchemaError, shortened

_ROOT: Final = "<root>."
"""A prefix for every name, because the `avro` library cannot represent a type without a namespace
inside a type that has one.
"""
_FIELD_KEYS: Final = ("name", "default", "order", "aliases")


class SchemaBuilder:
    """Converts parsed schemas to `Schema` objects of the `avro` library.

    Call `build` for each dependency first, and then for the schema that refers to them.
    """

    def __init__(self) -> None:
        self._names = Names(validate_names=False)
        self._defined: set[str] = set()

    def build(self, node: Node) -> Schema:
        """Convert a parsed schema to a `Schema` object of the `avro` library.

        Raises `InvalidSchemaError` if that library rejects the schema.
        """
        try:
            # The library resolves a name only inside another type, such as an array.
            array = {"type": "array", "items": self._structure(node)}
            parsed = make_avsc_object(array, self._names, validate_names=False)
        except AvroException as error:
            # Each enclosing type wraps the error and repeats its own text.
            cause: BaseException = error
            while cause.__context__ and isinstance(cause.__context__, AvroException):
                cause = cause.__context__
            if isinstance(cause.__context__, RecursionError):
                raise cause.__context__ from None
            raise InvalidSchemaError(str(cause).replace(_ROOT, "")) from None
        return cast("Schema", parsed.get_prop("items"))

    def _structure(self, node: Node) -> Node:
        """Return a copy of a schema with only the attributes that affect Avro's schema resolution.

        Logical types are among the attributes that are dropped, because the `avro` library would
        emit warnings about them.
        """
        if isinstance(node, list):
            return [self._structure(branch) for branch in node]
        if isinstance(node, str):
            return node if node in PRIMITIVE_TYPES else _ROOT + node
        kind = node["type"]
        if key := ELEMENT_KEYS.get(kind):
            return {"type": kind, key: self._structure(node[key])}
        if kind not in NAMED_TYPES:
            return kind
        name = _ROOT + node["name"]
        if name in self._defined:
            return name
        self._defined.add(name)
        named = {"name": name, "aliases": {_ROOT + alias for alias in node.get("aliases", ())}}
        if kind == "fixed":
            return named | {"type": kind, "size": node["size"]}
        if kind == "enum":
            return named | _symbols(node)
        fields = [
            {key: field[key] for key in _FIELD_KEYS if key in field}
            | {"type": self._structure(field["type"])}
            for field in node["fields"]
        ]
        return named | {"type": "record", "fields": fields}


def _symbols(enum: Node) -> Node:
    """Validate an enum, and return its definition with the symbols encoded in hexadecimal.

    The Python `avro` library accepts only ASCII symbols, whereas the Java library also accepts
    other letters.
    """
    symbols, name = enum["symbols"], enum["name"]
    if len(set(symbols)) < len(symbols):
        raise InvalidSchemaError(f"The enum {name!r} has a duplicate symbol.")
    result = {"type": "enum", "symbols": [_encoded(each) for each in symbols], "names": symbols}
    if "default" in enum:
        if enum["default"] not in symbols:
            raise InvalidSchemaError(f"The default of the enum {name!r} is not one of its symbols.")
        result["default"] = _encoded(enum["default"])
    return result


def _encoded(symbol: str) -> str:
    return "_" + symbol.encode(errors="surrogatepass").hex()


def resolution_failures(reader: Schema, writer: Schema) -> list[str]:
    return sorted(_Checker().get_compatibility(reader, writer).messages)


class _Reason(str):
    """A string that fully explains an incompatibility.

    This type distinguishes such explanations from the short messages that the `avro` library
    produces.
    """


class _Checker(ReaderWriterCompatibilityChecker):
    """Extends the `avro` library's compatibility checker with a limit on the amount of work, and
    with error messages that name the incompatible field.
    """

    def __init__(self) -> None:
        super().__init__()  # type: ignore[no-untyped-call]  # the library is partly untyped
        self._budget = Budget()
        self._path: list[str] = []
        self._unions: dict[int, dict[str, Schema]] = {}
        self._results: dict[tuple[int, int], SchemaCompatibilityResult] = {}

    def get_compatibility(
        self,
        reader: Schema,
        writer: Schema,
        reference_token: str = "",
        location: list[str] | None = None,
    ) -> SchemaCompatibilityResult:
        """Return whether and why two types are incompatible, and cache the result for this pair.

        This replaces the `avro` library's own cache, which suffers from hash collisions.
        """
        pair = (id(reader), id(writer))
        if pair not in self._results:
            # A recursive type is assumed to be compatible while it is being compared.
            self._results[pair] = _result([])
            with self._budget.nested():
                self._results[pair] = self.calculate_compatibility(reader, writer, [])
        self._budget.spend(1 + len(self._results[pair].messages))
        return self._results[pair]

    def calculate_compatibility(
        self, reader: Schema, writer: Schema, location: list[str]
    ) -> SchemaCompatibilityResult:
        if reader.type == writer.type == "enum":
            self._budget.spend(sum(len(_property(e, "symbols")) for e in (reader, writer)) // 10)
        if isinstance(reader, UnionSchema) and isinstance(writer, NamedSchema):
            # Trying the branch of the same name first keeps a large union from taking n * n steps.
            namesake = self._branches(reader).get(writer.fullname)
            if namesake is not None and not self.get_compatibility(namesake, writer).messages:
                return _result([])
        result = super().calculate_compatibility(reader, writer, location)
        if result.compatibility is SchemaCompatibilityType.compatible:
            return result
        # Results of nested types have only reasons, so the kinds that are listed arose here.
        reasons: list[str] = [each for each in result.messages if isinstance(each, _Reason)]
        for kind in set(result.incompatibilities):
            reasons += self._explain(kind, reader, writer)
        return _result(reasons)

    def check_reader_writer_record_fields(
        self, reader: RecordSchema, writer: RecordSchema, location: list[str]
    ) -> SchemaCompatibilityResult:
        """Compare each field of the reader's record with the writer's field of the same name or
        alias.

        This overrides the `avro` library's method, which takes quadratic time.
        """
        written = writer.fields_dict
        self._budget.spend(len(written))
        reasons: list[str] = []
        for field in reader.fields:
            names = [field.name, *field.props.get("aliases", ())]
            self._budget.spend(len(names))
            self._path.append(field.name)
            if match := next((written[name] for name in names if name in written), None):
                reasons += self.get_compatibility(field.type, match.type).messages
            elif not field.has_default:
                problem = f"The writer lacks the field '{field.name}', which has no default"
                reasons.append(self._reason("READER_FIELD_MISSING_DEFAULT_VALUE", problem))
            self._path.pop()
        return _result(reasons)

    def _branches(self, union: UnionSchema) -> dict[str, Schema]:
        if id(union) not in self._unions:
            named = (each for each in union.schemas if isinstance(each, NamedSchema))
            self._unions[id(union)] = {each.fullname: each for each in named}
        return self._unions[id(union)]

    def _explain(
        self, kind: SchemaIncompatibilityType, reader: Schema, writer: Schema
    ) -> list[str]:
        match kind:
            case SchemaIncompatibilityType.missing_union_branch:
                return list(self._missing_branches(reader, writer))
            case SchemaIncompatibilityType.missing_enum_symbols:
                missing = set(_property(writer, "names")) - set(_property(reader, "names"))
                problem = f"The reader's {_name(reader)} lacks {', '.join(sorted(missing))}"
            case SchemaIncompatibilityType.fixed_size_mismatch:
                sizes = _property(reader, "size"), _property(writer, "size")
                problem = (
                    f"The reader's fixed type has size {sizes[0]}, but the writer's has size "
                    f"{sizes[1]}"
                )
            case _:
                problem = f"The reader's {_name(reader)} cannot read the writer's {_name(writer)}"
        return [self._reason(kind.name.upper(), problem)]

    def _missing_branches(self, reader: Schema, writer: Schema) -> Iterator[str]:
        if isinstance(writer, UnionSchema):
            for branch in writer.schemas:
                yield from self.get_compatibility(reader, branch).messages
            return
        assert isinstance(reader, UnionSchema), (
            "the reader's schema must be a union if a branch is missing"
        )
        name = _name(writer)
        yield self._reason("MISSING_UNION_BRANCH", f"The reader's union cannot read {name}")
        for branch in reader.schemas:
            if branch.type == writer.type and _name(branch) == name:
                yield from self.get_compatibility(branch, writer).messages

    def _reason(self, kind: str, problem: str) -> _Reason:
        self._budget.spend(len(self._path) // 10)
        path = "/".join(name[:100] for name in self._path)
        return _Reason(shortened(f"{kind}: {problem} (at /{path})."))


def _result(reasons: Sequence[str]) -> SchemaCompatibilityResult:
    if not reasons:
        return SchemaCompatibilityResult(SchemaCompatibilityType.compatible)
    first = set(sorted(set(reasons))[:MAX_REASON_COUNT])
    return SchemaCompatibilityResult(SchemaCompatibilityType.incompatible, messages=first)


def _property(schema: Schema, key: str) -> Any:
    return schema.get_prop(key)


def _name(schema: Schema) -> str:
    if isinstance(schema, NamedSchema):
        return f"{schema.type} {schema.fullname[len(_ROOT) :][:200]}"
    return str(schema.type)
