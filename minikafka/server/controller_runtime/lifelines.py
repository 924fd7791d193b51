"""A voter's side of the brokers' lifelines, whose orderly close reports a broker's exit.

`node/lifelines.py` is the broker's side. See docs/design/quorum.md#lifelines.
"""

from __future__ import annotations

import logging
from functools import partial
from typing import TYPE_CHECKING

from minikafka.channel.tcp import comparable_address

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
    from minikafka.server.controller_core.nodes.unreachable import UnreachableBrokers
    from minikafka.server.network.client_connection import ClientConnection

_LOG = logging.getLogger("minikafka.controller")


class HeldLifelines:
    """Records in `unreachable` which brokers have closed a trusted lifeline.

    `on_dead` is called with the id and epoch of such a broker if it already refuses connections.
    """

    def __init__(
        self, unreachable: UnreachableBrokers, on_dead: Callable[[int, int], None]
    ) -> None:
        self._unreachable = unreachable
        self._on_dead = on_dead
        self._newest: dict[int, tuple[int, int]] = {}
        """The broker epoch and the connection's number of each broker's newest lifeline."""
        self._explained: dict[int, int] = {}

    def hold(self, connection: ClientConnection, request: BrokerHeartbeatRequest) -> None:
        """Make a connection its broker's lifeline, and withdraw the report of an earlier one."""
        broker_id, epoch = request.broker_id, request.lifeline_epoch
        lifeline = epoch, connection.number
        # A request can be handled after the end of its connection, or after a newer lifeline's.
        if connection.closed or lifeline < self._newest.get(broker_id, lifeline):
            return
        self._newest[broker_id] = lifeline
        self._unreachable.exited.pop(broker_id, None)
        if request.lifeline_source == (seen := comparable_address(connection.peer)):
            connection.on_end_of_stream = partial(self._ended, broker_id, lifeline)
        elif self._explained.get(broker_id) != epoch:
            self._explained[broker_id] = epoch
            _LOG.info(
                "early fencing is off for broker %d, because a proxy or NAT translates its address "
                "from %.80r to %r; if it crashes, it is fenced when its session expires",
                broker_id,
                request.lifeline_source,
                seen,
            )

    def _ended(self, broker_id: int, lifeline: tuple[int, int]) -> None:
        if self._newest[broker_id] == lifeline:
            epoch = self._unreachable.exited[broker_id] = lifeline[0]
            if self._unreachable.dead.get(broker_id) == epoch:
                self._on_dead(broker_id, epoch)
