"""Generates random Avro, Protobuf and JSON schemas, and values that match them."""

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from random import Random
from typing import Any
from uuid import UUID

from confluent_kafka.schema_registry.confluent.type import decimal_pb2
from google.protobuf import any_pb2, descriptor_pool, message_factory, timestamp_pb2
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.descriptor_pb2 import FileDescriptorProto

Generated = tuple[Any, Callable[[], Any]]
"""A schema, and a function that returns a new value for it."""

_TEXTS = ("", "09", "NaN", "null", "map", "é", '"\\\n', "\0", "\u2028😀", "2026-03-01")
_IMPORTED = (any_pb2.Any, timestamp_pb2.Timestamp, vars(decimal_pb2)["Decimal"])


def _integer(random: Random, bits: int) -> int:
    limit = 1 << bits - 1
    return random.choice([0, 5, -limit, limit - 1, random.randrange(-limit, limit)])


def _scalars(random: Random) -> dict[str, Callable[[], Any]]:
    return {
        "boolean": lambda: random.random() < 0.5,
        "int": lambda: _integer(random, 32),
        "long": lambda: _integer(random, 64),
        "float": lambda: random.choice([5.0, 0.1, random.uniform(-1e30, 1e30)]),
        "double": lambda: random.choice([5.0, -0.0, 5e-324, float("inf"), random.random()]),
        "string": lambda: random.choice(_TEXTS),
        "bytes": lambda: random.choice([random.choice(_TEXTS).encode(), random.randbytes(3)]),
    }


def _avro_leaf(random: Random, name: str) -> Generated:
    def at() -> datetime:
        return datetime(1970, 1, 1, tzinfo=UTC) + timedelta(milliseconds=_integer(random, 45))

    def amount() -> Decimal:
        return Decimal(_integer(random, 24)).scaleb(-2)

    decimal = {"logicalType": "decimal", "precision": 9, "scale": 2}
    leaves = [
        *_scalars(random).items(),
        ({"type": "bytes", **decimal}, amount),
        ({"type": "fixed", "name": name, "size": 5, **decimal}, amount),
        ({"type": "fixed", "name": name, "size": 2}, lambda: random.randbytes(2)),
        ({"type": "enum", "name": name, "symbols": ["A", "NaN"]}, lambda: "NaN"),
        ({"type": "long", "logicalType": "timestamp-millis"}, at),
        ({"type": "long", "logicalType": "timestamp-nanos"}, lambda: _integer(random, 64)),
        ({"type": "int", "logicalType": "date"}, lambda: at().date()),
        ({"type": "long", "logicalType": "time-micros"}, lambda: at().time()),
        ({"type": "string", "logicalType": "uuid"}, lambda: UUID(int=random.getrandbits(128))),
    ]
    return random.choice(leaves)


def avro(random: Random, depth: int = 3, kind: str = "record") -> Generated:
    name = f"T{random.getrandbits(40)}"
    if kind == "leaf" or not depth:
        return _avro_leaf(random, name)
    kinds = ["leaf", "leaf", "record", "array", "map", *["union"] * 3 * (kind != "union")]
    inner = [avro(random, depth - 1, random.choice(kinds)) for _ in range(random.randint(1, 4))]
    first, new = inner[0]
    if kind == "array":
        return {"type": kind, "items": first}, lambda: [new() for _ in range(random.randrange(3))]
    if kind == "map":
        return {"type": kind, "values": first}, lambda: {random.choice(_TEXTS): new()}
    if kind == "union":
        null: Generated = ("null", lambda: None)
        branches = {_branch_name(each[0]): each for each in [null, *inner]}

        def chosen() -> tuple[str, Any]:
            return (branch := random.choice(list(branches))), branches[branch][1]()

        return [schema for schema, _ in branches.values()], chosen
    fields = dict(zip(("int", "b", "c", "d"), inner, strict=False))
    listed = [{"name": field, "type": schema} for field, (schema, _) in fields.items()]
    record = {"type": kind, "name": name, "fields": listed}
    return record, lambda: {field: each() for field, (_, each) in fields.items()}


def _branch_name(schema: Any) -> str:
    return schema if isinstance(schema, str) else schema.get("name", schema["type"])


