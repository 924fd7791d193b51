"""Tests configs, modes, imports, metadata and rule sets."""

import json

import pytest
from harness.schemas.registry_requests import record

from minikafka.registry.core.errors import Code

A, B = record("R", "a"), record("R", "a", "b")
STRING = {"schema": '"string"'}
RULE = {"name": "positive", "kind": "CONDITION", "mode": "WRITE", "type": "CEL", "expr": "a > 0"}


def owned_by(owner: object) -> dict:
    return {"metadata": {"properties": {"owner": owner}}}


@pytest.mark.parametrize(
    ("level", "accepted"),
    [
        ("NONE", "needs_b drops_a"),
        ("BACKWARD", "needs_b drops_a"),
        ("BACKWARD_TRANSITIVE", "drops_a"),
        ("FORWARD", "needs_b drops_a"),
        ("FORWARD_TRANSITIVE", "needs_b"),
        ("FULL", "needs_b drops_a"),
        ("FULL_TRANSITIVE", ""),
    ],
)
def test_transitive_levels_check_all_versions(registry, level, accepted):
    registry.register("s", record("R", a="int"))
    registry.register("s", B)
    registry.put("/config/s", compatibility=level.lower())
    changes = {"needs_b": record("R", a="int", b="int"), "drops_a": record("R", "b")}
    path = "/compatibility/subjects/s/versions"
    found = [name for name, each in changes.items() if registry.post(path, each)["is_compatible"]]
    assert found == accepted.split()


def test_subject_overrides_context_and_context_overrides_global(registry):
    assert registry.put("/config", compatibility="FULL") == {"compatibility": "FULL"}
    registry.put("/config/:.eu:", compatibility="NONE")
    registry.put("/config/:.eu:strict", compatibility="FORWARD")
    levels = [
        registry.get(f"/config/{each}?defaultToGlobal=true")["compatibilityLevel"]
        for each in ("s", ":.eu:s", ":.eu:strict")
    ]
    assert levels == ["FULL", "NONE", "FORWARD"]
    assert registry.get("/config/:.eu:s") == Code.LEVEL_NOT_CONFIGURED
    assert registry.delete("/contexts/eu/config") == {"compatibilityLevel": "NONE"}
    assert registry.delete("/config") == {"compatibilityLevel": "FULL"}
    assert registry.get("/contexts/eu/config") == {"compatibilityLevel": "BACKWARD"}
    assert registry.delete("/config/s") == Code.SUBJECT_NOT_FOUND


@pytest.mark.parametrize("body", [{}, {"compatibility": "UP"}, {"compatibility": 1}])
def test_invalid_level_is_refused(registry, body):
    assert registry.put("/config", **body) == Code.INVALID_LEVEL


def test_normalization_can_be_configured_without_changing_the_level(registry):
    texts = ['{"type":"int","x":1,"y":2}', '{"type":"int","y":2,"x":1}']
    assert [registry.register("plain", {"schema": each}) for each in texts] == [1, 2]
    assert registry.register("flag", {"schema": texts[1]}, "?normalize=true") == 1
    registry.put("/config/s", compatibility="FULL")
    registry.put("/config/s", normalize=True)
    assert registry.get("/config/s") == {"compatibilityLevel": "FULL", "normalize": True}
    assert [registry.register("s", {"schema": each}) for each in texts] == [1, 1]


def test_alias_stands_for_another_subject(registry):
    registry.register("s", A)
    registry.put("/config/other", alias="s")
    assert registry.get("/subjects/other/versions/1")["subject"] == "s"
    registry.put("/config/other", alias="")
    assert registry.get("/subjects/other/versions/1") == Code.SUBJECT_NOT_FOUND


def test_read_only_mode_refuses_changes_but_serves_serializers(registry):
    registry.register("s", A)
    assert registry.get("/mode/s") == Code.MODE_NOT_CONFIGURED
    assert registry.put("/mode", mode="readonly") == {"mode": "READONLY"}
    assert registry.get("/mode/s?defaultToGlobal=true") == {"mode": "READONLY"}
    assert registry.register("s", A) == 1
    refused = [
        registry.register("s", B),
        registry.delete("/subjects/s"),
        registry.delete("/subjects/s/versions/1"),
        registry.put("/config/s", compatibility="NONE"),
    ]
    assert refused == [Code.NOT_PERMITTED] * 4
    registry.put("/mode/s", mode="READWRITE")
    assert registry.register("s", B) == 2
    registry.put("/mode", mode="READONLY_OVERRIDE")
    assert registry.delete("/subjects/s") == Code.NOT_PERMITTED
    assert registry.delete("/mode/s") == {"mode": "READWRITE"}
    assert registry.put("/mode", mode="FORWARD") == Code.INVALID_MODE


