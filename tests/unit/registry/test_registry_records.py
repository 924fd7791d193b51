"""Tests the format of the registry's topic, other registries' records, and compaction."""

import json
from random import Random

import pytest
from harness.schemas.registry_requests import OfflineRegistry, record

from minikafka.registry.core.errors import Code
from minikafka.registry.store.encoding import decode

A, B = record("R", "a"), record("R", "a", "b")


def schema_key(subject: str, version: int) -> bytes:
    return b'{"keytype":"SCHEMA","subject":"%b","version":%d,"magic":1}' % (
        subject.encode(),
        version,
    )


def put_foreign(registry, subject: str, version: int, schema_id: int, **fields) -> None:
    value = {"deleted": False, "id": schema_id, "subject": subject, "version": version, **fields}
    registry.append(schema_key(subject, version), json.dumps(value).encode())


def test_records_have_confluents_format(registry):
    registry.register("é", {"schema": '"int"'})
    registry.put("/config/é", compatibility="FULL")
    registry.delete("/subjects/é")
    registry.delete("/subjects/é?permanent=true")
    registry.put("/config", compatibility="NONE")
    registry.put("/mode/i", mode="IMPORT")
    lines = [b"%b %b" % (key, value or b"null") for key, value in registry.log]
    assert [each.decode() for each in lines if b"NOOP" not in each] == [
        '{"keytype":"SCHEMA","subject":"é","version":1,"magic":1} '
        '{"subject":"é","version":1,"id":1,"schema":"\\"int\\"","deleted":false}',
        '{"keytype":"CONFIG","subject":"é","magic":0} {"subject":"é","compatibilityLevel":"FULL"}',
        '{"keytype":"DELETE_SUBJECT","subject":"é","magic":0} {"subject":"é","version":1}',
        '{"keytype":"CONFIG","subject":"é","magic":0} null',
        '{"keytype":"SCHEMA","subject":"é","version":1,"magic":1} null',
        '{"keytype":"CONFIG","subject":null,"magic":0} {"compatibilityLevel":"NONE"}',
        '{"keytype":"CLEAR_SUBJECT","subject":"i","magic":0} {"subject":"i"}',
        '{"keytype":"MODE","subject":"i","magic":0} {"subject":"i","mode":"IMPORT"}',
    ]
    assert lines[-1] == b'{"keytype":"NOOP","magic":0} {"highestIds":{".":1}}'


def test_schema_that_another_registry_printed_differently_is_found(registry):
    theirs = json.dumps(json.loads(A["schema"]), sort_keys=True)
    put_foreign(registry, "s", 3, 17, schema=theirs)
    assert registry.get("/schemas/ids/17") == {"schema": theirs}
    assert registry.post("/subjects/s", A)["version"] == 3
    assert registry.register("s", A) == registry.register("t", {"schema": theirs}) == 17
    registry.delete("/subjects/s/versions/3")
    assert registry.register("s", A) == 17
    assert registry.register("s", B) == 18


def test_schema_that_cannot_be_parsed_is_still_served(registry):
    put_foreign(registry, "s", 1, 1, schema="<x/>", schemaType="XML")
    assert registry.post("/subjects/s", {"schema": "<x/>", "schemaType": "XML"})["id"] == 1
    assert registry.register("s", A) == Code.INCOMPATIBLE_SCHEMA
    registry.put("/config/s", compatibility="NONE")
    assert registry.register("s", A) == 2


def test_guid_and_unknown_fields_of_another_registry_are_kept(registry):
    put_foreign(registry, "s", 1, 1, **A, md5="AAAAAAAAAAAAAAAAAAAAAQ==", later=[1])
    registry.delete("/subjects/s/versions/1")
    assert json.loads(registry.log[1][1])["later"] == [1]
    assert registry.restarted().get("/schemas/guids/00000000-0000-0000-0000-000000000001") == A


def test_circular_references_in_the_topic_do_not_hang(registry):
    for number, (own, other) in enumerate(["AB", "BA"], 1):
        references = [{"name": other, "subject": other, "version": 1}]
        put_foreign(registry, own, 1, number, **record(own, x=other), references=references)
    assert registry.register("A", record("A", y="int")) == Code.INCOMPATIBLE_SCHEMA


@pytest.mark.parametrize("value", [None, b""])
def test_deletion_may_be_the_first_record_of_its_key(registry, value):
    registry.append(schema_key("s", 1), value)
    registry.append(b'{"keytype":"DELETE_SUBJECT","subject":"s","magic":0}', b'{"version":4}')
    registry.append(b'{"keytype":"CONFIG","subject":"s","magic":0}', value)
    put_foreign(registry, "s", 2, 5, **A, deleted=True)
    put_foreign(registry, "s", 3, 6, **B)
    assert registry.get("/subjects/s/versions") == [3]
    assert registry.get("/schemas/ids/5") == A


@pytest.mark.parametrize(
    "key", [None, b'{"keytype":"NOOP","magic":0}', b'{"keytype":"CONTEXT","context":".a"}']
)
def test_unknown_records_are_passed_over(key):
    assert decode(key, None) is decode(key, b'{"tenant":"default"}') is None


@pytest.mark.parametrize(
    ("key", "value"),
    [
        (b"\xff", None),
        (b"[]", None),
        (b'{"keytype":"SCHEMA","subject":"s"}', None),
        (b'{"keytype":"SCHEMA","subject":"\\ud800","version":1}', None),
        (schema_key("s", 1), b"{"),
        (schema_key("s", 1), b'{"id":"1","schema":"x"}'),
        (schema_key("s", 1), b'{"id":1,"schema":"x","references":[1]}'),
        (b'{"keytype":"CONFIG"}', b'{"compatibilityLevel":1}'),
    ],
)
def test_malformed_record_is_reported(key, value):
    with pytest.raises(ValueError):
        decode(key, value)


@pytest.mark.parametrize("seed", range(10))
def test_compaction_changes_no_answer_and_frees_no_id(seed):
    random, registry, given = Random(seed), OfflineRegistry(), {}
    schemas = [record("R", f"f{number}") for number in range(6)]
    for _ in range(120):
        context = random.choice(["", ":.eu:"])
        subject, permanent = context + random.choice("st"), random.choice(["", "?permanent=true"])
        match random.randrange(8):
            case 0 | 1:
                registry.delete(f"/subjects/{subject}{permanent}")
            case 2 | 3:
                registry.delete(f"/subjects/{subject}/versions/{random.randint(1, 3)}{permanent}")
            case 4:
                registry.put(f"/mode/{random.choice([subject, context])}", mode="IMPORT")
                registry.put(f"/config/{subject}", compatibility=random.choice(["FULL", "NONE"]))
                for scope in (subject, context):
                    registry.delete(f"/mode/{scope}")
            case _:
                schema = random.choice(schemas)
                assert (
                    given.setdefault((context, registry.register(subject, schema)), schema)
                    == schema
                )
        after = registry.restarted(random.randint(0, len(registry.log)))
        for name in ("subjects", "configs", "modes", "highest_ids"):
            assert getattr(after.state, name) == getattr(registry.state, name)
        registry = after
