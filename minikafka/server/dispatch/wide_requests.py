"""Serves requests that have too many elements to be decoded and handled in one step.

Such a *wide* request is decoded in time slices. It is then split into parts, which the API's
ordinary handler serves one after another, and the responses are combined. Other clients are served
between the parts. `request_limits` says which requests must not be split.

A decoded request needs many times more memory than its encoded form, so each principal's wide
requests are served one at a time. Requests from other nodes wait in a separate queue.

See docs/design/requests.md#large-requests.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Generator, Iterable
from typing import TYPE_CHECKING, Any, Final

from minikafka.protocol.apis import ApiKey, request_class
from minikafka.protocol.codec import decode_in_steps
from minikafka.protocol.errors import ErrorCode, KafkaError, ProtocolError, TooManyElements
from minikafka.runtime.garbage import GarbageBound
from minikafka.runtime.slices import Steps, charged, in_slices
from minikafka.runtime.tasks import let_loop_poll
from minikafka.server.dispatch.context import ControllerContext, NodeContext
from minikafka.server.dispatch.handlers import Api, Result, close_connection, respond
from minikafka.server.dispatch.merged_response import MergedResponse
from minikafka.server.dispatch.part_exchange import PartExchange
from minikafka.server.dispatch.request_limits import (
    ALL_LEVELS,
    BETWEEN_NODES,
    HANDSHAKE,
    MAX_ENTRIES,
    SMALL,
    Limits,
    Strategy,
    allowance_for_cluster,
    atomic_refusal,
    limits_of,
)
from minikafka.server.dispatch.splitting import Part, count_elements, drop_repeats, split
from minikafka.server.security.authorizer.permissions import Permission
from minikafka.server.settings.keys.requests import DEFAULT_MAX_REQUEST_ELEMENTS

if TYPE_CHECKING:
    from minikafka.protocol.messages.metadata import MetadataRequest
    from minikafka.protocol.principal import KafkaPrincipal
    from minikafka.protocol.types import Message
    from minikafka.server.metadata.image import MetadataImage

logger = logging.getLogger("minikafka.api")

_MAX_TURN_S: Final = 20.0
"""The time after which the next wide request starts although the current one has not finished, for
example because it waits for a dead follower.
"""
_MAX_CREATED_TOPICS: Final = 5000
"""The number of topics that the controller creates for one request, at two records for each."""


class _Turns:
    """The queue in which one principal's very large requests wait to be served one at a time."""

    def __init__(self) -> None:
        self.lock = asyncio.Lock()
        self.count = 0
        self.waiting_bytes = 0


