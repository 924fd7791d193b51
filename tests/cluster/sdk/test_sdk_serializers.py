"""Tests serializers in producers and consumers, with a schema registry that can be made to fail."""

import asyncio
import ssl
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest
import trustme
from aiohttp import web
from confluent_kafka import serialization
from harness.brokers.broker import RunningBroker, free_port
from harness.schemas.registry_stand_in import serving_http

from minikafka_client import (
    ConfigError,
    Consumer,
    OAuthToken,
    Producer,
    SchemaRegistryError,
    SerializationError,
    serializers,
)
from minikafka_client.schema_registry import SchemaRegistry
from minikafka_client.schema_registry.avro import AvroDeserializer, AvroSerializer

SCHEMA = '{"type": "record", "name": "N", "fields": [{"name": "n", "type": "long"}]}'


class ScriptedRegistry:
    """A registry that serves SCHEMA as id 1.

    It responds only while `released` is set, and fails if `status` is not 200.
    """

    def __init__(self) -> None:
        self.url = ""
        self.status = 200
        self.released = asyncio.Event()
        self.released.set()
        self.paths: list[str] = []
        self.authorizations: list[str | None] = []

    async def answer(self, request: web.BaseRequest) -> web.Response:
        self.paths.append(request.raw_path)
        self.authorizations.append(request.headers.get("Authorization"))
        await self.released.wait()
        if self.status != 200:
            return web.Response(text="<html>a proxy's page</html>", status=self.status)
        if request.method == "POST" or request.path == "/schemas/ids/1":
            return web.json_response({"id": 1, "schema": SCHEMA})
        return web.json_response({"error_code": 40403, "message": "not found"}, status=404)


@asynccontextmanager
async def serving(tls: ssl.SSLContext | None = None) -> AsyncIterator[ScriptedRegistry]:
    scripted = ScriptedRegistry()
    async with serving_http(scripted.answer, tls) as url:
        scripted.url = url
        yield scripted


@pytest.fixture
async def server() -> AsyncIterator[ScriptedRegistry]:
    async with serving() as scripted:
        yield scripted


@pytest.mark.parametrize(
    ("kind", "value", "data"),
    [
        ("str", "süß", serialization.StringSerializer()("süß")),
        ("int32", -2, serialization.IntegerSerializer()(-2)),
        ("float", 0.1, serialization.DoubleSerializer()(0.1)),
        ("int", -2, b"\xff" * 7 + b"\xfe"),
        ("uuid", UUID(int=1), b"00000000-0000-0000-0000-000000000001"),
        ("json", {"a": [None]}, b'{"a":[null]}'),
    ],
)
def test_built_in_serializers_match_the_java_formats(kind: str, value: Any, data: bytes) -> None:
    deserialize = getattr(serializers, f"deserialize_{kind.removesuffix('32')}")
    assert getattr(serializers, f"serialize_{kind}")(value) == data
    assert deserialize(data) == value
    with pytest.raises(ValueError):
        deserialize(b"\xff" * 3)


async def test_records_that_wait_for_a_schema_keep_order_and_content(
    shared_broker: RunningBroker, server: ScriptedRegistry
) -> None:
    bootstrap, registry = shared_broker.bootstrap, SchemaRegistry(server.url, max_lag_ms=0)
    by_type = serializers.SerializerByType({dict: AvroSerializer(registry, SCHEMA), bytes: bytes})
    by_topic = serializers.SerializerByTopic(
        {"held": by_type, "not-held": serializers.serialize_str}
    )
    server.released.clear()
    async with Producer(bootstrap, value_serializer=by_topic) as producer:
        reused, handles = {}, []
        for reused["n"] in (0, 1.5, 2):
            handles.append(producer.send("held", reused))
        await producer.send("not-held", "goes ahead")
        server.released.set()
        with pytest.raises(SerializationError, match=r"(?s)held: cannot serialize the value.*N\.n"):
            await handles[1]
        for value in (b"unframed", (9).to_bytes(5), (9).to_bytes(5), None, {"n": 3}):
            await producer.send("held", value)
    skipped: list[Any] = []
    deserializer = serializers.DeserializerByTopic({"held": AvroDeserializer(registry)})
    async with Consumer(
        bootstrap,
        "held",
        start="earliest",
        value_deserializer=deserializer,
        on_deserialization_error=skipped.append,
    ) as consumer:
        records = consumer.records(30_000)
        values = [(await anext(records)).value for _ in range(4)]
    assert values == [{"n": 0}, {"n": 2}, None, {"n": 3}]
    assert [error.offset for error in skipped] == [2, 3, 4]
    assert server.paths[:3] == [
        "/subjects/held-value/versions/latest",
        "/subjects/held-value/versions",
        "/schemas/ids/1?subject=held-value",
    ]
    assert set(server.paths[3:]) == {"/schemas/ids/9?subject=held-value"}


