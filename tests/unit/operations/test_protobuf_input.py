"""Tests that JSON becomes a Protobuf message unchanged, or is refused with the field's path."""

import json
import random
import struct
from functools import partial

import pytest
from google.protobuf import json_format, text_format
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from google.protobuf.message_factory import GetMessageClass

from minikafka.operations.schema_codecs import Codec
from minikafka.operations.schema_codecs.documents import Document
from minikafka.operations.schema_codecs.protobuf import LocalProtobufFormat
from minikafka.registry.formats.protobuf.compiler import compile_schema
from minikafka.registry.formats.schema import Dependency

OLD = """syntax = "proto2";
message Old {
  enum Closed { ONE = 1; }
  required int32 id = 1; optional Closed closed = 2;
  optional group Part = 3 { optional int32 n = 4; }
  extensions 100 to 199;
}
message Other { extensions 100 to 199; }
extend Old { optional int32 extra = 100; repeated Old extras = 101; }
extend Other { optional int32 foreign = 100; }"""
NEW = """syntax = "proto3";
import "old.proto"; import "edition.proto"; import "google/protobuf/any.proto";
import "google/protobuf/duration.proto";
import "google/protobuf/field_mask.proto"; import "google/protobuf/struct.proto";
import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
message M {
  enum State { NEW = 0; PAID = 1; }
  int32 i32 = 1; int64 i64 = 2; uint32 u32 = 3; uint64 u64 = 4; sint32 s32 = 5; sfixed64 sf64 = 6;
  fixed32 f32 = 7; float single = 8; double wide = 9; bool flag = 10; string text = 11;
  bytes blob = 12; State state = 13; M to = 14; repeated M more = 15; repeated int32 counts = 16;
  map<int32, string> by_id = 17; map<bool, M> by_flag = 18; map<string, bytes> blobs = 19;
  oneof payment { int32 card = 20; M account = 21; google.protobuf.Value other = 22; }
  optional int32 unit_price = 23; Old old = 24; google.protobuf.Any any = 25;
  google.protobuf.Struct struct = 26; google.protobuf.Value value = 27;
  google.protobuf.ListValue list = 28; repeated google.protobuf.Value values = 29;
  repeated google.protobuf.NullValue nulls = 30; google.protobuf.Timestamp at = 31;
  google.protobuf.Duration took = 32; google.protobuf.FieldMask mask = 33;
  google.protobuf.Int64Value boxed = 34; google.protobuf.BytesValue boxed_blob = 35;
  int32 renamed = 36 [json_name = "re-named"];
  Edition edition = 37; map<string, google.protobuf.Value> labels = 38;
  map<uint64, State> states = 39; repeated google.protobuf.Any anys = 40;
  google.protobuf.FloatValue boxed_single = 41; google.protobuf.BoolValue boxed_flag = 42;
}"""
EDITION = """edition = "2024";
message Edition {
  enum Closed { option features.enum_type = CLOSED; A = 1; B = -1; }
  int32 explicit = 1; string implicit = 2 [features.field_presence = IMPLICIT];
  Edition delimited = 3 [features.message_encoding = DELIMITED]; repeated Closed closed = 4;
  sint64 needed = 5 [features.field_presence = LEGACY_REQUIRED]; extensions 100 to 199;
}
extend Edition { Edition.Closed added = 100; }"""


@pytest.fixture(scope="module")
def conversions() -> LocalProtobufFormat:
    files = compile_schema(
        NEW, [Dependency("old.proto", OLD), Dependency("edition.proto", EDITION)]
    )
    return LocalProtobufFormat(FileDescriptorSet(file=files).SerializeToString(), "M")


@pytest.fixture(scope="module")
def codec(conversions) -> Codec:
    return Codec(None, "PROTOBUF", conversions)


def encode(codec: Codec, members: str) -> bytes:
    return codec.encode(Document(f"{{{members}}}")).data


