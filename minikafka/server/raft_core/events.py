"""The input events of the `RaftNode` state machine."""

from __future__ import annotations

from typing import TYPE_CHECKING, TypeAlias

if TYPE_CHECKING:
    from minikafka.protocol.types import Buffer, Message
    from minikafka.server.raft_core.voters import VoterSet


class Started:
    """The first event, which the driver sends after loading the log and the `quorum-state` file."""

    __slots__ = ()


class TimerFired:
    """The time in `Effects.timer_at_ms` has been reached."""

    __slots__ = ()


class AppendRequested:
    """The active controller wants to append a batch. This node must be the leader.

    The batch is fully encoded, except for its base offset and leader epoch.
    """

    __slots__ = ("batch", "record_count")

    def __init__(self, batch: Buffer, record_count: int) -> None:
        self.batch = batch
        self.record_count = record_count


class Flushed:
    """The log has been flushed to disk up to `end_offset` (exclusive) during `epoch`.

    If the log is truncated during an fsync, the driver repeats the fsync before it reports this
    event.
    """

    __slots__ = ("end_offset", "epoch")

    def __init__(self, epoch: int, end_offset: int) -> None:
        self.epoch = epoch
        self.end_offset = end_offset


class RequestReceived:
    """A Raft request has arrived. Its response will carry the same `token`.

    The request is a Vote, BeginQuorumEpoch, EndQuorumEpoch, Fetch, FetchSnapshot, AddRaftVoter,
    RemoveRaftVoter or UpdateRaftVoter.
    """

    __slots__ = ("request", "token")

    def __init__(self, token: object, request: Message) -> None:
        self.token = token
        self.request = request


class ResponseReceived:
    """Node `node_id` has responded to a `Request` that this node sent."""

    __slots__ = ("node_id", "request", "response")

    def __init__(self, node_id: int, request: Message, response: Message) -> None:
        self.node_id = node_id
        self.request = request
        self.response = response


class RequestFailed:
    """A request timed out or lost its connection.

    `refused` is true if the connection was refused, which means that the peer's process has exited.
    """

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
    """The fetched file is not a valid snapshot, and the log is unchanged."""

    __slots__ = ()


class ApiVersionsReceived:
    """A new voter has reported its range of supported kraft.version levels.

    `kraft_versions` is (lowest, highest), or None if the voter did not respond.
    """

    __slots__ = ("kraft_versions", "voter_id")

    def __init__(self, voter_id: int, kraft_versions: tuple[int, int] | None) -> None:
        self.voter_id = voter_id
        self.kraft_versions = kraft_versions


class KRaftVersionUpgradeRequested:
    """The controller wants to upgrade the feature `kraft.version` to `level`.

    The controller must check `RaftNode.can_upgrade_kraft_version` first.
    """

    __slots__ = ("level",)

    def __init__(self, level: int) -> None:
        self.level = level


class ResignRequested:
    """The node is shutting down and must resign if it is the leader."""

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
