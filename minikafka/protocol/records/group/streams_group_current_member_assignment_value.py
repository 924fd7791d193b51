"""The schema of the value of record type 22 in `__consumer_offsets`.

A record of this type stores a streams group member's assigned tasks and the tasks that it must
revoke.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, Int8, Int32, Message, String, Struct, tag


class StreamsGroupCurrentMemberAssignmentValue(Message, api_key=22, versions=(0, 0), flexible=0):
    member_epoch: Int32 = 0
    # The coordinator can still accept this epoch, because the response with the new one may be
    # lost.
    previous_member_epoch: Int32 = 0
    # A value of the group coordinator's `MemberState`, plus 1.
    state: Int8 = 0
    active_tasks: list[TaskIds] = FRESH
    standby_tasks: list[TaskIds] = FRESH
    warmup_tasks: list[TaskIds] = FRESH
    # The member still counts as the owner of the tasks in these three lists, until it releases
    # them.
    active_tasks_pending_revocation: list[TaskIds] = FRESH
    standby_tasks_pending_revocation: list[TaskIds] = FRESH
    warmup_tasks_pending_revocation: list[TaskIds] = FRESH


class TaskIds(Struct):
    subtopology_id: String = ""
    partitions: list[Int32] = FRESH
    # For each active task in `partitions`, the oldest member epoch that may commit its offsets. A
    # missing list counts as zeros.
    assignment_epochs: Annotated[list[Int32] | None, tag(0, 0)] = FRESH
