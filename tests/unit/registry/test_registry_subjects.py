"""Tests registration, lookup, references and deletion, and the shape of the responses."""

import json
from hashlib import md5
from uuid import UUID

import pytest
from harness.schemas.registry_requests import record

from minikafka.registry.core.errors import Code

A, B, C = record("R", "a"), record("R", "a", "b"), record("R", "a", "b", "c")
MONEY = record("Money", "cents")


def using(name: str, subject: str, version: int = 1, kind: str = "Money") -> dict:
    references = [{"name": kind, "subject": subject, "version": version}]
    return record(name, price=kind) | {"references": references}


def test_one_content_has_one_id_and_makes_one_version(registry):
    spaced = {"schema": json.dumps(json.loads(A["schema"]), indent=2, sort_keys=True)}
    assert [registry.register("s", each) for each in (A, B, spaced)] == [1, 2, 1]
    written = len(registry.log)
    assert registry.register("s", A) == 1
    assert len(registry.log) == written
    assert registry.register("t", spaced) == 1
    assert registry.get("/subjects/s/versions") == [1, 2]
    assert registry.get("/schemas/ids/1/subjects") == ["s", "t"]
    assert registry.get("/schemas/ids/2/versions") == [{"subject": "s", "version": 2}]
    assert registry.get("/schemas/ids/1?fetchMaxId=true") == {**A, "maxId": 2}
    assert registry.get("/schemas/ids/2/schema").text == B["schema"]
    assert registry.get("/subjects/s/versions/-1/schema").text == B["schema"]


def test_only_clients_that_accept_new_fields_get_them(registry):
    assert registry.post("/subjects/s/versions", A) == {"id": 1}
    old = {"subject": "s", "version": 1, "id": 1, **A}
    assert registry.get("/subjects/s/versions/latest") == registry.post("/subjects/s", A) == old
    assert registry.get("/schemas") == [old]
    registry.accepts_new_fields = True
    guid = str(UUID(bytes=md5(A["schema"].encode()).digest()))
    assert registry.post("/subjects/:.eu:s/versions", A) == {"id": 1, "version": 1, "guid": guid}
    assert registry.get("/subjects/s/versions/1") == old | {"guid": guid, "deleted": False}
    assert registry.get(f"/schemas/guids/{guid.upper()}") == {"guid": guid, **A}
    ids = [{"context": ".", "id": 1}, {"context": ".eu", "id": 1}]
    assert registry.get(f"/schemas/guids/{guid}/ids") == ids


def test_one_text_in_two_formats_has_two_ids_and_two_guids(registry):
    registry.accepts_new_fields = True
    text = {"schema": '{"type":"string","logicalType":"uuid"}'}
    avro = registry.post("/subjects/a/versions", text)
    other = registry.post("/subjects/j/versions", text | {"schemaType": "JSON"})
    assert avro["id"] != other["id"]
    assert registry.get(f"/schemas/guids/{avro['guid']}") == {"guid": avro["guid"], **text}


def test_fields_that_clients_fill_with_nothing_are_ignored(registry):
    spare = {"references": [], "metadata": None, "ruleSet": {}, "id": 0, "version": -1, "x": [1]}
    assert [registry.register("s", each) for each in (A, A | spare)] == [1, 1]


