"""Registration of API handlers and conversion of their errors into responses.

A handler takes a context and a request. It returns the response, an awaitable of the response, or
None if it responds by other means (Produce with acks=0, a delayed Fetch). A handler whose work
grows with the size of the cluster is a generator that yields after each item and returns the
response (docs/design/requests.md#time-slices). A handler need not guard against requests with very
many elements, because the dispatcher splits or refuses them as `request_limits` prescribes.

A `KafkaError` becomes an error code in the response, either in the dispatcher for the whole request
or in `per_item` for one topic, partition or group. Any other exception is a bug in the broker.
`error_response` logs its traceback and, like Kafka, responds with UNKNOWN_SERVER_ERROR. This also
applies to failures in a task, in a delayed operation or while encoding the response. Only a
`ProtocolError` for a malformed request closes the connection.

Every handler must declare the permissions that its API requires
(docs/design/security.md#authorization).
"""

import logging
from collections.abc import Awaitable, Callable, Iterable, Sequence
from copy import copy
from functools import wraps
from importlib import import_module  # noqa: TID251  # Handlers load on first use.
from operator import attrgetter
from typing import Any, Final

from minikafka.protocol.acls import CLUSTER_NAME, ResourceType
from minikafka.protocol.apis import (
    ApiKey,
    request_class,
    request_header_version,
    response_class,
    response_header_version,
    valid_versions,
)
from minikafka.protocol.codec import Decode, Encode, encoder, limited_decoder
from minikafka.protocol.errors import ErrorCode, KafkaError, ProtocolError
from minikafka.protocol.types import Message
from minikafka.runtime.slices import Steps, run_to_completion
from minikafka.server.dispatch.context import NodeContext
from minikafka.server.dispatch.request_limits import limits_of
from minikafka.server.dispatch.splitting import drop_repeats
from minikafka.server.security.authorizer.permissions import Permission

logger = logging.getLogger("minikafka.api")

Result = Message | Awaitable[Message | None] | Steps[Message | None] | None
Handler = Callable[[Any, Any], Result]
"""A request handler. Its context is a `RequestContext` on broker listeners, a `ControllerContext`
on controller listeners, or a `NodeContext` if it serves both.
"""
Refusal = Callable[[Any, Any, KafkaError], Message | None]
Codec = tuple[Decode[Message], Encode, int, int]
"""The codec of one API version: a tuple of the request decoder, the response encoder, the request
header version and the response header version.
"""
WrapDecoder = Callable[[Decode[Any], int], Decode[Any]]

_registered: dict[
    tuple[ApiKey, str], tuple[Handler, Refusal, tuple[Permission, ...], WrapDecoder]
] = {}
_NAMED_BY: Final[dict[ResourceType, Callable[[Any], str]]] = {
    ResourceType.CLUSTER: lambda request: CLUSTER_NAME,
    ResourceType.GROUP: attrgetter("group_id"),
    ResourceType.TRANSACTIONAL_ID: attrgetter("transactional_id"),
}
"""Maps a resource type to a function that extracts the resource's name from a request. It covers
the resource types on which a whole request can be authorized.
"""


def refuse_with_error_code(context: NodeContext, request: Message, error: KafkaError) -> Message:
    """Build the response that fails a whole request with `error`, for an API whose response has a
    top-level `error_code`.
    """
    response = response_class(context.api_key)()
    response.error_code = int(error.code)  # type: ignore[attr-defined]  # checked when registered
    if hasattr(response, "error_message"):
        response.error_message = error.message or None
    return response


def handles(
    *keys: ApiKey,
    refusal: Refusal = refuse_with_error_code,
    needs: Sequence[Permission] | None = None,
    checks: Sequence[Permission] = (),
    wrap_decoder: WrapDecoder = lambda decode, version: decode,
) -> Callable[[Handler], Handler]:
    """Register the decorated function as its module's handler for the APIs in `keys`.

    `refusal(context, request, error)` builds the response when the whole request fails. It may
    instead close the connection and return None.

    `needs` lists the permissions that are checked before the handler is called. They apply to the
    cluster or to the request's `group_id` or `transactional_id`. `checks` lists the permissions
    that the handler itself checks with `context.caller`, because they apply to individual items or
    have alternatives. An API that is open to all clients declares `needs=[]`.

    `wrap_decoder(decode, version)` returns the request decoder to use instead of `decode`.
    """
    assert needs is not None or checks, f"{keys} must declare the permissions that it requires"

    def register(handler: Handler) -> Handler:
        guarded = _guarded(handler, needs) if needs else handler
        for registration in ((key, handler.__module__) for key in keys):
            # A module runs again if an exception has interrupted its import.
            known = _registered.get(registration)
            assert known is None or known[0].__name__ == handler.__name__, registration
            _registered[registration] = (guarded, refusal, (*(needs or ()), *checks), wrap_decoder)
        return handler

    return register


