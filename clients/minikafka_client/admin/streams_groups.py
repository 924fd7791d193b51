"""The groups of Kafka Streams (KIP-1071), for the admin client: their topology and their tasks.

Their offsets are read, altered and deleted like those of any consumer group.
"""

from typing import NamedTuple

from minikafka.protocol.messages import streams_group_describe as described
from minikafka_client.admin.calls import AdminCalls


class Task(NamedTuple):
    """One partition of each source of a subtopology; Kafka Streams writes it `0_3`."""

    subtopology_id: str
    partition: int

    def __str__(self) -> str:
        return f"{self.subtopology_id}_{self.partition}"


class Subtopology(NamedTuple):
    """A part of an application: the topics that it reads, and the internal ones that it writes."""

    subtopology_id: str
    source_topics: list[str]
    repartition_source_topics: list[str]
    repartition_sink_topics: list[str]
    changelog_topics: list[str]


class StreamsMemberDescription(NamedTuple):
    """A thread of an application's process; `endpoint` is `host:port` for interactive queries."""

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
    """A streams group; `NotReady` while topics are missing or do not fit its topology."""

    group_id: str
    state: str
    group_epoch: int
    assignment_epoch: int
    subtopologies: list[Subtopology]
    members: list[StreamsMemberDescription]


class StreamsGroupAdmin(AdminCalls):
    """Part of `Admin`. Brokers before Kafka 4.1 have no streams groups: UNSUPPORTED_VERSION."""

    async def describe_streams_group(
        self, group_id: str, *, timeout_ms: float | None = None
    ) -> StreamsGroupDescription:
        """Raises Timeout, BrokerError; GROUP_ID_NOT_FOUND also for a group of another kind."""
        answer = await self._coordinated(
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
