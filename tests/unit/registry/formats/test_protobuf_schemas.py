"""Protobuf schemas: the printed form, descriptors, imports, compatibility rules and protoc."""

import sys
from base64 import b64decode, b64encode
from pathlib import Path
from random import Random

import pytest
from google.protobuf import descriptor_pb2, struct_pb2, type_pb2
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from harness.schemas.generated_schemas import protobuf_messages

from minikafka.registry.formats.parsing import parse_schema
from minikafka.registry.formats.protobuf.protoc_process import ProtocProcess
from minikafka.registry.formats.schema import Dependency, InvalidSchemaError, ParsedSchema
from minikafka_client.schema_registry.message_indexes import outline
from minikafka_client.schema_registry.schemas import ResolvedSchema, Schema

PROTO3 = """syntax = "proto3";
package shop.v1;

import "confluent/meta.proto";
import public "confluent/type/decimal.proto";
import "google/type/date.proto";

option java_package = "é\\n";

message Order {
  option deprecated = true;

  reserved 10 to max;
  reserved "old";

  message Line {}
  map<string, Line> lines = 1;
  optional int32 n = 2 [json_name = "N", (confluent.field_meta) = { doc: "d" tags: "PII" }];
  shop.v1.Line outer = 3;

  oneof when {
    google.type.Date date = 4;
    State state = 5;
  }

  enum State {
    NEW = 0;
    LOST = -1;
  }
}
message Line {}

service Orders {
  rpc Order (shop.v1.Order) returns (stream Line);
}
"""
PROTO2 = """syntax = "proto2";

import "google/protobuf/descriptor.proto";

extend google.protobuf.FieldOptions {
  repeated float unit = 50000;
}

message M {
  required string unit = 1 [default = "\\"é", (.unit) = 0.1, (.unit) = -inf];
  optional bytes b = 2 [default = "\\377"];
  optional double d = 3 [default = 1e+30];
  repeated group Item = 4 {
    optional .string s = 1;
  }

  extensions 100 to 199;
}
message string {}
"""
EDITION = """edition = "2024";

option features = { field_presence: IMPLICIT };

local message M {
  reserved old;

  int32 a = 1 [features = { field_presence: LEGACY_REQUIRED }];
}
"""


VISIBILITY = """edition = "2024"; package shop;
import option "google/protobuf/cpp_features.proto";
local enum Kind { UNKNOWN = 0; }
export message Total { string message = 1; }
local message Money { Total local = 1; map<string, int32> export = 2; export message Unit {} }
message Paid { export enum State { NEW = 0; } local message Line {} message Note {} }
"""
GROUPS = """syntax = "proto2"; import "confluent/meta.proto";
message M {
  oneof choice { group A = 1 { message Hidden {} } int32 group = 2 [(confluent.field_meta) = {}]; }
  message AfterOneof {}
  extend M { optional group B = 100 [deprecated = true] {} }
  enum group_ { Z = 0; }
  message AfterExtend {}
  extensions 100 to 199;
}
extend M { optional group C = 101 {} }
message Last {}
"""


def proto(text: str, *dependencies: Dependency, syntax: int = 3, **options: bool) -> ParsedSchema:
    return parse_schema("PROTOBUF", f'syntax = "proto{syntax}"; {text}', dependencies, **options)


def descriptor(schema: ParsedSchema) -> FileDescriptorProto:
    return FileDescriptorProto.FromString(b64decode(schema.formatted("serialized")))


def encoded(**file: object) -> str:
    return b64encode(FileDescriptorProto(**file).SerializeToString()).decode()


@pytest.mark.parametrize("text", [PROTO3, PROTO2, EDITION], ids=["proto3", "proto2", "edition"])
def test_text_and_descriptor_have_one_printed_form(text: str) -> None:
    schema = parse_schema("PROTOBUF", "// A comment.\n" + " ".join(text.split()))
    assert schema.text == text
    assert parse_schema("PROTOBUF", schema.formatted("serialized")).text == text


OUTLINED = {
    "proto3": PROTO3,
    "proto2": PROTO2,
    "edition": EDITION,
    "visibility": VISIBILITY,
    "groups": GROUPS,
} | {
    name: b64encode(file.serialized_pb).decode()
    for name, file in {
        "descriptor": descriptor_pb2.DESCRIPTOR,
        "struct": struct_pb2.DESCRIPTOR,
        "generated": protobuf_messages(Random(0))[0].DESCRIPTOR.file,
    }.items()
}


