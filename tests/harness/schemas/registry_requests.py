"""Sends requests to the schema registry: over HTTP, or directly to its handlers without any I/O."""

import json
import ssl
from collections.abc import Callable, Mapping
from contextlib import closing
from http.client import HTTPConnection, HTTPSConnection
from typing import Any
from urllib.parse import parse_qs, urlsplit

from minikafka.registry.api.call import Call
from minikafka.registry.api.routes import Command, find_route
from minikafka.registry.core.analysis import AnalysisNeededError, Parser
from minikafka.registry.core.errors import RegistryError
from minikafka.registry.core.state import RegistryState
from minikafka.registry.store.encoding import decode, encode_key, encode_value


def record(name: str, *fields: str, **required: Any) -> dict[str, Any]:
    """Return a request with an Avro record. Only the fields in `fields` have defaults."""
    listed = [{"name": each, "type": "int", "default": 0} for each in fields]
    listed += [{"name": each, "type": kind} for each, kind in required.items()]
    schema = {"type": "record", "name": name, "fields": listed}
    return {"schema": json.dumps(schema, separators=(",", ":"))}


def handler_for(
    method: str, path: str, body: object = None, *, accepts_new_fields: bool = False
) -> tuple[bool, Callable[[RegistryState], Any]]:
    """Return whether a request is a command, and its handler, which parses schemas on the spot."""
    raw_path, _, query = path.partition("?")
    route, values, context = find_route(method, raw_path)
    content = body if isinstance(body, bytes) else json.dumps(body).encode()
    parameters = parse_qs(query, keep_blank_values=True)
    call, parser = Call(values, parameters, content, context, accepts_new_fields), Parser()

    def handle(state: RegistryState) -> Any:
        while True:
            try:
                return route.handler(call, state)
            except AnalysisNeededError as needed:
                list(call.analyses.compute(needed, parser))

    return isinstance(route, Command), handle


class Requests:
    """Shorthands for requests. `ask` returns the response, or the error code of a failure."""

    message = ""
    """The message of the last failure."""

    def ask(self, method: str, path: str, body: object = None) -> Any:
        raise NotImplementedError

    def get(self, path: str) -> Any:
        return self.ask("GET", path)

    def post(self, path: str, body: object) -> Any:
        return self.ask("POST", path, body)

    def put(self, path: str, **body: object) -> Any:
        return self.ask("PUT", path, body)

    def delete(self, path: str) -> Any:
        return self.ask("DELETE", path)

    def register(self, subject: str, body: object, query: str = "") -> int:
        """Return the id of a schema, or the error code, which is far above any id in a test."""
        answer = self.post(f"/subjects/{subject}/versions{query}", body)
        return answer if isinstance(answer, int) else answer["id"]


class OfflineRegistry(Requests):
    """The registry's handlers on a list in place of the topic."""

    def __init__(self) -> None:
        self.log: list[tuple[bytes, bytes | None]] = []
        self.state = RegistryState()
        self.accepts_new_fields = False

    def ask(self, method: str, path: str, body: object = None) -> Any:
        try:
            is_command, handle = handler_for(
                method, path, body, accepts_new_fields=self.accepts_new_fields
            )
            result = handle(self.state)
        except RegistryError as error:
            self.message = str(error)
            return error.code
        if not is_command:
            return result
        if result.records:
            for each in (*result.records, self.state.highest_ids_to_keep(result.records)):
                self.append(encode_key(each), encode_value(each), is_foreign=False)
        return result.result

    def append(self, key: bytes, value: bytes | None, *, is_foreign: bool = True) -> None:
        self.log.append((key, value))
        if (decoded := decode(key, value, is_foreign=is_foreign)) is not None:
            self.state.replay(decoded)

    def restarted(self, compacted: int | None = None) -> OfflineRegistry:
        """Return a new registry on this log, of which the first `compacted` records are cleaned."""
        end = len(self.log) if compacted is None else compacted
        last = {key: at for at, (key, _) in enumerate(self.log[:end])}
        other = OfflineRegistry()
        for at, (key, value) in enumerate(self.log):
            if at >= end or (last[key] == at and value is not None):
                other.append(key, value, is_foreign=False)
        return other


class HttpRegistry(Requests):
    """A registry at a URL. Every error must have exactly the two fields that clients know."""

    def __init__(
        self, url: str, headers: Mapping[str, str] | None = None, tls: ssl.SSLContext | None = None
    ) -> None:
        self.url = url
        self.headers = {"Content-Type": "application/vnd.schemaregistry.v1+json", **(headers or {})}
        self.response_headers: Mapping[str, str] = {}
        self._tls = tls

    def ask(self, method: str, path: str, body: object = None) -> Any:
        address = urlsplit(self.url).netloc
        connection = (
            HTTPConnection(address, timeout=120)
            if self._tls is None
            else HTTPSConnection(address, timeout=120, context=self._tls)
        )
        with closing(connection):
            content = body if body is None or isinstance(body, bytes) else json.dumps(body)
            connection.request(method, path, content, self.headers)
            response = connection.getresponse()
            answer = json.loads(response.read() or "null")
        self.response_headers = dict(response.getheaders())
        if response.status < 400:
            return answer
        assert sorted(answer) == ["error_code", "message"]
        assert str(answer["error_code"]).startswith(str(response.status))
        self.message = answer["message"]
        return answer["error_code"]
