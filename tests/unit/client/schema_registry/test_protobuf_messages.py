"""Protobuf message indexes refer to the registered file, and imports become schema references."""

from typing import Any

import pytest
from google.protobuf import descriptor_pool, message_factory, text_format, timestamp_pb2
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from harness.schemas.registry_stand_in import StandIn, framed, read, standing_in, write

from minikafka_client import ConfigError, ConsumerRecord
from minikafka_client.schema_registry import SchemaReference, SchemaRegistry
from minikafka_client.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from minikafka_client.serialization.records import RecordDeserializer

FILES = (
    'name: "google/type/localized_text.proto"',
    'name: "left.proto" dependency: "google/type/localized_text.proto"',
    """name: "bill.proto" message_type { name: "Bill" }
    dependency: ["left.proto", "google/type/localized_text.proto",
      "google/protobuf/timestamp.proto"]""",
    """name: "shop.proto" package: "shop" syntax: "proto3"
    message_type { name: "Order" field { name: "id" number: 1 type: TYPE_INT64 }
      field { name: "tags" number: 2 type_name: "TagsEntry" label: LABEL_REPEATED }
      nested_type { name: "TagsEntry" options { map_entry: true }
        field { name: "key" number: 1 type: TYPE_STRING }
        field { name: "value" number: 2 type: TYPE_STRING } }
      nested_type { name: "Line" field { name: "count" number: 1 type: TYPE_INT64 } }
      nested_type { name: "Note" field { name: "text" number: 1 type: TYPE_STRING } } }
    message_type { name: "Refund" field { name: "id" number: 1 type: TYPE_INT64 }
      field { name: "reason" number: 3 type: TYPE_STRING } }""",
)
TEXT = """syntax = "proto3"; // message Commented {
option (note) = { package: "message Quoted {" }; package shop;
enum Kind { message = 0; } /* message Commented { } */
message Refund { string message = 1 [(rule) = { text: '}' }]; }
message Order {
  map<string, string> tags = 2;
  oneof choice { string package = 4; }
  enum State { NEW = 0; };
  message
    Line{}
  message Note {}
}"""


def message_class(name: str) -> Any:
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(timestamp_pb2.DESCRIPTOR.serialized_pb)
    for text in FILES:
        pool.Add(text_format.Parse(text, FileDescriptorProto()))
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(name))


Order, Line, Refund = map(message_class, ("shop.Order", "shop.Order.Line", "shop.Refund"))


@pytest.mark.parametrize(
    ("kind", "indexes"), [(Refund, b"\0"), (Order, b"\2\2"), (Line, b"\4\2\0")]
)
@pytest.mark.parametrize("is_passed_on", [False, True])
async def test_message_indexes_follow_the_latest_registered_file(
    server: StandIn, registry: SchemaRegistry, kind: Any, indexes: bytes, is_passed_on: bool
) -> None:
    latest = server.add("t-value", TEXT, "PROTOBUF")
    if is_passed_on:
        shop = SchemaReference("shop.proto", "t-value", 1)
        latest = server.add("t-value", 'import public "shop.proto";', "PROTOBUF", [shop])
    data = await write(ProtobufSerializer(registry, kind, use_latest_version=True), kind())
    assert data == framed(latest, indexes)
    assert (
        await read(ProtobufDeserializer([Order, Line, Refund], registry=registry), data) == kind()
    )


@pytest.mark.parametrize(("normalize", "indexes"), [(False, b"\4\0\2"), (True, b"\4\0\0")])
async def test_normalizing_drops_the_types_of_maps(
    registry: SchemaRegistry, normalize: bool, indexes: bytes
) -> None:
    data = await write(ProtobufSerializer(registry, Line, normalize_schemas=normalize), Line())
    assert data[5:] == indexes
    assert await read(ProtobufDeserializer(Line, registry=registry), data) == Line()


async def test_latest_version_without_the_message_type_raises(
    server: StandIn, registry: SchemaRegistry
) -> None:
    server.add("t-value", "message Other {}", "PROTOBUF")
    with pytest.raises(ConfigError, match="has no message Order"):
        await write(ProtobufSerializer(registry, Order, use_latest_version=True), Order())


