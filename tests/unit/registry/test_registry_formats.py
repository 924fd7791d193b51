"""The registry's routes with each schema format: references, other forms and stored mistakes."""

import json
from base64 import b64decode, b64encode

import pytest
from google.protobuf import descriptor_pb2, timestamp_pb2
from harness.schemas.registry_requests import record

from minikafka.registry.core.errors import Code


def proto(text: str, *imports: str) -> dict:
    """Return a request with a Protobuf file. Each import refers to the subject with its name."""
    head = "".join(f'import "{name}"; ' for name in imports)
    references = [{"name": name, "subject": name, "version": 1} for name in imports]
    schema = f'syntax = "proto3"; {head}{text}'
    return {"schemaType": "PROTOBUF", "schema": schema, "references": references}


def json_schema(**keywords: object) -> dict:
    return {"schemaType": "JSON", "schema": json.dumps(keywords)}


def store(registry, subject: str, schema_id: int, body: dict) -> None:
    """Append the first version of a subject as another registry would."""
    head = {"subject": subject, "version": 1}
    key, value = {"keytype": "SCHEMA", **head, "magic": 1}, {**head, "id": schema_id, **body}
    registry.append(json.dumps(key).encode(), json.dumps(value).encode())


def test_every_route_serializes_a_file_with_references(registry):
    order = proto("message Order { Money price = 1; }", "money.proto")
    registry.register("money.proto", proto("message Money {}"))
    assert registry.register("s", order) == 2
    guid = registry.state.version("s", 1).guid
    paths = ("/schemas/ids/2", f"/schemas/guids/{guid}", "/subjects/s/versions/latest")
    answers = [registry.get(f"{path}?format=serialized") for path in paths]
    answers.append(registry.post("/subjects/s?format=serialized", order))
    (serialized,) = {each["schema"] for each in answers}
    file = descriptor_pb2.FileDescriptorProto.FromString(b64decode(serialized))
    assert (file.dependency, file.message_type[0].field[0].type_name) == (["money.proto"], ".Money")
    assert registry.register("s", order | {"schema": serialized}) == 2


@pytest.mark.parametrize("module", [timestamp_pb2, descriptor_pb2])
def test_built_in_file_may_be_registered_as_a_reference(registry, module):
    """Serializers do this if `skip.known.types` is off."""
    name, serialized = module.DESCRIPTOR.name, b64encode(module.DESCRIPTOR.serialized_pb).decode()
    subject = name.replace("/", "%2F")
    assert registry.register(subject, {"schemaType": "PROTOBUF", "schema": serialized}) == 1
    assert registry.register("s", proto("message M {}", name)) == 2


def test_change_behind_a_json_reference_is_found(registry):
    def order(version: int) -> dict:
        reference = {"name": "price.json", "subject": "price", "version": version}
        return json_schema(properties={"p": {"$ref": "price.json"}}) | {"references": [reference]}

    registry.put("/config/price", compatibility="NONE")
    for kind in ("integer", "number", "string"):
        registry.register("price", json_schema(type=kind))
    assert [registry.register("s", order(n)) for n in (1, 2, 3)] == [4, 5, Code.INCOMPATIBLE_SCHEMA]


@pytest.mark.parametrize(
    ("stored", "corrected"),
    [
        (record("R", "a-b"), record("R", "a_b")),
        (json_schema(type="string", required=True), json_schema(type="string")),
    ],
)
def test_stored_mistake_does_not_block_its_correction(registry, stored, corrected):
    store(registry, "s", 7, stored)
    assert registry.register("other", stored) == Code.INVALID_SCHEMA
    assert registry.register("s", stored) == 7
    assert registry.register("s", corrected) == 8


def test_wrong_avro_default_is_refused_only_with_normalize(registry):
    wrong = {"schema": record("R", "a")["schema"].replace('"default":0', '"default":null')}
    assert registry.register("s", wrong, "?normalize=true") == Code.INVALID_SCHEMA
    assert registry.register("s", wrong) == 1
    assert registry.register("s", wrong, "?normalize=true") == 1
    assert registry.register("s", record("R", "a"), "?normalize=true") == 2


CONNECT = """import "confluent/type/decimal.proto";
message Value {
  option (confluent.message_meta) = { doc: "A row" };
  confluent.type.Decimal price = 1 [(confluent.field_meta) = {
    params: [{ value: "2", key: "scale" }, { value: "9", key: "precision" }]
  }];
} // The end"""


@pytest.mark.parametrize("is_foreign", [False, True])
def test_connects_options_need_no_import(registry, is_foreign):
    if is_foreign:
        store(registry, "row", 1, proto(CONNECT))
    assert registry.register("row", proto(CONNECT)) == 1
    assert "precision" in registry.get("/schemas/ids/1")["schema"]
    assert (
        registry.post("/subjects/row", registry.get("/schemas/ids/1?format=serialized"))["id"] == 1
    )
    assert registry.register("user", proto("message M { Value v = 1; }", "row")) == 2
    assert registry.register("row", proto("message Value { bool price = 1; }")) == 409


def test_carriage_returns_end_comments(registry):
    ids = [registry.register("s", proto(f"// Note{end}message M {{}}")) for end in "\r\n"]
    assert ids == [1, 1]


@pytest.mark.parametrize(
    "body",
    [
        {"schema": '{"type":"int","y":2,"x":1}'},
        proto("message M { int32 b = 2; int32 a = 1; }"),
        json_schema(type="string", title="T"),
    ],
)
def test_normalized_schema_is_found_by_its_original_text(registry, body):
    registry.register("s", body, "?normalize=true")
    assert registry.post("/subjects/s", body)["id"] == 1
    assert registry.register("s", body) == 2
    assert registry.post("/subjects/s", body)["id"] == 2


def test_lenient_policy_is_inherited_and_can_be_overridden(registry):
    grown = json_schema(properties={"a": {"type": "string"}})
    registry.put("/config", compatibilityPolicy="lenient")
    registry.put("/config/strict", compatibilityPolicy="STRICT")
    registry = registry.restarted()
    for subject, result in (("strict", Code.INCOMPATIBLE_SCHEMA), ("other", 2)):
        registry.register(subject, json_schema())
        assert registry.register(subject, grown) == result


def test_lookup_is_independent_of_the_validation_of_new_schemas(registry):
    store(registry, "s", 1, {"schemaType": "JSON", "schema": '{"$ref":"gone","title":"T"}'})
    assert registry.post("/subjects/s", json_schema(title="T", **{"$ref": "gone"}))["id"] == 1
    wrong_default = {"schema": record("R", "a")["schema"].replace(":0", ":null")}
    assert registry.post("/subjects/s", wrong_default) == Code.SCHEMA_NOT_FOUND
