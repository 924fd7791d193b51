"""Data types for what the doctor observes at an address, in a cluster and on a node's machine."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from typing import TYPE_CHECKING, Final, NamedTuple

from minikafka.runtime.disk_space import DiskSpace

if TYPE_CHECKING:
    from minikafka.operations import GroupLag, Health
    from minikafka.runtime.memory_watch import MemoryUsage
    from minikafka.server.log.formats.checkpoints import MetaProperties
    from minikafka.server.raft_runtime.inspection import StoredMetadata
    from minikafka.server.security.tls.expiry import Expiry, ListExpiry
    from minikafka_client import FeatureLevels, LogDirDescription, Node, TopicPartition

ANOTHER_NODE: Final = -1


class Address(NamedTuple):
    """A host and port, which print in the `host:port` form of a bootstrap address."""

    host: str
    port: int

    @classmethod
    def of_listener(cls, host: str, port: int) -> Address:
        """Return the address at which a listener can be reached from its own machine."""
        return cls("localhost" if host in ("", "0.0.0.0", "::") else host, port)

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


class Obstacle(Enum):
    """The reasons why a client's connection can fail, in the order in which a client meets them."""

    UNKNOWN_NAME = auto()
    REFUSED = auto()
    UNREACHABLE = auto()
    SILENT = auto()
    CLOSED = auto()
    WEB_SERVER = auto()
    NOT_KAFKA = auto()
    WANTS_TLS = auto()
    WANTS_NO_TLS = auto()
    TLS_FAILED = auto()
    WANTS_LOGIN = auto()
    LOGIN_FAILED = auto()


class Probe(NamedTuple):
    """The result of a test connection to one address: either the kind of failure (`obstacle`) with
    its `detail`, or the cluster metadata that the node reported.

    `nodes` lists the brokers that a broker reports, or the controllers that a controller reports.
    `node_id` is None if the id could not be determined, and ANOTHER_NODE if it is none of the
    expected ids. `leader_id` is the quorum leader according to a controller, or -1 if there is
    none. `is_denied` is true if a controller without a leader does not authorize the connection.
    """

    address: Address
    obstacle: Obstacle | None = None
    detail: str = ""
    is_loopback: bool = False
    is_controller: bool = False
    cluster_id: str | None = None
    node_id: int | None = None
    nodes: tuple[Node, ...] = ()
    topics: frozenset[str] = frozenset()
    leader_id: int = -1
    is_denied: bool = False


class ListenerCertificate(NamedTuple):
    """When the certificates of a TLS listener expire. `listener` is its name or its address.

    `served` comes from a handshake, and `stored` from the key store, whose path is `location` if it
    is a file. Each is empty if it could not be read. `loaded_lists` are the revocation lists that
    the node's metrics show, and `stored_lists` are those in its files.
    """

    listener: str
    served: Sequence[Expiry] = ()
    stored: Sequence[Expiry] = ()
    location: str | None = None
    loaded_lists: tuple[ListExpiry, ...] = ()
    stored_lists: tuple[ListExpiry, ...] = ()


class ConnectionPath(NamedTuple):
    """The results of test connections to a client's bootstrap addresses and to each broker's
    advertised address.
    """

    bootstrap: Sequence[Probe]
    advertised: Mapping[int, Probe]


class Voter(NamedTuple):
    """The result of a test connection to a controller address from a node's settings.

    `node_id` is None if the address comes from `controller.quorum.bootstrap.servers`, which lists
    no node ids.
    """

    node_id: int | None
    probe: Probe
    is_own: bool


class ControllerAddress(NamedTuple):
    """The result of a test connection to an address that a controller advertises.

    `is_fetching` is true if the controller was seen to lead the quorum or to fetch from its leader.
    """

    node_id: int
    probe: Probe
    is_fetching: bool = False


class RecordTimes(NamedTuple):
    """The first record's timestamp and the largest timestamp in a partition, in epoch
    milliseconds.
    """

    first_ms: int
    largest_ms: int


