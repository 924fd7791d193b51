"""The registry's HTTP server, which runs the handler for each request against the `Store`.

Schemas are parsed and compared in a separate thread.
"""

import asyncio
import json
import logging
import socket
from collections.abc import Awaitable, Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor  # noqa: TID251  # The parsers would block the loop.
from functools import partial
from ssl import SSLContext
from typing import Final, NoReturn, Self

from aiohttp import web

from minikafka.protocol.hosts import java_address
from minikafka.registry.api.access import Access
from minikafka.registry.api.bodies import BODY_MAX_BYTES
from minikafka.registry.api.call import Call
from minikafka.registry.api.routes import Command, Query, find_route
from minikafka.registry.api.schema_handlers import SchemaText
from minikafka.registry.core import ids
from minikafka.registry.core.analysis import Analyses, AnalysisNeededError, Parser
from minikafka.registry.core.errors import Code, RegistryError
from minikafka.registry.formats.schema import shortened
from minikafka.registry.store.store import Store
from minikafka.registry.store.topic import StoreOptions
from minikafka.runtime.clock import real_time_s
from minikafka.runtime.http.web_server import WebServer
from minikafka.runtime.tasks import Scope

_LOG: Final = logging.getLogger("minikafka.registry")
_MEDIA_TYPES: Final = (
    "application/vnd.schemaregistry.v1+json",
    "application/vnd.schemaregistry+json",
    "application/json",
)
_PARSER_TURN_S: Final = 0.02
_UNTYPED: Final = "application/octet-stream"
_HEADERS: Final = {"X-Content-Type-Options": "nosniff"}
_CHALLENGE: Final = {"WWW-Authenticate": 'Basic realm="minikafka", charset="UTF-8"'}


class RegistryServer:
    """The HTTP server of a schema registry. Use it as an async context manager.

    The server accepts requests as soon as it starts, but they wait until it has loaded the schemas
    from its topic.

    Args:
        listener: A bound socket, which the server closes.
        options: The cluster and the topic in which the registry keeps its state.
        passwords: Each user's password for basic authentication, or None for no authentication.
        tls: The SSL context for serving HTTPS, or None for HTTP.

    Raises:
        ConfigError: The Kafka client options in `options` are invalid.
    """

    def __init__(
        self,
        listener: socket.socket,
        options: StoreOptions,
        passwords: Mapping[str, str] | None = None,
        tls: SSLContext | None = None,
    ) -> None:
        self.store = Store(options)
        self._listener, self._tls = listener, tls
        self._access = Access(listener.getsockname()[0], passwords)
        self._parser = Parser()
        self._logged: set[str] = set()
        # The event loop answers lookups while this thread parses and compares schemas.
        self._parser_thread = ThreadPoolExecutor(1, "minikafka-registry")
        self._scope = Scope("registry", lambda name, error: None)  # `wait` raises the failure.
        application = web.Application(client_max_size=BODY_MAX_BYTES)
        application.router.add_route("*", r"/{path:[\s\S]*}", self._respond)
        self._web = WebServer(
            application, access_log=None, handler_cancellation=True, shutdown_timeout=1
        )

    async def __aenter__(self) -> Self:
        self._following = self._scope.spawn(self.store.follow(), "follow")
        self._scope.spawn(self._report_conflicts(), "conflicts")
        await self._web.start(self._listener, self._tls)
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._web.close()
        await self._scope.close()
        await self.store.close()
        self._parser_thread.shutdown(wait=False, cancel_futures=True)

    async def load(self) -> None:
        """Wait until the registry has loaded its state, and has created or checked its topic.

        If the cluster is unavailable, this waits without a time limit. Raises ClientError for an
        error that is not retriable.
        """
        opening = self._scope.spawn(self.store.open(), "open")
        done, _ = await asyncio.wait([opening, self._following], return_when="FIRST_COMPLETED")
        done.pop().result()

    async def wait(self) -> NoReturn:
        """Wait until the calling task is cancelled.

        If the background task that reads the registry's topic crashes, raise its exception.
        """
        await asyncio.shield(self._following)
        raise AssertionError("the task that reads the registry's topic must not return")

    async def _respond(self, request: web.Request) -> web.Response:
        try:
            self._access.check(request.headers)
            route, values, context = find_route(request.method, request.raw_path.partition("?")[0])
            query = {name: request.query.getall(name) for name in request.query}
            content = await _content(request) if request.method in ("POST", "PUT") else b""
            call = Call(values, query, content, context, *_client_traits(request.headers))
            return _response(request, await self._run(route, call))
        except RegistryError as error:
            code, message = error.code, str(error)
            if code.status != Code.NO_SUCH_ROUTE:  # Clients routinely ask for what is missing.
                _LOG.warning("%s: %s", _summary(request), shortened(message))
        except Exception:  # noqa: BLE001  # Clients break on an error in any other shape.
            _LOG.exception("%s failed", _summary(request))
            code, message = Code.INTERNAL_ERROR, "Internal Server Error"
        response = _response(request, {"error_code": code, "message": message}, code.status)
        if code is Code.UNAUTHORIZED:
            response.headers.update(_CHALLENGE)
        return response

    async def _run(self, route: Query | Command, call: Call) -> object:
        """Run a route's handler and return its result."""
        if isinstance(route, Command):
            command = partial(route.handler, call)
            return await self._analysed(call.analyses, partial(self.store.write, command))
        read = partial(self.store.read, partial(route.handler, call))
        result = await self._analysed(call.analyses, partial(read, is_immutable=route.is_immutable))
        if route.is_immutable and call.is_guess:
            result = await self._analysed(call.analyses, read)
        if call.warning:
            self._log_once(logging.WARNING, call.warning)
        return result

    async def _analysed[T](self, analyses: Analyses, attempt: Callable[[], Awaitable[T]]) -> T:
        """Return the result of `attempt`.

        If it raises AnalysisNeededError because it needs schemas parsed or compared, do that work
        in the parser thread and then call it again.
        """
        loop = asyncio.get_running_loop()
        while True:
            try:
                return await attempt()
            except AnalysisNeededError as needed:
                work = analyses.compute(needed, self._parser)
            while await loop.run_in_executor(self._parser_thread, _take_turn, work):
                pass  # The next turn waits behind those of other requests.

    async def _report_conflicts(self) -> NoReturn:
        """Log each id to which the records of the topic have given several schemas."""
        while True:
            context, schema_id = await self.store.next_doubtful_id()
            analyses = Analyses()
            check = partial(ids.conflict, analyses=analyses, context=context, schema_id=schema_id)
            read = partial(self.store.read, check, is_immutable=True)
            try:
                if error := await self._analysed(analyses, read):
                    self._log_once(logging.ERROR, str(error))
            except Exception:  # noqa: BLE001  # The other ids must still be checked.
                _LOG.exception("cannot compare the schemas that have the id %d", schema_id)

    def _log_once(self, level: int, message: str) -> None:
        if message not in self._logged:
            self._logged.add(message)
            _LOG.log(level, "%s", shortened(message))