class WideRequests:
    """Serves requests that have too many elements to be handled in one event loop iteration.

    The dispatcher supplies three callbacks. `serve_decoded` takes a decoded request and its size in
    bytes, and applies the client quotas and the request interceptor. `handle` calls an API's
    handler. `is_timed` returns whether a request's client has a quota on its time.
    """

    def __init__(
        self,
        serve_decoded: Callable[[Api, NodeContext, Message, int], None],
        handle: Callable[[Api, NodeContext, Message], None],
        is_timed: Callable[[NodeContext], bool],
    ) -> None:
        self._serve_decoded = serve_decoded
        self._handle = handle
        self._is_timed = is_timed
        self._turns: dict[tuple[KafkaPrincipal, bool], _Turns] = {}
        self._garbage = GarbageBound()

    def serve(self, api: Api, context: NodeContext, body: memoryview, count: int) -> None:
        """Start a task that decodes and serves a request with very many elements.

        `body` is the encoded request, which has at least `count` elements. Raises `ProtocolError`
        if `count` exceeds `minikafka.max.request.elements`, or if too many such requests of the
        same principal are already waiting.
        """
        services, is_from_node = context.services, _is_from_node(context)
        limit = services.settings.minikafka_max_request_elements
        if is_from_node:
            limit = max(limit, DEFAULT_MAX_REQUEST_ELEMENTS) + allowance_for_cluster(services.image)
        elif limits_of(api.key) is HANDSHAKE:
            raise TooManyElements(request_class(api.key).__name__, count, HANDSHAKE.at_once)
        if count > limit:
            error = TooManyElements(request_class(api.key).__name__, count, limit)
            raise ProtocolError(f"{error} (minikafka.max.request.elements)")
        key = context.principal, is_from_node
        turns = self._turns.setdefault(key, _Turns())
        if turns.waiting_bytes + len(body) > services.settings.socket_request_max_bytes:
            raise ProtocolError(f"too many large requests of {context.principal} are waiting")
        turns.count += 1
        turns.waiting_bytes += len(body)
        # The connection reuses the request's buffer as soon as this method returns.
        serving = self._take_turn(key, api, context, memoryview(bytearray(body)), limit)
        services.scope.spawn(serving, f"serve a wide {api.key.name}")

    async def _take_turn(
        self,
        key: tuple[KafkaPrincipal, bool],
        api: Api,
        context: NodeContext,
        body: memoryview,
        limit: int,
    ) -> None:
        turns = self._turns[key]
        try:
            async with turns.lock:
                turns.waiting_bytes -= len(body)
                if not _is_abandoned(context):
                    self._garbage.collect_if_due()
                    await self._decode_and_serve(api, context, body, limit)
        except Exception as error:  # noqa: BLE001 -- supervision, see `close_connection`
            close_connection(context, error)
        finally:
            turns.count -= 1
            if not turns.count:
                del self._turns[key]

    async def _decode_and_serve(
        self, api: Api, context: NodeContext, body: memoryview, limit: int
    ) -> None:
        steps = decode_in_steps(request_class(api.key), context.version, body, 0, limit)
        # Only the decoded request shows whether it is exempt from quotas, so `start` charges these.
        slices_ns: list[int] = []
        note_slice = slices_ns.append if self._is_timed(context) else None
        request, count = await charged(in_slices, note_slice)(steps)
        started: list[asyncio.Task[None]] = []

        def start(context: NodeContext, request: Message) -> None:
            if context.charge_time is not None:
                context.charge_time(sum(slices_ns))
            work = charged(self._respond, context.charge_time)(api, context, request, count)
            started.append(context.services.scope.spawn(work, f"serve a wide {api.key.name}"))

        self._serve_decoded(api.with_handler(start), context, request, len(body))
        if started:
            await asyncio.wait(started, timeout=_MAX_TURN_S)

    async def _respond(self, api: Api, context: NodeContext, request: Message, count: int) -> None:
        limits, image = _limits(context), context.services.image
        try:
            if error := atomic_refusal(limits, request, count, image):
                line = "refused a %s request of %s: %s"
                logger.info(line, api.key.name, context.client_description, error.message)
                parts = split(request, limits.depth)
                await self._serve_parts(_refusing(api, error), context, request, parts)
            elif limits.strategy is Strategy.SPLIT:
                await in_slices(_prepare_for_splitting(request, limits, image))
                api = api.with_handler(api.handler_of_parts)
                await self._serve_parts(api, context, request, split(request, limits.depth))
            elif limits.may_wait:
                await self._serve_until_waiting(api, context, request)
            else:
                await self._serve_parts(api, context, request, [Part(request)])
        except Exception as error:  # noqa: BLE001 -- supervision, see `close_connection`
            close_connection(context, error)

    async def _serve_until_waiting(self, api: Api, context: NodeContext, request: Message) -> None:
        """Call the API's handler, and return as soon as the handler has finished or is only
        waiting.

        A request that waits for records or for a rebalance therefore does not block the same
        principal's other large requests.
        """
        is_idle = asyncio.Event()
        is_idle.set()

        def watch(steps: Steps[Message | None]) -> Steps[Message | None]:
            is_idle.clear()
            try:
                return (yield from steps)
            finally:
                is_idle.set()

        def handler(context: NodeContext, request: Message) -> Result:
            result = api.handler(context, request)
            return watch(result) if isinstance(result, Generator) else result

        self._handle(api.with_handler(handler), context, request)
        await is_idle.wait()

    async def _serve_parts(
        self, api: Api, context: NodeContext, request: Message, parts: Iterable[Part]
    ) -> None:
        merged, began_ms = MergedResponse(context.version), context.now_ms()
        max_bytes = context.services.settings.socket_request_max_bytes
        serve_part = charged(self._serve_part, context.charge_time)
        for part, continued_levels in parts:
            if _is_abandoned(context):
                return
            if part is not request and getattr(part, "timeout_ms", 0) > 0:
                part.timeout_ms = max(1, part.timeout_ms - (context.now_ms() - began_ms))
            # The traceback of a handler's error refers to the frames of its callers, and is often
            # in a reference cycle. A separate task keeps the whole request out of that cycle.
            serving = serve_part(_api_for_part(api, context, part), context, part)
            response = await context.services.scope.spawn(serving, f"serve {api.key.name}")
            if response is None:
                await let_loop_poll()
            else:
                await in_slices(merged.add(response, continued_levels))
            if merged.size_bytes > max_bytes:
                raise ProtocolError(
                    f"the {api.key.name} response would have more than {max_bytes} bytes "
                    "(socket.request.max.bytes)"
                )
        if merged.response is None:
            context.exchange.no_answer()
        else:
            await in_slices(merged.finish())
            respond(context, request, merged.response, api.refusal)

    async def _serve_part(self, api: Api, context: NodeContext, part: Message) -> Message | None:
        exchange = PartExchange(context)
        try:
            self._handle(api, exchange.make_context(), part)
        except Exception as error:  # noqa: BLE001 -- supervision, see `close_connection`
            close_connection(context, error)
            return None
        return await exchange.response


