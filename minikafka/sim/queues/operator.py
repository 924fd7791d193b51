"""A simulated administrator that sets up a share group and its topic, deletes records, and alters
the group's offsets.
"""

import asyncio
from contextlib import closing, suppress
from typing import Any, Final

from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages import alter_share_group_offsets as alter
from minikafka.protocol.messages import delete_records
from minikafka.protocol.messages import incremental_alter_configs as configs
from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC
from minikafka.server.metadata.image import BROKER_RESOURCE, GROUP_RESOURCE, TOPIC_RESOURCE
from minikafka.sim.cluster.parameters import Random
from minikafka.sim.queues.context import QueueContext
from minikafka.sim.queues.parameters import (
    AUTO_CREATED,
    COMPACTED,
    DEAD_LETTERS,
    EVENTS,
    EVENTS_PARTITIONS,
    GROUP,
    HEARTBEAT_S,
    JOBS,
    JOBS_PARTITIONS,
    MISSING,
    NOT_ENABLED,
)
from minikafka.sim.transactions.client import Call, ProtocolClient, Route
from minikafka.sim.transactions.operator import Operator

_ALTER_ATTEMPTS: Final = 15
_DEAD_LETTER_PARTITIONS: Final = 2
_DEAD_LETTER_BATCH_BYTES: Final = 600
"""A size limit that splits a range of more than two dead letters into several batches."""


class QueueOperator:
    """The administrator in the simulation of share and streams groups, whose actions are injected
    like faults.

    `faults` maps fault names to those actions. It includes the actions from the simulation of
    transactions, such as moving a partition's leader.
    """

    def __init__(self, context: QueueContext) -> None:
        self._context = context
        self._of_cluster = Operator(context.cluster, JOBS)
        self.faults = self._of_cluster.faults | {
            "delete records": self._delete_records,
            "alter offsets": self._alter_offsets,
            "dead-letter outage": self._interrupt_dead_letters,
        }

    async def set_up(self) -> None:
        """Configure the share group and its dead-letter topic, and then create the topics that the
        clients use.

        This order ensures that a broker knows the group's configs by the time it learns of those
        topics.
        """
        workload = self._context.workload
        isolation = "read_committed" if workload.read_committed else "read_uncommitted"
        own = {"share.auto.offset.reset": workload.start, "share.isolation.level": isolation}
        if (kind := workload.dead_letter_topic) is not None:
            own["errors.deadletterqueue.topic.name"] = DEAD_LETTERS
            own["errors.deadletterqueue.copy.record.enable"] = str(workload.copies)
        with closing(self._client()) as client:
            await client.call(_altering(GROUP_RESOURCE, GROUP, own))
            if kind == AUTO_CREATED:
                creation = {"errors.deadletterqueue.auto.create.topics.enable": "true"}
                await client.call(_altering(BROKER_RESOURCE, "", creation))
            elif kind not in (None, MISSING):
                await self.prepare_dead_letter_topic(kind)
        await self._of_cluster.create_topics(
            {JOBS: (JOBS_PARTITIONS, -1), EVENTS: (EVENTS_PARTITIONS, 1)}
        )

    async def prepare_dead_letter_topic(self, kind: str) -> None:
        """Give the dead-letter topic the configs of `kind`, and first create it if necessary."""
        if DEAD_LETTERS not in self._context.cluster.metadata.image.topics:
            await self._of_cluster.create_topics({DEAD_LETTERS: (_DEAD_LETTER_PARTITIONS, -1)})
        of_topic = {
            "errors.deadletterqueue.group.enable": str(kind != NOT_ENABLED),
            "cleanup.policy": "compact" if kind == COMPACTED else "delete",
            "max.message.bytes": str(_DEAD_LETTER_BATCH_BYTES),
        }
        with closing(self._client()) as client:
            await client.call(_altering(TOPIC_RESOURCE, DEAD_LETTERS, of_topic))

    async def _delete_records(self, random: Random) -> None:
        """Send DeleteRecords for a random partition of the share group's topic, ignoring errors.

        The offset is random but usually near the log end, where records are likely to be in flight.
        """
        queue = self._context.queue
        index = int(random() * len(queue.indexes()))
        offset = int(queue.log(index).end_offset * (1 - random() ** 2))
        partition = delete_records.DeleteRecordsPartition(partition_index=index, offset=offset)
        topic = delete_records.DeleteRecordsTopic(name=JOBS, partitions=[partition])
        request = delete_records.DeleteRecordsRequest(topics=[topic], timeout_ms=400)
        with closing(self._client()) as client, suppress(KafkaError):
            await client.call_once(Call(Route(JOBS, index), request, 2, lambda _: 0))

    async def _alter_offsets(self, random: Random) -> None:
        """Try to move the group's start offset to a random offset in some partitions."""
        queue = self._context.queue
        offsets: dict[int, int] = {}
        for index in queue.indexes():
            if not offsets or random() < 0.7:
                offsets[index] = int(random() * (queue.log(index).end_offset + 1))
        await self._alter(offsets)

    async def move_beyond_end(self, random: Random) -> None:
        """Give one partition the state that a truncation leaves: a start beyond the log's end."""
        queue = self._context.queue
        index = int(random() * len(queue.indexes()))
        await self._alter({index: queue.log(index).end_offset + 1 + int(random() * 3)})

    async def _alter(self, offsets: dict[int, int]) -> None:
        """Make the consumers leave their share group, and try to set its start offsets."""
        context = self._context
        partitions = []
        for index, offset in offsets.items():
            context.queue.altering(index, offset)
            partitions.append(
                alter.AlterShareGroupOffsetsRequestPartition(
                    partition_index=index, start_offset=offset
                )
            )
        topic = alter.AlterShareGroupOffsetsRequestTopic(topic_name=JOBS, partitions=partitions)
        request = alter.AlterShareGroupOffsetsRequest(group_id=GROUP, topics=[topic])
        call = Call(Route(CONSUMER_OFFSETS_TOPIC, GROUP), request, 0, _error_of_alteration)
        context.alterations += 1
        with closing(self._client()) as client:
            for _ in range(_ALTER_ATTEMPTS):
                await asyncio.sleep(HEARTBEAT_S)
                # The request fails while the group has members or its coordinator is unavailable.
                with suppress(KafkaError):
                    await client.call_once(call)
                    break
        context.alterations -= 1

    async def _interrupt_dead_letters(self, random: Random) -> None:
        """Make writes to the dead-letter topic fail for a random time, while all other topics keep
        working. The other injected faults rarely cause that situation.
        """
        self._context.dead_letter_outages += 1
        await asyncio.sleep(0.1 + self._context.cluster.parameters.longest_fault_s * random())
        self._context.dead_letter_outages -= 1

    def _client(self) -> ProtocolClient:
        return ProtocolClient(self._context.cluster, "operator")


def _altering(resource_type: int, name: str, values: dict[str, str]) -> Call:
    own = [configs.AlterableConfig(name=key, value=value) for key, value in values.items()]
    resource = configs.AlterConfigsResource(
        resource_type=resource_type, resource_name=name, configs=own
    )
    request = configs.IncrementalAlterConfigsRequest(resources=[resource])
    return Call(None, request, 1, lambda done: done.responses[0].error_code)


def _error_of_alteration(response: Any) -> int:
    codes = (each.error_code for topic in response.responses for each in topic.partitions)
    return int(response.error_code or max(codes))