@pytest.mark.parametrize("normalize", [False, True])
@pytest.mark.parametrize("name", OUTLINED)
def test_the_sdk_numbers_a_printed_schema_like_its_descriptor(name: str, normalize: bool) -> None:
    schema = parse_schema("PROTOBUF", OUTLINED[name], normalize=normalize)
    printed, compiled = (
        outline(ResolvedSchema(Schema(text, "PROTOBUF"), {}), counts_maps=True)
        for text in (schema.text, schema.formatted("serialized"))
    )
    # The text does not declare the types of maps and groups, which no record can have.
    implicit = {"Item", "A", "B", "C"} if name in ("proto2", "groups") else set()
    declared = {
        indexes: each
        for indexes, each in compiled.names.items()
        if not each.endswith("Entry") and implicit.isdisjoint(each.split("."))
    }
    assert declared
    assert printed == (compiled.package, declared)


@pytest.mark.parametrize("module", [struct_pb2, type_pb2, descriptor_pb2])
def test_descriptor_of_generated_code_is_accepted(module: object) -> None:
    source = module.DESCRIPTOR.serialized_pb
    schema = parse_schema("PROTOBUF", b64encode(source).decode())
    names = [message.name for message in FileDescriptorProto.FromString(source).message_type]
    assert [message.name for message in descriptor(schema).message_type] == names


@pytest.mark.parametrize("normalize", [False, True])
def test_nested_messages_keep_their_index_among_map_entries(normalize: bool) -> None:
    body = "message Z {} map<int32, Z> m = 1; message A {}"
    nested = descriptor(proto(f"message M {{ {body} }}", normalize=normalize)).message_type[0]
    assert [message.name for message in nested.nested_type] == ["Z", "MEntry", "A"]


def test_map_in_the_spelling_of_the_java_serializer_is_the_same_schema() -> None:
    entry = "message TagsEntry { option map_entry = true; string key = 1; int32 value = 2; }"
    java = proto(f"package p; message M {{ repeated .p.M.TagsEntry tags = 1; {entry} }}")
    assert java.text == proto("package p; message M { map<string, int32> tags = 1; }").text