async def test_registry_outage_loses_no_record(
    shared_broker: RunningBroker, server: ScriptedRegistry
) -> None:
    bootstrap, deserializer = shared_broker.bootstrap, AvroDeserializer(SchemaRegistry(server.url))
    async with Producer(bootstrap) as producer:
        await producer.send("outage", (1).to_bytes(5) + b"\x02")
    server.status = 403
    async with Consumer(
        bootstrap, "outage", start="earliest", value_deserializer=deserializer
    ) as consumer:
        with pytest.raises(SchemaRegistryError, match="HTTP 403"):
            await consumer.next_batch(30_000)
        server.status = 200
        server.released.clear()
        assert [await consumer.next_batch(20) for _ in range(3)] == [None] * 3
        server.released.set()
        assert (await consumer.next_batch(30_000)).values() == [{"n": 1}]
    assert len(server.paths) == 2, "short polls share one lookup"


async def test_failover_between_addresses(server: ScriptedRegistry) -> None:
    address = f"127.0.0.1:{free_port()}"
    async with serving() as overloaded:
        overloaded.status = 503
        registry = SchemaRegistry(f"http://{address},{overloaded.url},{server.url}")
        schemas = await asyncio.gather(*(registry.get_schema(1) for _ in range(5)))
        await registry.register("a/b c", schemas[0])
    assert overloaded.paths == ["/schemas/ids/1"]
    assert server.paths == ["/schemas/ids/1", "/subjects/a%2Fb%20c/versions"]
    with pytest.raises(SchemaRegistryError, match=address) as raised:
        await SchemaRegistry(f"http://me:secret@{address}", timeout_ms=300).get_schema(1)
    assert raised.value.retriable
    assert "secret" not in str(raised.value)


async def test_basic_and_bearer_authentication(server: ScriptedRegistry) -> None:
    tokens = iter(("old", "new"))

    async def provider() -> OAuthToken:
        return OAuthToken(next(tokens), expires_in_s=600)

    await SchemaRegistry(server.url, basic_auth=("a", "b/c")).get_schema(1)
    await SchemaRegistry(server.url.replace("//", "//a:b%2Fc@")).get_schema(1)
    await SchemaRegistry(server.url, bearer_token="fixed").get_schema(1)
    registry, server.status = SchemaRegistry(server.url, bearer_token=provider), 401
    with pytest.raises(SchemaRegistryError, match="check basic_auth or bearer_token"):
        await registry.get_schema(1)
    server.status = 200
    await registry.register("s", await registry.get_schema(1))
    bearers = [f"Bearer {token}" for token in ("fixed", "old", "new", "new")]
    assert server.authorizations == ["Basic YTpiL2M="] * 2 + bearers


async def test_mutual_tls(tmp_path: Path) -> None:
    authority, context = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    issued = authority.issue_cert("127.0.0.1")
    issued.configure_cert(context)
    authority.configure_trust(context)
    context.verify_mode = ssl.CERT_REQUIRED
    authority.cert_pem.write_to_path(ca := tmp_path / "ca.pem")
    issued.private_key_and_cert_chain_pem.write_to_path(own := tmp_path / "own.pem")
    async with serving(context) as server:
        registry = SchemaRegistry(server.url, ssl_cafile=ca, ssl_certfile=own)
        assert (await registry.get_schema(1)).text == SCHEMA
        with pytest.raises(SchemaRegistryError, match="CERTIFICATE_VERIFY_FAILED"):
            await SchemaRegistry(server.url).get_schema(1)


@pytest.mark.parametrize("schema", ["order.avsc", '{"type": "nothing"}', None])
async def test_constructor_rejects_an_invalid_schema(
    server: ScriptedRegistry, schema: str | None
) -> None:
    with pytest.raises(ConfigError, match="schema"):
        AvroSerializer(SchemaRegistry(server.url), schema)


def test_the_sdk_needs_no_extra_and_names_a_missing_one() -> None:
    program = (
        "import sys; sys.modules['aiohttp'] = None\n"
        "import minikafka_client.serializers; print('imported')\n"
        "import minikafka_client.schema_registry"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert done.stdout == "imported\n"
    assert 'minikafka[schema-registry]: pip install "aiohttp' in done.stderr
