"""The admin client's method for describing the groups of Kafka Streams applications (KIP-1071).

The offsets of a streams group are read, altered and deleted like those of a consumer group.
"""

from typing import NamedTuple

from minikafka.protocol.messages import streams_group_describe as described
from minikafka_client.admin.calls import AdminCalls


class Task(NamedTuple):
    """A Kafka Streams task, which processes one partition of each source topic of a subtopology.

    `str(task)` returns the notation of Kafka Streams, such as `0_3`.

    Attributes:
        subtopology_id: The id of the subtopology.
        partition: The partition number.
    """

    subtopology_id: str
    partition: int

    def __str__(self) -> str:
        return f"{self.subtopology_id}_{self.partition}"


class Subtopology(NamedTuple):
    """An independent part of a Kafka Streams application's topology.

    Attributes:
        subtopology_id: The id of the subtopology.
        source_topics: The input topics that it reads.
        repartition_source_topics: The internal repartition topics that it reads.
        repartition_sink_topics: The internal repartition topics that it writes.
        changelog_topics: The internal topics that back its state stores.
    """

    subtopology_id: str
    source_topics: list[str]
    repartition_source_topics: list[str]
    repartition_sink_topics: list[str]
    changelog_topics: list[str]


class StreamsMemberDescription(NamedTuple):
    """A member of a streams group, which is one thread of a Kafka Streams process.

    Attributes:
        member_id: The id of the member within the group.
        member_epoch: The epoch of the member's assignment.
        process_id: The id of the process that runs the thread.
        client_id: The client id of the member.
        client_host: The address that the member connected from.
        endpoint: The `host:port` for interactive queries, or None.
        active_tasks: The tasks that the member runs now.
        standby_tasks: The tasks whose state the member replicates now.
        target_active_tasks: The active tasks that the member will have after the rebalance.
        target_standby_tasks: The standby tasks that the member will have after the rebalance.
    """

    member_id: str
    member_epoch: int
    process_id: str
    client_id: str
    client_host: str
    endpoint: str | None
    active_tasks: list[Task]
    standby_tasks: list[Task]
    target_active_tasks: list[Task]
    target_standby_tasks: list[Task]


class StreamsGroupDescription(NamedTuple):
    """A streams group with its topology and members.

    Attributes:
        group_id: The id of the group.
        state: The state of the group. It is `NotReady` while topics are missing or do not match the
            topology.
        group_epoch: A counter that increases when the members or the topology change.
        assignment_epoch: The group epoch for which the assignment was computed.
        subtopologies: The parts of the application's topology.
        members: The current members.
    """

    group_id: str
    state: str
    group_epoch: int
    assignment_epoch: int
    subtopologies: list[Subtopology]
    members: list[StreamsMemberDescription]


class StreamsGroupAdmin(AdminCalls):
    """The streams group method of `Admin`."""

    async def describe_streams_group(
        self, group_id: str, *, timeout_ms: float | None = None
    ) -> StreamsGroupDescription:
        """Describe the group of a Kafka Streams application.

        Args:
            group_id: The id of the group.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Returns:
            The group's state, topology and members.

        Raises:
            BrokerError: The request was rejected. The code is `GROUP_ID_NOT_FOUND` if no streams
                group has this id, and `UNSUPPORTED_VERSION` before Kafka 4.1.
            Timeout: The call did not finish within `timeout_ms`.
        """
        answer = await self._ask_coordinator(
            group_id,
            described.StreamsGroupDescribeRequest(group_ids=[group_id]),
            described.StreamsGroupDescribeResponse,
            lambda answer: answer.groups[0].error_code,
            timeout_ms,
        )
        (group,) = answer.groups
        parts = None if group.topology is None else group.topology.subtopologies
        return StreamsGroupDescription(
            group.group_id,
            group.group_state,
            group.group_epoch,
            group.assignment_epoch,
            [_subtopology(each) for each in parts or ()],
            [_member(each) for each in group.members],
        )


def _subtopology(part: described.Subtopology) -> Subtopology:
    return Subtopology(
        part.subtopology_id,
        part.source_topics,
        [each.name for each in part.repartition_source_topics],
        part.repartition_sink_topics,
        [each.name for each in part.state_changelog_topics],
    )


def _member(member: described.Member) -> StreamsMemberDescription:
    endpoint = member.user_endpoint
    return StreamsMemberDescription(
        member.member_id,
        member.member_epoch,
        member.process_id,
        member.client_id,
        member.client_host,
        None if endpoint is None else f"{endpoint.host}:{endpoint.port}",
        _tasks(member.assignment.active_tasks),
        _tasks(member.assignment.standby_tasks),
        _tasks(member.target_assignment.active_tasks),
        _tasks(member.target_assignment.standby_tasks),
    )


def _tasks(listed: list[described.TaskIds]) -> list[Task]:
    return sorted(Task(each.subtopology_id, index) for each in listed for index in each.partitions)
