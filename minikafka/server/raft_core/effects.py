"""What a step of `RaftNode` asks of its host, to be carried out in this order.

1. `persist`: the file `quorum-state`, flushed before anything else happens; then truncate the log;
   then append to it. The host flushes the log in the background and reports `Flushed`.
2. `send`: requests and responses. They need not wait for the log's fsync: a message that says that
   records are on disk is sent by a later step, after `Flushed`.
3. `apply`: elected, deposed, committed.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, TypeAlias

if TYPE_CHECKING:
    from minikafka.protocol.types import Buffer, Message
    from minikafka.server.raft_core.control_records import ControlRecord
    from minikafka.server.raft_core.election_state import ElectionState


class DataBatch:
    """An encoded batch of metadata records; the host writes `base_offset` and `epoch` into it."""

    __slots__ = ("base_offset", "batch", "epoch", "record_count")

    def __init__(self, batch: Buffer, base_offset: int, record_count: int, epoch: int) -> None:
        self.batch = batch
        self.base_offset = base_offset
        self.record_count = record_count
        self.epoch = epoch


class ControlBatch:
    """Control records in one batch, which the host encodes: the timestamp comes from its clock."""

    __slots__ = ("base_offset", "epoch", "records")

    def __init__(self, records: tuple[ControlRecord, ...], base_offset: int, epoch: int) -> None:
        self.records = records
        self.base_offset = base_offset
        self.epoch = epoch

    @property
    def record_count(self) -> int:
        return len(self.records)


class ReplicatedBatches:
    """Batches of the leader's log, to be appended unchanged. `data` is valid during this step."""

    __slots__ = ("base_offset", "data", "epoch", "record_count")

    def __init__(self, data: Buffer, base_offset: int, record_count: int, epoch: int) -> None:
        self.data = data
        self.base_offset = base_offset
        self.record_count = record_count
        self.epoch = epoch


Batch: TypeAlias = DataBatch | ControlBatch | ReplicatedBatches


class SnapshotChunk:
    """Bytes of the leader's snapshot from `position` on, to be written to a `.part` file.

    After the last chunk the host renames the file, starts its log again at `end_offset` and reports
    `SnapshotInstalled`, or `SnapshotRejected` if the file is not a valid snapshot.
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
    """What to write; None where there is nothing. `truncate_to` is the new end offset of the log,
    before `batches` are appended.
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


class Request:
    """A request to another node. `ResponseReceived` or `RequestFailed` always follows."""

    __slots__ = ("message", "node_id")

    def __init__(self, node_id: int, message: Message) -> None:
        self.node_id = node_id
        self.message = message


class SendApiVersions:
    """Ask a future voter, by ApiVersions, which kraft.version it supports. `ApiVersionsReceived`
    always follows.
    """

    __slots__ = ("host", "port", "voter_id")

    def __init__(self, voter_id: int, host: str, port: int) -> None:
        self.voter_id = voter_id
        self.host = host
        self.port = port


class Response:
    """The response to the `RequestReceived` with this `token`."""

    __slots__ = ("message", "token")

    def __init__(self, token: object, message: Message) -> None:
        self.token = token
        self.message = message


class RecordsResponse:
    """A Fetch response with one partition, to which the host adds records: whole batches from
    `offset` on, about `max_bytes`.
    """

    __slots__ = ("max_bytes", "message", "offset", "token")

    def __init__(self, token: object, message: Message, offset: int, max_bytes: int) -> None:
        self.token = token
        self.message = message
        self.offset = offset
        self.max_bytes = max_bytes


class SnapshotResponse:
    """A FetchSnapshot response to which the host adds the bytes that `request` asks for, at most
    `max_bytes`.
    """

    __slots__ = ("max_bytes", "message", "request", "token")

    def __init__(self, token: object, message: Message, request: Message, max_bytes: int) -> None:
        self.token = token
        self.message = message
        self.request = request
        self.max_bytes = max_bytes


Send: TypeAlias = Request | SendApiVersions | Response | RecordsResponse | SnapshotResponse


class Elected:
    """This node leads `epoch`, whose first record is at `epoch_start_offset`.

    Everything below is in its log and will be committed with that record, so the controller may
    decide on it at once. It responds when its decisions are committed.
    """

    __slots__ = ("epoch", "epoch_start_offset")

    def __init__(self, epoch: int, epoch_start_offset: int) -> None:
        self.epoch = epoch
        self.epoch_start_offset = epoch_start_offset


class Deposed:
    """This node no longer leads `epoch`. What it decided and is not committed may be lost."""

    __slots__ = ("epoch",)

    def __init__(self, epoch: int) -> None:
        self.epoch = epoch


class Committed:
    """Everything below `high_watermark` is committed."""

    __slots__ = ("high_watermark",)

    def __init__(self, high_watermark: int) -> None:
        self.high_watermark = high_watermark


Apply: TypeAlias = Elected | Deposed | Committed


class Effects:
    """The outcome of one step. The next step is due at `timer_at_ms` at the latest."""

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
    """Collects the effects of one step after another. `stored` is what `quorum-state` has."""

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
        assert not self._batches, "the host truncates before it appends"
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
        """The effects of the step that ends in `election_state`."""
        changed = None if election_state == self._stored else election_state
        persist = None
        if changed or self._batches or self._truncate_to is not None or self._snapshot is not None:
            persist = Persist(changed, tuple(self._batches), self._truncate_to, self._snapshot)
        effects = Effects(persist, tuple(self._send), tuple(self._apply), timer_at_ms)
        self._stored = election_state
        self._batches, self._send, self._apply = [], [], []
        self._truncate_to = self._snapshot = None
        return effects
