"""The events that a `RaftNode` takes."""

from __future__ import annotations

from typing import TYPE_CHECKING, TypeAlias

if TYPE_CHECKING:
    from minikafka.protocol.types import Buffer, Message
    from minikafka.server.raft_core.voters import VoterSet


class Started:
    """The node's log and its file `quorum-state` have been read."""

    __slots__ = ()


class TimerFired:
    """`Effects.timer_at_ms` has come."""

    __slots__ = ()


class AppendRequested:
    """The active controller appends a batch of `record_count` records; this node must lead. The
    batch is encoded, except for base offset and leader epoch.
    """

    __slots__ = ("batch", "record_count")

    def __init__(self, batch: Buffer, record_count: int) -> None:
        self.batch = batch
        self.record_count = record_count


class Flushed:
    """The log of `epoch` is on disk up to `end_offset` (exclusive).

    An fsync during which the log was truncated proves nothing: the host repeats it.
    """

    __slots__ = ("end_offset", "epoch")

    def __init__(self, epoch: int, end_offset: int) -> None:
        self.epoch = epoch
        self.end_offset = end_offset


class RequestReceived:
    """Vote, BeginQuorumEpoch, EndQuorumEpoch, Fetch, FetchSnapshot, AddRaftVoter, RemoveRaftVoter
    or UpdateRaftVoter. The response has the same `token`.
    """

    __slots__ = ("request", "token")

    def __init__(self, token: object, request: Message) -> None:
        self.token = token
        self.request = request


class ResponseReceived:
    """The response of `node_id` to a `Request` of this node."""

    __slots__ = ("node_id", "request", "response")

    def __init__(self, node_id: int, request: Message, response: Message) -> None:
        self.node_id = node_id
        self.request = request
        self.response = response


class RequestFailed:
    """Timeout or disconnect. `refused`: nobody listens at that address, so the process is gone."""

    __slots__ = ("node_id", "refused", "request")

    def __init__(self, node_id: int, request: Message, *, refused: bool = False) -> None:
        self.node_id = node_id
        self.request = request
        self.refused = refused


class SnapshotInstalled:
    """The fetched snapshot has replaced the log, which now starts at `end_offset`."""

    __slots__ = ("end_offset", "epoch", "kraft_version", "voters")

    def __init__(
        self, end_offset: int, epoch: int, kraft_version: int, voters: VoterSet | None
    ) -> None:
        self.end_offset = end_offset
        self.epoch = epoch
        self.kraft_version = kraft_version
        self.voters = voters


class SnapshotRejected:
    """The fetched file is not a valid snapshot; the log is unchanged."""

    __slots__ = ()


class ApiVersionsReceived:
    """(lowest, highest) kraft.version that a future voter supports; None if it did not respond."""

    __slots__ = ("kraft_versions", "voter_id")

    def __init__(self, voter_id: int, kraft_versions: tuple[int, int] | None) -> None:
        self.voter_id = voter_id
        self.kraft_versions = kraft_versions


class KRaftVersionUpgradeRequested:
    """The controller finalizes kraft.version `level`. `RaftNode.can_upgrade_kraft_version` was
    asked before.
    """

    __slots__ = ("level",)

    def __init__(self, level: int) -> None:
        self.level = level


class ResignRequested:
    """The node is about to stop: if it leads, it resigns."""

    __slots__ = ()


Event: TypeAlias = (
    Started
    | TimerFired
    | AppendRequested
    | Flushed
    | RequestReceived
    | ResponseReceived
    | RequestFailed
    | SnapshotInstalled
    | SnapshotRejected
    | ApiVersionsReceived
    | KRaftVersionUpgradeRequested
    | ResignRequested
)