def test_import_keeps_ids_and_versions_and_never_overwrites(registry):
    registry.put("/mode", mode="IMPORT")
    assert registry.register("s", A) == Code.NOT_PERMITTED
    assert registry.register("s", A | {"id": 42, "version": 5}) == 42
    assert registry.register("s", A | {"id": 42, "version": 5}) == 42
    assert registry.register("s", STRING | {"id": 7, "version": 2}) == 7
    assert registry.register("t", B | {"id": 42}) == Code.NOT_PERMITTED
    assert registry.register("s", B | {"id": 43, "version": 5}) == Code.NOT_PERMITTED
    registry.put("/mode", mode="READWRITE")
    assert registry.register("s", B) == 43
    assert registry.get("/subjects/s/versions") == [2, 5, 6]


def test_import_needs_an_empty_scope_or_force(registry):
    registry.register("s", A)
    assert registry.put("/mode", mode="IMPORT") == Code.NOT_PERMITTED
    assert registry.put("/mode/t", mode="IMPORT") == {"mode": "IMPORT"}
    assert registry.put("/mode/s?force=true", mode="IMPORT") == {"mode": "IMPORT"}
    registry.delete("/subjects/s")
    assert registry.put("/mode", mode="IMPORT") == {"mode": "IMPORT"}
    assert registry.restarted().get("/subjects?deleted=true") == []


def test_ids_do_not_overflow(registry):
    registry.put("/mode/s", mode="IMPORT")
    registry.register("s", A | {"id": 2**31 - 1})
    assert registry.register("t", B) == Code.NOT_PERMITTED


def test_flawed_schema_can_be_imported_and_found_but_not_registered(registry):
    flawed = {"schema": A["schema"].replace('"name":"a"', '"name": "a-b"')}
    assert registry.register("s", flawed) == Code.INVALID_SCHEMA
    registry.put("/mode/s", mode="IMPORT")
    assert registry.register("s", flawed | {"id": 9}) == 9
    registry.delete("/mode/s")
    assert registry.register("s", flawed) == 9
    assert registry.register("s", B) == 10


def test_metadata_and_rules_are_stored_and_part_of_the_identity(registry):
    contract = owned_by("ann") | {"ruleSet": {"domainRules": [RULE]}}
    assert [registry.register("s", A | each) for each in ({}, contract)] == [1, 2]
    assert registry.restarted().get("/schemas/ids/2") == A | contract
    assert [registry.post("/subjects/s", A | each)["id"] for each in ({}, contract)] == [1, 2]
    assert registry.register("s", owned_by(7)) == 3
    assert registry.get("/schemas/ids/3") == A | contract | owned_by("7")
    assert registry.get("/subjects/s/metadata?key=owner&value=ann")["version"] == 2
    assert registry.get("/subjects/s/metadata?key=owner&value=bob") == Code.SCHEMA_NOT_FOUND


def test_serializer_that_knows_only_the_schema_drops_no_rule(registry):
    rules = {"ruleSet": {"domainRules": [RULE]}}
    registry.register("s", A | rules)
    assert registry.register("s", A) == 1
    assert registry.get(f"/schemas/ids/{registry.register('s', B)}") == B | rules
    assert registry.get(f"/schemas/ids/{registry.register('s', B | {'ruleSet': {}})}") == B


def test_config_adds_defaults_and_overrides(registry):
    registry.put(
        "/config",
        defaultMetadata={"properties": {"owner": "nobody", "team": "shop"}},
        overrideMetadata={"properties": {"tier": "1"}},
        overrideRuleSet={"domainRules": [RULE]},
    )
    sent = A | {"metadata": {"properties": {"owner": "ann", "tier": "3"}}}
    sent["ruleSet"] = {"domainRules": [RULE | {"expr": "true", "doc": None}]}
    assert [registry.register("s", sent) for _ in range(2)] == [1, 1]
    stored = registry.get("/schemas/ids/1")
    assert stored["metadata"] == {"properties": {"owner": "ann", "team": "shop", "tier": "1"}}
    assert stored["ruleSet"] == {"domainRules": [RULE]}


def test_compatibility_is_checked_within_a_group(registry):
    registry.put("/config/s", compatibilityGroup="owner")
    registry.register("s", A | owned_by("ann"))
    assert registry.register("s", STRING | owned_by("ann")) == Code.INCOMPATIBLE_SCHEMA
    assert registry.register("s", STRING | owned_by("bob")) == 2


@pytest.mark.parametrize(
    ("contract", "code"),
    [
        ({"metadata": []}, Code.INVALID_SCHEMA),
        ({"metadata": {"tags": {"a": "pii"}}}, Code.INVALID_SCHEMA),
        ({"metadata": {"sensitive": [1, "a"]}}, Code.INVALID_SCHEMA),
        (owned_by({}), Code.INVALID_SCHEMA),
        (owned_by("x" * 300_000), Code.SCHEMA_TOO_LARGE),
        ({"ruleSet": {"domainRules": [RULE, RULE]}}, Code.INVALID_RULE_SET),
        ({"ruleSet": {"domainRules": ["rule"]}}, Code.INVALID_RULE_SET),
        ({"ruleSet": {"x": [[[[[[[[[[1]]]]]]]]]]}}, Code.INVALID_RULE_SET),
    ],
)
def test_malformed_contract_is_refused(registry, contract, code):
    assert registry.register("s", A | contract) == code


