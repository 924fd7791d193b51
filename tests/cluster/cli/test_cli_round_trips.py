"""Takes records from confluent-kafka's serializers through `consume` and `produce` and back.

`--minikafka-seeds=300` generates more schemas.
"""

import json
from base64 import b64decode, b64encode
from random import Random
from uuid import uuid4

import pytest
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from harness.schemas import generated_schemas
from harness.schemas.registry_process import RunningRegistry
from harness.tools.commands import Commands, Done


def pytest_generate_tests(metafunc):
    if "seed" in metafunc.fixturenames:
        counts = metafunc.config.getoption("minikafka_seeds") or [3]
        metafunc.parametrize("seed", range(int(counts[-1])))


def lines(done: Done) -> list[dict]:
    return [json.loads(each) for each in done.out.split("\n")[:-1]]


class Topic:
    def __init__(self, bootstrap: str, url: str, client: SchemaRegistryClient) -> None:
        self.name, self.cli, self.url, self.client = uuid4().hex, Commands(bootstrap), url, client
        self.context = SerializationContext(self.name, "value")
        self.cli.run("topics", "create", self.name, "-p", 1)

    def run(self, command: str, *words: str, stdin: str = "", code: int = 0) -> Done:
        words = (command, self.name, *words, "--schema-registry", self.url)
        return self.cli.run(*words, stdin=stdin.encode(), code=code)

    def register(self, schema: str, kind: str) -> bytes:
        return self.client.register_schema(f"{self.name}-value", Schema(schema, kind)).to_bytes(5)

    def values(self) -> list[bytes]:
        found = (each["value"] for each in lines(self.cli.run("consume", self.name, "-eJ")))
        return [v.encode() if isinstance(v, str) else b64decode(v["base64"]) for v in found]

    def round_trip(self, values: list[bytes]) -> tuple[Done, list[bytes]]:
        """Return what `consume` prints for the values, and what `produce` makes of that."""
        raw = (json.dumps({"value": {"base64": b64encode(each).decode()}}) for each in values)
        self.cli.run("produce", self.name, "-J", stdin="\n".join(raw).encode())
        printed = self.run("consume", "-eJ")
        assert all(each["valueSchema"] for each in lines(printed))
        assert self.run("produce", "-J", "--copy", stdin=printed.out).err == ""
        return printed, self.values()[len(values) :]


@pytest.fixture(scope="module")
def registry(shared_broker, tmp_path_factory):
    output = tmp_path_factory.mktemp("registry") / "output"
    with (
        RunningRegistry(shared_broker.bootstrap, output, "--topic", "_schemas-trips") as running,
        SchemaRegistryClient({"url": running.url}) as client,
    ):
        yield running.url, client


@pytest.fixture
def topic(shared_broker, registry):
    return Topic(shared_broker.bootstrap, *registry)


def test_avro(topic, seed):
    schema, new = generated_schemas.avro(Random(seed))
    serialize = AvroSerializer(topic.client, json.dumps(schema))
    values = [serialize(new(), topic.context) for _ in range(20)]
    printed, copies = topic.round_trip(values)
    assert (copies, printed.err) == (values, "")


def test_json_schema(topic, seed):
    schema, new = generated_schemas.json_schema(Random(seed))
    serialize = JSONSerializer(json.dumps(schema), topic.client)
    documents = [new() for _ in range(5)]
    printed, copies = topic.round_trip([serialize(each, topic.context) for each in documents])
    assert [each["value"] for each in lines(printed)] == documents
    deserialize = JSONDeserializer(json.dumps(schema))
    assert [deserialize(each, topic.context) for each in copies] == documents


def test_protobuf(topic, seed):
    messages = generated_schemas.protobuf_messages(Random(seed))
    values = [
        ProtobufSerializer(type(each), topic.client)(each, topic.context) for each in messages
    ]
    printed, copies = topic.round_trip(values)
    for message, line, value, copy in zip(messages, lines(printed), values, copies, strict=True):
        if line["valueSchema"]["message"] == (name := message.DESCRIPTOR.full_name):
            assert {field.name for field, _ in message.ListFields()} <= line["value"].keys()
            assert copy == value
        else:
            assert f"may have been written as {name}," in printed.err


