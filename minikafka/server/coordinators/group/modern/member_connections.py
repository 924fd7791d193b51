"""Notices when a heartbeat response may have gone to a connection that its member had abandoned.

A response carries the assignment only if that has just changed. TCP can deliver a heartbeat long
after the member has reconnected. If that heartbeat changes the assignment, nobody reads the
response, and the member has no reason to ask again because all of its requests succeed.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from minikafka.server.coordinators.group.classic.member import Client

_REMEMBERED_COUNT: Final = 8


class MemberConnections:
    """The connections on which the members of groups have sent their latest heartbeats."""

    __slots__ = ("_recent",)

    def __init__(self) -> None:
        # Each key is a group id and a member id. The latest connection comes last.
        self._recent: dict[tuple[str, str], list[tuple[str, int]]] = {}

    def __len__(self) -> int:
        return len(self._recent)

    def note_heartbeat(self, group_id: str, member_id: str, client: Client) -> bool:
        """Record a heartbeat, and return whether its response must repeat the assignment.

        That is the case if the member returns to a connection after it was answered on another one.
        """
        connection = client.host, client.port
        recent = self._recent.setdefault((group_id, member_id), [connection])
        if recent[-1] == connection:
            return False
        has_returned = connection in recent
        if has_returned:
            recent.remove(connection)
        recent.append(connection)
        del recent[:-_REMEMBERED_COUNT]
        return has_returned

    def forget(self, group_id: str, member_id: str) -> None:
        self._recent.pop((group_id, member_id), None)
