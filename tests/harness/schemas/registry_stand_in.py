"""A fake schema registry for features that Apicurio lacks: contexts, deletion, GUIDs and lag.

It runs in the test's event loop, follows the lookup rules of confluentinc/schema-registry, and
accepts any schema without validation.
"""

import asyncio
import json
import socket
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, closing, contextmanager, suppress
from typing import Any
from uuid import UUID

from aiohttp import web
from aiohttp.test_utils import RawTestServer

from minikafka.runtime.threads import result_of
from minikafka.testing.client_loop import ClientLoop
from minikafka_client.schema_registry import SchemaReference, SchemaRegistry
from minikafka_client.serializers import Deserializer, SerializationContext, Serializer

Version = dict[str, Any]


class StandIn:
    """The fake registry. It serves `versions`, but the next `lagging_reads` reads find nothing.

    If a version has the key `serialized`, that text answers a request with `format=serialized`.
    While `lookup_status` is set, each lookup by id fails with that HTTP status. `latest_status`
    does the same for each lookup of a latest version, and `status` for every request.
    """

    def __init__(self) -> None:
        self.url = ""
        self.versions: list[Version] = []
        self.requests: list[str] = []
        self.lagging_reads = 0
        self.knows_guids = True
        self.lookup_status = 0
        self.latest_status = 0
        self.status = 0
        self._count = 0

    def add(
        self,
        subject: str,
        schema: Any,
        schema_type: str = "AVRO",
        references: Sequence[SchemaReference] = (),
    ) -> Version:
        """Register a schema, given as text or as a JSON document."""
        self._count += 1
        ids = [each["id"] for each in self.versions if _same_context(each["subject"], subject)]
        version = {
            "subject": subject,
            "version": 1 + sum(each["subject"] == subject for each in self.versions),
            "id": 1 + max(ids, default=0),
            "guid": str(UUID(int=self._count)),
            "schema": schema if isinstance(schema, str) else json.dumps(schema),
            "schemaType": schema_type,
            "references": [each._asdict() for each in references],
        }
        self.versions.append(version)
        return version

    async def answer(self, request: web.BaseRequest) -> web.Response:
        """Handle any HTTP request."""
        self.requests.append(request.raw_path)
        path, body = request.url.parts[1:], await request.json() if request.body_exists else None
        if path[0] not in ("subjects", "schemas") or (path[1] == "guids" and not self.knows_guids):
            return web.json_response({"error_code": 404, "message": "Not Found"}, status=404)
        status = self.status or (path[0] == "schemas" and self.lookup_status)
        if status := status or (path[-1] == "latest" and self.latest_status):
            return web.json_response({"error_code": status, "message": "refused"}, status=status)
        if body is not None and path[-1] == "versions":
            references = [SchemaReference(**each) for each in body["references"]]
            known = self._find(path[:2], {}, body)
            known = known or [self.add(path[1], body["schema"], body["schemaType"], references)]
            return web.json_response({"id": known[0]["id"]})
        found = [] if self.lagging_reads else self._find(path, dict(request.query), body)
        self.lagging_reads = max(0, self.lagging_reads - 1)
        if not found:
            return web.json_response({"error_code": 40403, "message": "not found"}, status=404)
        if request.query.get("format") == "serialized" and "serialized" in found[0]:
            return web.json_response(found[0] | {"schema": found[0]["serialized"]})
        return web.json_response(found[0])

    def _find(self, path: Sequence[str], query: dict[str, str], body: Any) -> list[Version]:
        if path[:2] == ("schemas", "guids"):
            return [{**each, "subject": None} for each in self.versions if each["guid"] == path[2]]
        if path[:2] == ("schemas", "ids"):
            subject = query.get("subject", "")
            with_id = [each for each in self.versions if each["id"] == int(path[2])]
            in_context = [each for each in with_id if _same_context(each["subject"], subject)]
            return _in_any_context(with_id, subject) + in_context
        shown = [each for each in self.versions if "deleted" in query or not each.get("deleted")]
        if body is not None:
            same = [each for each in shown if each["schema"] == body["schema"]]
            return [each for each in same if each["subject"] == path[1]]
        if path[3] in ("latest", "-1"):
            return _in_any_context(shown[::-1], path[1])
        return _in_any_context([each for each in shown if each["version"] == int(path[3])], path[1])


def _same_context(one: str, other: str) -> bool:
    return one.rpartition(":")[0] == other.rpartition(":")[0]


def _in_any_context(versions: list[Version], subject: str) -> list[Version]:
    elsewhere = [each for each in versions if each["subject"].endswith(f":{subject}")]
    return [each for each in versions if each["subject"] == subject] + elsewhere


@asynccontextmanager
async def standing_in(**options: Any) -> AsyncIterator[tuple[StandIn, SchemaRegistry]]:
    """Yield a fake registry, and a client for it that is created with `options`."""
    stand_in = StandIn()
    async with serving_http(stand_in.answer) as url:
        stand_in.url = url
        async with SchemaRegistry(url, timeout_ms=60_000, **options) as client:
            yield stand_in, client


@asynccontextmanager
async def serving_http(
    answer: Callable[[web.BaseRequest], Awaitable[web.Response]], tls: ssl.SSLContext | None = None
) -> AsyncIterator[str]:
    """Answer HTTP requests on a loopback port, and yield the server's URL."""
    listener = socket.create_server(("127.0.0.1", 0))
    server = RawTestServer(answer, socket_factory=lambda *_: listener)
    await server.start_server(ssl=tls)
    try:
        yield str(server.make_url("/"))
    finally:
        # asyncio leaks a connection if its server closes between the accept and the next turn.
        with suppress(NotImplementedError):  # Windows' loop has no readers.
            asyncio.get_running_loop().remove_reader(listener)
        await asyncio.sleep(0)
        await server.close()


@contextmanager
def standing_in_thread() -> Iterator[StandIn]:
    """Yield a fake registry that runs in another thread, for tests without an event loop."""
    running = AsyncExitStack()
    with closing(ClientLoop()) as loop:
        stand_in, _ = result_of(loop.submit(lambda: running.enter_async_context(standing_in())))
        try:
            yield stand_in
        finally:
            result_of(loop.submit(running.aclose))


def framed(version: Version, payload: bytes) -> bytes:
    """Prefix a payload with the magic byte and the version's schema id."""
    return int.to_bytes(version["id"], 5) + payload


async def write(serializer: Serializer[Any], data: Any, topic: str = "t") -> bytes:
    """Serialize `data` as a producer would serialize a record's value."""
    return (await serializer.bind(SerializationContext(topic, "value")))(data)


async def read(deserializer: Deserializer[Any], data: bytes, topic: str = "t") -> Any:
    """Deserialize `data` as a consumer would deserialize a record's value."""
    context = SerializationContext(topic, "value")
    await deserializer.prepare([data], context)
    return deserializer.deserialize(data, context)