@pytest.mark.parametrize(
    ("method", "path", "body", "code"),
    [
        ("GET", "/subjects/other/versions", None, Code.SUBJECT_NOT_FOUND),
        ("POST", "/subjects/other", A, Code.SUBJECT_NOT_FOUND),
        ("POST", "/subjects/s", B, Code.SCHEMA_NOT_FOUND),
        ("GET", "/subjects/s/versions/2", None, Code.VERSION_NOT_FOUND),
        ("GET", "/subjects/s/versions/0", None, Code.INVALID_VERSION),
        ("GET", "/subjects/s/versions/2147483648", None, Code.INVALID_VERSION),
        ("GET", "/subjects/s/versions/%D9%A1", None, Code.INVALID_VERSION),
        ("GET", "/schemas/ids/2", None, Code.SCHEMA_NOT_FOUND),
        ("GET", "/schemas/guids/nothing", None, Code.SCHEMA_NOT_FOUND),
        ("GET", "/schemas/ids/abc", None, Code.NO_SUCH_ROUTE),
        ("GET", "/associations/resources/-/orders", None, Code.NO_SUCH_ROUTE),
        ("GET", "/subjects/%ff/versions", None, Code.NO_SUCH_ROUTE),
        ("PUT", "/subjects/s", A, Code.METHOD_NOT_ALLOWED),
        ("GET", "/subjects?limit=many", None, Code.BAD_REQUEST),
        ("POST", "/subjects/a%0Ab/versions", A, Code.INVALID_SUBJECT),
        ("POST", "/subjects//versions", A, Code.INVALID_SUBJECT),
        ("POST", "/subjects/:*:s/versions", A, Code.INVALID_SUBJECT),
        ("POST", "/subjects/:.a%20b:s/versions", A, Code.INVALID_SUBJECT),
        ("POST", "/subjects/s/versions", b"{", Code.BAD_REQUEST),
        ("POST", "/subjects/s/versions", b"[]", Code.BAD_REQUEST),
        pytest.param("POST", "/subjects/s/versions", b"[" * 100_000, Code.BAD_REQUEST, id="deep"),
        ("POST", "/subjects/s/versions", b'{"schema": "\\ud800"}', Code.BAD_REQUEST),
        ("POST", "/subjects/s/versions", {}, Code.INVALID_SCHEMA),
        ("POST", "/subjects/s/versions", {"schema": {"type": "int"}}, Code.INVALID_SCHEMA),
        ("POST", "/subjects/s/versions", A | {"schemaType": "XML"}, Code.INVALID_SCHEMA),
        ("POST", "/subjects/s/versions", B | {"references": [{}]}, Code.INVALID_SCHEMA),
        ("POST", "/subjects/s/versions", B | {"version": 5}, Code.INVALID_SCHEMA),
        ("POST", "/subjects/s/versions", B | {"id": 2}, Code.NOT_PERMITTED),
        ("POST", "/subjects/s/versions", A | {"id": 2}, Code.ID_DOES_NOT_MATCH),
        ("POST", "/subjects/s/versions", {"schema": " " * 10**6 + "1"}, Code.SCHEMA_TOO_LARGE),
        ("POST", "/subjects/s/versions", record("R", b="int"), Code.INCOMPATIBLE_SCHEMA),
        ("POST", "/compatibility/subjects/s/versions/2", A, Code.VERSION_NOT_FOUND),
        ("POST", "/compatibility/subjects/new/versions", {"schema": "{"}, Code.INVALID_SCHEMA),
    ],
)
def test_refused_request_has_its_code_and_writes_nothing(registry, method, path, body, code):
    registry.register("s", A)
    written = len(registry.log)
    assert registry.ask(method, path, body) == code
    assert len(registry.log) == written


@pytest.mark.parametrize(
    ("encoded", "subject"),
    [("a%2Fb.proto", "a/b.proto"), ("a%252F", "a%2F"), ("%7Bx%7D+y", "{x}+y"), ("%C3%A9", "é")],
)
def test_subject_is_decoded_exactly_once(registry, encoded, subject):
    registry.register(encoded, A)
    assert registry.restarted().get("/subjects/") == [subject]


def test_lists_are_filtered_and_paged(registry):
    for subject in ("a", "ab", "b", "c"):
        registry.register(subject, A)
    registry.register("b", B)
    registry.delete("/subjects/c")
    assert registry.get("/subjects?offset=1&limit=1") == ["ab"]
    assert registry.get("/subjects?subjectPrefix=a&limit=-1") == ["a", "ab"]
    assert registry.get("/subjects?deleted=TRUE&offset=2") == ["b", "c"]
    assert registry.get("/subjects?deletedOnly=true") == ["c"]
    assert [each["id"] for each in registry.get("/schemas?latestOnly=true")] == [1, 1, 2]
    assert registry.get("/schemas/ids/1/subjects?deleted=true&offset=2") == ["b", "c"]


def test_verdict_has_messages_only_when_they_are_requested(registry):
    registry.register("s", A)
    path, breaking = "/compatibility/subjects/s/versions/latest", record("R", tip="int")
    assert registry.post(path, breaking) == {"is_compatible": False}
    (message,) = registry.post(f"{path}?verbose=True", breaking)["messages"]
    assert "tip" in message
    assert registry.post(f"{path}?verbose=true", B) == {"is_compatible": True, "messages": []}


def test_deleted_versions_do_not_constrain_new_ones(registry):
    registry.register("s", A)
    registry.delete("/subjects/s")
    assert registry.register("s", {"schema": '"string"'}) == 2


def test_version_is_deleted_softly_and_then_permanently(registry):
    for each in (A, B):
        registry.register("s", each)
    assert registry.delete("/subjects/s/versions/1?permanent=true") == Code.VERSION_NOT_SOFT_DELETED
    assert registry.delete("/subjects/s/versions/1") == 1
    assert registry.delete("/subjects/s/versions/1") == Code.VERSION_SOFT_DELETED
    assert registry.get("/subjects/s/versions/1") == Code.VERSION_NOT_FOUND
    assert registry.get("/subjects/s/versions?deletedOnly=true") == [1]
    assert registry.post("/subjects/s", A) == Code.SCHEMA_NOT_FOUND
    assert registry.post("/subjects/s?deleted=true", A)["version"] == 1
    assert registry.get("/schemas/ids/1") == A
    assert registry.delete("/subjects/s/versions/1?permanent=true") == 1
    assert registry.get("/schemas/ids/1") == Code.SCHEMA_NOT_FOUND
    assert registry.delete("/subjects/s/versions/latest") == 2
    assert registry.get("/subjects") == []


