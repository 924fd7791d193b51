"""While many connections are ready at once: read from all, then serve all, then write to all.

Kafka's selector works in such phases, too. A system call on a socket runs the whole TCP stack and
leaves the processor's caches cold for the next request; and produces that are served together share
their write to the log (ADR 24). With few connections it would only add a turn of the loop.
"""

import asyncio
from typing import Final, Protocol

from minikafka.network.exchange import ResponseQueue, Serve, ServeBurst, is_produce

MIN_CONNECTIONS: Final = 4
_QUIET_TURNS: Final = 8
"""Queueing ends after so many turns in a row with fewer connections."""
MAX_QUEUED_BYTES: Final = 32 << 10
"""Of one request: copying a larger one costs more than serving it with others saves."""
_MAX_REQUESTS: Final = 64
"""Bounds how long the first response waits, and lets its client work meanwhile."""
PROBE_INTERVAL: Final = 128
"""The loop does not tell how many are ready: after so many changes of connection, try again."""


class RequestHandlers(Protocol):
    """Who serves the requests of a server; read when needed."""

    serve: Serve
    serve_burst: ServeBurst


class RequestChannel:
    """Requests that have been read and are served by the end of this turn of the loop.

    `queued` has at most one frame for each connection, and only for one that had nothing in
    progress. Before anything else of that connection is served, `flush` must be called.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, handlers: RequestHandlers) -> None:
        self._loop = loop
        self._handlers = handlers
        self.queued: dict[ResponseQueue, memoryview] = {}
        self._turn_count = 0
        self._quiet_turns_left = 0
        self._last: ResponseQueue | None = None
        self._until_probe = PROBE_INTERVAL

    def offer(self, responses: ResponseQueue, frame: memoryview) -> bool:
        """Queue a copy of the frame; False if the caller should serve it at once."""
        if self._until_probe:
            if responses is not self._last:
                self._last = responses
                self._until_probe -= 1
            return False
        if not self._turn_count:
            self._loop.call_soon(self._end_turn)
        self._turn_count += 1
        self.queued[responses] = memoryview(bytearray(frame))
        if len(self.queued) == _MAX_REQUESTS:
            self.flush()
        return True

    def flush(self) -> None:
        """Serve what is queued, and write the responses."""
        queues, frames = list(self.queued), list(self.queued.values())
        self.queued.clear()
        corked = []
        at = 0
        while at < len(frames):
            if is_produce(frames[at]) and (count := self._serve_burst(queues[at:], frames[at:])):
                at += count
            else:
                corked.append(sender := queues[at].sender)
                sender.collected = []
                queues[at].serve(self._handlers.serve, frames[at])
                at += 1
        for sender in corked:
            sender.uncork()

    def _serve_burst(self, queues: list[ResponseQueue], frames: list[memoryview]) -> int:
        """How many of the first requests have been dealt with."""
        try:
            answers = self._handlers.serve_burst(frames)
            for responses, answer in zip(queues, answers, strict=False):
                state = responses.mute_state
                if type(answer) is bytes and not (state.reasons or state.transport.is_closing()):
                    state.transport.write(answer)
                else:
                    responses.add_answers((answer,))
        except Exception as error:  # noqa: BLE001  # supervision: any may have taken effect
            for responses in queues:
                responses.fail(error)
            return len(queues)
        return len(answers)

    def _end_turn(self) -> None:
        if self._turn_count >= MIN_CONNECTIONS:
            self._quiet_turns_left = _QUIET_TURNS
        elif self._quiet_turns_left:
            self._quiet_turns_left -= 1
        else:
            self._until_probe = PROBE_INTERVAL
        self._turn_count = 0
        self.flush()
