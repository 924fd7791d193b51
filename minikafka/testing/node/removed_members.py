"""Lets group members that the test kit has removed rejoin their group without skipping records."""

from __future__ import annotations

from collections import deque
from collections.abc import Collection
from typing import TYPE_CHECKING, Any, Final

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode

if TYPE_CHECKING:
    from minikafka.server.network.client_connection import ClientConnection
    from minikafka.testing.node.call import Call

MODERN_HEARTBEATS: Final = (
    ApiKey.CONSUMER_GROUP_HEARTBEAT,
    ApiKey.SHARE_GROUP_HEARTBEAT,
    ApiKey.STREAMS_GROUP_HEARTBEAT,
)
_MEMBER_IDS_MAX: Final = 10_000


class RemovedMembers:
    """Remembers the group members that a clock jump or a reset has removed on this node."""

    def __init__(self) -> None:
        self._timed_out: deque[str] = deque(maxlen=_MEMBER_IDS_MAX)
        self._reset: deque[str] = deque(maxlen=_MEMBER_IDS_MAX)
        self._outdated: set[ClientConnection] = set()

    def add_timed_out(self, member_id: str) -> None:
        self._timed_out.append(member_id)

    def add_reset(self, member_ids: Collection[str]) -> None:
        self._reset += member_ids
        self._outdated = {each for each in self._outdated if not each.closed}

    def filter(self, call: Call) -> None:
        """Make a removed member rejoin, and reject its positions from before a reset.

        When aiokafka learns that it is no longer a member, it commits once more without a member
        id. An empty group accepts that commit, so the consumer would skip the first records of the
        restored log. Such a commit is recognized by its connection, because a later test may use
        the same client id.
        """
        connection, request = call.exchange.connection, call.request
        if call.key in (ApiKey.HEARTBEAT, ApiKey.OFFSET_COMMIT):
            if request.member_id in self._reset:
                self._outdated.add(connection)
            elif not request.member_id and connection in self._outdated:
                call.refuse(ErrorCode.UNKNOWN_MEMBER_ID)
        elif call.key in (ApiKey.JOIN_GROUP, ApiKey.LEAVE_GROUP):
            self._outdated.discard(connection)
        elif call.key in MODERN_HEARTBEATS:
            self._outdated.discard(connection)
            if request.member_id in self._reset or request.member_id in self._timed_out:
                call.edits.append(_invite_to_rejoin)


def _invite_to_rejoin(response: Any) -> None:
    """Replace GROUP_ID_NOT_FOUND with UNKNOWN_MEMBER_ID in a heartbeat response.

    The test kit may delete a group along with its members. Clients treat GROUP_ID_NOT_FOUND as
    fatal, but they rejoin the group after UNKNOWN_MEMBER_ID.
    """
    if response.error_code == ErrorCode.GROUP_ID_NOT_FOUND:
        response.error_code, response.error_message = ErrorCode.UNKNOWN_MEMBER_ID, None
