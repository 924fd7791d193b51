"""The building blocks of schema modules: primitive types, version markers, `Struct` and `Message`.

    class TopicData(Struct):
        name: Annotated[String, until(12)] = ""
        topic_id: Annotated[Uuid, since(13)] = ZERO_UUID
        partitions: list[PartitionData] = FRESH

    class SampleRequest(Message, api_key=1, versions=(4, 18), flexible=12):
        cluster_id: Annotated[String | None, tag(0, 12), ignorable] = None
        topics: list[TopicData] = FRESH

A class body lists the fields of all versions in wire order. Each field has a default, which is also
its value in versions that lack the field. Python leaves the annotations as strings, and
`protocol.schema` parses them. Type checkers treat the classes as keyword-only dataclasses.
Instances are mutable and use slots. A class's constructor is compiled when the first instance is
created.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, ClassVar, Final, cast, dataclass_transform
from uuid import NIL, UUID

from minikafka.protocol.schema import FOREVER, FRESH, fields_of

if TYPE_CHECKING:
    from collections.abc import Sequence
    from typing import Protocol

    class Region(Protocol):
        """A range of bytes that is stored elsewhere, for example in a file.

        The encoder writes `size` as the length of the field, and outputs the region object itself
        as a separate part.
        """

        @property
        def size(self) -> int:
            """The length of the region in bytes."""


__all__ = [
    "FRESH",
    "ZERO_UUID",
    "Bool",
    "Buffer",
    "Bytes",
    "Float64",
    "Int8",
    "Int16",
    "Int32",
    "Int64",
    "Message",
    "Records",
    "String",
    "Struct",
    "Uint16",
    "Uint32",
    "Uuid",
    "ignorable",
    "named",
    "never_flexible",
    "never_null",
    "null_since",
    "since",
    "tag",
    "until",
]

type Bool = bool
type Int8 = int
type Int16 = int
type Uint16 = int
type Int32 = int
type Uint32 = int
type Int64 = int
type Float64 = float
type String = str
type Bytes = bytes  # Any Buffer can be encoded, and decoding returns bytes.
type Uuid = UUID
type Buffer = bytes | bytearray | memoryview
# Record batches, which the codec treats as opaque. Decoding returns a memoryview of the input.
type Records = Buffer | Region
type TopicPartition = tuple[str, int]

ZERO_UUID: Final = NIL


def since(version: int) -> None:
    """Mark the first version that has the field."""


def until(version: int) -> None:
    """Mark the last version that has the field."""


def tag(number: int, version: int) -> None:
    """Mark a field that is encoded as the tagged field `number`, starting with `version`."""


def null_since(version: int) -> None:
    """Mark the first version in which a field whose type includes None may be null."""


def named(wire_name: str) -> None:
    """Set the name that the field has in Kafka's schema. Use this marker if that name is not the
    camel case form of the Python name.
    """


# Marks a field that is silently dropped in versions that lack it. Any other field must have its
# default value to be encoded in such a version.
ignorable: Final = "ignorable"
# Marks a tagged struct for which None means that the field is absent. It is never encoded as null.
never_null: Final = "never_null"
# Marks a field that keeps the non-compact encoding in flexible versions.
never_flexible: Final = "never_flexible"


class _StructType(type):
    """The metaclass that turns a struct's annotated fields into slots.

    Unlike `dataclass(slots=True)`, it does not have to create the class twice.
    """

    def __new__(
        mcs, name: str, bases: tuple[type, ...], namespace: dict[str, Any], **keywords: Any
    ) -> _StructType:
        assert "__annotate_func__" not in namespace, (
            f"the module of {name} needs `from __future__ import annotations`"
        )
        defaults = {
            field: namespace.pop(field)
            for field, annotation in namespace.get("__annotations__", {}).items()
            if not annotation.startswith("ClassVar")
        }
        namespace["__slots__"] = tuple(defaults)
        namespace["_defaults"] = defaults
        # pyfakefs removes the modules that a test has imported, but their classes stay in use.
        namespace["_module"] = sys.modules[namespace["__module__"]]
        return super().__new__(mcs, name, bases, namespace, **keywords)


@dataclass_transform(kw_only_default=True)
class Struct(metaclass=_StructType):
    """The base class of schema structs, which are mutable and compare equal if their fields do.

    The constructor accepts the fields as keyword arguments. The repr shows only fields that differ
    from their defaults.
    """

    _defaults: ClassVar[dict[str, Any]]

    __hash__ = None  # type: ignore[assignment]  # Mutable values must not be hashable.

    def __init__(self, **values: Any) -> None:
        # The constructor is compiled when the first instance is created, so importing a schema
        # stays cheap.
        cls = type(self)
        cls.__init__ = _compile_init(cls)  # type: ignore[method-assign]
        self.__init__(**values)  # type: ignore[misc]

    def __eq__(self, other: object) -> bool:
        if type(other) is not type(self):
            return NotImplemented
        return all(getattr(self, name) == getattr(other, name) for name in _slot_names(type(self)))

    def __repr__(self) -> str:
        shown = []
        for field in fields_of(type(self)):
            value = getattr(self, field.name)
            if value != field.new_default():
                text = f"<{value.nbytes} bytes>" if isinstance(value, memoryview) else repr(value)
                shown.append(f"{field.name}={text}")
        return f"{type(self).__name__}({', '.join(shown)})"


class Message(Struct):
    """The top-level struct of a schema: a request, response, header or record.

    Attributes:
        api_key: The API key or the record type, or -1 if the message has neither.
        versions: The first and last version that Kafka 4.4 can read.
        flexible: The first version with compact lengths and tagged fields.
        unknown_tags: The (tag, bytes) pairs of unknown top-level tagged fields. The encoder writes
            them back, so forwarding a message preserves them. Unknown tags in nested structs are
            skipped.
    """

    api_key: ClassVar[int]
    versions: ClassVar[tuple[int, int]]
    flexible: ClassVar[int]

    unknown_tags: Sequence[tuple[int, bytes]] = ()

    def __init_subclass__(
        cls, *, api_key: int = -1, versions: tuple[int, int], flexible: int = FOREVER
    ) -> None:
        cls.api_key, cls.versions, cls.flexible = api_key, versions, flexible


def _slot_names(cls: type[Struct]) -> tuple[str, ...]:
    own = tuple(cls._defaults)
    return ("unknown_tags", *own) if issubclass(cls, Message) else own


def _compile_init(cls: type[Struct]) -> Any:
    """Generate and compile an `__init__` method that has one parameter with a default for each
    field.
    """
    values: dict[str, Any] = {"FRESH": FRESH}
    fields = {field.name: field for field in fields_of(cls)}
    parameters, lines = [], []
    for name in _slot_names(cls):
        default = () if name == "unknown_tags" else cls._defaults[name]
        if default is FRESH:
            new = "[]" if fields[name].is_array else f"new_{name}()"
            values[f"new_{name}"] = fields[name].struct
            lines.append(f" self.{name} = {new} if {name} is FRESH else {name}")
            parameters.append(f"{name}=FRESH")
        else:
            values[f"default_{name}"] = default
            lines.append(f" self.{name} = {name}")
            parameters.append(f"{name}=default_{name}")
    # The parameters are not keyword-only, because those defaults are slower to look up. Type
    # checkers still require keywords.
    source = f"def __init__(self, {', '.join(parameters)}):\n" + "\n".join(lines or [" pass"])
    exec(compile(source, f"<init {cls.__name__}>", "exec"), values)
    return cast("Any", values["__init__"])


class EncodedArray(list[Any]):
    """An array of structs in which some elements have already been encoded as bytes.

    `compile_element_encoder` provides the function that encodes a single element.
    """

    __slots__ = ()

    def unencoded(self, out: list[bytes]) -> Iterator[Any]:
        """Yield the elements that still have to be encoded, in order.

        Elements that are already bytes are appended to `out` when the iteration reaches them.
        """
        for item in self:
            if type(item) is bytes:
                out.append(item)
            else:
                yield item