def _prepare_for_splitting(request: Any, limits: Limits, image: MetadataImage) -> Steps[None]:
    if limits.drops_repeats:
        yield from drop_repeats(request, limits.depth)
    if request.api_key == ApiKey.METADATA:
        yield from _limit_auto_creation(request, image)


def _limit_auto_creation(request: MetadataRequest, image: MetadataImage) -> Steps[None]:
    """Turn off automatic topic creation for a Metadata request that names too many unknown topics.

    The check runs before the request is split, because each part alone could stay below the limit.
    """
    missing_count = 0
    for topic in request.topics or ():
        missing_count += topic.name not in image.topics
        yield
    if missing_count > _MAX_CREATED_TOPICS:
        request.allow_auto_topic_creation = False


def _limits(context: NodeContext) -> Limits:
    is_raft_fetch = context.api_key == ApiKey.FETCH and isinstance(context, ControllerContext)
    return SMALL if is_raft_fetch else limits_of(context.api_key)


def _is_from_node(context: NodeContext) -> bool:
    try:
        return context.api_key in BETWEEN_NODES and context.caller.may(Permission.CLUSTER_ACTION)
    except KafkaError:  # The controller has not loaded the ACLs yet, and will refuse the request.
        return False


def _is_abandoned(context: NodeContext) -> bool:
    """Return whether a request's remaining parts can be skipped because the client has
    disconnected.

    Produce requests are never skipped, because a producer with acks=0 expects its records to be
    appended even after it disconnects.
    """
    return context.exchange.closed and context.api_key != ApiKey.PRODUCE


def _api_for_part(api: Api, context: NodeContext, part: Any) -> Api:
    """Return the `Api` whose handler serves one part of a split request.

    This is normally `api`. If the part is one huge element that cannot be split, such as a resource
    with a long list of config keys, return a copy of `api` that responds with INVALID_REQUEST.
    """
    limits = _limits(context)
    has_whole_elements = limits.strategy is Strategy.SPLIT and limits.depth < ALL_LEVELS
    if has_whole_elements and count_elements(part, MAX_ENTRIES) > MAX_ENTRIES:
        text = f"An entry of the request has more than {MAX_ENTRIES} elements."
        return _refusing(api, KafkaError(ErrorCode.INVALID_REQUEST, text))
    return api


def _refusing(api: Api, error: KafkaError) -> Api:
    return api.with_handler(lambda context, request: api.refusal(context, request, error))
