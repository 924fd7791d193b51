"""A simulated operator that creates the topics and then changes the cluster while
transactions run.
"""

import asyncio
from collections.abc import Mapping
from contextlib import closing
from typing import Final

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from minikafka.protocol.messages.create_partitions import (
    CreatePartitionsRequest,
    CreatePartitionsTopic,
)
from minikafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from minikafka.protocol.messages.elect_leaders import ElectLeadersRequest, TopicPartitions
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest
from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC
from minikafka.server.metadata.features import TRANSACTION_VERSION
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S, SimCluster
from minikafka.sim.cluster.fault_injector import WorkloadFault
from minikafka.sim.cluster.parameters import Random
from minikafka.sim.transactions.client import Call, ProtocolClient
from minikafka.sim.transactions.parameters import INPUT

_TIMEOUT_MS: Final = 400
_UPGRADE: Final = 1
_SAFE_DOWNGRADE: Final = 2
_COORDINATOR_KEY_TYPES: Final = (0, 1)


class Operator:
    """A simulated administrator that creates topics and changes the cluster while transactions run.

    Its actions, such as moving a leader, are injected like faults, and `faults` maps fault names to
    them. An action that fails because of another fault is not retried.
    """

    def __init__(self, cluster: SimCluster, input_topic: str = INPUT) -> None:
        self._input_topic = input_topic
        self._cluster = cluster
        self._image = cluster.metadata.image
        self.faults: dict[str, WorkloadFault] = {
            "move leader": self._move_leader,
            "grow input": self._grow_input,
            "grow internal topics": self._grow_internal_topics,
            "change transaction version": self._change_transaction_version,
        }

    async def create_topics(self, topics: Mapping[str, tuple[int, int]]) -> None:
        """Create the given topics and the coordinators' internal topics.

        `topics` maps each name to (partition count, replication factor).
        """
        request = CreateTopicsRequest(
            topics=[
                CreatableTopic(name=name, num_partitions=partitions, replication_factor=replicas)
                for name, (partitions, replicas) in topics.items()
            ]
        )
        with closing(ProtocolClient(self._cluster, "operator")) as client:
            await client.call(Call(None, request, 7, lambda done: done.topics[0].error_code))
            for key_type in _COORDINATOR_KEY_TYPES:
                await client.call(
                    Call(None, FindCoordinatorRequest(key="any", key_type=key_type), 3)
                )

    async def _move_leader(self, random: Random) -> None:
        """Move the leadership of a random replicated partition to another replica, without stopping
        a broker.

        If the partition belongs to an internal topic, this moves a coordinator.
        """
        replicated = [each for each in self._image.partitions() if len(each[2].replicas) > 1]
        topic, index, partition = replicated[int(random() * len(replicated))]
        replicas = sorted(partition.replicas, key=lambda replica: replica == partition.leader)
        order = ReassignablePartition(partition_index=index, replicas=replicas)
        reassignment = AlterPartitionReassignmentsRequest(
            topics=[ReassignableTopic(name=topic.name, partitions=[order])], timeout_ms=_TIMEOUT_MS
        )
        await self._try(Call(None, reassignment, 0))
        election = ElectLeadersRequest(
            topic_partitions=[TopicPartitions(topic=topic.name, partitions=[index])],
            timeout_ms=_TIMEOUT_MS,
        )
        await self._try(Call(None, election, 2))

    async def _grow_input(self, random: Random) -> None:
        await self._add_partitions(self._input_topic, random)

    async def _grow_internal_topics(self, random: Random) -> None:
        """Try to add partitions to an internal topic, and then restart every node.

        The controller must reject the request, because coordinator keys would then hash to
        different partitions (docs/design/coordinators.md#partitions-of-the-internal-topics).
        """
        topic = CONSUMER_OFFSETS_TOPIC if random() < 0.5 else TRANSACTION_STATE_TOPIC
        if await self._add_partitions(topic, random) is ErrorCode.INVALID_PARTITIONS:
            self._cluster.findings.reach("more internal partitions refused")
        for node in self._cluster.nodes.values():
            node.stop()
            await node.down.wait()
            await self._cluster.until(RECOVERY_TIMEOUT_S, self._cluster.describe_down_nodes)

    async def _change_transaction_version(self, random: Random) -> None:
        """Downgrade the feature `transaction.version`, and then upgrade it again."""
        for level, direction in ((int(random() * 2), _SAFE_DOWNGRADE), (2, _UPGRADE)):
            update = FeatureUpdateKey(
                feature=TRANSACTION_VERSION, max_version_level=level, upgrade_type=direction
            )
            request = UpdateFeaturesRequest(feature_updates=[update], timeout_ms=_TIMEOUT_MS)
            self._cluster.findings.log_event(f"the operator sets {TRANSACTION_VERSION} to {level}")
            await self._try(Call(None, request, 2))
            if direction == _SAFE_DOWNGRADE:
                await asyncio.sleep(0.001 + 0.4 * random())

    async def _add_partitions(self, topic: str, random: Random) -> ErrorCode:
        count = len(self._image.topics[topic].partitions) + 1 + int(random() * 2)
        wanted = CreatePartitionsTopic(name=topic, count=count, assignments=None)
        request = CreatePartitionsRequest(topics=[wanted], timeout_ms=_TIMEOUT_MS)
        return await self._try(Call(None, request, 3, lambda done: done.results[0].error_code))

    async def _try(self, call: Call) -> ErrorCode:
        with closing(ProtocolClient(self._cluster, "operator")) as client:
            try:
                await client.call_once(call)
            except KafkaError as error:
                self._cluster.findings.log_event(
                    f"{type(call.request).__name__}: {error.code.name}"
                )
                return error.code
        return ErrorCode.NONE