async def test_imports_are_registered_in_the_context_despite_a_lagging_node() -> None:
    bill = message_class("Bill")
    async with standing_in(max_lag_ms=60_000) as (server, registry):
        server.lagging_reads = 1
        serializer = ProtobufSerializer(
            registry,
            bill,
            subject_name_strategy=lambda *_: ":.c:bills",
            reference_subject_name_strategy=lambda path: path.removesuffix(".proto"),
        )
        await write(serializer, bill())
    text = "google/type/localized_text"
    assert {
        each["subject"]: [reference["subject"] for reference in each["references"]]
        for each in server.versions
    } == {f":.c:{text}": [], ":.c:left": [text], ":.c:bills": ["left", text]}


async def test_record_of_another_type_raises_or_warns(
    registry: SchemaRegistry, caplog: pytest.LogCaptureFixture
) -> None:
    serializer = ProtobufSerializer(registry, Refund)
    alike, unlike = (
        await write(serializer, Refund(id=1)),
        await write(serializer, Refund(reason="x")),
    )
    with pytest.raises(ValueError, match=r"expected shop\.Order, not shop\.Refund"):
        await read(ProtobufDeserializer(Order, registry=registry), alike)
    with pytest.raises(ValueError, match=r"names the type shop\.Refund, and has its fields"):
        ProtobufDeserializer(Order)(unlike)
    assert ProtobufDeserializer(Order, validate=False)(unlike).id == 0
    assert not caplog.records
    assert list(map(ProtobufDeserializer(Order), [alike] * 2)) == [Order(id=1)] * 2
    assert ["pass registry=" in each.message for each in caplog.records] == [True]


async def test_a_reordered_file_is_read_by_the_writers_positions(
    server: StandIn, registry: SchemaRegistry
) -> None:
    server.add("t-value", TEXT, "PROTOBUF")  # Unlike the classes' file, this has Refund first.
    order, refund = [
        await write(ProtobufSerializer(registry, kind, use_latest_version=True), kind(id=1))
        for kind in (Order, Refund)
    ]
    assert await read(ProtobufDeserializer(Order, registry=registry), order) == Order(id=1)
    with pytest.raises(ValueError, match=r"expected shop\.Order, not shop\.Refund"):
        await read(ProtobufDeserializer(Order, registry=registry), refund)
    # Without a registry, the position is right for Order in the reader's file.
    assert [ProtobufDeserializer(Order)(each) for each in (order, refund)] == [Order(id=1)] * 2


@pytest.mark.parametrize("payload", [b"", b"\1", b"\2\1", b"\x7e\0", b"\xff" * 6])
def test_malformed_message_indexes_raise(payload: bytes) -> None:
    with pytest.raises(ValueError, match="not written by a Protobuf serializer"):
        ProtobufDeserializer(Order)(bytes(5) + payload)


def test_id_and_indexes_in_a_header() -> None:
    headers = (("__value_schema_id", b"\1" + bytes(16) + b"\0"),)
    raw = ConsumerRecord("t", 0, 0, 0, None, b"\x08\7", headers)
    assert RecordDeserializer(None, ProtobufDeserializer(Order)).deserialize(raw)[1] == Order(id=7)


async def test_nested_types_are_read_in_both_numberings(
    server: StandIn, registry: SchemaRegistry, caplog: pytest.LogCaptureFixture
) -> None:
    version, note = server.add("t-value", TEXT, "PROTOBUF"), message_class("shop.Order.Note")
    both = ProtobufDeserializer([Line, note], registry=registry)
    for deserializer in (both, ProtobufDeserializer(Line, registry=registry)):
        assert await read(deserializer, framed(version, b"\4\2\2\x08\5")) == Line(count=5)
    for index in (b"\2", b"\4"):
        assert await read(both, framed(version, b"\4\2" + index + b"\x0a\1a")) == note(text="a")
    line = framed(version, b"\4\0\2\x08\5")
    assert ProtobufDeserializer(Line)(line) == Line(count=5)
    with pytest.raises(ValueError, match=r"names the type shop\.Order\.Line"):
        ProtobufDeserializer(note)(line)
    assert not caplog.records
    assert [await read(both, framed(version, b"\4\2\2")) for _ in "12"] == [note()] * 2
    assert ["written as shop.Order.Line" in each.message for each in caplog.records] == [True]
