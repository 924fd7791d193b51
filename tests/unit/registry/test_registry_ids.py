"""Tests that a schema id keeps its meaning, across contexts, imports and copied records."""

import json
from random import Random

import pytest
from harness.schemas.registry_requests import OfflineRegistry, record

from minikafka.registry.core import ids
from minikafka.registry.core.errors import Code

A, B, C = (record("R", each) for each in "abc")


def copy(registry: OfflineRegistry, subject: str, schema_id: int, body: dict, version=1) -> None:
    """Append a record as another registry would have written it."""
    key = {"keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1}
    value = {"subject": subject, "version": version, "id": schema_id, **body}
    registry.append(*(json.dumps(each, separators=(",", ":")).encode() for each in (key, value)))


def order(target: str = "money") -> dict:
    references = [{"name": "R", "subject": target, "version": 1}]
    return record("Order", price="R") | {"references": references}


@pytest.mark.parametrize(
    ("prefix", "subject", "expected"),
    [
        ("", "both", "both"),
        ("", "eu", ":.eu:eu"),
        ("", "alias", ":.eu:eu"),
        ("", "us", ":.us:us"),
        ("", "unknown", "both"),
        ("", "", "both"),
        ("", ":.:eu", "both"),
        ("/contexts/.", "eu", "both"),
        ("", ":.us:eu", ":.us:us"),
        ("/contexts/.us", "eu", ":.us:us"),
    ],
)
def test_every_route_looks_an_id_up_in_the_context_of_its_subject(
    registry, prefix, subject, expected
):
    schemas = {"both": A, ":.eu:both": B, ":.eu:eu": B, ":.us:us": C}
    assert {registry.register(*each) for each in schemas.items()} == {1}
    registry.put("/config/:.eu:alias", alias="eu")

    def get(route: str):
        return registry.get(f"{prefix}/schemas/ids/1{route}?subject={subject}")

    assert get("") == schemas[expected]
    assert get("/schema").text == schemas[expected]["schema"]
    assert expected in get("/subjects")
    assert {"subject": expected, "version": 1} in get("/versions")


def test_explicit_default_context_is_final(registry):
    registry.register(":.eu:s", A)
    for path in ("/schemas/ids/1?subject=:.:s", "/contexts/./schemas/ids/1?subject=s"):
        assert registry.get(path) == Code.SCHEMA_NOT_FOUND


def test_references_name_the_context_that_the_client_cannot_know(registry):
    registry.accepts_new_fields = True
    for subject, body in {":.eu:money": A, ":.eu:s": order(), "money": B, "t": order()}.items():
        registry.register(subject, body)
    guid = registry.get("/subjects/t/versions/1")["guid"]
    for path in ("/schemas/ids/2", f"/schemas/guids/{guid}"):
        assert registry.get(f"{path}?subject=s") == {"guid": guid, **order(":.eu:money")}
        for other in (path, f"{path}?subject=t", f"/contexts/.eu{path}"):
            assert registry.get(other) == {"guid": guid, **order()}


def test_schema_from_a_lookup_by_id_is_recognized_when_it_is_sent_back(registry):
    registry.register(":.eu:money", A)
    registry.register(":.eu:s", order())
    found = registry.get("/schemas/ids/2?subject=s")
    assert registry.post("/subjects/:.eu:s", found)["id"] == 2
    assert registry.register(":.eu:s", found) == 2
    registry.put("/mode?force=true", mode="IMPORT")
    assert registry.register(":.eu:s", found | {"id": 2, "version": 1}) == 2
    assert registry.get("/subjects/:.eu:s/versions") == [1]
    # An import with another id keeps its spelling, on which its GUID depends.
    assert registry.register(":.eu:s", found | {"id": 9}) == 9
    assert registry.get("/contexts/.eu/schemas/ids/9") == order(":.eu:money")


def test_context_can_be_copied_with_its_deleted_versions(registry):
    outer = {"schema": '["Order"]', "references": [{"name": "Order", "subject": "s", "version": 1}]}
    schemas, target = {"money": A, "s": order(), "outer": outer}, OfflineRegistry()
    target.put("/mode", mode="IMPORT")
    numbers = [registry.register(f":.eu:{name}", body) for name, body in schemas.items()]
    copies = {
        name: registry.get(f"/subjects/:.eu:{name}/versions/1?deleted=true") for name in schemas
    }
    assert [target.register(f":.copy:{name}", body) for name, body in copies.items()] == numbers


def test_import_cannot_change_an_id_but_may_take_a_freed_one(registry):
    registry.register("s", A)
    registry.put("/mode?force=true", mode="IMPORT")
    for path in ("/subjects/s", "/subjects/s?permanent=true"):
        assert registry.register("s", A | {"id": 57, "version": 1}) == Code.NOT_PERMITTED
        assert "has the id 1" in registry.message
        assert registry.register("t", B | {"id": 1}) == Code.NOT_PERMITTED
        registry.delete(path)
    assert registry.register("t", B | {"id": 1}) == 1


@pytest.mark.parametrize(
    ("kind", "one", "other"),
    [
        ("AVRO", '{"type": "string"}', '"string"'),
        ("JSON", '{"type": "object", "title": "T"}', '{"title":"T","type":"object"}'),
        ("PROTOBUF", 'syntax="proto3"; message M{}', 'syntax = "proto3";\nmessage M {\n}\n'),
    ],
)
def test_two_spellings_of_one_schema_do_not_conflict(registry, kind, one, other):
    copy(registry, "s", 1, {"schemaType": kind, "schema": one})
    registry.put("/mode/t", mode="IMPORT")
    assert registry.register("t", {"schemaType": kind, "schema": other, "id": 1}) == 1
    assert registry.get("/schemas/ids/1")["schema"] != one


def test_id_with_two_schemas_is_decided_by_the_subject_until_it_is_repaired(registry):
    registry.register("s", A)
    copy(registry, "t", 1, B)
    registry.delete("/subjects/s/versions/1")
    for each in (registry, registry.restarted()):
        assert [each.get(f"/schemas/ids/1?subject={name}") for name in "st"] == [A, B]
        for path in ("", "?subject=u", "/schema"):
            assert each.get(f"/schemas/ids/1{path}") == Code.NOT_PERMITTED
            assert "version 1 of 's' and version 1 of 't'" in each.message
        assert each.get("/schemas/ids/1/subjects?deleted=true") == ["s", "t"]
    assert registry.register("u", B) == 2
    copy(registry, "t", 1, C, version=2)
    assert registry.get("/schemas/ids/1?subject=t") == Code.NOT_PERMITTED
    for path in ("/subjects/t", "/subjects/t?permanent=true"):
        registry.delete(path)
    assert registry.get("/schemas/ids/1") == A


def play_history(seed: int) -> None:
    """Check after each random step that every existing version has its first id and schema."""
    random, registry = Random(seed), OfflineRegistry()
    schemas = [record("R", f"f{number}") for number in range(5)]
    known: dict[tuple[str, int], tuple[int, str]] = {}
    for _ in range(150):
        subject = random.choice(["", ":.eu:"]) + random.choice("stu")
        schema, number = random.choice(schemas), random.randint(1, 3)
        permanent = random.choice(["", "?permanent=true"])
        match random.randrange(9):
            case 0 | 1:
                registry.register(subject, schema)
            case 2 | 3 | 4:
                registry.put(f"/mode/{subject}?force=true", mode="IMPORT")
                registry.register(subject, schema | {"id": random.randint(1, 8), "version": number})
                registry.delete(f"/mode/{subject}")
            case 5:
                registry.delete(f"/subjects/{subject}{permanent}")
            case 6 | 7:
                registry.delete(f"/subjects/{subject}/versions/{number}{permanent}")
            case 8:
                registry = registry.restarted(random.randint(0, len(registry.log)))
        listed = registry.get("/schemas?subjectPrefix=:*:&deleted=true")
        now = {(each["subject"], each["version"]): (each["id"], each["schema"]) for each in listed}
        assert all(now.get(key, value) == value for key, value in known.items())
        assert permanent or known.keys() <= now.keys()
        known = now
        in_default = {(name, each[0]) for (name, _), each in now.items()}
        for (name, _), (schema_id, text) in now.items():
            plain = name.removeprefix(":.eu:")
            asked = [":.:" if name == plain else ":.eu:", name]
            asked += [] if (plain, schema_id) in in_default else [plain]
            for each in asked:
                assert registry.get(f"/schemas/ids/{schema_id}?subject={each}") == {"schema": text}


@pytest.mark.parametrize("seed", range(5))
def test_no_id_of_an_existing_version_changes_its_meaning(seed):
    play_history(seed)


@pytest.mark.parametrize(
    ("name", "bug"),
    [("differ", lambda *_: False), ("_readings", lambda _, subject, **__: [subject])],
)
def test_history_catches_a_planted_bug(monkeypatch, name, bug):
    monkeypatch.setattr(ids, name, bug)
    with pytest.raises(AssertionError):
        play_history(0)