async def _content(request: web.Request) -> bytes:
    if request.content_type not in (*_MEDIA_TYPES, _UNTYPED):
        text = f"HTTP 415 Unsupported Media Type. Send the header Content-Type: {_MEDIA_TYPES[0]}"
        raise RegistryError(Code.UNSUPPORTED_MEDIA_TYPE, text)
    try:
        return await request.read()
    except web.HTTPRequestEntityTooLarge:
        text = f"The request is larger than {BODY_MAX_BYTES} bytes"
        raise RegistryError(Code.SCHEMA_TOO_LARGE, text) from None
    except web.RequestPayloadError, ConnectionError:
        raise RegistryError(Code.BAD_REQUEST, "The request's body cannot be read") from None


def _client_traits(headers: Mapping[str, str]) -> tuple[bool, bool]:
    """Return whether the client accepts unknown fields, and whether it is one of Confluent's."""
    # Confluent's Python client sends only its version with a GET, and needs the GUID there too.
    is_declared = headers.get("Confluent-Accept-Unknown-Properties", "").lower() == "true"
    is_confluent = "Confluent-Client-Version" in headers
    return is_declared or is_confluent, is_confluent


def _response(request: web.Request, result: object, status: int = 200) -> web.Response:
    if result is None:
        return web.Response(status=web.HTTPNoContent.status_code)
    text = (
        result.text if isinstance(result, SchemaText) else json.dumps(result, separators=(",", ":"))
    )
    accepted = request.headers.get("Accept", "")
    media_type = next((each for each in _MEDIA_TYPES if each in accepted), _MEDIA_TYPES[0])
    return web.Response(
        body=text.encode(), status=status, content_type=media_type, headers=_HEADERS
    )


def _summary(request: web.Request) -> str:
    peer = java_address(request.remote or "?")
    return shortened(f"{request.method} {request.raw_path} from {peer}")


def _take_turn(work: Iterator[None]) -> bool:
    """Run one request's analyses for a short time, and return whether any may be left."""
    ends_at = real_time_s() + _PARSER_TURN_S
    return any(real_time_s() > ends_at for _ in work)
