"""What was seen, as values: at an address, in a cluster, on a node's machine."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from minikafka.operations import GroupLag, Health
    from minikafka.server.log.checkpoints import MetaProperties
    from minikafka_client import FeatureLevels, LogDirDescription, Node, TopicPartition

ANOTHER_NODE: Final = -1


class Address(NamedTuple):
    """Printed as clients are given it."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


class Obstacle(Enum):
    """Where a client's way ends, in the order in which it gets there."""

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


class Visit(NamedTuple):
    """What a client meets at one address: an `obstacle` with its `detail`, or a node.

    `nodes` are the brokers that a broker names, or the controllers that a controller names.
    `node_id` is None if the node may not tell it, and ANOTHER_NODE if it is none of those expected.
    `leader_id` is a controller's view of the quorum, -1 without a leader.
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


class Way(NamedTuple):
    """The addresses that a client is given, and by broker id those that it is told then."""

    bootstrap: Sequence[Visit]
    advertised: Mapping[int, Visit]


class Voter(NamedTuple):
    """Where a node's settings look for a controller: which one, unless it is a bootstrap server."""

    node_id: int | None
    visit: Visit
    is_own: bool


class RecordTimes(NamedTuple):
    """The timestamps of a partition's first record, and the largest, in ms since 1970."""

    first_ms: int
    largest_ms: int


class ClusterState(NamedTuple):
    """A cluster at `wall_ms` of this machine. What could not be had is missing from the mappings.

    `explicit` are the keys of `broker_configs` that somebody has set. `clock_ahead_ms` is how far
    the clock of the quorum's leader is ahead of this machine's, at least. `emptied` partitions had
    records and hold none.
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


class OpenTransaction(NamedTuple):
    """One that stayed open in a partition, from `first_offset` on, as long as it was watched.

    Without rights there is no id and no time; `is_hanging`: no coordinator knows of it.
    """

    place: TopicPartition
    first_offset: int
    transactional_id: str | None = None
    open_ms: int = 0
    timeout_ms: int = 0
    is_hanging: bool = False


class Activity(NamedTuple):
    """Groups and transactions over `watched_ms`: `looks` has each group's states in turn.

    Records below the offsets in `overdue_below` have waited for longer than clients take to commit.
    """

    watched_ms: int
    looks: Mapping[str, Sequence[GroupLag]]
    overdue_below: Mapping[TopicPartition, int]
    transactions: Sequence[OpenTransaction]


class Directory(NamedTuple):
    """A log directory. `damage` says why `meta` cannot be read. `forbidden` are paths in it, or on
    the way to it, that the node's user may not use, with their owners. `strays` are sizes by name.
    """

    path: str
    meta: MetaProperties | None = None
    damage: str | None = None
    is_read_only: bool = False
    forbidden: Sequence[tuple[str, str]] = ()
    partition_count: int = 0
    segment_count: int = 0
    strays: Sequence[tuple[str, int]] = ()
    total_bytes: int = 0
    usable_bytes: int = 0


class Process(NamedTuple):
    """The process that has a node's directory open, and its descriptors."""

    pid: int
    user_id: int
    directory: str
    file_limit: int
    file_count: int
    socket_count: int


class Host(NamedTuple):
    """A node as its machine shows it. `process` is None if there is none, or it cannot be seen.

    `file_limit` is what a process started from here could open. `known_voters` were the voters when
    the node last took part in an election. `refusal` is the reason that it has noted for not
    following the quorum.
    """

    user: str
    directories: Sequence[Directory]
    process: Process | None
    file_limit: int
    known_voters: frozenset[int]
    refusal: str | None
