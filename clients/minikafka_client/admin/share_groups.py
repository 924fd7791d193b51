"""Share groups (KIP-932), for the admin client: their workers, their backlog, where they begin."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from minikafka.protocol.messages.alter_share_group_offsets import (
    AlterShareGroupOffsetsRequest,
    AlterShareGroupOffsetsRequestPartition,
    AlterShareGroupOffsetsRequestTopic,
    AlterShareGroupOffsetsResponse,
)
from minikafka.protocol.messages.delete_share_group_offsets import (
    DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsRequestTopic,
    DeleteShareGroupOffsetsResponse,
)
from minikafka.protocol.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsRequestTopic,
    DescribeShareGroupOffsetsResponse,
)
from minikafka.protocol.messages.share_group_describe import (
    Member,
    ShareGroupDescribeRequest,
    ShareGroupDescribeResponse,
)
from minikafka_client.admin.calls import AdminCalls, check
from minikafka_client.fetched import TopicPartition, by_topic


class ShareMemberDescription(NamedTuple):
    """A worker of a share group; several may be assigned the same partition."""

    member_id: str
    member_epoch: int
    client_id: str
    client_host: str
    topics: list[str]
    assignment: list[TopicPartition]


class ShareGroupDescription(NamedTuple):
    """A share group; its state is `Empty` or `Stable`."""

    group_id: str
    state: str
    group_epoch: int
    assignment_epoch: int
    assignor: str
    members: list[ShareMemberDescription]


class ShareOffset(NamedTuple):
    """Everything before `start_offset` is finished; `lag` counts the offsets behind it that are
    not, those that workers hold included. Both are None before the queue has begun here.
    """

    start_offset: int | None
    lag: int | None


class ShareGroupAdmin(AdminCalls):
    """Part of `Admin`. Each call raises BrokerError, Timeout. Brokers before Kafka 4.1 have no
    share groups: UNSUPPORTED_VERSION. `delete_group` deletes one.
    """

    async def describe_share_group(
        self, group_id: str, *, timeout_ms: float | None = None
    ) -> ShareGroupDescription:
        """A share group and its members; GROUP_ID_NOT_FOUND for a group of another kind."""
        answer = await self._coordinated(
            group_id,
            ShareGroupDescribeRequest(group_ids=[group_id]),
            ShareGroupDescribeResponse,
            lambda answer: answer.groups[0].error_code,
            timeout_ms,
        )
        (group,) = answer.groups
        return ShareGroupDescription(
            group.group_id,
            group.group_state,
            group.group_epoch,
            group.assignment_epoch,
            group.assignor_name,
            [_member(each) for each in group.members],
        )

    async def list_share_group_offsets(
        self,
        group_id: str,
        places: Iterable[tuple[str, int]] | None = None,
        *,
        timeout_ms: float | None = None,
    ) -> dict[TopicPartition, ShareOffset]:
        """Start offset and backlog, of all partitions of the group unless some are given."""
        topics = [
            DescribeShareGroupOffsetsRequestTopic(topic_name=name, partitions=partitions)
            for name, partitions in by_topic(places or ()).items()
        ]
        group = DescribeShareGroupOffsetsRequestGroup(
            group_id=group_id, topics=None if places is None else topics
        )
        answer = await self._coordinated(
            group_id,
            DescribeShareGroupOffsetsRequest(groups=[group]),
            DescribeShareGroupOffsetsResponse,
            _first_error,
            timeout_ms,
        )
        return {
            TopicPartition(topic.topic_name, each.partition_index): ShareOffset(
                None if each.start_offset < 0 else each.start_offset,
                None if each.start_offset < 0 or each.lag == -1 else max(each.lag, 0),
            )
            for topic in answer.groups[0].topics
            for each in topic.partitions
        }

    async def alter_share_group_offsets(
        self,
        group_id: str,
        offsets: Mapping[TopicPartition, int],
        *,
        timeout_ms: float | None = None,
    ) -> None:
        """Let a group without members begin anew at these offsets; it is made if need be.

        What was finished behind them comes again, and delivery counts begin at 1.
        """
        topics = [
            AlterShareGroupOffsetsRequestTopic(
                topic_name=name,
                partitions=[
                    AlterShareGroupOffsetsRequestPartition(
                        partition_index=index, start_offset=offsets[TopicPartition(name, index)]
                    )
                    for index in partitions
                ],
            )
            for name, partitions in by_topic(offsets).items()
        ]
        answer = await self._coordinated(
            group_id,
            AlterShareGroupOffsetsRequest(group_id=group_id, topics=topics),
            AlterShareGroupOffsetsResponse,
            lambda answer: answer.error_code,
            timeout_ms,
        )
        for topic in answer.responses:
            for each in topic.partitions:
                where = f"{topic.topic_name}-{each.partition_index}"
                check(each.error_code, where, each.error_message)

    async def delete_share_group_offsets(
        self, group_id: str, topics: Iterable[str], *, timeout_ms: float | None = None
    ) -> None:
        """Let a group without members forget these topics."""
        names = [topics] if isinstance(topics, str) else topics
        wanted = [DeleteShareGroupOffsetsRequestTopic(topic_name=name) for name in names]
        answer = await self._coordinated(
            group_id,
            DeleteShareGroupOffsetsRequest(group_id=group_id, topics=wanted),
            DeleteShareGroupOffsetsResponse,
            lambda answer: answer.error_code,
            timeout_ms,
        )
        for topic in answer.responses:
            check(topic.error_code, topic.topic_name, topic.error_message)


def _member(member: Member) -> ShareMemberDescription:
    return ShareMemberDescription(
        member.member_id,
        member.member_epoch,
        member.client_id,
        member.client_host,
        member.subscribed_topic_names,
        [
            TopicPartition(topic.topic_name, partition)
            for topic in member.assignment.topic_partitions
            for partition in topic.partitions
        ],
    )


def _first_error(answer: DescribeShareGroupOffsetsResponse) -> int:
    (group,) = answer.groups
    codes = (each.error_code for topic in group.topics for each in topic.partitions)
    return group.error_code or next(filter(None, codes), 0)
