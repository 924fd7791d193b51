"""The `Waiter` implementations with which coordinators send their responses.

A handler passes one of these objects to a coordinator and returns. The coordinator calls the object
immediately, after replication, or much later, for example at the end of a rebalance.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Any, Final, cast

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.types import Message, Struct
from minikafka.runtime.slices import Steps
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import Refusal, respond
from minikafka.server.dispatch.long_responses import respond_in_slices

logger = logging.getLogger("minikafka.coordinators")

_FENCED: Final = frozenset(
    (ErrorCode.FENCED_INSTANCE_ID, ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.PRODUCER_FENCED)
)


def _log_fenced(context: RequestContext, request: Any, error: KafkaError) -> None:
    if error.code is ErrorCode.PRODUCER_FENCED:
        line = "transactional id %s: a producer of client %s is fenced: %s"
        logger.info(line, request.transactional_id, context.client_id, error)
    else:
        line = "group %s: member %s of client %s is fenced: %s"
        logger.info(
            line, request.group_id, getattr(request, "member_id", ""), context.client_id, error
        )


class PendingResponse:
    """The pending response to a request that a single coordinator answers."""

    __slots__ = ("_context", "_refusal", "_request")

    def __init__(self, context: RequestContext, request: Message, refusal: Refusal) -> None:
        self._context = context
        self._request = request
        self._refusal = refusal

    def answer(self, response: Struct) -> None:
        respond(self._context, self._request, cast("Message", response), self._refusal)

    def fail(self, error: KafkaError) -> None:
        """Send the API's error response for `error`."""
        if error.code in _FENCED:
            _log_fenced(self._context, self._request, error)
        refusal = self._refusal(self._context, self._request, error)
        assert refusal is not None, "a coordinator API must have an error response"
        self._context.send_response(refusal)


class CombinedResponse(PendingResponse):
    """The pending response to a request whose parts are answered by different coordinators.

    When all `count` parts have arrived, `combine` builds the response from them.
    """

    __slots__ = ("_combine", "_missing", "_parts")

    def __init__(
        self,
        context: RequestContext,
        request: Message,
        refusal: Refusal,
        count: int,
        combine: Callable[[list[Any]], Message],
    ) -> None:
        super().__init__(context, request, refusal)
        self._combine = combine
        self._parts: list[Any] = [None] * count
        self._missing = count
        if not count:
            self.answer(combine([]))

    def part(self, index: int, refuse: Callable[[KafkaError], Any]) -> PartialResponse:
        """Return the `Waiter` that receives part `index` of the response.

        If that part fails, the function `refuse` builds the part from the error.
        """
        return PartialResponse(self, index, refuse)

    def add(self, index: int, part: object) -> None:
        """Store part `index`, and send the response if this was the last missing part."""
        self._parts[index] = part
        self._missing -= 1
        if not self._missing:
            self.answer(self._combine(self._parts))


class LongResponse(CombinedResponse):
    """A `CombinedResponse` that may be very large and is therefore encoded in time slices."""

    __slots__ = ()

    def answer(self, response: Struct) -> None:

        def combined() -> Steps[Message]:
            yield
            return cast("Message", response)

        respond_in_slices(self._context, self._request, combined(), self._refusal)


class PartialResponse:
    """The `Waiter` for one part of a `CombinedResponse`."""

    __slots__ = ("_index", "_refuse", "_whole")

    def __init__(
        self, whole: CombinedResponse, index: int, refuse: Callable[[KafkaError], Any]
    ) -> None:
        self._whole = whole
        self._index = index
        self._refuse = refuse

    def answer(self, response: object) -> None:
        self._whole.add(self._index, response)

    def fail(self, error: KafkaError) -> None:
        self._whole.add(self._index, self._refuse(error))
