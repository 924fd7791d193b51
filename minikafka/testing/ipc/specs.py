"""The values that the test process and its nodes exchange. They are transmitted as plain tuples."""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from minikafka.protocol.types import TopicPartition

NODE_LISTENERS: Final = ("INTERNAL", "CONTROLLER")
"""The listeners on which the nodes connect to each other. All other listeners are for clients."""
CLIENTS: Final = "clients"
"""The value that represents all clients in the list of connection endpoints that a network fault
affects.
"""

FIXTURE_CLIENTS: Final = ("kafka_producer", "kafka_consumer", "kafka_admin", "kafka_drill")
"""The client ids of the client fixtures."""

QueuePartition = tuple[str, str, int]
"""A tuple of share group id, topic name and partition index."""
Peer = int | str
"""The other end of a connection: a node id, or `CLIENTS`."""


class NodeSpec(NamedTuple):
    """The parameters for starting one node of a test cluster.

    `directory` holds the files of the whole cluster. `node_by_port` maps every port of the cluster
    to the id of the node that listens on it.
    """

    node_id: int
    cluster_id: str
    directory: str
    config: Mapping[str, str]
    features: Mapping[str, int]
    api_versions: Mapping[int, int | None]
    node_by_port: Mapping[int, int]
    fsync: bool


class LinkFault(NamedTuple):
    """A network fault that affects traffic from any of `sources` to any of `targets`.

    If `client` is set, the traffic of other clients is not affected.
    """

    sources: Sequence[Peer]
    targets: Sequence[Peer]
    client: str | None = None
    is_cut: bool = False
    latency_s: float = 0.0
    bytes_per_s: float | None = None


class DiskFault(NamedTuple):
    """A fault that makes the log directories of `nodes` fail with `errno`, or slows them down.

    An `errno` of 0 means that no operation fails.
    """

    nodes: Sequence[int]
    errno: int = 0
    latency_s: float = 0.0


class RequestFault(NamedTuple):
    """A fault that affects matching client requests. A selector that is None matches every request.

    `action` is "error", "delay", "drop", "disconnect" or "observe". The nodes count the matching
    requests in the file `counter`. They let the first `skip` requests through, and apply the action
    to the next `limit` requests. With `keeps_batches`, they also save the batches of those.
    """

    counter: str
    action: str
    api_key: int
    client: str | None = None
    topic: str | None = None
    partition: int | None = None
    node: int | None = None
    limit: int | None = None
    skip: int = 0
    error_code: int = 0
    delay_s: float = 0.0
    keeps_batches: bool = False


class Rewind(NamedTuple):
    """An instruction to move a consumer back to `offset` in a partition whose log was replaced when
    the test cluster was reset.

    The consumer's position in the old log was between `lowest` and `highest`. `counter` is the path
    of a file in which the nodes record whether the consumer has fetched the partition since the
    reset.
    """

    counter: str
    client: str
    partition: TopicPartition
    lowest: int
    highest: int
    offset: int


class LogState(NamedTuple):
    """A fingerprint of a partition's log.

    Two logs with equal fingerprints have the same content, because leader epochs are never reused.
    """

    start_offset: int
    end_offset: int
    size_bytes: int
    last_epoch: int


class QueueProgress(NamedTuple):
    """The stored state of a share partition. `start_offset` is -1 until the first fetch.

    Each batch is (first offset, last offset, state, delivery count). State 0 means that the records
    can still be delivered.
    """

    start_offset: int
    delivery_complete_count: int = 0
    batches: Sequence[tuple[int, int, int, int]] = ()


class PartitionInfo(NamedTuple):
    """The state of a partition in the cluster metadata.

    Attributes:
        leader: The node id of the leader, or -1 if the partition has none.
        leader_epoch: The current leader epoch.
        replicas: The node ids of all replicas.
        isr: The node ids of the in-sync replicas.
    """

    leader: int
    leader_epoch: int
    replicas: tuple[int, ...]
    isr: tuple[int, ...]


class Member(NamedTuple):
    """A member of a group.

    Attributes:
        member_id: The id that identifies the member within its group.
        client_id: The `client.id` of the member's client.
        instance_id: The `group.instance.id` of a static member, or None.
        partitions: The assigned partitions as (topic, partition) pairs.
    """

    member_id: str
    client_id: str
    instance_id: str | None
    partitions: tuple[TopicPartition, ...]

    @property
    def names(self) -> list[str]:
        """The member id, client id and group instance id. `faults.expel` and `advance` accept any
        of them to identify this member.
        """
        return [name for name in (self.member_id, self.client_id, self.instance_id) if name]
