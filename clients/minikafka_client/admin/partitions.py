"""Partitions, for the admin client: their records, offsets, leaders, replicas and producers."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from minikafka.protocol.errors import ErrorCode, error_code
from minikafka.protocol.messages import (
    describe_producers,
    elect_leaders,
    list_partition_reassignments,
)
from minikafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
    ReassignablePartition,
    ReassignableTopic,
)
from minikafka.protocol.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsTopic,
)
from minikafka_client.admin.calls import AdminCalls, check
from minikafka_client.admin.types import (
    ProducerDescription,
    Reassignment,
)
from minikafka_client.errors import ClientError
from minikafka_client.fetched import TopicPartition
from minikafka_client.offsets import FoundOffset, list_offsets, try_list_offsets

_PREFERRED, _UNCLEAN = 0, 1
_NO_ELECTION: Final = (ErrorCode.NONE, ErrorCode.ELECTION_NOT_NEEDED)


class PartitionAdmin(AdminCalls):
    """Part of `Admin`. Each call raises BrokerError, Timeout."""

    async def delete_records(
        self, before: Mapping[TopicPartition, int], *, timeout_ms: float | None = None
    ) -> dict[TopicPartition, int]:
        """Delete the records before an offset (-1: all); the first offsets that are left."""
        deadline = self._deadline(timeout_ms)
        found: dict[TopicPartition, int] = {}
        for place, offset in before.items():
            found[place] = await self._delete_before(TopicPartition(*place), offset, deadline)
        return found

    async def _delete_before(self, place: TopicPartition, offset: int, deadline: float) -> int:
        topic = DeleteRecordsTopic(
            name=place.topic,
            partitions=[DeleteRecordsPartition(partition_index=place.partition, offset=offset)],
        )
        request = DeleteRecordsRequest(topics=[topic], timeout_ms=self._broker_ms(deadline))

        def read(answer: DeleteRecordsResponse) -> int:
            ((result,),) = [each.partitions for each in answer.topics]
            check(result.error_code, f"{place.topic}-{place.partition}")
            return result.low_watermark

        return await self._ask(request, DeleteRecordsResponse, read, deadline, leader_of=place)

    async def list_offsets(
        self, asked: Mapping[TopicPartition, int], *, timeout_ms: float | None = None
    ) -> dict[TopicPartition, FoundOffset]:
        """Offsets for timestamps (ms), or LATEST, EARLIEST, MAX_TIMESTAMP of `offsets`."""
        deadline = self._deadline(timeout_ms)
        places = {TopicPartition(*place): stamp for place, stamp in asked.items()}
        await self._cluster.refresh({each.topic for each in places}, self._remaining(deadline))
        return await list_offsets(self._cluster, places, deadline)

    async def try_list_offsets(
        self,
        asked: Mapping[TopicPartition, int],
        *,
        read_committed: bool = False,
        timeout_ms: float | None = None,
    ) -> dict[TopicPartition, FoundOffset | ClientError]:
        """As `list_offsets`, but a partition that fails has its error, and the others their offset.

        With `read_committed` the end of a log is its last stable offset.
        """
        deadline = self._deadline(timeout_ms)
        places = {TopicPartition(*place): stamp for place, stamp in asked.items()}
        await self._cluster.refresh({each.topic for each in places}, self._remaining(deadline))
        return await try_list_offsets(self._cluster, places, deadline, int(read_committed))

    async def elect_leaders(
        self,
        places: Iterable[tuple[str, int]] | None = None,
        *,
        unclean: bool = False,
        timeout_ms: float | None = None,
    ) -> dict[TopicPartition, ErrorCode]:
        """Let preferred replicas lead, or any (`unclean`) where there is no leader.

        For all partitions unless some are given. The codes of those where that was not possible;
        no election where none was needed is a success.
        """
        deadline = self._deadline(timeout_ms)
        topics: dict[str, list[int]] = {}
        for topic, partition in places or ():
            topics.setdefault(topic, []).append(partition)
        asked = [
            elect_leaders.TopicPartitions(topic=topic, partitions=each)
            for topic, each in topics.items()
        ]
        request = elect_leaders.ElectLeadersRequest(
            election_type=_UNCLEAN if unclean else _PREFERRED,
            topic_partitions=None if places is None else asked,
            timeout_ms=self._broker_ms(deadline),
        )

        def read(answer: elect_leaders.ElectLeadersResponse) -> dict[TopicPartition, ErrorCode]:
            check(answer.error_code, "ElectLeaders")
            failed = {
                TopicPartition(topic.topic, each.partition_id): error_code(each.error_code)
                for topic in answer.replica_election_results
                for each in topic.partition_result
                if each.error_code not in _NO_ELECTION
            }
            if ErrorCode.NOT_CONTROLLER in failed.values():
                check(ErrorCode.NOT_CONTROLLER, "ElectLeaders")
            return failed

        return await self._ask(request, elect_leaders.ElectLeadersResponse, read, deadline)

    async def alter_partition_reassignments(
        self,
        replicas: Mapping[TopicPartition, Sequence[int] | None],
        *,
        timeout_ms: float | None = None,
    ) -> None:
        """Start moving partitions to these brokers, the preferred leader first (KIP-455).

        None cancels a move. A move is done when `list_partition_reassignments` no longer has it.
        If some partitions are refused, the error names them and the others move all the same.
        """
        deadline = self._deadline(timeout_ms)
        topics: dict[str, list[ReassignablePartition]] = {}
        for (topic, partition), brokers in replicas.items():
            target = None if brokers is None else list(brokers)
            wanted = ReassignablePartition(partition_index=partition, replicas=target)
            topics.setdefault(topic, []).append(wanted)
        request = AlterPartitionReassignmentsRequest(
            timeout_ms=self._broker_ms(deadline),
            topics=[ReassignableTopic(name=name, partitions=each) for name, each in topics.items()],
        )

        def read(answer: AlterPartitionReassignmentsResponse) -> dict[str, tuple[int, str | None]]:
            check(answer.error_code, "reassignments", answer.error_message)
            return {
                f"{topic.name}-{each.partition_index}": (each.error_code, each.error_message)
                for topic in answer.responses
                for each in topic.partitions
                if each.error_code
            }

        if refused := await self._ask(request, AlterPartitionReassignmentsResponse, read, deadline):
            code, message = next(iter(refused.values()))
            check(code, ", ".join(refused), message)

    async def list_partition_reassignments(
        self, *, timeout_ms: float | None = None
    ) -> dict[TopicPartition, Reassignment]:
        """The partitions whose replicas are being moved."""
        deadline = self._deadline(timeout_ms)
        request = list_partition_reassignments.ListPartitionReassignmentsRequest(
            timeout_ms=self._broker_ms(deadline), topics=None
        )
        response = list_partition_reassignments.ListPartitionReassignmentsResponse

        def read(
            answer: list_partition_reassignments.ListPartitionReassignmentsResponse,
        ) -> dict[TopicPartition, Reassignment]:
            check(answer.error_code, "reassignments", answer.error_message)
            return {
                TopicPartition(topic.name, each.partition_index): Reassignment(
                    each.replicas, each.adding_replicas, each.removing_replicas
                )
                for topic in answer.topics
                for each in topic.partitions
            }

        return await self._ask(request, response, read, deadline)

    async def describe_producers(
        self, place: tuple[str, int], *, timeout_ms: float | None = None
    ) -> list[ProducerDescription]:
        """The idempotent producers that a partition's leader remembers."""
        topic, partition = place
        asked = describe_producers.TopicRequest(name=topic, partition_indexes=[partition])

        def read(answer: describe_producers.DescribeProducersResponse) -> list[ProducerDescription]:
            ((found,),) = [each.partitions for each in answer.topics]
            check(found.error_code, f"{topic}-{partition}", found.error_message)
            return [_producer_description(each) for each in found.active_producers]

        return await self._ask(
            describe_producers.DescribeProducersRequest(topics=[asked]),
            describe_producers.DescribeProducersResponse,
            read,
            self._deadline(timeout_ms),
            leader_of=TopicPartition(*place),
        )


def _producer_description(state: describe_producers.ProducerState) -> ProducerDescription:
    description = ProducerDescription(
        state.producer_id,
        state.producer_epoch,
        state.last_sequence,
        state.last_timestamp,
        state.current_txn_start_offset,
    )
    description.coordinator_epoch = state.coordinator_epoch
    return description