def json_schema(random: Random, depth: int = 3, kind: str = "object") -> Generated:
    if kind == "leaf" or not depth:
        kinds = {"boolean": "boolean", "integer": "long", "number": "float", "string": "string"}
        kind = random.choice(list(kinds))
        return {"type": kind}, _scalars(random)[kinds[kind]]
    inner = {
        name: json_schema(random, depth - 1, random.choice(["leaf", "object", "array"]))
        for name in random.sample(_TEXTS, 3)
    }
    schemas = {name: schema for name, (schema, _) in inner.items()}
    if kind == "array":
        items = {"anyOf": [*schemas.values(), {"type": "null"}]}
        return {"type": kind, "items": items}, lambda: [None, *(new() for _, new in inner.values())]
    schema = {"type": kind, "title": "T", "properties": schemas, "required": list(schemas)}
    return schema, lambda: {name: new() for name, (_, new) in inner.items()}


_PROTOBUF_SCALARS = {
    Field.TYPE_INT64: "long",
    Field.TYPE_SFIXED32: "int",
    Field.TYPE_BOOL: "boolean",
    Field.TYPE_FLOAT: "float",
    Field.TYPE_DOUBLE: "double",
    Field.TYPE_STRING: "string",
    Field.TYPE_BYTES: "bytes",
}


def protobuf_messages(random: Random) -> list[Any]:
    """Return a message of each type of a new file, in which maps and nested types alternate."""
    pool, names = descriptor_pool.DescriptorPool(), []
    file = FileDescriptorProto(name="generated.proto", syntax="proto3")
    for each in _IMPORTED:
        pool.AddSerializedFile(each.DESCRIPTOR.file.serialized_pb)
        file.dependency.append(each.DESCRIPTOR.file.name)

    def any_type() -> dict[str, Any]:
        if random.random() < 0.6:
            return {"type": random.choice(list(_PROTOBUF_SCALARS))}
        return {"type_name": "." + random.choice(_IMPORTED).DESCRIPTOR.full_name}

    def declare(message: Any, name: str, depth: int) -> None:
        names.append(name)
        for number in range(1, random.randint(3, 6)):
            kind = random.choice(["one", "many", "map", *["nested"] * 2 * depth])
            label = Field.LABEL_REPEATED if kind in ("many", "map") else Field.LABEL_OPTIONAL
            of = any_type()
            if kind == "map":
                entry = message.nested_type.add(name=f"F{number}Entry", options={"map_entry": True})
                entry.field.add(name="key", number=1, type=Field.TYPE_STRING)
                entry.field.add(name="value", number=2, **of)
                of = {"type_name": f".{name}.{entry.name}"}
            elif kind == "nested":
                declare(message.nested_type.add(name=f"N{number}"), f"{name}.N{number}", depth - 1)
                of = {"type_name": f".{name}.N{number}"}
            message.field.add(name=f"f{number}", number=number, label=label, **of)

    for name in ("A", "B"):
        declare(file.message_type.add(name=name), name, 1 + (name == "B"))
    pool.Add(file)
    types = map(pool.FindMessageTypeByName, names)
    return [message_factory.GetMessageClass(each)(**_fields(random, each)) for each in types]


def _fields(random: Random, of: Any) -> dict[str, Any]:
    def value(field: Any) -> Any:
        if field.message_type:
            return _fields(random, field.message_type)
        return _scalars(random)[_PROTOBUF_SCALARS[field.type]]()

    if of.name == "Any":
        return {"type_url": "type.example/Elsewhere", "value": random.randbytes(3)}
    if of.name == "Timestamp":
        return {"seconds": _integer(random, 40), "nanos": random.randrange(10**9)}
    if of.name == "Decimal":
        return {"value": random.randbytes(2), "scale": 2}
    fields: dict[str, Any] = {}
    for field in random.sample(list(of.fields), 2):
        if field.message_type and field.message_type.GetOptions().map_entry:
            fields[field.name] = {random.choice(_TEXTS): value(field.message_type.fields[1])}
        else:
            fields[field.name] = [value(field), value(field)] if field.is_repeated else value(field)
    return fields
