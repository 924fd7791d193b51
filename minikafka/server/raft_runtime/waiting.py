"""Logs which voters a node is waiting for while the quorum has no leader."""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING, Final

from minikafka.server.raft_core.states import FollowerState

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.server.raft_core.node import RaftNode

_LOG = logging.getLogger("minikafka.quorum")

ELECTION_S: Final = 2.0
"""The time within which a normal election finishes."""
_BACKOFF: Final = 4
_MAX_WARNING_INTERVAL_S: Final = 300.0


class LeaderWaitLogger:
    """Warns at growing intervals while there is no leader, and logs when a leader is found.

    The first warning comes after two seconds. `describe` returns a node's address and the outcome
    of the last request to it.
    """

    def __init__(self, node: RaftNode, describe: Callable[[int], str]) -> None:
        self._node = node
        self._describe = describe
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._since_s = 0.0
        self._was_reported = False

    def update(self) -> None:
        """Start the timer for "waiting for a leader" warnings if the quorum has no live leader, and
        stop the timer once it has one. This method is called after each Raft event.
        """
        node, state = self._node, self._node.state
        if not (node.is_leader or (isinstance(state, FollowerState) and state.has_live_leader)):
            if self._timer is None:
                self._since_s = self._loop.time()
                self._report_in(ELECTION_S)
        elif self._timer is not None:
            if self._was_reported:
                waited_s = self._loop.time() - self._since_s
                _LOG.info(
                    "node %d is the quorum leader after a wait of %.0f s", node.leader_id, waited_s
                )
            self.close()

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer, self._was_reported = None, False

    def _report_in(self, delay_s: float) -> None:
        self._timer = self._loop.call_later(delay_s, self._report, delay_s)

    def _report(self, delay_s: float) -> None:
        node, voters = self._node, self._node.voters
        needed = f"which requires {voters.majority} of the {len(voters)} voters"
        _LOG.warning(
            "waiting for a leader of the quorum for %.0f s, %s: %s",
            self._loop.time() - self._since_s,
            needed if len(voters) else "using controller.quorum.bootstrap.servers",
            "; ".join(map(self._describe, node.addresses.contact_ids(node.node_id))),
        )
        self._was_reported = True
        self._report_in(min(delay_s * _BACKOFF, _MAX_WARNING_INTERVAL_S))
