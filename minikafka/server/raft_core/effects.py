"""The actions (called effects) that the Raft state machine asks its I/O driver to perform.

Each call of `RaftNode.step` returns effects, which the driver must execute in this order:

1. `persist`: Write and flush the `quorum-state` file, then truncate the log, then append to it. The
   driver flushes the log in the background and reports `Flushed`.
2. `send`: Send requests and responses. They need not wait for the log's fsync, because a message
   that confirms records are on disk is only sent by a later step, after `Flushed`.
3. `apply`: Report elections, loss of leadership and commits.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from minikafka.protocol.types import Buffer, Message
    from minikafka.server.raft_core.control_records import ControlRecord
    from minikafka.server.raft_core.election_state import ElectionState
    from minikafka.server.raft_core.voters import Address


class DataBatch:
    """An encoded batch of metadata records that the Raft leader appends to its log. The code that
    writes the batch stores `base_offset` and `epoch` in the batch header.
    """

    __slots__ = ("base_offset", "batch", "epoch", "record_count")

    def __init__(self, batch: Buffer, base_offset: int, record_count: int, epoch: int) -> None:
        self.batch = batch
        self.base_offset = base_offset
        self.record_count = record_count
        self.epoch = epoch


class ControlBatch:
    """A batch of Raft control records to append to the metadata log.

    The records are not encoded yet, because a batch needs a wall-clock timestamp, which the Raft
    state machine does not have.
    """

    __slots__ = ("base_offset", "epoch", "records")

    def __init__(self, records: tuple[ControlRecord, ...], base_offset: int, epoch: int) -> None:
        self.records = records
        self.base_offset = base_offset
        self.epoch = epoch

    @property
    def record_count(self) -> int:
        return len(self.records)


class ReplicatedBatches:
    """Record batches that a Raft follower has fetched from the leader and must append to its log
    unchanged.

    `data` is valid only until the Raft state machine processes its next event.
    """

    __slots__ = ("base_offset", "data", "epoch", "record_count")

    def __init__(self, data: Buffer, base_offset: int, record_count: int, epoch: int) -> None:
        self.data = data
        self.base_offset = base_offset
        self.record_count = record_count
        self.epoch = epoch


type Batch = DataBatch | ControlBatch | ReplicatedBatches


class SnapshotChunk:
    """A chunk of a metadata snapshot that was fetched from the Raft leader and must be written to a
    `.part` file at `position`.

    After the last chunk, the I/O driver renames the file, restarts the log at `end_offset` and
    reports `SnapshotInstalled` to the state machine. It reports `SnapshotRejected` if the file is
    not a valid snapshot.
    """

    __slots__ = ("data", "end_offset", "epoch", "is_last", "position")

    def __init__(
        self, end_offset: int, epoch: int, position: int, data: Buffer, *, is_last: bool
    ) -> None:
        self.end_offset = end_offset
        self.epoch = epoch
        self.position = position
        self.data = data
        self.is_last = is_last


class Persist:
    """The data that must be written to disk after the Raft state machine has processed an event.
    Fields with nothing to write are None or empty.

    `truncate_to` is the offset to which the metadata log is truncated before `batches` are
    appended.
    """

    __slots__ = ("batches", "election_state", "snapshot", "truncate_to")

    def __init__(
        self,
        election_state: ElectionState | None,
        batches: tuple[Batch, ...],
        truncate_to: int | None = None,
        snapshot: SnapshotChunk | None = None,
    ) -> None:
        self.election_state = election_state
        self.batches = batches
        self.truncate_to = truncate_to
        self.snapshot = snapshot

    @property
    def fetched_bytes(self) -> int:
        """The size of the batches and the snapshot chunk that came from the leader."""
        parts = (*self.batches, self.snapshot)
        return sum(len(p.data) for p in parts if isinstance(p, (ReplicatedBatches, SnapshotChunk)))


class Request:
    """A Raft request that must be sent to another node. The outcome must be passed back to the
    state machine as a `ResponseReceived` or `RequestFailed` event.
    """

    __slots__ = ("message", "node_id")

    def __init__(self, node_id: int, message: Message) -> None:
        self.node_id = node_id
        self.message = message


class ProbeVoter:
    """An instruction to check that a voter is at `address`, before that address is stored.

    The connection's ApiVersions exchange yields the voter's kraft.version range. `message` names
    the cluster and the voter, so any other node or listener rejects it. The outcome must be passed
    back to the Raft state machine as a `VoterProbed` event, even if the probe fails.
    """

    __slots__ = ("address", "message", "voter_id")

    def __init__(self, voter_id: int, address: Address, message: Message) -> None:
        self.voter_id = voter_id
        self.address = address
        self.message = message


class Response:
    """A response that must be sent for an incoming Raft request. `token` identifies the request,
    and comes from its `RequestReceived` event.
    """

    __slots__ = ("message", "token")

    def __init__(self, token: object, message: Message) -> None:
        self.token = token
        self.message = message


class RecordsResponse:
    """A Fetch response that still lacks its records. Before the response is sent, about `max_bytes`
    of batches must be read into it from the metadata log, starting at `offset`.
    """

    __slots__ = ("max_bytes", "message", "offset", "token")

    def __init__(self, token: object, message: Message, offset: int, max_bytes: int) -> None:
        self.token = token
        self.message = message
        self.offset = offset
        self.max_bytes = max_bytes


class SnapshotResponse:
    """A FetchSnapshot response that still lacks its data. Before the response is sent, up to
    `max_bytes` must be read into it from the requested snapshot file.
    """

    __slots__ = ("max_bytes", "message", "request", "token")

    def __init__(self, token: object, message: Message, request: Message, max_bytes: int) -> None:
        self.token = token
        self.message = message
        self.request = request
        self.max_bytes = max_bytes


type Send = Request | ProbeVoter | Response | RecordsResponse | SnapshotResponse


class Elected:
    """Signals that this node is the leader of `epoch`, which starts at `epoch_start_offset`.

    All earlier records are in this node's log and will be committed with the epoch's first record.
    The controller can therefore start processing requests immediately. It responds to each request
    once the resulting records are committed.
    """

    __slots__ = ("epoch", "epoch_start_offset")

    def __init__(self, epoch: int, epoch_start_offset: int) -> None:
        self.epoch = epoch
        self.epoch_start_offset = epoch_start_offset


class Deposed:
    """Signals that this node no longer leads `epoch`. Its uncommitted records may be lost."""

    __slots__ = ("epoch",)

    def __init__(self, epoch: int) -> None:
        self.epoch = epoch


class Committed:
    """Signals that all records below `high_watermark` are committed."""

    __slots__ = ("high_watermark",)

    def __init__(self, high_watermark: int) -> None:
        self.high_watermark = high_watermark


type Apply = Elected | Deposed | Committed


class Effects:
    """The disk writes, outgoing messages and notifications that result when the Raft state machine
    processes one event.

    `timer_at_ms` is the latest time at which the state machine must be called again, or None if it
    needs no timer.
    """

    __slots__ = ("apply", "persist", "send", "timer_at_ms")

    def __init__(
        self,
        persist: Persist | None = None,
        send: tuple[Send, ...] = (),
        apply: tuple[Apply, ...] = (),
        timer_at_ms: int | None = None,
    ) -> None:
        self.persist = persist
        self.send = send
        self.apply = apply
        self.timer_at_ms = timer_at_ms


class EffectsBuilder:
    """Collects the disk writes, outgoing messages and notifications that the Raft state machine
    produces while it processes one event.

    `stored` is the election state that the `quorum-state` file currently holds.
    """

    def __init__(self, stored: ElectionState) -> None:
        self._stored = stored
        self._truncate_to: int | None = None
        self._snapshot: SnapshotChunk | None = None
        self._batches: list[Batch] = []
        self._send: list[Send] = []
        self._apply: list[Apply] = []

    def append(self, batch: Batch) -> None:
        self._batches.append(batch)

    def truncate(self, end_offset: int) -> None:
        assert not self._batches, "a step must truncate before it appends"
        self._truncate_to = end_offset

    def write_snapshot(self, chunk: SnapshotChunk) -> None:
        self._snapshot = chunk

    def request(self, node_id: int, message: Message) -> None:
        self._send.append(Request(node_id, message))

    def respond(self, token: object, message: Message) -> None:
        self._send.append(Response(token, message))

    def send(self, item: Send) -> None:
        self._send.append(item)

    def apply(self, item: Apply) -> None:
        self._apply.append(item)

    def take(self, election_state: ElectionState, timer_at_ms: int | None) -> Effects:
        """Return the disk writes, messages and notifications that have been collected, and reset
        this builder for the next Raft event.

        The disk writes include `election_state` if it differs from the content of the
        `quorum-state` file.
        """
        changed = None if election_state == self._stored else election_state
        persist = None
        if changed or self._batches or self._truncate_to is not None or self._snapshot is not None:
            persist = Persist(changed, tuple(self._batches), self._truncate_to, self._snapshot)
        effects = Effects(persist, tuple(self._send), tuple(self._apply), timer_at_ms)
        self._stored = election_state
        self._batches, self._send, self._apply = [], [], []
        self._truncate_to = self._snapshot = None
        return effects
