"""The schema of the value of record type 21 in `__consumer_offsets`.

A record of this type stores the target assignment of one member of a streams group.
"""

from __future__ import annotations

from minikafka.protocol.types import FRESH, Int32, Message, String, Struct


class StreamsGroupTargetAssignmentMemberValue(Message, api_key=21, versions=(0, 0), flexible=0):
    active_tasks: list[TaskIds] = FRESH
    standby_tasks: list[TaskIds] = FRESH
    # minikafka assigns no warm-up tasks.
    warmup_tasks: list[TaskIds] = FRESH


class TaskIds(Struct):
    subtopology_id: String = ""
    partitions: list[Int32] = FRESH
