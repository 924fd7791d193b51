"""How the handler of an API is declared, and what becomes of the errors it raises.

A handler takes `(context, request message)` and returns the response message, an awaitable of one,
or None when it answers the exchange itself (Produce with acks=0, a parked Fetch). One whose work
grows with the cluster is a generator, which yields after each item and returns the same (ADR 41).
`KafkaError` becomes the response's error code in the dispatcher (the whole request) or in
`per_item` (one topic, partition or group) and nowhere else. Whatever else a handler raises is a
fault of ours: `error_response` logs it with its traceback and answers UNKNOWN_SERVER_ERROR in the
API's own shape, as Kafka does, whether the handler failed at once, in a task or while its request
was parked, or made a response that cannot be written. Only `ProtocolError`, a request that cannot
be understood, closes the connection.

No handler can be declared without the rights that its API takes (ADR 32).
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Iterable, Sequence
from importlib import import_module
from operator import attrgetter
from typing import Any, Final, TypeVar

from minikafka.protocol.acls import CLUSTER_NAME, ResourceType
from minikafka.protocol.apis import (
    ApiKey,
    request_class,
    request_header_version,
    response_class,
    response_header_version,
    valid_versions,
)
from minikafka.protocol.codec import decoder, encoder
from minikafka.protocol.errors import ErrorCode, KafkaError, ProtocolError
from minikafka.protocol.types import Message
from minikafka.runtime.slices import Steps
from minikafka.server.dispatch.context import NodeContext
from minikafka.server.security.authorizer.rights import Right

logger = logging.getLogger("minikafka.api")

Result = Message | Awaitable[Message | None] | Steps[Message | None] | None
Handler = Callable[[Any, Any], Result]
"""Takes a `RequestContext`, on the controller's listener a `ControllerContext`; what is served on
both takes their common `NodeContext`."""
Refusal = Callable[[Any, Any, KafkaError], Message | None]
Item = TypeVar("Item")
Answer = TypeVar("Answer")

_registered: dict[tuple[ApiKey, str], tuple[Handler, Refusal, tuple[Right, ...]]] = {}
_NAMED_BY: Final[dict[ResourceType, Callable[[Any], str]]] = {
    ResourceType.CLUSTER: lambda request: CLUSTER_NAME,
    ResourceType.GROUP: attrgetter("group_id"),
    ResourceType.TRANSACTIONAL_ID: attrgetter("transactional_id"),
}
"""The resources of which a request is about one as a whole, and where it names that one."""


def refuse_with_error_code(context: NodeContext, request: Message, error: KafkaError) -> Message:
    """The refusal of an API whose response has a top-level `error_code`."""
    response = response_class(context.api_key)()
    response.error_code = int(error.code)  # type: ignore[attr-defined]  # checked when registered
    if hasattr(response, "error_message"):
        response.error_message = error.message or None
    return response


def handles(
    *keys: ApiKey,
    refusal: Refusal = refuse_with_error_code,
    needs: Sequence[Right] | None = None,
    checks: Sequence[Right] = (),
) -> Callable[[Handler], Handler]:
    """Register the decorated function as its module's handler of `keys`.

    `refusal(context, request, error)` makes the response to a request that is refused as a whole.
    It may close the exchange instead and return None.

    `needs` are the rights without which that happens before the handler is called: on the cluster,
    or on the request's `group_id` or `transactional_id`. `checks` are those about which the handler
    asks `context.caller` itself, for they concern single elements or have alternatives. An API that
    is open to everybody says `needs=[]`.
    """
    assert needs is not None or checks, f"{keys} must state the rights that it needs"

    def register(handler: Handler) -> Handler:
        guarded = _guarded(handler, needs) if needs else handler
        for place in ((key, handler.__module__) for key in keys):
            assert place not in _registered, place
            _registered[place] = (guarded, refusal, (*(needs or ()), *checks))
        return handler

    return register


def _guarded(handler: Handler, needs: Sequence[Right]) -> Handler:
    named = [(right, _NAMED_BY[right.resource_type]) for right in needs]

    def guarded(context: NodeContext, request: Message) -> Result:
        if context.services.authorizer is not None:
            caller = context.caller
            for right, name_in in named:
                caller.require(right, name_in(request))
        return handler(context, request)

    return guarded


def per_item(
    items: Iterable[Item],
    serve: Callable[[Item], Answer],
    refuse: Callable[[Item, KafkaError], Answer],
) -> list[Answer]:
    """Serve each element of a request by itself, so that one bad element fails alone."""
    answers = []
    for item in items:
        try:
            answers.append(serve(item))
        except KafkaError as error:
            answers.append(refuse(item, error))
    return answers


def per_item_in_steps(
    items: Iterable[Item],
    serve: Callable[[Item], Answer],
    refuse: Callable[[Item, KafkaError], Answer],
) -> Steps[list[Answer]]:
    """As `per_item`, for requests that may name all that there is."""
    answers: list[Answer] = []
    for item in items:
        answers += per_item((item,), serve, refuse)
        yield
    return answers


def error_response(
    context: NodeContext, request: Message | None, refusal: Refusal, error: Exception
) -> Message | None:
    """The response to a request whose handler raised `error`; None when there is to be none."""
    if not isinstance(error, KafkaError):
        logger.error("%s v%d failed", context.api_key.name, context.version, exc_info=error)
        error = KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR)
    return refusal(context, request, error)


def respond(context: NodeContext, request: Message, response: Message, refusal: Refusal) -> None:
    """Send `response`, or an error when it cannot be written in the version asked for."""
    try:
        context.send_response(response)
    except ProtocolError as error:
        refused = error_response(context, request, refusal, error)
        if refused is not None:
            context.send_response(refused)


class Api:
    """One served API: its handler, its `rights`, how a refusal looks, its compiled codecs."""

    __slots__ = ("codecs", "handler", "key", "max_version", "min_version", "refusal", "rights")

    def __init__(self, key: ApiKey, advertised: tuple[int, int], module: str) -> None:
        """`module` has the handler; it is loaded now."""
        import_module(module)
        self.key = key
        self.handler, self.refusal, self.rights = _registered[key, module]
        # Produce is advertised from version 0, which only old librdkafka wants to see.
        self.min_version = max(advertised[0], valid_versions(key)[0])
        self.max_version = advertised[1]
        # version -> (decode request, encode response, request and response header versions)
        self.codecs: dict[int, tuple[Any, Any, int, int]] = {}

    def codec(self, version: int) -> tuple[Any, Any, int, int]:
        """Compile on first use: a client touches about fifteen APIs in one version each."""
        found = self.codecs.get(version)
        if found is None:
            found = self.codecs[version] = (
                decoder(request_class(self.key), version),
                encoder(response_class(self.key), version),
                request_header_version(self.key, version),
                response_header_version(self.key, version),
            )
        return found
