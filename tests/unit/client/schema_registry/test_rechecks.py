"""A running serializer follows the deletion of its schema, and the encryption of its subject."""

import asyncio
import gc
import socket
import threading
from contextlib import closing
from urllib.parse import urlsplit

import pytest
from google.protobuf.wrappers_pb2 import StringValue
from harness.schemas.registry_stand_in import standing_in, standing_in_thread
from harness.waiting import eventually

from minikafka.runtime.threads import result_of
from minikafka.testing.client_loop import ClientLoop
from minikafka_client import ConfigError, SchemaRegistryError
from minikafka_client.schema_registry import Schema, SchemaRegistry, rechecks
from minikafka_client.schema_registry.avro import AvroSerializer
from minikafka_client.schema_registry.json_schema import JsonSchemaSerializer
from minikafka_client.schema_registry.protobuf import ProtobufSerializer
from minikafka_client.serializers import SerializationContext

CONTEXT = SerializationContext("t", "value")
RULE = {"name": "hide", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT"}
LOOKUP = "/schemas/ids/1?subject=t-value"
FORMATS = [
    (AvroSerializer, '"string"', "secret"),
    (JsonSchemaSerializer, {"type": "string"}, "secret"),
    (ProtobufSerializer, StringValue, StringValue(value="secret")),
]


@pytest.fixture(autouse=True)
def short_interval(monkeypatch):
    monkeypatch.setattr(rechecks, "_INTERVAL_S", 0.01)


def refusal(serialize, value="secret"):
    try:
        serialize(value)
    except ConfigError as error:
        return str(error)
    return ""


async def checked(server):
    """Wait until two whole checks have run. Each check looks the id up once."""
    server.requests.clear()
    await eventually(lambda: server.requests.count(LOOKUP) >= 4)


def intercept(registry, hook):
    """Await `hook(path)` before each request of the client."""
    request = registry._transport.request

    async def intercepted(method, path, body=None):
        await hook(path)
        return await request(method, path, body)

    registry._transport.request = intercepted


async def bind_topics(registry, count):
    serializer = AvroSerializer(registry, '"string"')
    return [await serializer.bind(SerializationContext(f"t{n}", "value")) for n in range(count)]


@pytest.mark.parametrize(("kind", "schema", "value"), FORMATS)
async def test_a_new_rule_stops_writing_until_it_is_removed(server, registry, kind, schema, value):
    serialize = await kind(registry, schema).bind(CONTEXT)
    encrypted = server.add("t-value", '"long"')
    encrypted["ruleSet"] = {"domainRules": [RULE]}
    await eventually(lambda: "must encrypt" in refusal(serialize, value))
    encrypted["deleted"] = True
    await eventually(lambda: not refusal(serialize, value))


async def test_a_hard_delete_stops_writing_until_the_schema_is_imported(server, registry):
    serialize = await AvroSerializer(registry, '"string"').bind(CONTEXT)
    version = server.versions.pop()
    await eventually(lambda: "no longer has schema 1 of t-value" in refusal(serialize))
    assert not server.versions, "the serializer must not register the schema again"
    server.versions.append(version)
    await eventually(lambda: not refusal(serialize))


async def test_a_soft_delete_and_other_rules_allow_writing(server, registry, caplog):
    serialize = await AvroSerializer(registry, '"string"').bind(CONTEXT)
    server.versions[0]["deleted"] = True
    await checked(server)
    assert not refusal(serialize)
    server.add("t-value", '"long"')["ruleSet"] = {"domainRules": [RULE | {"type": "CEL"}]}
    await checked(server)
    assert not refusal(serialize)
    assert "data contract rules" not in caplog.text


@pytest.mark.parametrize("status", [400, 403, 404])
@pytest.mark.parametrize("lookup", ["lookup_status", "latest_status"])
@pytest.mark.parametrize("rules", [[], [RULE]], ids=["allowed", "refused"])
async def test_a_failed_check_keeps_the_last_answer(server, registry, rules, lookup, status):
    serialize = await AvroSerializer(registry, '"string"').bind(CONTEXT)
    server.versions[0]["ruleSet"] = {"domainRules": rules}
    await checked(server)
    setattr(server, lookup, status)
    await checked(server)
    assert bool(refusal(serialize)) == bool(rules)


@pytest.mark.parametrize("rules", [[], [RULE]], ids=["allowed", "refused"])
async def test_one_wrong_answer_changes_nothing(rules):
    async def lose_everything_once(path):
        seen.append(bool(refusal(serialize)))
        server.lagging_reads = int(len(seen) <= 2)

    async with standing_in(max_lag_ms=0) as (server, registry):
        seen, serialize = [], await AvroSerializer(registry, '"string"').bind(CONTEXT)
        server.versions[0]["ruleSet"] = {"domainRules": rules}
        await checked(server)
        intercept(registry, lose_everything_once)
        await checked(server)
        assert set(seen) == {bool(rules)}


async def test_deleted_schemas_leave_a_new_one_its_time_to_replicate():
    async with standing_in(max_lag_ms=60_000) as (server, registry):
        deleted = await bind_topics(registry, 3)
        server.versions.clear()
        await eventually(lambda: all(map(refusal, deleted)))
        assert max(registry.lag._failed_waits) < 0


@pytest.mark.parametrize("is_denied_at_first", [False, True])
async def test_a_rule_is_noticed_although_the_id_may_not_be_read(
    server, registry, is_denied_at_first
):
    server.lookup_status = 403 if is_denied_at_first else 0
    serialize = await AvroSerializer(registry, '"string"', allow_unknown_rules=True).bind(CONTEXT)
    server.lookup_status = 403
    server.versions[0]["ruleSet"] = {"domainRules": [RULE]}
    await eventually(lambda: "must encrypt" in refusal(serialize))


async def test_the_checks_send_one_request_at_a_time(server, registry):
    async def count(path):
        task = asyncio.current_task()
        senders.add(task)
        running.append(sum(not each.done() for each in senders))

    senders, running, bound = set(), [], await bind_topics(registry, 5)
    intercept(registry, count)
    await eventually(lambda: len(running) >= 4 * len(bound))
    assert set(running) == {1}


async def test_an_outage_ends_the_round_and_the_next_one_goes_on(server, registry):
    async def fail(path):
        failed.append((asyncio.current_task(), path))
        raise SchemaRegistryError("no answer", retriable=True)

    failed, bound = [], await bind_topics(registry, 3)
    intercept(registry, fail)
    await eventually(lambda: len(failed) >= 4)
    rounds, paths = zip(*failed[1:4], strict=True)
    assert len(set(rounds)) == len(set(paths)) == 3
    assert not any(map(refusal, bound))


async def test_a_schema_from_another_source_is_not_checked(server, registry):
    class Local(SchemaRegistry):
        async def register(self, subject, schema, *, normalize=False):
            return 99

        async def get_schema(self, schema_id):
            return Schema('"string"')

    async with Local(server.url, max_lag_ms=0) as local:
        serialize = await AvroSerializer(local, '"string"').bind(CONTEXT)
        other = await AvroSerializer(registry, '"string"').bind(CONTEXT)
        await checked(server)
        assert not refusal(serialize)
        assert not refusal(other)


async def test_the_checks_end_with_the_last_serializer_and_begin_with_the_next(server, registry):
    bound = [await AvroSerializer(registry, '"string"').bind(CONTEXT) for _ in range(2)]
    (rounds,) = registry._rechecks._by_loop.values()
    assert len(rounds._permits) == 1
    bound.clear()
    gc.collect()
    await eventually(lambda: not rounds._is_running)
    serialize = await AvroSerializer(registry, '"string"').bind(CONTEXT)
    server.versions.clear()
    await eventually(lambda: refusal(serialize))


async def test_close_cancels_a_check(server, registry):
    async def hang(path):
        checks.append(asyncio.current_task())
        await asyncio.Event().wait()

    checks, _bound = [], await bind_topics(registry, 1)
    intercept(registry, hang)
    await eventually(lambda: checks)
    await registry.close()
    assert checks[0].cancelled()


def test_a_second_loop_has_its_own_checks():
    async def notice_deletion():
        (serialize,) = await bind_topics(registry, 1)
        server.versions.clear()
        await eventually(lambda: refusal(serialize))
        await registry.close()

    with standing_in_thread() as server:
        registry = SchemaRegistry(server.url)
        _earlier = asyncio.run(bind_topics(registry, 1))
        asyncio.run(notice_deletion())


def test_close_does_not_wait_for_a_check_in_another_thread():
    """The blocking clients bind in their own thread, which a forked child does not even have."""

    async def hang(path):
        is_checking.set()
        await released.wait()
        raise SchemaRegistryError("no answer", retriable=True)

    async def bind():
        bound = await bind_topics(registry, 1)
        intercept(registry, hang)
        return bound

    async def release():
        released.set()

    async def close():
        task = asyncio.create_task(registry.close())
        await asyncio.sleep(0)
        assert task.done()

    is_checking, released = threading.Event(), asyncio.Event()
    with standing_in_thread() as server, closing(ClientLoop()) as other:
        registry = SchemaRegistry(server.url)
        _bound = result_of(other.submit(bind))
        assert is_checking.wait(60)
        asyncio.run(close())
        result_of(other.submit(release))


@pytest.mark.parametrize("turn_count", range(4))
async def test_the_stand_in_leaks_no_connection_of_a_late_check(turn_count):
    """A leak would fail whichever test runs during a later garbage collection."""
    with socket.socket() as late:
        async with standing_in() as (server, _):
            late.connect(("127.0.0.1", urlsplit(server.url).port))
            for _ in range(turn_count):
                await asyncio.sleep(0)
        gc.collect()