# Each row has the members of a JSON object, and the same message in Protobuf's text format.
STORED = [
    ('"i32": -2147483648, "u32": "4294967295"', "i32: -2147483648 u32: 4294967295"),
    ('"i64": 9007199254740993.0', "i64: 9007199254740993"),
    ('"i64": "9.007199254740993e15", "s32": -1e2', "i64: 9007199254740993 s32: -100"),
    ('"u64": 18446744073709551615', "u64: 18446744073709551615"),
    ('"single": 0.1, "wide": "0.1"', "single: 0.1 wide: 0.1"),
    ('"single": 3.4028235e38, "wide": 5e-324', "single: 3.4028234663852886e38 wide: 5e-324"),
    ('"single": 1e-46, "wide": 1e-999', ""),
    ('"single": 16777217.0, "wide": -0', "single: 16777216 wide: -0.0"),
    (
        '"single": 123456790, "wide": 1234567890123456800',
        "single: 123456792 wide: 1234567890123456768",
    ),
    ('"single": "-Infinity", "wide": "NaN"', "single: -inf wide: nan"),
    ('"flag": true, "text": "\\ud83d\\ude00\\u0000"', 'flag: true text: "😀\\0"'),
    (
        '"blob": "aGk/+w==", "boxedBlob": "aGk_-w"',
        'blob: "hi?\\373" boxed_blob { value: "hi?\\373" }',
    ),
    ('"state": "PAID", "to": {"state": 7}', "state: PAID to { state: 7 }"),
    ('"i32": null, "to": null, "more": null, "by_id": null, "boxed": null, "values": null', ""),
    ('"to": {}, "more": [{}], "counts": [1, "2"]', "to {} more {} counts: [1, 2]"),
    ('"by_id": {"-1": "a"}', 'by_id { key: -1 value: "a" }'),
    ('"byFlag": {"false": {}}', "by_flag { key: false value {} }"),
    ('"card": null, "account": {}', "account {}"),
    ('"unitPrice": 0, "re-named": 1, "boxed": 0', "unit_price: 0 renamed: 1 boxed {}"),
    ('"value": null, "nulls": [null]', "value { null_value: 0 } nulls: 0"),
    (
        '"values": ["1", 1, "NaN"]',
        'values [{string_value: "1"}, {number_value: 1}, {string_value: "NaN"}]',
    ),
    ('"struct": {}, "list": [], "value": {}', "struct {} list {} value { struct_value {} }"),
    (
        '"struct": {"a": {"@undecoded": ""}}',
        'struct { fields { key: "a" value { struct_value { '
        'fields { key: "@undecoded" value { string_value: "" } } } } } }',
    ),
    ('"at": "1970-01-01T01:00:00.000000001+01:00"', "at { nanos: 1 }"),
    ('"at": "0001-01-01T00:00:00.5Z"', "at { seconds: -62135596800 nanos: 500000000 }"),
    ('"at": {"@undecoded": "CICAgICAIA=="}', "at { seconds: 1099511627776 }"),
    (
        '"took": "-0.5s", "mask": "a.unitPrice,b"',
        'took { nanos: -500000000 } mask { paths: ["a.unit_price", "b"] }',
    ),
    ('"any": {}', "any {}"),
    ('"any": {"i32": 1, "@type": "t/M"}', 'any { type_url: "t/M" value: "\\10\\1" }'),
    (
        '"any": {"@type": "t/google.protobuf.Duration", "value": "1s"}',
        'any { type_url: "t/google.protobuf.Duration" value: "\\10\\1" }',
    ),
    ('"any": {"@type": "t/X", "@undecoded": "/w=="}', 'any { type_url: "t/X" value: "\\377" }'),
    ('"old": {"id": 0, "closed": 1, "part": {"n": 2}}', "old { id: 0 closed: ONE Part { n: 2 } }"),
    (
        '"old": {"id": 0, "[extra]": 3, "[extras]": [{"id": 1}]}',
        "old { id: 0 [extra]: 3 [extras] { id: 1 } }",
    ),
]


@pytest.mark.parametrize(("members", "expected"), STORED)
def test_json_is_stored_unchanged_and_what_is_printed_goes_back_in(
    conversions, codec, members, expected
):
    data = text_format.Parse(expected, conversions._class()).SerializeToString()
    assert encode(codec, members) == data
    assert codec.encode(codec.decode(data)).data == data


