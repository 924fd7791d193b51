"""The schema of the value of record type 22 in `__consumer_offsets`.

A record of this type stores a streams group member's assigned tasks and the tasks that it must
revoke.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, Int8, Int32, Message, String, Struct, tag


class StreamsGroupCurrentMemberAssignmentValue(Message, api_key=22, versions=(0, 0), flexible=0):
    # The current member epoch that is expected from the member in the heartbeat request.
    member_epoch: Int32 = 0
    # The previous epoch, with which the member retries if it missed the last epoch change.
    previous_member_epoch: Int32 = 0
    # The member's reconciliation state.
    state: Int8 = 0
    # The currently assigned active tasks for this streams client.
    active_tasks: list[TaskIds] = FRESH
    # The currently assigned standby tasks for this streams client.
    standby_tasks: list[TaskIds] = FRESH
    # The currently assigned warm-up tasks for this streams client.
    warmup_tasks: list[TaskIds] = FRESH
    # The active tasks that must be revoked by this member.
    active_tasks_pending_revocation: list[TaskIds] = FRESH
    # The standby tasks that must be revoked by this member.
    standby_tasks_pending_revocation: list[TaskIds] = FRESH
    # The warmup tasks that must be revoked by this member.
    warmup_tasks_pending_revocation: list[TaskIds] = FRESH


class TaskIds(Struct):
    subtopology_id: String = ""
    partitions: list[Int32] = FRESH
    # The epoch at which the partition was assigned to the member. It is used to fence stale offset
    # commits. There is one entry per partition. Only defined for active tasks.
    assignment_epochs: Annotated[list[Int32] | None, tag(0, 0)] = FRESH
