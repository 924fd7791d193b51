"""Rejects StreamsGroupHeartbeat requests that are invalid or use features that Kafka lacks."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.coordinators.group.modern.heartbeat_validation import (
    JOIN_EPOCH,
    check_names,
    require,
)
from minikafka.server.coordinators.group.modern.member import LEAVE_GROUP_STATIC_EPOCH

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from minikafka.protocol.messages.streams_group_heartbeat import (
        StreamsGroupHeartbeatRequest,
        TaskOffset,
        Topology,
    )
    from minikafka.server.coordinators.group.modern.member import Target


def check_request(request: StreamsGroupHeartbeatRequest) -> None:
    """Raise INVALID_REQUEST or STREAMS_INVALID_TOPOLOGY if a StreamsGroupHeartbeat request is
    invalid or uses an unsupported feature.
    """
    check_names(request.group_id, request.member_id, request.rack_id)
    epoch = request.member_epoch
    if request.instance_id is None:
        require(epoch != LEAVE_GROUP_STATIC_EPOCH, "InstanceId can't be null.")
    else:
        require(bool(request.instance_id.strip()), "InstanceId can't be empty.")
    require(
        epoch >= LEAVE_GROUP_STATIC_EPOCH,
        f"MemberEpoch is {epoch}, but must be greater than or equal to -2.",
    )
    _check_offsets(request.task_offsets or ())
    _check_offsets(request.task_end_offsets or ())
    lists = {
        "ActiveTasks": request.active_tasks,
        "StandbyTasks": request.standby_tasks,
        "WarmupTasks": request.warmup_tasks,
    }
    if epoch != JOIN_EPOCH:
        is_consistent = len({tasks is None for tasks in lists.values()}) == 1
        require(is_consistent, "If one task-type is non-null, all must be non-null.")
        require(request.topology is None, "Topology can only be provided when (re-)joining.")
        return
    has_timeout = request.rebalance_timeout_ms != -1
    require(has_timeout, "RebalanceTimeoutMs must be provided in first request.")
    for name, tasks in lists.items():
        require(tasks == [], f"{name} must be empty when (re-)joining.")
    _check_topology(request.topology)


def _check_offsets(offsets: Iterable[TaskOffset]) -> None:
    seen = set()
    for each in offsets:
        task = each.subtopology_id, each.partition
        if task in seen:
            raise KafkaError(
                ErrorCode.INVALID_REQUEST,
                f"Task offsets contain a duplicate entry for subtopology {each.subtopology_id} and "
                f"partition {each.partition}.",
            )
        seen.add(task)


def _check_topology(topology: Topology | None) -> None:
    if topology is None:
        raise KafkaError(ErrorCode.INVALID_REQUEST, "Topology must be non-null when (re-)joining.")
    for subtopology in topology.subtopologies:
        require(
            not subtopology.source_topic_regex,
            "Regular expressions for source topics are not supported yet.",
        )
        for topic in subtopology.state_changelog_topics:
            if topic.partitions:
                raise KafkaError(
                    ErrorCode.STREAMS_INVALID_TOPOLOGY,
                    f"Changelog topic {topic.name} must have an undefined partition count, but it "
                    f"is set to {topic.partitions}.",
                )


def check_tasks(owned: Target, task_counts: Mapping[str, int]) -> None:
    """Raise INVALID_REQUEST if the member reports a task that is not in the topology."""
    for (_, subtopology_id), indexes in owned.items():
        count = task_counts.get(subtopology_id, 0)
        require(count > 0, f"Subtopology {subtopology_id} does not exist in the topology.")
        for index in indexes:
            if not 0 <= index < count:
                raise KafkaError(
                    ErrorCode.INVALID_REQUEST,
                    f"Task {index} for subtopology {subtopology_id} is invalid. Number of tasks "
                    f"for this subtopology: {count}",
                )