@pytest.mark.parametrize(
    "field",
    [
        {"compatibilityPolicy": "LOGICAL"},
        {"validateFields": True},
        {"validateRules": True},
        {"aliasForDeks": "other"},
        {"normalise": True},
    ],
)
def test_unsupported_config_is_refused_by_name_but_loads_from_the_topic(registry, field):
    (name,) = field
    assert registry.put("/config", compatibility="NONE", **field) == Code.INVALID_LEVEL
    assert (name in registry.message, registry.log) == (True, [])
    assert registry.put("/config", compatibility="NONE", **{name: None})["compatibility"] == "NONE"
    registry.append(
        b'{"keytype":"CONFIG"}', json.dumps({"compatibilityLevel": "FULL", **field}).encode()
    )
    assert registry.get("/config") == {"compatibilityLevel": "FULL"}


@pytest.mark.parametrize(
    ("method", "path", "body", "name"),
    [
        ("PUT", "/config", {"alias": "s"}, "alias"),
        ("PUT", "/mode", {"mode": "IMPORT", "force": True}, "force"),
        ("POST", "/subjects/s/versions", A | {"schemaTagsToAdd": [{}]}, "schemaTagsToAdd"),
        ("GET", "/schemas?aliases=false&ruleType=CEL", None, "ruleType"),
        ("GET", "/schemas/ids/1?format=logical", None, "format"),
        ("GET", "/subjects/s/metadata?key=a", None, "value"),
    ],
)
def test_argument_without_effect_is_refused_by_name(registry, method, path, body, name):
    assert registry.ask(method, path, body).status in (400, 422)
    assert (name in registry.message, registry.log) == (True, [])


def test_validation_of_new_schemas_can_be_tightened_and_relaxed(registry):
    wrong_default, wrong_name = {"schema": A["schema"].replace(":0", ":null")}, record("a-b")
    registry.put("/config/on", validateNewSchemas=True)
    registry.put("/config/off", validateNewSchemas=False)
    assert [registry.register(s, wrong_name) for s in ("s", "off")] == [Code.INVALID_SCHEMA, 1]
    assert [registry.register(s, wrong_default) for s in ("on", "s")] == [Code.INVALID_SCHEMA, 2]


def test_forced_registration_and_negative_numbers_for_deleted_versions(registry):
    registry.register("s", A)
    assert [registry.register("s", STRING, query) for query in ("", "?force=true")] == [409, 2]
    registry.delete("/subjects/s/versions/1")
    assert registry.get("/subjects/s/versions?deletedAsNegative=true") == [-1, 2]


def test_references_can_be_qualified_with_their_context(registry):
    registry.register(":.eu:r", A)
    references = [{"name": "R", "subject": "r", "version": 1}]
    registry.register(":.eu:s", {"schema": '["R"]', "references": references})
    found = registry.get("/subjects/:.eu:s/versions/1?referenceFormat=qualified")
    assert found["references"][0]["subject"] == ":.eu:r"


def test_modes_are_deleted_recursively_in_one_context(registry):
    for scope in ("s", ":.eu:a", ":.eu:b", ":.__GLOBAL:"):
        registry.put(f"/mode/{scope}", mode="READONLY")
    registry.delete("/mode/:.eu:?recursive=true")
    assert list(registry.state.modes) == ["s", ":.__GLOBAL:"]
    assert registry.register(":.eu:a", A) == Code.NOT_PERMITTED


def test_parameters_that_mean_nothing_to_confluent_are_tolerated(registry):
    assert registry.register("s", A, "?normalize=1") == 1
    assert registry.get("/schemas/ids/1?format=json") == A


def test_null_removes_a_config_field(registry):
    registry.put("/config/s", compatibility="NONE", normalize=True, alias="t")
    registry.put("/config/s", normalize=None, compatibility="")
    assert registry.get("/config/s") == {"compatibilityLevel": "NONE", "alias": "t"}
    registry.put("/config/s", compatibility=None, alias=None)
    assert registry.restarted().get("/config/s") == Code.LEVEL_NOT_CONFIGURED


def test_version_property_follows_the_version_number(registry):
    def numbered(number):
        return {"metadata": {"properties": {"confluent:version": number}}}

    assert registry.register("s", A) == 1
    assert [registry.register("s", A | numbered(each)) for each in "102"] == [1, 2, 2]
    later = record("R", "a", "later")
    assert registry.register("s", later) == registry.register("s", later | {"metadata": {}}) == 3
    assert registry.get("/schemas/ids/3") == later | numbered("3")
