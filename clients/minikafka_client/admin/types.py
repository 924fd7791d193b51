"""The argument and result types of the admin client."""

from collections.abc import Mapping, Sequence
from enum import IntEnum
from typing import Final, NamedTuple
from uuid import NIL, UUID

from minikafka.protocol.errors import ErrorCode
from minikafka_client.cluster import Node, PartitionInfo
from minikafka_client.fetched import TopicPartition

ConfigValue = str | int | float | bool
NO_CONFIGS: Final[Mapping[str, str]] = {}


def config_text(value: ConfigValue | None) -> str | None:
    """Convert a config value to the string that brokers expect, such as `true` for True."""
    if value is None or isinstance(value, str):
        return value
    return str(value).lower() if isinstance(value, bool) else str(value)


class NewTopic(NamedTuple):
    """The description of a topic to create with `Admin.create_topic`.

    Attributes:
        name: The name of the topic.
        partitions: The number of partitions. The default -1 uses the broker's `num.partitions`.
        replication_factor: The number of replicas of each partition. The default -1 uses the
            broker's `default.replication.factor`.
        configs: Topic configs, such as `{"retention.ms": 60_000}`.
        assignments: The broker ids for each partition number, to choose the replicas manually.
            Leave `partitions` and `replication_factor` at -1 if you pass this.
    """

    name: str
    partitions: int = -1
    replication_factor: int = -1
    configs: Mapping[str, ConfigValue] = NO_CONFIGS
    assignments: Mapping[int, Sequence[int]] | None = None


class CreatedTopic(NamedTuple):
    """The result of `Admin.create_topic`.

    Attributes:
        name: The name of the topic.
        topic_id: The unique id that the cluster gave the topic.
        partitions: The number of partitions.
        replication_factor: The number of replicas of each partition.
    """

    name: str
    topic_id: UUID
    partitions: int
    replication_factor: int


class TopicDescription(NamedTuple):
    """A topic and its partitions.

    Attributes:
        name: The name of the topic.
        topic_id: The unique id of the topic.
        is_internal: Whether the topic belongs to Kafka itself, like `__consumer_offsets`.
        partitions: A dict by partition number. Iterate over its `values()` to get the details.
    """

    name: str
    topic_id: UUID
    is_internal: bool
    partitions: dict[int, PartitionInfo]


class _ClusterFields(NamedTuple):
    cluster_id: str
    controller_id: int
    nodes: list[Node]


class ClusterDescription(_ClusterFields):
    """A cluster and its brokers.

    Attributes:
        cluster_id: The unique id of the cluster.
        controller_id: A broker that accepts requests for the controller. In KRaft mode this is not
            necessarily the active controller.
        nodes: The brokers.
        fenced_ids: The ids of the brokers in `nodes` that are fenced. This attribute is not an
            element of the tuple.
    """

    fenced_ids: frozenset[int] = frozenset()


class ResourceType(IntEnum):
    """The type of a resource that has configs. ACLs use `AclResourceType` instead."""

    TOPIC = 2
    BROKER = 4
    BROKER_LOGGER = 8
    CLIENT_METRICS = 16
    GROUP = 32


class ConfigSource(IntEnum):
    """The level at which a config's value is defined, such as the topic or the broker."""

    UNKNOWN = 0
    DYNAMIC_TOPIC_CONFIG = 1
    DYNAMIC_BROKER_CONFIG = 2
    DYNAMIC_DEFAULT_BROKER_CONFIG = 3
    STATIC_BROKER_CONFIG = 4
    DEFAULT_CONFIG = 5
    DYNAMIC_BROKER_LOGGER_CONFIG = 6
    DYNAMIC_CLIENT_METRICS_CONFIG = 7
    DYNAMIC_GROUP_CONFIG = 8


class ConfigEntry(NamedTuple):
    """One config of a resource.

    Attributes:
        name: The name of the config.
        value: The effective value, or None if the config is sensitive or unset.
        source: The level at which the value is defined.
        read_only: Whether the config cannot be changed at run time.
        is_sensitive: Whether the value is a secret, which brokers do not reveal.
        synonyms: The `(name, value, source)` of each level that defines the config, in order of
            precedence.
        documentation: The broker's description of the config, or None.
    """

    name: str
    value: str | None
    source: ConfigSource
    read_only: bool
    is_sensitive: bool
    synonyms: tuple[tuple[str, str | None, ConfigSource], ...]
    documentation: str | None


class ConfigOperation(IntEnum):
    """How `Admin.alter_configs` changes a config. `APPEND` and `SUBTRACT` apply only to lists."""

    SET = 0
    DELETE = 1
    APPEND = 2
    SUBTRACT = 3


class _ReplicaSizeFields(NamedTuple):
    size_bytes: int
    offset_lag: int
    is_future: bool


