"""A real controller with model brokers, each of which has a possibly stale view of the metadata.

The model brokers register, send heartbeats, report ISR changes and crash. A replica is a list of
records, which is enough to detect whether an election has lost data. There is no network: the
controller decides each request immediately, and a broker learns the result when it applies the
metadata.

A record counts as acknowledged when every member of the leader's ISR has replicated it in the
leader's epoch, and that ISR has at least `min.insync.replicas` members.
"""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING, Any, Final
from uuid import UUID

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.ids import NO_LEADER
from minikafka.protocol.messages import alter_partition, alter_partition_reassignments
from minikafka.protocol.messages.broker_heartbeat import (
    BrokerHeartbeatRequest,
    BrokerHeartbeatResponse,
)
from minikafka.protocol.messages.broker_registration import (
    BrokerRegistrationRequest,
    Feature,
    Listener,
)
from minikafka.protocol.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreateTopicsRequest,
)
from minikafka.protocol.messages.elect_leaders import ElectLeadersRequest, TopicPartitions
from minikafka.server.controller_core.activation import bootstrap_feature_records
from minikafka.server.controller_core.controller import ClusterController
from minikafka.server.controller_core.decision import ControllerRequestContext
from minikafka.server.metadata.features import ELIGIBLE_LEADER_REPLICAS, SUPPORTED
from minikafka.server.metadata.image import MetadataImage
from minikafka.server.metadata.loader import MetadataLoader
from minikafka.server.metadata.topic_image import PartitionImage
from minikafka.server.settings.broker import BrokerSettings

if TYPE_CHECKING:
    from collections.abc import Sequence

    from minikafka.protocol.types import Message
    from minikafka.server.controller_core.decision import Decision
    from minikafka.server.metadata.record_types import MetadataRecord

CLUSTER_ID: Final = "4L6g3nShT-eMCtK--X86sw"
CONTROLLER_ID: Final = 100
HEARTBEAT_MS: Final = 2_000


class Broker:
    """A model broker: its logs, how much of each is flushed, and the state of its process."""

    def __init__(self, broker_id: int) -> None:
        self.broker_id = broker_id
        self.alive = False
        self.stopping = False
        self.epoch = -1
        self.clean_epoch = -1
        """The broker epoch that a clean shutdown leaves on disk for the next process."""
        self.logs: dict[str, list[int]] = {}
        self.flushed: dict[str, int] = {}
        self.view: dict[str, PartitionImage] = {}
        """The state of each topic's only partition, as of the metadata that this broker has
        applied.
        """
        self.applied = -1
        self.fetched: dict[tuple[str, int], tuple[int, int, int]] = {}
        """For each topic and follower: the leader epoch, log end and broker epoch of its last
        fetch.
        """

    def leads(self, topic: str) -> bool:
        return topic in self.view and self.view[topic].leader == self.broker_id

    def log(self, topic: str) -> list[int]:
        return self.logs.setdefault(topic, [])


