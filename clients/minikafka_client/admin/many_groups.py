"""The admin client's method for fetching the offsets of many groups together (KIP-699, KIP-709)."""

from collections.abc import Iterable
from typing import Final

from minikafka.protocol.messages.find_coordinator import (
    FindCoordinatorRequest,
    FindCoordinatorResponse,
)
from minikafka.protocol.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchResponse,
)
from minikafka_client.admin.calls import AdminCalls
from minikafka_client.fetched import TopicPartition

_BY_NAME: Final = 9
"""The last version of OffsetFetch that identifies topics by name instead of by id."""


class ManyGroupsAdmin(AdminCalls):
    """The admin client's method for fetching the committed offsets of many groups in one call."""

    async def list_offsets_of_groups(
        self, group_ids: Iterable[str], *, timeout_ms: float | None = None
    ) -> dict[str, dict[TopicPartition, int]]:
        """Fetch the committed offsets of many groups, with one request per coordinator.

        Unlike `list_group_offsets`, this method does not wait for open transactions.

        Args:
            group_ids: The ids of the groups.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Returns:
            The offsets by group id and partition. A group is omitted if the broker reports an error
            for it or its coordinator is unavailable.

        Raises:
            BrokerError: The brokers are older than Kafka 3.0 (`UNSUPPORTED_VERSION`).
            Timeout: The call did not finish within `timeout_ms`.
        """
        deadline, cluster = self._deadline(timeout_ms), self._cluster
        lookup = FindCoordinatorRequest(coordinator_keys=list(group_ids))
        found: dict[str, dict[TopicPartition, int]] = {}

        async def attempt() -> None:
            located = await cluster.ask(None, lookup, FindCoordinatorResponse, deadline)
            shares: dict[int, list[OffsetFetchRequestGroup]] = {}
            for each in located.coordinators:
                if not each.error_code:
                    group = OffsetFetchRequestGroup(group_id=each.key, topics=None)
                    shares.setdefault(each.node_id, []).append(group)
            for node_id, groups in shares.items():
                request = OffsetFetchRequest(groups=groups)
                answer = await cluster.ask(
                    node_id, request, OffsetFetchResponse, deadline, at_most=_BY_NAME
                )
                found.update(_committed(answer))

        if lookup.coordinator_keys:
            await cluster.retry(attempt, deadline)
        return found


def _committed(answer: OffsetFetchResponse) -> dict[str, dict[TopicPartition, int]]:
    return {
        group.group_id: {
            TopicPartition(topic.name, each.partition_index): each.committed_offset
            for topic in group.topics
            for each in topic.partitions
            if not each.error_code and each.committed_offset >= 0
        }
        for group in answer.groups
        if not group.error_code
    }