# Each row has a field, the start of the message after the field's name, and the values for it.
REFUSED = [
    ("i32", ": expected an integer", '2147483648 1.5 "1_0" "\\u0661" "\\t1" "" true [] NaN'),
    ("i64", ": expected an integer", f"9223372036854775808 1.0000000000000000001 {'9' * 5000}"),
    ("sf64", ": expected an integer", "1e999999999 1e-999999999 1e9999999999999999999999"),
    ("u32", ": expected an integer from 0 to 4294967295", "-1 4294967296"),
    ("f32", ": expected an integer from 0 to 4294967295", "-1"),
    ("u64", ": expected an integer", "-1 18446744073709551616"),
    ("single", ": expected a number", 'true "inf" "nan" "1_0" "" NaN Infinity {}'),
    ("single", ": 1e39 is out of the range of float", '1e39 "1e39"'),
    ("single", ": a float cannot hold the integer", '16777217 "16777217"'),
    ("wide", ": 1e999 is out of the range of double", '1e999 "1e999"'),
    ("wide", ": a double cannot hold the integer", "9007199254740993"),
    ("flag", ": expected true or false", '1 "true"'),
    ("text", ": expected a string", "1 true [] {}"),
    ("text", ": expected text without half", '"\\ud800"'),
    (
        "blob",
        ": expected bytes in base64",
        '"ab#$cd" "hello" "hi" "a+_w" "aGk==" "aGk=aGk=" "é" 1234',
    ),
    ("boxed_blob", ": expected bytes in base64", '"ab#$cd" {"value":""}'),
    (
        "state",
        ": expected one of NEW or PAID",
        '"paid" "\\ud800" "NEW\\u0000" true 1.5 2147483648 []',
    ),
    ("to", ": expected an object", '"" [] "Paris" 0 false'),
    ("to", ': M has no field named "', '{"city":null} {"\\ud800":1} {"[\\ud800]":1} {"[extra]":1}'),
    ("to", ".i32: the key appears twice", '{"i32":1,"i32":1}'),
    (
        "to",
        ".unitPrice: the field is also given as unit_price",
        '{"unit_price":1,"unitPrice":null}',
    ),
    ("to", ".card: other is also given, but the oneof payment", '{"other":null,"card":0}'),
    ("to", ": @undecoded holds no M", '{"@undecoded":"/w=="}'),
    ("more", ": expected an array", '"" {}'),
    ("more", "[1]: expected an object", '[{},""] [{},[]] [{},null]'),
    ("counts", "[0]: expected an integer", "[null] [[1]]"),
    ("nulls", "[0]: expected one of NULL_VALUE", "[1]"),
    ("by_id", ": expected an object", "[]"),
    ("by_id", '["x"]: invalid key: expected an integer', '{"x":""}'),
    ("by_id", '["1.0"]: the key appears twice', '{"1":"a","1.0":"b"}'),
    ("by_id", '["1"]: expected a string, not null', '{"1":null}'),
    ("by_flag", '["True"]: invalid key', '{"True":{}}'),
    ("by_flag", '["true"]: expected an object', '{"true":null} {"true":""}'),
    ("blobs", '["a"]: expected bytes in base64', '{"a":"!"}'),
    ("boxed", ": expected an integer", '{"value":1} 0.5'),
    ("struct", ": expected an object", "[]"),
    ("struct", '["a"][0]: a double cannot hold the integer', '{"a":[9007199254740993]}'),
    ("value", ": expected a finite number", "NaN -Infinity"),
    ("list", ": expected an array", "{}"),
    ("at", ": expected a time", '0 "2026-01-02T03:04:05" "2026-02-30T03:04:05Z" "2026-1-2T3:4:5Z"'),
    ("at", ": expected a time", '"2026-01-02T03:04:05.1e3Z" "2026-01-02T03:04:05+00:99"'),
    ("at", ": expected a time", '"0001-01-01T00:00:00+01:00" "2026-01-02T03:04:05.0000000001Z"'),
    ("took", ": expected seconds", '1 "1" "1m" "1_0s" "1.5e-1s" "0.0000000001s" "315576000001s"'),
    ("mask", ": expected ", '"unit_price" ["a"] 1'),
    ("any", ": expected an object", '"" []'),
    ("any", ': an Any needs "@type"', '{"i32":1}'),
    ("any", ".@type: ", '{"@type":1} {"@type":"t/X"} {"@type":""}'),
    ("any", ".to: expected an object", '{"@type":"t/M","to":""}'),
    ("any", ".id: the field is required", '{"@type":"t/Old"}'),
    ("any", ": an Any that holds", '{"@type":"t/google.protobuf.Duration","value":"1s","x":1}'),
    ("old", ".id: the field is required", '{} {"id":null}'),
    ("old", ".closed: expected one of ONE", '{"id":1,"closed":2}'),
    ("old", ': Old has no field named "[foreign]"', '{"id":1,"[foreign]":2}'),
]


@pytest.mark.parametrize(("field", "reason", "values"), REFUSED, ids=lambda text: text[:30])
def test_json_that_does_not_fit_is_refused_with_its_path(codec, field, reason, values):
    for value in values.split():
        with pytest.raises(ValueError, match=r"^M\.") as raised:
            encode(codec, f'"{field}": {value}')
        assert str(raised.value).startswith(f"M.{field}{reason}"), value
        str(raised.value).encode()  # The message can be printed.


@pytest.mark.parametrize("text", ["null", '""', "[]", '[{"i32": 1}]', "1"])
def test_the_whole_value_must_be_an_object(codec, text):
    with pytest.raises(ValueError, match=r"^M: expected an object, not "):
        codec.encode(Document(text))


@pytest.mark.parametrize("depth", [60, 2000])
def test_nesting_that_readers_would_refuse_is_refused(codec, depth):
    with pytest.raises(ValueError, match="nested too deeply"):
        encode(codec, f'"list": {"[" * depth}{"]" * depth}')