class ControllerWorld:
    """Drives one active controller. Every topic has one partition.

    `batches` holds the metadata records that the controller has written. `acknowledged` holds the
    records of each topic that must not be lost.
    """

    def __init__(
        self, brokers: int, *, elr: bool = True, unclean: bool = False, min_isr: int = 1
    ) -> None:
        self.now_ms = 0
        self.batches: list[Sequence[MetadataRecord]] = []
        self.brokers = {number: Broker(number) for number in range(1, brokers + 1)}
        self.acknowledged: dict[str, list[int]] = {}
        self.min_isr = min_isr
        self._incarnations = 0
        self._records = 0
        random = Random(7)
        self.controller = ClusterController(
            cluster_id=CLUSTER_ID,
            settings=BrokerSettings.parse(
                {
                    "node.id": str(CONTROLLER_ID),
                    "process.roles": "controller",
                    "controller.quorum.voters": f"{CONTROLLER_ID}@localhost:9093",
                    "listeners": "CONTROLLER://localhost:9093",
                    "controller.listener.names": "CONTROLLER",
                    "min.insync.replicas": str(min_isr),
                    "unclean.leader.election.enable": str(unclean).lower(),
                }
            ),
            random=random,
            new_uuid=lambda: UUID(int=random.getrandbits(128), version=4),
        )
        self.controller.state.voter_count = lambda: 1
        levels = bootstrap_feature_records()
        if not elr:
            levels = [level for level in levels if level.name != ELIGIBLE_LEADER_REPLICAS]
        self.take(self.controller.activate(levels, 0))

    @property
    def image(self) -> MetadataImage:
        return self.controller.image

    def partition(self, topic: str) -> PartitionImage:
        return self.image.topics[topic].partitions[0]

    def ask(self, request: Message) -> Any:
        """Let the controller decide a request, append the resulting records, and return the
        response.
        """
        context = ControllerRequestContext(request.versions[1], self.now_ms)
        return self.take(self.controller.decide(request, context))

    def take(self, decision: Decision[Any]) -> Any:
        if decision.records:
            self.batches.append(decision.records)
            self.controller.replay(
                decision.records,
                last_offset=self.image.offset + len(decision.records),
                epoch=1,
                wall_ms=self.now_ms,
            )
        return decision.response

    # -- brokers

    def start(self, broker_id: int) -> bool:
        """Start and register a broker. Return False if its previous process still has a session."""
        broker = self.brokers[broker_id]
        if broker.alive:
            return True
        self._incarnations += 1
        request = BrokerRegistrationRequest(
            broker_id=broker_id,
            cluster_id=CLUSTER_ID,
            incarnation_id=UUID(int=self._incarnations),
            listeners=[Listener(name="PLAINTEXT", host="h", port=9000 + broker_id)],
            features=[
                Feature(name=name, min_supported_version=low, max_supported_version=high)
                for name, (low, high) in SUPPORTED.items()
            ],
            log_dirs=[UUID(int=1000 + broker_id)],
            previous_broker_epoch=broker.clean_epoch,
        )
        try:
            response = self.ask(request)
        except KafkaError as error:
            if error.code is not ErrorCode.DUPLICATE_BROKER_REGISTRATION:
                raise
            return False
        broker.epoch = response.broker_epoch
        broker.clean_epoch = -1
        broker.alive = True
        broker.stopping = False
        broker.applied = -1
        broker.fetched = {}
        return True

    def kill(self, broker_id: int, *, power: bool = False) -> None:
        """Kill a broker. With `power`, it also loses the records that it has not flushed."""
        broker = self.brokers[broker_id]
        broker.alive = False
        broker.view = {}
        if power:
            for topic, log in broker.logs.items():
                del log[broker.flushed.get(topic, 0) :]

    def stop(self, broker_id: int) -> bool:
        """Perform one step of a controlled shutdown. Return True once the broker has stopped."""
        broker = self.brokers[broker_id]
        broker.stopping = True
        if not broker.alive or not self.heartbeat(broker_id).should_shut_down:
            return not broker.alive
        broker.flushed = {topic: len(log) for topic, log in broker.logs.items()}
        broker.clean_epoch = broker.epoch
        broker.alive = False
        broker.view = {}
        return True

    def apply(self, broker_id: int) -> None:
        """Bring a broker's view of the metadata up to date."""
        broker = self.brokers[broker_id]
        broker.applied = self.image.offset
        broker.view = {
            name: topic.partitions[0]
            for name, topic in self.image.topics.items()
            if broker_id in topic.partitions[0].replicas
        }

    def heartbeat(self, broker_id: int, *, fence: bool = False) -> BrokerHeartbeatResponse:
        broker = self.brokers[broker_id]
        request = BrokerHeartbeatRequest(
            broker_id=broker_id,
            broker_epoch=broker.epoch,
            current_metadata_offset=broker.applied,
            want_fence=fence,
            want_shut_down=broker.stopping,
        )
        response = self.ask(request)
        assert isinstance(response, BrokerHeartbeatResponse)
        return response

    def refused(self, broker_id: int) -> None:
        """Fence a dead broker, as the controller does when a connection to it is refused."""
        broker = self.brokers[broker_id]
        if not broker.alive and broker_id in self.image.brokers:
            epoch = self.image.brokers[broker_id].epoch
            self.take(self.controller.fence_dead_broker(broker_id, epoch))

    def pass_time(self, ms: int) -> None:
        """Advance the clock without sending heartbeats, and run the controller's periodic tasks."""
        self.now_ms += ms
        while self.take(self.controller.run_periodic_tasks(self.now_ms, has_other_nodes=False)):
            pass

    # -- data

    def produce(self, topic: str) -> bool:
        """Produce with acks=all to every broker that considers itself the leader.

        Return whether a record was acknowledged.
        """
        acknowledged = False
        for leader in self.brokers.values():
            if not leader.alive or not leader.leads(topic):
                continue
            view = leader.view[topic]
            if len(view.isr) < min(self.min_isr, len(view.replicas)):
                continue
            self._records += 1
            leader.log(topic).append(self._records)
            if all(self.fetch(topic, member, leader) for member in view.isr):
                assert not acknowledged, "two leaders acknowledged the same write"
                self.acknowledged.setdefault(topic, []).append(self._records)
                acknowledged = True
        return acknowledged

    def fetch(self, topic: str, broker_id: int, leader: Broker) -> bool:
        """Copy the leader's log to a follower. Return False if the follower does not follow it."""
        follower = self.brokers[broker_id]
        if follower is leader:
            return True
        view, known = follower.view.get(topic), leader.view[topic]
        if not follower.alive or view is None or not leader.alive:
            return False
        if (view.leader, view.leader_epoch) != (leader.broker_id, known.leader_epoch):
            return False
        log = leader.log(topic)
        flushed = min(follower.flushed.get(topic, 0), _common(follower.log(topic), log))
        follower.flushed[topic] = flushed
        follower.logs[topic] = list(log)
        leader.fetched[topic, broker_id] = (known.leader_epoch, len(log), follower.epoch)
        return True

    def caught_up(self, topic: str, leader: Broker) -> list[int]:
        """Return the followers whose last fetch reached the leader's log end in its
        current epoch.
        """
        position = (leader.view[topic].leader_epoch, len(leader.log(topic)))
        return [
            follower
            for (name, follower), fetched in sorted(leader.fetched.items())
            if name == topic and fetched[:2] == position
        ]

    def flush(self, broker_id: int) -> None:
        broker = self.brokers[broker_id]
        broker.flushed = {topic: len(log) for topic, log in broker.logs.items()}

    def report(self, topic: str, leader_id: int, isr: Sequence[int]) -> int:
        """Send an AlterPartition request based on the leader's own view, and return the error code.

        The request carries the broker epochs that the leader has seen in its followers' fetches.
        """
        leader = self.brokers[leader_id]
        view = leader.view[topic]
        recovering = view.leader_recovery_state if len(isr) == 1 else 0
        asked = alter_partition.AlterPartitionRequestPartitionData(
            leader_epoch=view.leader_epoch,
            partition_epoch=view.partition_epoch,
            leader_recovery_state=recovering,
            new_isr_with_epochs=[
                alter_partition.BrokerState(
                    broker_id=i, broker_epoch=leader.fetched.get((topic, i), (0, 0, -1))[2]
                )
                for i in isr
            ],
        )
        topic_data = alter_partition.AlterPartitionRequestTopicData(
            topic_id=self.image.topics[topic].topic_id, partitions=[asked]
        )
        request = alter_partition.AlterPartitionRequest(
            broker_id=leader_id, broker_epoch=leader.epoch, topics=[topic_data]
        )
        response = self.ask(request)
        answer = response.topics[0].partitions[0]
        if answer.error_code == ErrorCode.NEW_LEADER_ELECTED:
            # The change succeeded, and another broker now leads. Until the old leader applies that,
            # it waits for every replica that it proposed. These include the new leader, which no
            # longer follows it.
            fields = view._asdict()
            fields["isr"] = list(dict.fromkeys([*view.isr, *isr]))
            leader.view[topic] = PartitionImage(**fields)
        elif answer.error_code == ErrorCode.NONE:
            fields = view._asdict()
            fields |= {
                "isr": answer.isr,
                "leader_epoch": answer.leader_epoch,
                "partition_epoch": answer.partition_epoch,
                "leader_recovery_state": answer.leader_recovery_state,
            }
            leader.view[topic] = PartitionImage(**fields)
        return int(answer.error_code)

    # -- admin operations

    def create(self, topic: str, replicas: Sequence[int]) -> str | None:
        """Create a topic with one partition.

        Return the error message if the request is rejected.
        """
        asked = CreatableTopic(
            name=topic,
            num_partitions=-1,
            replication_factor=-1,
            assignments=[CreatableReplicaAssignment(partition_index=0, broker_ids=list(replicas))],
        )
        response = self.ask(CreateTopicsRequest(topics=[asked]))
        message: str | None = response.topics[0].error_message
        return message

    def reassign(self, topic: str, replicas: Sequence[int] | None) -> str | None:
        """Start a reassignment, or cancel it if `replicas` is None. Return the error's name, if
        any.
        """
        messages = alter_partition_reassignments
        asked = messages.ReassignablePartition(
            partition_index=0, replicas=None if replicas is None else list(replicas)
        )
        request = messages.AlterPartitionReassignmentsRequest(
            topics=[messages.ReassignableTopic(name=topic, partitions=[asked])]
        )
        response = self.ask(request)
        return _name(response.responses[0].partitions[0].error_code)

    def elect(self, topic: str, kind: int) -> str | None:
        """Send ElectLeaders (`kind` 0 is preferred, 1 is unclean).

        Return the error's name, if any.
        """
        request = ElectLeadersRequest(
            election_type=kind, topic_partitions=[TopicPartitions(topic=topic, partitions=[0])]
        )
        response = self.ask(request)
        return _name(response.replica_election_results[0].partition_result[0].error_code)

    # -- invariants

    def replayed(self) -> MetadataImage:
        """Build a metadata image by replaying the log from the beginning."""
        loader = MetadataLoader(MetadataImage())
        for batch in self.batches:
            last_offset = loader.image.offset + len(batch)
            loader.replay_batch(batch, last_offset=last_offset, epoch=1, wall_ms=0)
        return loader.image

    def lost(self, topic: str) -> list[int]:
        """Return the acknowledged records that the current leader lacks, if that leader
        is running.
        """
        leader_id = self.partition(topic).leader
        if leader_id == NO_LEADER:
            return []
        leader = self.brokers[leader_id]
        if not leader.alive or leader.epoch != self.image.brokers[leader_id].epoch:
            return []
        held = set(leader.log(topic))
        return [record for record in self.acknowledged.get(topic, ()) if record not in held]


def _common(one: Sequence[int], other: Sequence[int]) -> int:
    """Return the length of the common prefix of two logs."""
    count = 0
    for mine, theirs in zip(one, other, strict=False):
        if mine != theirs:
            break
        count += 1
    return count


def _name(code: int) -> str | None:
    return None if code == ErrorCode.NONE else ErrorCode(code).name