class ReplicaSize(_ReplicaSizeFields):
    """The size of a replica in a log directory.

    Attributes:
        size_bytes: The size of the replica's log segments.
        offset_lag: The number of offsets by which the replica trails the high watermark. A future
            replica is compared with the current replica instead.
        is_future: Whether this is a copy that is being moved into the directory.
        repair_state: Empty unless a minikafka broker has found the replica damaged. It is then
            `waiting`, `copying`, `no_space` or `no_copy`. This is not an element of the tuple.
        compaction_error: Why a minikafka broker has stopped compacting the replica, or empty.
            This is not an element of the tuple.
        lost_offsets: The offsets that a minikafka broker has lost while it had the only replica,
            such as `0 to 99, 250 to 259`, or empty. This is not an element of the tuple.
        first_remaining_offset: If a damaged replica lacks its oldest segments, the offset that
            follows them, and otherwise -1. This is not an element of the tuple.
        log_end_offset: The end of the log on a minikafka broker while the partition has no leader,
            and otherwise -1. This is not an element of the tuple.
        last_epoch: The leader epoch of the record before `log_end_offset`, or -1. This is not an
            element of the tuple.
    """

    repair_state: str = ""
    compaction_error: str = ""
    lost_offsets: str = ""
    first_remaining_offset: int = -1
    log_end_offset: int = -1
    last_epoch: int = -1


class _LogDirFields(NamedTuple):
    path: str
    error_code: ErrorCode
    total_bytes: int
    usable_bytes: int
    replicas: dict[TopicPartition, ReplicaSize]


class LogDirDescription(_LogDirFields):
    """A log directory of a broker.

    Attributes:
        path: The path of the directory on the broker.
        error_code: `NONE`, or the reason why the directory is unusable.
        total_bytes: The size of its file system, or -1 if unknown.
        usable_bytes: The free space on its file system, or -1 if unknown.
        replicas: The replicas in the directory, by partition.
        is_cordoned: Whether the directory accepts no new replicas (KIP-1066). This attribute is not
            an element of the tuple.
        failed_replicas: The partitions whose replicas a minikafka broker has taken out of service
            after an unexpected exception, and keeps retrying. They still have their records, but
            are missing from `replicas` while their logs are closed. This attribute is not an
            element of the tuple.
    """

    is_cordoned: bool = False
    failed_replicas: frozenset[TopicPartition] = frozenset()


class _QuorumReplicaFields(NamedTuple):
    replica_id: int
    log_end_offset: int
    last_fetch_ms: int
    last_caught_up_ms: int


class QuorumReplica(_QuorumReplicaFields):
    """A voter or an observer of the metadata quorum.

    Attributes:
        replica_id: The node id.
        log_end_offset: The end of the node's metadata log, as far as the leader knows.
        last_fetch_ms: When the node last fetched from the leader, in milliseconds since the epoch,
            or -1 if unknown.
        last_caught_up_ms: When the node last had the leader's whole log, or -1 if unknown.
        directory_id: The id of the node's metadata directory (KIP-853), or the zero UUID if
            unknown. This attribute is not an element of the tuple.
        listeners: The host and port of each of a voter's controller listeners, by name. It is empty
            for observers and before Kafka 3.9. This attribute is not an element of the tuple.
    """

    directory_id: UUID = NIL
    listeners: Mapping[str, tuple[str, int]] = frozendict()


class QuorumDescription(NamedTuple):
    """The state of the Raft quorum that replicates the metadata log.

    Attributes:
        leader_id: The node id of the active controller.
        leader_epoch: The current leader epoch.
        high_watermark: The offset below which the metadata log is committed.
        voters: The controllers that take part in elections.
        observers: The nodes that replicate the log without voting.
    """

    leader_id: int
    leader_epoch: int
    high_watermark: int
    voters: list[QuorumReplica]
    observers: list[QuorumReplica]


class FeatureLevels(NamedTuple):
    """The supported and the finalized levels of a feature.

    Attributes:
        min_level: The lowest level that the broker supports.
        max_level: The highest level that the broker supports.
        finalized: The level in effect in the cluster, or None if the feature is disabled.
    """

    min_level: int
    max_level: int
    finalized: int | None


class Reassignment(NamedTuple):
    """A partition's move to other brokers that is still in progress.

    Attributes:
        replicas: The ids of all brokers that currently have a replica, old and new.
        adding: The ids of the brokers that are gaining a replica.
        removing: The ids of the brokers that will lose their replica.
    """

    replicas: list[int]
    adding: list[int]
    removing: list[int]


class _ProducerFields(NamedTuple):
    producer_id: int
    epoch: int
    last_sequence: int
    last_timestamp_ms: int
    transaction_start_offset: int


class ProducerDescription(_ProducerFields):
    """The state that a partition's leader keeps for one producer.

    Attributes:
        producer_id: The id of the producer.
        epoch: The producer epoch.
        last_sequence: The sequence number of the producer's last record.
        last_timestamp_ms: The timestamp of the producer's last write.
        transaction_start_offset: The first offset of its open transaction, or -1 if none is open.
        coordinator_epoch: The coordinator epoch of its last transaction marker, or -1. This
            attribute is not an element of the tuple, because programs unpack five values.
    """

    coordinator_epoch: int = -1
