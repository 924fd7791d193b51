"""Lets an ordinary handler serve one part of a wide request as if it were a whole request."""

from __future__ import annotations

from copy import copy
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable

    from minikafka.protocol.types import Message
    from minikafka.server.dispatch.context import NodeContext


class PartExchange:
    """A substitute for the connection's `Exchange` that captures a handler's response to one part
    of a split request, instead of encoding and sending it.

    The future `response` receives the captured response. It receives None if the part has no
    response or the connection is closed.
    """

    def __init__(self, whole: NodeContext) -> None:
        self._whole = whole
        self._on_closed: Callable[[], None] | None = None
        self.response: asyncio.Future[Message | None] = whole.services.loop.create_future()
        self.connection = whole.exchange.connection
        whole.exchange.when_closed(self._lose)

    def make_context(self) -> Any:
        """Return a copy of the request context in which this object captures the handler's
        response.
        """
        context: Any = copy(self._whole)
        context.exchange = self
        context.encode = lambda response, append: append(response)
        return context

    @property
    def closed(self) -> bool:
        return self._whole.exchange.closed

    def answer(self, parts: list[Any]) -> None:
        _, response = parts
        self._finish(response)

    def no_answer(self) -> None:
        self._finish(None)

    def let_produce_pass(self) -> None:
        """Do nothing. Later Produce requests on the connection must not start until all parts of
        this split request have been handled.
        """

    def when_closed(self, callback: Callable[[], None]) -> None:
        if self.closed:
            callback()
        else:
            self._on_closed = callback

    def close(self, reason: str) -> None:
        self._whole.exchange.close(reason)
        self._finish(None)

    def _lose(self) -> None:
        if self._on_closed is not None:
            self._on_closed()
        self._finish(None)

    def _finish(self, response: Message | None) -> None:
        # Break the reference cycle, so that the response is freed as soon as it is merged.
        self._on_closed = None
        if not self.response.done():
            self.response.set_result(response)
