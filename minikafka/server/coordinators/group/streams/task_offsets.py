"""The changelog offsets that the members of streams groups report for their tasks.

They change too often to be written to the log, so they are kept only in memory. Members report them
again every `streams.task.offset.interval.ms`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from minikafka.protocol.messages.streams_group_heartbeat import (
        StreamsGroupHeartbeatRequest,
        TaskOffset,
    )


class MemberOffsets(NamedTuple):
    """How far a member has restored each task's changelogs, and where those changelogs end."""

    offsets: Sequence[TaskOffset] = ()
    end_offsets: Sequence[TaskOffset] = ()


class TaskOffsets:
    """The latest task offsets of each member of one streams group."""

    __slots__ = ("_by_member",)

    def __init__(self) -> None:
        self._by_member: dict[str, MemberOffsets] = {}

    def of(self, member_id: str) -> MemberOffsets:
        return self._by_member.get(member_id, MemberOffsets())

    def update(self, request: StreamsGroupHeartbeatRequest) -> None:
        """Store the task offsets and end offsets that a member reports in a heartbeat.

        If either list is null in the request, the member's previous list is kept.
        """
        offsets, end_offsets = request.task_offsets, request.task_end_offsets
        if offsets is not None or end_offsets is not None:
            known = self.of(request.member_id)
            self._by_member[request.member_id] = MemberOffsets(
                known.offsets if offsets is None else offsets,
                known.end_offsets if end_offsets is None else end_offsets,
            )

    def keep_only(self, member_ids: Collection[str]) -> None:
        """Forget the offsets of former members."""
        self._by_member = {key: each for key, each in self._by_member.items() if key in member_ids}
