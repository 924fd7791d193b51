"""Notices when a heartbeat response may have gone to a connection that its member had abandoned.

A response carries the assignment only if that has just changed. TCP can deliver a heartbeat long
after the member has reconnected. If that heartbeat changes the assignment, nobody reads the
response, and the member has no reason to ask again because all of its requests succeed.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Collection

    from minikafka.server.coordinators.group.classic.member import Client

_REMEMBERED_COUNT: Final = 8


class MemberConnections:
    """The connections on which the members of one group have sent their latest heartbeats."""

    __slots__ = ("_recent",)

    def __init__(self) -> None:
        self._recent: dict[str, list[tuple[str, int]]] = {}  # The latest connection comes last.

    def note(self, member_id: str, client: Client, member_ids: Collection[str]) -> bool:
        """Record a heartbeat, and return whether it continues a connection after the member was
        answered on another one. `member_ids` are the group's current members.
        """
        connection, recent = (client.host, client.port), self._recent.get(member_id)
        if recent is None:
            if len(self._recent) > 2 * len(member_ids):
                self._recent = {
                    key: each for key, each in self._recent.items() if key in member_ids
                }
            self._recent[member_id] = [connection]
            return False
        if recent[-1] == connection:
            return False
        others = [each for each in recent if each != connection]
        self._recent[member_id] = [*others, connection][-_REMEMBERED_COUNT:]
        return len(others) < len(recent)
