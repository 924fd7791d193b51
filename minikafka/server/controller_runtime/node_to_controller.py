"""Sends requests to the active controller, either in this process or over the network.

If no controller is active or the connection breaks, the request is retried until its timeout
expires. A controller failover therefore causes a delay instead of an error. As in Kafka, a request
may be executed twice, and the second attempt may fail with an error such as `TOPIC_ALREADY_EXISTS`.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from typing import TYPE_CHECKING

from minikafka.channel.backoff import Backoff
from minikafka.channel.errors import ChannelError, UnsupportedApi
from minikafka.protocol.errors import ErrorCode, KafkaError, ProtocolError, UnsupportedVersion
from minikafka.server.controller_core.commands import timeout_ms
from minikafka.server.controller_runtime.remote import RemoteController

if TYPE_CHECKING:
    from random import Random

    from minikafka.protocol.types import Message
    from minikafka.server.controller_runtime.quorum_controller import QuorumController
    from minikafka.server.raft_runtime.manager import RaftManager
    from minikafka.server.security.authorizer.caller import Caller
    from minikafka.server.settings.broker import BrokerSettings

_LOG = logging.getLogger("minikafka.controller")

RETRY_LIMIT_S = 60.0
"""The maximum time for which a node retries a request to the active controller, even if the
request's own timeout is longer.
"""
_FIRST_BACKOFF_MS = 20
_LAST_BACKOFF_MS = 500


class NodeToControllerChannel:
    """Routes requests to the active controller and retries them across failovers.

    It combines Kafka's NodeToControllerChannelManager and ForwardingManager. `own` is the
    controller in this process, or None.
    """

    def __init__(
        self,
        *,
        own: QuorumController | None,
        quorum: RaftManager,
        settings: BrokerSettings,
        random: Random,
    ) -> None:
        self._own = own
        self._quorum = quorum
        self._settings = settings
        self._random = random
        self._remote: RemoteController | None = None
        self._leader_change = asyncio.Event()
        self._is_closed = False
        quorum.on_leader_change(lambda leader_id, epoch: self._leader_changed())

    async def handle(
        self, request: Message, version: int, client_id: str | None, caller: Caller | None = None
    ) -> Message:
        """Send a request to the active controller and return the response.

        `caller` is the client on whose behalf the request is sent, or None for this node's own
        requests. Raises `KafkaError` if the controller rejects the whole request,
        `REQUEST_TIMED_OUT` if no controller responds in time, and `NOT_CONTROLLER` if this node is
        shutting down. An unexpected exception becomes `UNKNOWN_SERVER_ERROR`, as it does when the
        controller is in another process.
        """
        try:
            async with asyncio.timeout(_limit_s(request)):
                return await self._retry_until_answered(request, version, client_id, caller)
        except TimeoutError:
            raise KafkaError(ErrorCode.REQUEST_TIMED_OUT) from None

    def close(self) -> None:
        """Fail all requests that are waiting for a controller, and all future requests."""
        self._is_closed = True
        if self._remote is not None:
            self._remote.close()
        self._leader_changed()

    def _leader_changed(self) -> None:
        self._leader_change.set()  # This wakes only the tasks that are already waiting.
        self._leader_change.clear()

    async def _retry_until_answered(
        self, request: Message, version: int, client_id: str | None, caller: Caller | None
    ) -> Message:
        backoff = Backoff(self._random, _FIRST_BACKOFF_MS, _LAST_BACKOFF_MS)
        while True:
            try:
                return await self._try(request, version, client_id, caller)
            except KafkaError as error:
                if error.code is not ErrorCode.NOT_CONTROLLER or self._is_closed:
                    raise
                _LOG.debug("%s: %s", type(request).__name__, error)
            except ChannelError as error:
                if self._is_closed:
                    raise KafkaError(ErrorCode.NOT_CONTROLLER) from error
                _LOG.debug("%s: %s", type(request).__name__, error)
            except TimeoutError:
                raise
            except Exception as error:
                if isinstance(error, ProtocolError) and caller is not None:
                    raise  # The dispatcher decides whether the client is to blame.
                _LOG.exception("%s failed", type(request).__name__)
                await _slow_down(caller)
                raise KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR) from error
            with suppress(TimeoutError):
                async with asyncio.timeout(backoff.next_delay_s()):
                    await self._leader_change.wait()

    async def _try(
        self, request: Message, version: int, client_id: str | None, caller: Caller | None
    ) -> Message:
        if self._own is not None and self._quorum.is_leader:
            return await self._own.handle(request, version, client_id, caller)
        remote = self._remote
        if remote is None:
            remote = self._remote = RemoteController(self._quorum, self._settings)
            if self._is_closed:
                remote.close()
        try:
            if caller is not None:
                return await remote.forward(request, version, client_id, caller)
            return await remote.send(request, version)
        except (UnsupportedApi, UnsupportedVersion) as error:
            await _slow_down(caller)
            reason = f"The active controller is too old for this request: {error}."
            raise KafkaError(ErrorCode.UNSUPPORTED_VERSION, reason) from None


async def _slow_down(caller: Caller | None) -> None:
    if caller is None:  # Some of the node's tasks would retry within milliseconds.
        await asyncio.sleep(_LAST_BACKOFF_MS / 1000)


def _limit_s(request: Message) -> float:
    """Return how long to retry a request to the active controller, in seconds.

    The result is the request's timeout, but at most `RETRY_LIMIT_S`. A request whose timeout is
    missing, not positive or ignored by the controller is retried for `RETRY_LIMIT_S`.
    """
    limit_ms = timeout_ms(request) or 0
    return min(limit_ms / 1000, RETRY_LIMIT_S) if limit_ms > 0 else RETRY_LIMIT_S
