"""Runs transcript commands against one consumer group (KIP-848) on a simulated broker.

    > topic PARTITIONS   Create the topic `t`, which all members subscribe to.
    > heartbeat NAME     Send a heartbeat with the member's partitions. The first one joins.
    > leave NAME         Leave the group.

The output of each command is the records that the coordinator wrote, and its response.
"""

from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S, SimCluster
from minikafka.sim.cluster.log_files import Batch
from minikafka.sim.cluster.parameters import ClusterParameters
from minikafka.sim.loop import SimLoop
from minikafka.sim.transactions.client import ProtocolClient
from minikafka.sim.transactions.consumer import GroupMember
from minikafka.sim.transactions.log_records import describe
from minikafka.sim.transactions.operator import Operator

SETTINGS = {
    "offsets.topic.num.partitions": "1",
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.num.partitions": "1",
    "transaction.state.log.replication.factor": "1",
    "group.consumer.assignment.interval.ms": "0",
}


class ConsumerGroupStage:
    def __init__(self, loop: SimLoop) -> None:
        self._cluster = SimCluster(loop, ClusterParameters("1", SETTINGS))
        self._cluster.partitions.on_commit.append(self._committed)
        self._client = ProtocolClient(self._cluster, "members")
        self._members: dict[str, GroupMember] = {}
        self._lines: list[str] = []

    def play(self, command: str) -> list[str]:
        name, argument = command.split()
        self._lines = []
        self._cluster.loop.run_until_complete(getattr(self, f"_{name}")(argument))
        return self._lines

    def _committed(self, partition: str, batch: Batch) -> None:
        self._lines += [line.replace(partition, "wrote") for line in describe(partition, batch)]

    async def _topic(self, partitions: str) -> None:
        await self._cluster.start(0.01)
        await self._cluster.until(RECOVERY_TIMEOUT_S, self._cluster.describe_down_nodes)
        await Operator(self._cluster).create_topics({"t": (int(partitions), 1)})

    async def _heartbeat(self, name: str) -> None:
        member = self._members.setdefault(name, GroupMember(self._client, "g", "t", name))
        await member.heartbeat()
        self._lines.append(f"{name}: epoch {member.epoch}, assigned {member.owned}")

    async def _leave(self, name: str) -> None:
        await self._members.pop(name).leave()
        self._lines.append(f"{name}: left")
