"""Tests the test kit's schema registry: resets, snapshots, the fixture and pytest's options."""

import asyncio
import socket

import pytest
from harness.brokers.broker import free_port
from harness.schemas.registry_requests import HttpRegistry, record
from testing.projects import Project

from minikafka.registry.core.errors import Code
from minikafka.testing import Cluster, ClusterError
from minikafka_client.schema_registry import SchemaRegistry
from minikafka_client.schema_registry.avro import AvroSerializer
from minikafka_client.serializers import SerializationContext

A, B, C = record("A"), record("B"), record("C")

PROJECT_TESTS = """
import json, os, urllib.request, pytest

AT_IMPORT = os.environ["REGISTRY_URL"]

def register(url, subject):
    body = json.dumps({"schema": '"string"'}).encode()
    headers = {"Content-Type": "application/json"}
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    opener.open(urllib.request.Request(f"{url}/subjects/{subject}/versions", body, headers))
    return json.load(opener.open(f"{url}/subjects"))

@pytest.fixture(scope="module")
def prepared(kafka_session):
    register(kafka_session.start_registry(), "kept")

@pytest.mark.parametrize("subject", ["one", "two"])
def test_each_test_starts_from_the_wider_fixtures(prepared, kafka, kafka_registry, subject):
    assert kafka_registry == kafka.registry_url == AT_IMPORT == os.environ["OTHER"]
    assert AT_IMPORT.endswith(os.environ["EXPECTED_PORT"])
    assert register(kafka_registry, subject) == ["kept", subject]

@pytest.mark.kafka(config={"num.partitions": 2})
def test_another_cluster_has_another_registry(kafka_registry):
    assert os.environ["REGISTRY_URL"] == kafka_registry != AT_IMPORT
    assert register(kafka_registry, "own") == ["own"]
"""


def test_reset_empties_the_subjects_but_keeps_the_ids(one):
    registry = HttpRegistry(one.start_registry())
    first = registry.register("s", A)
    registry.put("/config", compatibility="NONE")
    assert one.clients() == one.reset() == []
    assert registry.get(f"/schemas/ids/{first}") == A
    assert (
        registry.get("/subjects?deleted=true")
        == registry.get(f"/schemas/ids/{first}/subjects")
        == []
    )
    assert registry.get("/subjects/s/versions/1?deleted=true") == Code.SUBJECT_NOT_FOUND
    assert (registry.get("/subjects"), one.topics()) == ([], {})
    assert registry.get("/config") == {"compatibilityLevel": "BACKWARD"}
    assert registry.register("s", B) != first
    assert registry.register("again", A) == first
    registry.delete("/subjects/again")
    registry.delete("/subjects/again?permanent=true")
    assert registry.get(f"/schemas/ids/{first}") == Code.SCHEMA_NOT_FOUND


def test_old_id_keeps_its_references_when_their_subject_is_reused(one):
    registry = HttpRegistry(one.start_registry())
    order = record("Order", part="Part") | {
        "references": [{"name": "Part", "subject": "part", "version": 1}]
    }
    parts = {}
    for part in (record("Part", "a"), record("Part", "b"), record("Part", "a")):
        registry.register("part", part)
        parts[registry.register("order", order)] = part
        one.reset()
        for schema_id, expected in parts.items():
            (reference,) = registry.get(f"/schemas/ids/{schema_id}")["references"]
            found = registry.get("/subjects/{subject}/versions/{version}".format(**reference))
            assert found["schema"] == expected["schema"]
    assert len(parts) == 2
    # A serializer that writes to a new topic does not register its dependencies again.
    assert registry.register("new", order) == min(parts)
    one.reset()
    registry.register("part", A)
    registry.delete("/subjects/part")
    registry.delete("/subjects/part?permanent=true")
    assert registry.get("/subjects/part/versions/1") == Code.SUBJECT_NOT_FOUND
    assert registry.register("new", order) == Code.INVALID_SCHEMA
    assert '"b"' in registry.get(f"/schemas/ids/{max(parts)}?format=resolved")["schema"]


def test_one_serializer_serves_several_tests_with_their_own_event_loops(one):
    url, context = one.start_registry(), SerializationContext("t", "value")
    serializer = AvroSerializer(SchemaRegistry(url), '"long"')

    async def write_and_resolve():
        data = (await serializer.bind(context))(1)
        async with SchemaRegistry(url) as fresh:
            return await fresh.get_schema(int.from_bytes(data[1:5]))

    for _ in range(2):
        assert asyncio.run(write_and_resolve()).text == '"long"'
        one.reset()


def test_snapshots_are_restored_in_any_order(one):
    registry = HttpRegistry(one.start_registry())
    ids = {"a": registry.register("a", A)}
    early = one.snapshot()
    ids["b"] = registry.register("b", B)
    late = one.snapshot()
    one.reset()
    ids["c"] = registry.register("c", C)
    other = one.snapshot()
    for snapshot, subjects in [(early, "a"), (late, "ab"), (other, "c"), (late, "ab")]:
        one.restore(snapshot)
        assert [registry.get(f"/schemas/ids/{each}") for each in ids.values()] == [A, B, C]
        assert registry.get("/subjects") == list(subjects)
        assert registry.register("d", record("D")) not in ids.values()


def test_faults_for_clients_and_time_do_not_affect_the_registry(one):
    registry = HttpRegistry(one.start_registry())
    registry.register("a", A)
    one.advance("30d")
    with one.faults.error("Produce", "INVALID_RECORD") as fault:
        registry.register("b", B)
        assert (registry.get("/subjects"), fault.hits) == (["a", "b"], 0)
    one.faults.restart(1)
    registry.register("c", C)
    assert registry.get("/subjects") == ["a", "b", "c"]


def test_registry_lives_as_long_as_its_cluster_also_with_security(launcher):
    with Cluster(registry=True, security="plain", launcher=launcher) as cluster:
        registry = HttpRegistry(cluster.registry_url)
        assert registry.register("s", A) == 1
    with pytest.raises(ClusterError, match="closed"):
        cluster.start_registry()
    with pytest.raises(ConnectionError):
        registry.get("/subjects")


def test_port_that_is_in_use_fails_the_start(launcher):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        cluster = Cluster(registry_port=taken.getsockname()[1], launcher=launcher)
        with pytest.raises(ClusterError, match="the registry cannot listen"):
            cluster.start()


@pytest.mark.slow
def test_options_put_the_url_into_the_environment_before_imports(tmp_path):
    project, port = Project(tmp_path), str(free_port())
    project.environment["EXPECTED_PORT"] = port
    project.write("pytest.ini", "[pytest]\nminikafka_env = OTHER={registry}\n")
    words = ("--minikafka-registry-env", "REGISTRY_URL", "--minikafka-registry-port", port)
    output = project.run(*project.pytest(*words, project.write("test_own.py", PROJECT_TESTS)))
    assert "3 passed" in output
    assert project.leftovers() == []
