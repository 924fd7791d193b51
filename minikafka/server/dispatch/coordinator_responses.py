"""Objects that represent a pending request and send a coordinator's response to the client.

A request handler passes one of these objects to a coordinator and returns. The coordinator calls
the object immediately, after replication, or much later, for example at the end of a rebalance.
"""

import logging
from collections.abc import Callable, Generator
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
    """A pending request that a single coordinator handles. The object sends that coordinator's
    response or error to the client.
    """

    __slots__ = ("_context", "_refusal", "_request")

    def __init__(self, context: RequestContext, request: Message, refusal: Refusal) -> None:
        self._context = context
        self._request = request
        self._refusal = refusal

    def answer(self, response: Struct) -> None:
        respond(self._context, self._request, cast("Message", response), self._refusal)

    def fail(self, error: KafkaError) -> None:
        """Send the client an error response for its whole request. If the error fences the client,
        log that too.
        """
        if error.code in _FENCED:
            _log_fenced(self._context, self._request, error)
        refusal = self._refusal(self._context, self._request, error)
        assert refusal is not None, "a coordinator API must have an error response"
        self._context.send_response(refusal)


class CombinedResponse(PendingResponse):
    """A pending request whose parts, such as several groups, are handled by different coordinators.

    When all `count` results have arrived, the function `combine` builds the response from them.
    """

    __slots__ = ("_combine", "_missing", "_parts")

    def __init__(
        self,
        context: RequestContext,
        request: Message,
        refusal: Refusal,
        count: int,
        combine: Callable[[list[Any]], Any],
    ) -> None:
        super().__init__(context, request, refusal)
        self._combine = combine
        self._parts: list[Any] = [None] * count
        self._missing = count
        if not count:
            self.answer(combine([]))

    def part(self, index: int, refuse: Callable[[KafkaError], Any]) -> PartialResponse:
        """Return the object through which one coordinator delivers its result for part `index` of
        the request.

        If that coordinator reports an error, the function `refuse` converts the error into the
        result.
        """
        return PartialResponse(self, index, refuse)

    def add(self, index: int, part: object) -> None:
        """Store one coordinator's result for part `index` of the request, and send the response if
        all results have arrived.
        """
        self._parts[index] = part
        if self._missing == 1:
            self.answer(self._combine(self._parts))
        # This comes last, because a coordinator follows a failed answer with an error for its part.
        self._missing -= 1


class LongResponse(CombinedResponse):
    """A response that combines the results of several coordinators and may be very large. It is
    encoded in small steps, so that other requests can run in between.

    `combine` may also be a generator function, which builds the response in such steps.
    """

    __slots__ = ()

    def answer(self, response: Struct | Steps[Message]) -> None:

        def combined() -> Steps[Message]:
            yield
            if isinstance(response, Generator):
                return (yield from response)
            return cast("Message", response)

        respond_in_slices(self._context, self._request, combined(), self._refusal)


class PartialResponse:
    """Receives one coordinator's result or error for a request that involves several coordinators,
    and adds it to the combined response.
    """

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
