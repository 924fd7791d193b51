"""The values that a test and its nodes exchange. They travel as plain tuples."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from minikafka.protocol.types import TopicPartition

CLIENT_LISTENERS: Final = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
"""The clients' listener is named after its security protocol."""
CLIENTS: Final = "clients"
"""Stands for all clients where a fault names the peers of a node."""

QueuePartition = tuple[str, str, int]
"""(share group, topic, partition)"""
Peer = int | str
"""A node's id, or `CLIENTS`."""


class NodeSpec(NamedTuple):
    """How a node starts. `directory` is the cluster's, `node_by_port` has all internal ports."""

    node_id: int
    cluster_id: str
    directory: str
    config: Mapping[str, str]
    features: Mapping[str, int]
    api_versions: Mapping[int, int | None]
    node_by_port: Mapping[int, int]
    fsync: bool


class LinkFault(NamedTuple):
    """Affects what travels from any of `sources` to any of `targets`; of the clients' traffic only
    that of `client`, if one is named.
    """

    sources: Sequence[Peer]
    targets: Sequence[Peer]
    client: str | None = None
    is_cut: bool = False
    latency_s: float = 0.0
    bytes_per_s: float | None = None


class DiskFault(NamedTuple):
    """The log directories of `nodes` fail with `errno`, unless that is 0, or are slow."""

    nodes: Sequence[int]
    errno: int = 0
    latency_s: float = 0.0


class RequestFault(NamedTuple):
    """Affects the requests that match; None matches all.

    `action` is error, delay, drop, disconnect or observe. Matches are counted in the file
    `counter`: the first `skip` are spared, the next `limit` are hit.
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


class Rewind(NamedTuple):
    """A consumer that was between `lowest` and `highest` in a log that a reset has replaced, and
    is to go on at `offset`. The file `counter` says whether it has come back.
    """

    counter: str
    client: str
    partition: TopicPartition
    lowest: int
    highest: int
    offset: int


class LogState(NamedTuple):
    """Identifies the content of a log, since leader epochs are never used twice."""

    start_offset: int
    end_offset: int
    size_bytes: int
    last_epoch: int


class QueueProgress(NamedTuple):
    """What is stored of a share partition; `start_offset` is -1 before its first fetch.

    `batches` are (first offset, last offset, state, delivery count); state 0 is not finished.
    """

    start_offset: int
    delivery_complete_count: int = 0
    batches: Sequence[tuple[int, int, int, int]] = ()


class PartitionInfo(NamedTuple):
    """A partition in the cluster's metadata; `leader` is -1 while it has none."""

    leader: int
    leader_epoch: int
    replicas: tuple[int, ...]
    isr: tuple[int, ...]


class Member(NamedTuple):
    """A member of a group, with the partitions that are assigned to it."""

    member_id: str
    client_id: str
    instance_id: str | None
    partitions: tuple[TopicPartition, ...]

    @property
    def names(self) -> list[str]:
        """The ids by which a test may name it."""
        return [name for name in (self.member_id, self.client_id, self.instance_id) if name]
