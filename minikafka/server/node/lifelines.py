"""Lets the broker's kernel tell each voter that the process has exited.

The broker keeps one connection, its *lifeline*, to every other voter, and reports on it its own IP
address and port. A voter that sees the same source knows that no proxy ends the connection in
between. A serving broker only ever resets a lifeline, and so does a firewall. An orderly close
therefore comes from the broker's kernel, or from a broker that has disconnected its clients.
`SO_LINGER` is set only just before a reset, because a kill would otherwise send a reset too.

`controller_runtime/lifelines.py` is the voter's side. See docs/design/quorum.md#lifelines.
"""

from __future__ import annotations

import asyncio
from contextlib import closing, suppress
from functools import partial
from typing import TYPE_CHECKING, Final
from uuid import UUID

from minikafka.channel.errors import ChannelError
from minikafka.channel.identity import ExpectedNode
from minikafka.channel.tcp import comparable_address
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.broker_heartbeat import (
    BrokerHeartbeatRequest,
    BrokerHeartbeatResponse,
)
from minikafka.server.controller_runtime.liveness import (
    CONNECT_TIMEOUT_S,
    FIRST_RETRY_S,
    LAST_RETRY_S,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.channel.channel import Channel
    from minikafka.runtime.tasks import Scope
    from minikafka.server.raft_runtime.manager import RaftManager

RENEWAL_S: Final = 30.0
"""A renewal keeps the connection from counting as idle, and finds a voter that has lost power."""
_NOT_UNDERSTOOD: Final = (
    ErrorCode.NOT_CONTROLLER,
    ErrorCode.STALE_BROKER_EPOCH,
    ErrorCode.BROKER_ID_NOT_REGISTERED,
)
"""Kafka and older releases take the request for a heartbeat without an epoch, and log it."""
_ASK_AGAIN_S: Final = 600.0
"""How long such a voter is left alone, unless it closes the connection, as at an upgrade."""


class Lifelines:
    """This broker's lifelines to the voters of the metadata quorum."""

    def __init__(self, quorum: RaftManager, scope: Scope, broker_epoch: Callable[[], int]) -> None:
        self._quorum = quorum
        self._scope = scope
        self._broker_epoch = broker_epoch
        self._tasks: dict[tuple[int, int, UUID | None], asyncio.Task[None]] = {}
        self._channels: dict[Channel, None] = {}
        self._is_suspended = self._is_closed = False

    def update(self) -> None:
        """Open and reset lifelines after a possible change of the voters or the broker epoch.

        A voter that has restarted gets a new lifeline at once, because the old one may be waiting
        for its backoff, or may not have noticed a power loss.
        """
        quorum, epoch = self._quorum, self._broker_epoch()
        if epoch < 0 or self._is_closed:
            return
        known = quorum.image.controllers
        wanted = [
            (voter_id, epoch, known[voter_id].incarnation_id if voter_id in known else None)
            # A broker with only bootstrap servers never learns the voters of a static quorum.
            for voter_id in sorted(quorum.node.voters.ids or known)
            if voter_id != quorum.node_id
        ]
        for key in [key for key in self._tasks if key not in wanted]:
            self._tasks.pop(key).cancel()
        for key in wanted:
            if key not in self._tasks:
                keep = partial(self._keep, *key[:2])
                self._tasks[key] = self._scope.keep_running(keep, f"lifeline to voter {key[0]}")

    def suspend(self) -> None:
        """Report that this broker has disconnected its clients, until `resume` is called.

        Any thread may call this method, even while the event loop is blocked.
        """
        self._is_suspended = True
        for channel in self._channels.copy():
            channel.end_stream()

    def resume(self) -> None:
        """Allow new lifelines after `suspend`, which withdraw the report."""
        self._is_suspended = self._is_closed

    def close(self) -> None:
        """Report for good that this broker has disconnected its clients."""
        self._is_closed = True
        self.suspend()

    async def _keep(self, voter_id: int, broker_epoch: int) -> None:
        loop, retry_s = asyncio.get_running_loop(), FIRST_RETRY_S
        while not self._is_closed:
            longest_s = LAST_RETRY_S
            with suppress(ChannelError):
                if (channel := await self._open(voter_id)) is not None:
                    opened_s = loop.time()
                    if await self._hold(channel, broker_epoch):
                        longest_s = RENEWAL_S  # The voter logs each denial.
                    elif loop.time() - opened_s >= LAST_RETRY_S:
                        retry_s = FIRST_RETRY_S
            await asyncio.sleep(min(retry_s, longest_s))
            retry_s = min(2 * retry_s, longest_s)

    async def _open(self, voter_id: int) -> Channel | None:
        quorum = self._quorum
        if self._is_suspended or (address := quorum.node.address_of(voter_id)) is None:
            return None
        return await quorum.channel_builder.open(
            *address,
            expected=ExpectedNode(quorum.cluster_id, voter_id, is_controller=True),
            client_id=str(quorum.node_id),
            timeout_s=CONNECT_TIMEOUT_S,
        )

    async def _hold(self, channel: Channel, broker_epoch: int) -> bool:
        """Renew a lifeline until it ends, and return whether the voter has denied it.

        A denial can pass, because a voter that has just started does not know the ACLs yet.
        """
        closed = asyncio.Event()
        channel.resets_on_close, channel.on_close = True, lambda _: closed.set()
        # Without `broker_epoch`, no controller can take this request for a valid heartbeat.
        request = BrokerHeartbeatRequest(
            broker_id=self._quorum.node_id,
            lifeline_epoch=broker_epoch,
            lifeline_source=comparable_address(channel.local_address),
        )
        self._channels[channel] = None  # Another thread may suspend before or after the check.
        try:
            with closing(channel):
                while not (closed.is_set() or self._is_suspended):
                    answer = await channel.call(request, BrokerHeartbeatResponse, CONNECT_TIMEOUT_S)
                    if answer.error_code and answer.error_code not in _NOT_UNDERSTOOD:
                        return True
                    wait_s = _ASK_AGAIN_S if answer.error_code else RENEWAL_S
                    with suppress(TimeoutError):
                        async with asyncio.timeout(wait_s):
                            await closed.wait()
                    if answer.error_code:
                        break
        finally:
            del self._channels[channel]
        return False