def test_a_struct_whose_key_looks_like_undecoded_bytes_goes_back_in(conversions, codec):
    message = conversions._class()
    message.struct["@undecoded"] = ""
    assert codec.encode(codec.decode(data := message.SerializeToString())).data == data


def test_every_printed_float_goes_back_in(conversions, codec):
    draw = random.Random(1)
    for _ in range(300):
        single, wide = struct.unpack("<fd", draw.randbytes(12))
        message = conversions._class(single=single, wide=wide)
        printed = codec.decode(message.SerializeToString())
        assert codec.decode(codec.encode(printed).data).text == printed.text
        standard = json.dumps(json_format.MessageToDict(message))
        assert codec.decode(codec.encode(Document(standard)).data).text == printed.text


def random_scalar(draw: random.Random, field):
    if field.enum_type:
        return draw.choice(field.enum_type.values).number
    data = draw.randbytes(draw.choice([0, 1, 2, 8])).ljust(8, b"\0")
    match field.cpp_type:
        case field.CPPTYPE_STRING:
            data = data.rstrip(b"\0")
            return data if field.type == field.TYPE_BYTES else data.decode(errors="replace")
        case field.CPPTYPE_BOOL:
            return draw.random() < 0.5
    (value,) = struct.unpack_from("<" + "iqIQdf"[field.cpp_type - 1], data)
    return 0.5 if value != value else value  # JSON cannot tell one NaN from another.


def fill_randomly(draw: random.Random, message, depth: int) -> None:
    """Fill a message with content that Protobuf's JSON mapping can represent."""
    message.SetInParent()
    kind = message.DESCRIPTOR
    match kind.name:
        case "Timestamp":
            message.FromNanoseconds(draw.randrange(-62 * 10**18, 253 * 10**18))
        case "Duration":
            message.FromNanoseconds(draw.randint(-(limit := 10 ** draw.randrange(21)), limit))
        case "FieldMask":
            message.paths.extend(draw.sample(["a", "unit_price", "to.f1"], draw.randrange(3)))
        case "Any":
            names = ["M", "Old", "Edition"] if depth > 0 else ["Other"]
            known = ["Any", "Value", "Struct", "Timestamp", "FieldMask", "Int64Value"]
            name = draw.choice(names + [f"google.protobuf.{each}" for each in known])
            inner = GetMessageClass(kind.file.pool.FindMessageTypeByName(name))()
            fill_randomly(draw, inner, depth - 1)
            message.Pack(inner)
        case "Value":
            set_randomly(draw, message, draw.choice(list(kind.fields)), depth)
        case _:
            for field in (*kind.fields, *kind.file.pool.FindAllExtensions(kind)):
                if field.is_required or (depth > 0 and draw.random() < 0.4):
                    set_randomly(draw, message, field, depth)


def set_randomly(draw: random.Random, message, field, depth: int) -> None:
    if field.name == "nulls":  # The library cannot read what it prints for this field.
        return
    target = message.Extensions[field] if field.is_extension else getattr(message, field.name)
    entry = field.message_type
    for _ in range(draw.randrange(3) if field.is_repeated else 1):
        if entry and entry.GetOptions().map_entry:
            key, inner = random_scalar(draw, entry.fields[0]), entry.fields[1]
            if inner.message_type:
                target[key].Clear()
                fill_randomly(draw, target[key], depth - 1)
            else:
                target[key] = random_scalar(draw, inner)
        elif entry:
            fill_randomly(draw, target.add() if field.is_repeated else target, depth - 1)
        elif field.is_repeated:
            target.append(random_scalar(draw, field))
        elif field.is_extension:
            message.Extensions[field] = random_scalar(draw, field)
        else:
            setattr(message, field.name, random_scalar(draw, field))


@pytest.mark.filterwarnings("ignore:invalid character:FutureWarning")  # The library's base64.
def test_random_messages_are_read_as_the_library_reads_them(conversions, codec):
    kind, draw = conversions._class, random.Random(1)
    pool = kind.DESCRIPTOR.file.pool
    options = (
        "preserving_proto_field_name",
        "use_integers_for_enums",
        "always_print_fields_with_no_presence",
    )
    for _ in range(100):
        fill_randomly(draw, message := kind(), 2)
        chosen = {each: draw.random() < 0.5 for each in options}
        text = json_format.MessageToJson(message, descriptor_pool=pool, **chosen)
        ours = kind.FromString(codec.encode(Document(text)).data)
        theirs = json_format.Parse(text, kind(), descriptor_pool=pool)
        again = kind.FromString(codec.encode(codec.decode(message.SerializeToString())).data)
        # The text format sorts maps, also within an Any.
        shown = partial(text_format.MessageToString, descriptor_pool=pool)
        assert shown(ours) == shown(theirs) == shown(again) == shown(message), text