def test_normalization_sorts_fields_imports_and_all_enum_values_but_the_default() -> None:
    imports = ['import "google/type/date.proto";', 'import "google/type/money.proto";']
    template = "{} {} enum E {{ Z = 0; {} {} }} message M {{ {} {} }}"
    parts = [imports, ["N = -1;", "P = 1;"], ["int32 b = 1;", "int32 a = 2;"]]
    ordered = template.format(*(each for part in parts for each in part))
    backwards = template.format(*(each for part in parts for each in part[::-1]))
    assert proto(backwards).text != proto(ordered).text
    assert proto(backwards, normalize=True).text == proto(ordered).text


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ('syntax = "proto3"; message M { Missing m = 1; }', '1:32: "Missing" is not defined'),
        ('syntax = "proto3"; message M { int32 a = 1; int32 b = 1; }', "already been used"),
        ('{"type": "string"}', "Expected top-level statement"),
        ("garbage", "neither Protobuf text nor"),
        (encoded(message_type=[{"name": "a b"}]), "Invalid symbol name: a b"),
        (encoded(dependency=["absent.proto"]), "absent.proto"),
        (encoded(message_type=[{"name": "M", "field": [{"name": "f", "oneof_index": 9}]}]), "."),
        ("message M {" * 50 + "}" * 50, "recursion limit"),
        ("option (x) = " + "{a" * 100_000, "128 levels"),
    ],
    ids=range(9),
)
def test_invalid_schema_is_refused_silently_with_the_reason(
    text: str, reason: str, capfd: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(InvalidSchemaError, match=reason):
        parse_schema("PROTOBUF", text)
    assert capfd.readouterr() == ("", "")


def test_import_reads_no_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    secret = tmp_path / "secret.proto"
    secret.write_text('syntax = "proto3";')
    monkeypatch.chdir(tmp_path)
    for name in (secret, secret.name, f"../../{secret}", "0.source", "google/type/date_pb2.py"):
        for text in (f'import "{name}";', encoded(dependency=[str(name)])):
            with pytest.raises(InvalidSchemaError, match="not found"):
                parse_schema("PROTOBUF", text)


@pytest.mark.parametrize("name", ["../a.proto", "/a.proto", "a/./b", "a=/etc", "a:b", "", "a\0"])
def test_reference_name_must_be_a_plain_relative_path(name: str) -> None:
    with pytest.raises(InvalidSchemaError, match="relative path"):
        proto("message M {}", Dependency(name, 'syntax = "proto3";'))


def test_references_may_be_text_or_descriptors_and_replace_built_in_files() -> None:
    date = Dependency("google/type/date.proto", proto("message Own {}").formatted("serialized"))
    middle = Dependency("a/b.proto", 'import public "google/type/date.proto";')
    schema = proto('import "a/b.proto"; message M { oneof o { Own own = 1; } }', date, middle)
    assert (
        parse_schema("PROTOBUF", schema.formatted("serialized"), [date, middle]).text == schema.text
    )


def test_change_inside_a_reference_is_found() -> None:
    old, new = (
        proto(
            'import "m.proto"; message Order { Money price = 1; }',
            Dependency("m.proto", f'syntax = "proto3"; message Money {{ {kind} cents = 1; }}'),
        )
        for kind in ("int64", "string")
    )
    assert new.incompatibilities(old) == [
        "FIELD_SCALAR_KIND_CHANGED: The field 'cents' = 1 is string for the reader, "
        "but int64 for the writer (in Money)."
    ]


A, B = "bool a = 1;", "bool b = 2;"


@pytest.mark.parametrize(
    ("reader", "writer", "kind"),
    [
        (A, B, None),
        ("uint64 renamed = 1;", A, None),
        ("enum E { Z = 0; } E a = 1;", A, None),
        ("sfixed64 a = 1;", "fixed64 a = 1;", None),
        ("double a = 1;", "float a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("M a = 1;", "bytes a = 1;", "FIELD_KIND_CHANGED"),
        ("message N {} N a = 1;", "M a = 1;", "FIELD_NAMED_TYPE_CHANGED"),
        ("repeated M a = 1;", "optional M a = 1;", None),
        (f"repeated {A}", f"optional {A}", "FIELD_NUMERIC_LABEL_CHANGED"),
        (f"repeated {A}", A, None),
        ("map<string, bytes> renamed = 1;", "map<string, string> a = 1;", None),
        ("map<bool, M> a = 1;", "map<string, M> a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("", "map<string, M> a = 1; enum E { Z = 0; }", None),
        ("", "message N {}", "MESSAGE_REMOVED"),
        ("message N {} message O {}", "message O {} message N {}", None),
        (f"oneof o {{ {A} {B} }}", A, None),
        (f"oneof o {{ {A} {B} }}", f"oneof renamed {{ {A} {B} }}", None),
        (f"oneof o {{ {A} {B} }}", A + B, "MULTIPLE_FIELDS_MOVED_TO_ONEOF"),
        (f"oneof o {{ {A} {B} }}", f"oneof o {{ {A} }} {B}", "FIELD_MOVED_TO_EXISTING_ONEOF"),
        (f"oneof o {{ {A} }}", f"oneof o {{ {A} {B} }}", "ONEOF_FIELD_REMOVED"),
        (A + B, f"oneof o {{ {A} {B} }}", None),
        (f"required {A}", f"optional {A}", "REQUIRED_FIELD_ADDED"),
        (f"optional {A}", f"required {A}", None),
        ("", f"required {A}", "REQUIRED_FIELD_REMOVED"),
    ],
)
def test_compatibility_rule(reader: str, writer: str, kind: str | None) -> None:
    syntax = 2 if "required" in reader + writer else 3
    new, old = (proto(f"message M {{ {body} }}", syntax=syntax) for body in (reader, writer))
    assert [each.partition(":")[0] for each in new.incompatibilities(old)] == [kind] * bool(kind)


def test_package_must_not_change() -> None:
    assert "PACKAGE_CHANGED" in proto("package a;").incompatibilities(proto("package b;"))[0]


def test_features_of_editions_count_as_their_older_spellings() -> None:
    edition = parse_schema("PROTOBUF", EDITION)
    assert edition.incompatibilities(proto("message M { required int32 a = 1; }", syntax=2)) == []
    assert "REQUIRED_FIELD_ADDED" in edition.incompatibilities(proto("message M {}"))[0]


@pytest.mark.skipif(sys.platform == "win32", reason="The plugin is a shell script.")
def test_protoc_is_started_again_after_a_crash(tmp_path: Path) -> None:
    (tmp_path / "a.proto").write_text('syntax = "proto3";')
    plugin = tmp_path / "crash"
    plugin.write_text("#!/bin/sh\nkill -9 $PPID\n")
    plugin.chmod(0o700)
    process = ProtocProcess()
    try:
        crashing = [f"--plugin=protoc-gen-crash={plugin}", "--crash_out=.", "a.proto"]
        assert process.run(tmp_path, crashing) is None
        assert process.run(tmp_path, ["--descriptor_set_out=output", "a.proto"]) == 0
    finally:
        process.close()