class ClusterState(NamedTuple):
    """The state of a cluster at the local time `wall_ms`. Unavailable data is omitted from the
    mappings.

    `explicit` holds the keys of `broker_configs` that have a non-default source. `clock_ahead_ms`
    is the minimum amount by which the quorum leader's clock is ahead of the local clock. `emptied`
    lists the partitions whose records have all been deleted. `own_min_isr` has each node's static
    `min.insync.replicas`, and `stored_min_isr` is the cluster-wide dynamic value.
    `leaders_without_log` has the partitions whose leader reports no log, with that broker's id.
    `weakly_flushed` has the topics that set their own `flush.messages` above 1, and
    `inheriting_min_isr_1` those whose `min.insync.replicas=1` is the cluster's or the default.
    """

    wall_ms: int
    health: Health
    silent_brokers: Sequence[int]
    is_quorum_silent: bool
    broker_configs: Mapping[int, Mapping[str, str]]
    explicit: frozenset[str]
    topic_configs: Mapping[str, Mapping[str, str]]
    log_dirs: Mapping[int, Sequence[LogDirDescription]]
    record_times: Mapping[TopicPartition, RecordTimes]
    emptied: Sequence[TopicPartition]
    features: Mapping[str, FeatureLevels]
    group_types: frozenset[str]
    clock_ahead_ms: int
    own_min_isr: Mapping[int, int] = {}
    stored_min_isr: int | None = None
    leaders_without_log: Mapping[TopicPartition, int] = {}
    weakly_flushed: Sequence[str] = ()
    inheriting_min_isr_1: frozenset[str] = frozenset()


class OpenTransaction(NamedTuple):
    """A transaction that stayed open in a partition for as long as `minikafka doctor` observed it.
    The transaction starts at `first_offset`.

    The transactional id, the duration and the timeout are unknown if the client lacks permission to
    describe the transaction. `is_hanging` is true if a complete list of transactions lacks it and
    its producer has not written for 15 minutes.
    """

    topic_partition: TopicPartition
    first_offset: int
    transactional_id: str | None = None
    open_ms: int = 0
    timeout_ms: int = 0
    is_hanging: bool = False


class Activity(NamedTuple):
    """The groups and open transactions that `minikafka doctor` observed over `watched_ms`
    milliseconds.

    `samples` holds snapshots of each group's members and lag, in chronological order. Records below
    the offsets in `overdue_below` are older than the usual commit interval of clients.
    `unread_logs` says, by partition name, why a log could not be searched for a waiting record.
    """

    watched_ms: int
    samples: Mapping[str, Sequence[GroupLag]]
    overdue_below: Mapping[TopicPartition, int]
    transactions: Sequence[OpenTransaction]
    unread_logs: Mapping[str, str] = {}


class Directory(NamedTuple):
    """The state of a log directory, as observed by `minikafka doctor`.

    `damage` explains why the directory or its `meta.properties` cannot be used. `forbidden` lists
    the paths in or above the directory that the node's user cannot access, each with its owner.
    `strays` lists the name and size of each partition directory that the broker has renamed with
    the suffix `-stray`. `damage_files` lists the `.damaged` files of its segments.
    `lost_offsets` maps the names of logs to the offsets that they have lost as the only replica.
    `temporary_folder` is a folder such as /tmp that holds the directory, if its data should last.
    `journal` is the path of the journal's folder, which only a clean stop removes.
    """

    path: str
    meta: MetaProperties | None = None
    damage: str | None = None
    is_read_only: bool = False
    forbidden: Sequence[tuple[str, str]] = ()
    partition_count: int = 0
    segment_count: int = 0
    strays: Sequence[tuple[str, int]] = ()
    space: DiskSpace | None = None
    damage_files: Sequence[str] = ()
    lost_offsets: Mapping[str, str] = {}
    temporary_folder: str | None = None
    journal: str | None = None


class Process(NamedTuple):
    """The process that has a node's directory open, with its file descriptor counts."""

    pid: int
    user_id: int
    directory: str
    file_limit: int
    file_count: int
    socket_count: int


class Stalls(NamedTuple):
    """What a running node is waiting for, and has waited for since it started.

    At least one directory in `stalled` is on a disk that does not respond. `slow_counts` gives the
    number of slow disk operations by directory. `loop_blocked_s` is 0 if the event loop responds.
    """

    stalled: tuple[str, ...] = ()
    slow_counts: Sequence[tuple[str, int]] = ()
    loop_blocked_s: float = 0.0
    loop_block_count: int = 0


class Memory(NamedTuple):
    """A running node's memory, and the number of objects of each kind that it is known to hold."""

    usage: MemoryUsage
    counts: Mapping[str, int]


class Host(NamedTuple):
    """The state of a node as observed on its machine.

    `process` is None if the node is not running or its process is not visible. `file_limit` is the
    open file limit that a process started from here would have. `known_voters` are the voters from
    the node's last election. `refusal` is the reason that the node recorded for refusing to follow
    the quorum. `has_metadata` is false if the node has neither metadata records nor initial voters.
    `orphaned_metadata` is the content of a metadata log whose directory has no `meta.properties`.
    """

    user: str
    directories: Sequence[Directory]
    process: Process | None
    file_limit: int
    known_voters: frozenset[int]
    refusal: str | None
    has_metadata: bool = True
    orphaned_metadata: StoredMetadata | None = None