def _guarded(handler: Handler, needs: Sequence[Permission]) -> Handler:
    named = [(right, _NAMED_BY[right.resource_type]) for right in needs]

    @wraps(handler)
    def guarded(context: NodeContext, request: Message) -> Result:
        if context.services.authorizer is not None:
            caller = context.caller
            for right, name_in in named:
                caller.require(right, name_in(request))
        return handler(context, request)

    return guarded


def _without_repeats(handler: Handler, depth: int) -> Handler:
    def without_repeats(context: NodeContext, request: Message) -> Result:
        run_to_completion(drop_repeats(request, depth))
        return handler(context, request)

    return without_repeats


def per_item[Item, Answer](
    items: Iterable[Item],
    serve: Callable[[Item], Answer],
    refuse: Callable[[Item, KafkaError], Answer],
) -> list[Answer]:
    """Call `serve` for each item of a request, such as a topic, and return the results.

    If `serve` raises `KafkaError` for an item, `refuse` builds that item's result from the error.
    """
    answers = []
    for item in items:
        try:
            answers.append(serve(item))
        except KafkaError as error:
            answers.append(refuse(item, error.detached()))
    return answers


def per_item_in_steps[Item, Answer](
    items: Iterable[Item],
    serve: Callable[[Item], Answer],
    refuse: Callable[[Item, KafkaError], Answer],
) -> Steps[list[Answer]]:
    """Call `serve` for each item of a request that can be very large, and return the results.

    If `serve` raises `KafkaError` for an item, `refuse` builds that item's result. This generator
    yields after each item, so that other requests can run.
    """
    answers: list[Answer] = []
    for item in items:
        answers += per_item((item,), serve, refuse)
        yield
    return answers


def error_response(
    context: NodeContext, request: Message | None, refusal: Refusal, error: Exception
) -> Message | None:
    """Build the response to a request whose handler raised `error`, or return None if the request
    gets no response.

    An exception other than `KafkaError` is logged and reported as UNKNOWN_SERVER_ERROR.
    """
    if not isinstance(error, KafkaError):
        logger.error("%s v%d failed", context.api_key.name, context.version, exc_info=error)
        error = KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR)
    return refusal(context, request, error.detached())


def respond(context: NodeContext, request: Message, response: Message, refusal: Refusal) -> None:
    """Send `response`, or an error response if it cannot be encoded in the request's version."""
    try:
        context.send_response(response)
    except ProtocolError as error:
        refused = error_response(context, request, refusal, error)
        if refused is not None:
            context.send_response(refused)


def close_connection(context: NodeContext, error: Exception) -> None:
    """Close the connection because a request is malformed, is too large or has triggered a bug."""
    if not isinstance(error, ProtocolError):
        logger.error("%s v%d failed", context.api_key.name, context.version, exc_info=error)
    context.exchange.close(str(error))


class Api:
    """One Kafka API that a node serves, with its handler, error response builder, required
    permissions and message codecs.
    """

    __slots__ = (
        "codecs",
        "handler",
        "handler_of_parts",
        "key",
        "max_version",
        "min_version",
        "refusal",
        "rights",
        "wrap_decoder",
    )

    def __init__(self, key: ApiKey, advertised: tuple[int, int], module: str) -> None:
        """Import `module`, and look up the request handler that it registers for the API key
        `key`.
        """
        import_module(module)
        self.key = key
        self.handler, self.refusal, self.rights, self.wrap_decoder = _registered[key, module]
        self.handler_of_parts = self.handler  # A request loses its repeats before it is split.
        if (limits := limits_of(key)).drops_repeats and not limits.handler_drops_repeats:
            self.handler = _without_repeats(self.handler, limits.depth)
        # Produce is advertised from v0 for old librdkafka clients, but those versions are not
        # served.
        self.min_version = max(advertised[0], valid_versions(key)[0])
        self.max_version = advertised[1]
        self.codecs: dict[int, Codec] = {}

    def with_handler(self, handler: Handler) -> Api:
        """Return a copy of this API that passes requests to another handler."""
        other = copy(self)
        other.handler = other.handler_of_parts = handler
        return other

    def codec(self, version: int) -> Codec:
        """Return the request decoder, response encoder and header versions for one version of this
        API.

        The decoder and encoder are compiled on first use. That saves time, because a client uses
        only about fifteen APIs in one version each. The decoder raises `TooManyElements` for a
        request that is too large to be decoded and handled in one step.
        """
        found = self.codecs.get(version)
        if found is None:
            decode = limited_decoder(request_class(self.key), version, limits_of(self.key).at_once)
            found = self.codecs[version] = (
                self.wrap_decoder(decode, version),
                encoder(response_class(self.key), version),
                request_header_version(self.key, version),
                response_header_version(self.key, version),
            )
        return found