def test_subject_is_deleted_softly_and_then_permanently(registry):
    for each in (A, B):
        registry.register("s", each)
    registry.put("/config/s", compatibility="NONE")
    assert registry.delete("/subjects/s?permanent=true") == Code.SUBJECT_NOT_SOFT_DELETED
    assert registry.delete("/subjects/s") == [1, 2]
    assert registry.delete("/subjects/s") == Code.SUBJECT_SOFT_DELETED
    assert registry.get("/config/s") == Code.LEVEL_NOT_CONFIGURED
    assert registry.delete("/subjects/s?permanent=true") == [1, 2]
    assert registry.delete("/subjects/s") == Code.SUBJECT_NOT_FOUND
    assert registry.register("s", A) == 3
    assert registry.restarted().get("/subjects/s/versions") == [1]


@pytest.mark.parametrize("path", ["/subjects/s", "/subjects/s/versions/1"])
def test_soft_deleted_schema_returns_as_a_new_version_with_its_id(registry, path):
    registry.register("s", A)
    registry.delete(path)
    assert registry.register("s", A) == 1
    assert registry.post("/subjects/s", A)["version"] == 2
    assert registry.restarted().get("/subjects/s/versions") == [2]


def test_what_is_referenced_cannot_be_deleted(registry):
    registry.register("money", MONEY)
    assert registry.register("order", using("Order", "money")) == 2
    assert registry.get("/subjects/money/versions/1/referencedby") == [2]
    for path in ("/subjects/money", "/subjects/money/versions/1"):
        assert registry.delete(path) == Code.REFERENCE_EXISTS
    registry.delete("/subjects/order")
    assert registry.get("/subjects/money/versions/1/referencedby") == []
    assert registry.delete("/subjects/money") == [1]
    assert registry.register("bill", using("Bill", "money")) == Code.INVALID_SCHEMA
    # Records with the id of the order can still be read, and that needs the reference.
    assert registry.delete("/subjects/money?permanent=true") == Code.REFERENCE_EXISTS
    registry.delete("/subjects/order?permanent=true")
    assert registry.delete("/subjects/money?permanent=true") == [1]


def test_references_are_transitive_and_pinned_and_part_of_the_identity(registry):
    registry.register("money", MONEY)
    first = registry.register("order", using("Order", "money", -1))
    registry.register("money", record("Money", "cents", "currency"))
    assert registry.get(f"/schemas/ids/{first}") == using("Order", "money", 1)
    assert registry.register("order", using("Order", "money", -1)) == 4
    assert registry.register("bill", using("Bill", "order", 2, "Order")) == 5
    assert "currency" in registry.get("/schemas/ids/5?format=resolved")["schema"]
    assert registry.register("bill", using("Bill", "money", 3)) == Code.INVALID_SCHEMA
    assert '"money" and version 3' in registry.message


def test_incompatible_change_in_a_reference_is_refused(registry):
    registry.register("money", MONEY)
    registry.register("changed", record("Money", cents="string"))
    registry.register("order", using("Order", "money"))
    assert registry.register("order", using("Order", "changed")) == Code.INCOMPATIBLE_SCHEMA


def test_contexts_have_ids_of_their_own(registry):
    assert [registry.register(":.eu:s", each) for each in (B, C)] == [1, 2]
    assert registry.register(":.:s", A) == 1
    assert registry.get("/contexts") == [".", ".eu"]
    assert registry.get("/subjects") == [":.eu:s", "s"]
    assert registry.get("/subjects?subjectPrefix=:.:") == ["s"]
    assert registry.get("/contexts/eu/subjects") == [":.eu:s"]
    assert registry.get("/contexts/.eu/subjects/s/versions") == [1, 2]
    assert registry.get("/schemas/ids/1") == A
    assert registry.get("/schemas/ids/1?subject=:.eu:") == B
    assert registry.get("/contexts/.eu/schemas/ids/1") == B
    assert registry.get("/schemas/ids/2") == Code.SCHEMA_NOT_FOUND
    assert registry.get("/schemas/ids/2?subject=s") == C
    assert len(registry.get("/schemas?subjectPrefix=:*:")) == 3
    assert registry.delete("/contexts/.eu") == Code.CONTEXT_NOT_EMPTY
    registry.delete("/subjects/:.eu:s")
    registry.delete("/subjects/:.eu:s?permanent=true")
    assert registry.delete("/contexts/.eu") is None
    assert registry.get("/contexts") == ["."]
    assert registry.restarted().register(":.eu:s", A) == 3


def test_reference_is_resolved_in_the_context_of_its_schema(registry):
    registry.register("money", MONEY)
    assert registry.register(":.eu:order", using("Order", "money")) == Code.INVALID_SCHEMA
    assert registry.register(":.eu:order", using("Order", ":.:money")) == 1
    assert registry.delete("/subjects/money") == Code.REFERENCE_EXISTS