def test_nested_types_that_both_fit_draw_one_warning(topic):
    schema = """syntax = "proto3"; message Order { map<string, string> labels = 1;
        message Paid { int32 paid = 1; string by = 2; }
        message Refunded { int32 refunded = 1; } }"""
    head = topic.register(schema, "PROTOBUF") + b"\4\0"
    values = [head + each for each in (b"\2\x12\1a", b"\4\x08\7", b"\2\x08\5", b"\2\x08\6")]
    printed, copies = topic.round_trip(values)
    shown = [{"paid": 0, "by": "a"}, {"refunded": 7}, {"refunded": 5}, {"refunded": 6}]
    assert ([each["value"] for each in lines(printed)], copies) == (shown, values)
    warning, total = printed.err.splitlines()
    assert "@2: warning" in warning
    assert "written as Order.Paid" in warning
    assert "2 keys and values had warnings" in total


def test_fields_without_a_json_form_are_named_and_copied(topic):
    schema = """syntax = "proto3"; import "google/protobuf/any.proto";
        import "google/protobuf/struct.proto"; import "confluent/types/decimal.proto";
        import "google/type/date.proto"; import "confluent/meta.proto";
        message Item { int32 id = 1 [(confluent.field_meta).doc = "d"]; google.protobuf.Any any = 2;
          google.protobuf.Value value = 3; confluent.type.Decimal price = 4;
          google.type.Date day = 5; confluent.Meta meta = 6; }"""
    head = topic.register(schema, "PROTOBUF") + b"\0\x08\7"
    unknown_type, corrupt = b"\x12\x08\x0a\3t/X\x12\1\xff", b"\x12\x0b\x0a\6t/Item\x12\1\xff"
    infinity = b"\x1a\x12\x2a\x10\x0a\x0e\x0a\1a\x12\x09\x11\0\0\0\0\0\0\xf0\x7f"
    values = [head + each for each in (unknown_type, corrupt, infinity, b"\x22\2\x18\2")]
    printed, copies = topic.round_trip(values)
    assert copies == values
    assert lines(printed)[0]["value"] == {"id": 7, "any": {"@type": "t/X", "@undecoded": "/w=="}}
    assert "Item.any is not decoded" in printed.err
    assert "Item.value is not decoded" in printed.err


def test_avros_json_encoding_is_read_on_request_and_otherwise_draws_one_warning(topic):
    money = {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}
    topic.register(json.dumps(["null", money]), "AVRO")
    ambiguous = '{"bytes": "09"}\n'
    assert topic.run("produce", stdin=2 * ambiguous).err.count("--avro-json") == 1
    assert topic.run("produce", "--avro-json", stdin=ambiguous).err == ""
    assert topic.run("produce", "--no-avro-json", stdin=ambiguous).err == ""
    assert topic.run("produce", stdin='\n"1.5"\r\n\r\n\n').err == ""
    assert "--avro-json" in topic.run("produce", stdin='{"bytes": "Ú"}', code=1).err
    assert lines(topic.run("consume", "-e")) == ["9.00", "9.00", "123.45", "9.00", "1.50"]


FIELDS = "optional int32 id = 1; optional string s = 2; repeated M m = 3; map<string, int32> k = 4;"
PROTO2, PROTO3 = (f'syntax = "proto{n}"; message M {{ {FIELDS} }}' for n in (2, 3))
AVRO = """{"type": "record", "name": "M",
    "fields": [{"name": "id", "type": "int"}, {"name": "s", "type": "string"}]}"""


@pytest.mark.parametrize(
    ("schema", "payload", "shown"),
    [
        (AVRO, b"\x0e\4a\xff", {"s": "a\ufffd"}),
        (PROTO2, b"\0\x08\7\x12\2a\xff", {"s": "a\ufffd"}),
        (PROTO3, b"\0\x08\7\x1a\3\x12\1\xff", {"m": [{"s": "\ufffd", "m": [], "k": {}}]}),
        (PROTO3, b"\0\x08\7\x22\5\x0a\1\xff\x10\1", {"k": {"\ufffd": 1}}),
        (PROTO3, b"\0\x1a\1\xff\x08\7", {"m": []}),
    ],
    ids=["avro", "proto2", "nested", "map key", "malformed"],
)
def test_damaged_field_spares_the_others_and_is_copied_unless_edited(topic, schema, payload, shown):
    value = topic.register(schema, "AVRO" if schema == AVRO else "PROTOBUF") + payload
    printed, copies = topic.round_trip([value])
    (line,) = lines(printed)
    assert line["value"].items() >= {"id": 7, **shown}.items()
    assert "warning" in printed.err
    assert copies == [value]
    line["value"]["id"] = 8
    topic.run("produce", "-J", stdin=json.dumps(line))
    assert lines(topic.run("consume", "-e"))[-1] == line["value"]
