"""Files that all processes of a test cluster write to: the event log, notes and counters.

They rely on atomic appends, so they stay intact when a node is killed. Appends are not atomic on
Windows, so they need a mutex there. The test process holds it while it pauses a node, so that a
paused node cannot have it.
"""

from collections.abc import Sequence
from contextlib import closing
from itertools import groupby
from os import SEEK_SET
from typing import Any, Final, NamedTuple

from minikafka.runtime.children import atomic_appends
from minikafka.runtime.system import OPEN_FLAGS
from minikafka.runtime.unpatched import monotonic_s, real_os
from minikafka.testing.errors import ClusterError
from minikafka.testing.ipc.control import new_unpacker, pack

_LOG_MAX_BYTES: Final = 8 << 20
_SHOWN_MAX: Final = 200


class Event(NamedTuple):
    """An entry in a cluster's event log.

    Attributes:
        time_s: The time of the event in seconds since the start or the last reset.
        node: The id of the node that reported the event, or None for an action of the test.
        kind: The category: "fault", "time", "state", "election", "broker", "topic", "group",
            "queue", "offset", "error", "connection" or "log".
        text: A description of what happened.
    """

    time_s: float
    node: int | None
    kind: str
    text: str

    def __str__(self) -> str:
        source = "test" if self.node is None else f"node {self.node}"
        return f"{self.time_s:8.3f}s  {source:<7} {self.kind:<9} {self.text}"


class ProducedBatch(NamedTuple):
    """A batch that a client has sent, with the response. `Fault.batches` describes the fields."""

    topic: str
    partition: int
    data: bytes
    error_code: int
    offset: int
    is_response_dropped: bool


class _SharedFile:
    """A file of msgpack values to which several processes append."""

    def __init__(self, directory: str, name: str) -> None:
        flags = real_os.O_RDWR | real_os.O_CREAT | real_os.O_APPEND | OPEN_FLAGS
        self._directory = directory
        self._path = f"{directory}/{name}"
        self._descriptor = real_os.open(self._path, flags, 0o600)

    def append(self, value: object) -> None:
        with atomic_appends(self._directory):
            real_os.write(self._descriptor, pack(value))

    def values(self) -> list[Any]:
        unpacker = new_unpacker()
        unpacker.feed(self.read_from(0))
        return list(unpacker)

    def read_from(self, position: int) -> bytes:
        if (size := self.size()) <= position:
            return b""
        # Other threads move the position of the descriptor that is used for appending.
        descriptor = real_os.open(self._path, real_os.O_RDONLY | OPEN_FLAGS)
        try:
            real_os.lseek(descriptor, position, SEEK_SET)
            return real_os.read(descriptor, size - position)
        finally:
            real_os.close(descriptor)

    def size(self) -> int:
        if self._descriptor < 0:
            raise ClusterError("the cluster is closed")
        return real_os.fstat(self._descriptor).st_size

    def clear(self) -> None:
        with atomic_appends(self._directory):
            real_os.ftruncate(self._descriptor, 0)

    def close(self) -> None:
        descriptor, self._descriptor = self._descriptor, -1
        real_os.close(descriptor)


class ClientNotes:
    """What the nodes have noticed about clients. Notes explain a failure, but are not events.

    They survive a reset and the death of a node. The pytest plugin clears them before each test.
    """

    def __init__(self, directory: str) -> None:
        self._file = _SharedFile(directory, "notes")
        # This file grows by one byte before each `clear`, and by another one after it.
        self._clears = _SharedFile(directory, "notes-cleared")
        self._start_over(0)

    def put(self, key: tuple[object, ...], value: object) -> None:
        """Replace the note with this key, unless the notes have reached 8 MiB."""
        if self.get(key) != value and self._read_bytes < _LOG_MAX_BYTES:
            self._file.append((key, value))

    def get(self, key: tuple[object, ...]) -> Any:
        """Return the latest note with this key, or None.

        A node calls this while it serves requests, so only the new part of the file is parsed.
        """
        data = self._file.read_from(self._read_bytes)
        if (clears := self._clears.size()) != self._clears_seen or clears % 2:
            self._start_over(clears)
            data = self._file.read_from(0)
        self._read_bytes += len(data)
        self._unpacker.feed(data)
        self._latest.update(self._unpacker)
        return self._latest.get(key)

    def _start_over(self, clears: int) -> None:
        self._clears_seen, self._read_bytes, self._unpacker = clears, 0, new_unpacker()
        self._latest: dict[tuple[object, ...], object] = {}

    def add_client(self, client_id: str, *, is_working: bool = False) -> None:
        """Note that a client is connected, and whether it does more than prepare to work."""
        if not self.get(key := ("working" if is_working else "connected", client_id)):
            self._file.append((key, True))

    def clients(self) -> dict[str, bool]:
        """Return, for the id of each client that was connected, whether it has worked."""
        notes = dict(self._file.values())
        ids = (key[1] for key in notes if key[0] in ("connected", "working"))
        return {client_id: ("working", client_id) in notes for client_id in ids}

    def clear(self) -> None:
        self._clears.append(None)
        self._file.clear()
        self._clears.append(None)

    def close(self) -> None:
        self._file.close()
        self._clears.close()


class EventLog:
    """One process's handle on the event log file that all processes of a test cluster append to.

    The list `start_log` holds the lines that the brokers logged during startup. `clear` does not
    change that list, or the `notes` that accompany the log.
    """

    def __init__(self, directory: str, node: int | None = None) -> None:
        self._file = _SharedFile(directory, "events")
        self.notes = ClientNotes(directory)
        self._node = node
        self._began_s = monotonic_s()
        self._is_full = False
        self.start_log: list[Event] = []

    def add(self, kind: str, text: str) -> None:
        """Append an event to the test cluster's event log. Once the log has reached 8 MiB, events
        from nodes are dropped, and only the test process can add events.

        Raises ClusterError if the cluster is closed.
        """
        was_full, self._is_full = self._is_full, self._file.size() >= _LOG_MAX_BYTES
        if self._node is None or not self._is_full:
            self._append(kind, text)
        elif not was_full:
            self._append(
                "log", "the event log is full; events of the nodes are dropped until the next reset"
            )

    def read(self, since_s: float = 0.0) -> list[Event]:
        """Return the events that were logged since the event log was last cleared, oldest first.

        Events that happened before the monotonic time `since_s` are left out.
        """
        events = [
            Event(max(0.0, at_s - self._began_s), *rest)
            for at_s, *rest in self._file.values()
            if at_s >= since_s
        ]
        return sorted(events, key=lambda event: event.time_s)

    def begin(self) -> None:
        """Restart the event log once the test cluster is up. Only the lines that the brokers logged
        during startup are kept, with the time 0, and they are also saved in `start_log`.
        """
        self.start_log = [each._replace(time_s=0.0) for each in self.read() if each.kind == "log"]
        self.clear()
        for each in self.start_log:
            self._file.append((0.0, *each[1:]))

    def clear(self) -> None:
        """Empty the event log. The times of new events are measured from this call."""
        self._file.clear()
        self._began_s = monotonic_s()

    def close(self) -> None:
        self._file.close()
        self.notes.close()

    def _append(self, kind: str, text: str) -> None:
        self._file.append((monotonic_s(), self._node, kind, text))


def format_events(events: Sequence[Event], *, whole: bool = False) -> str:
    """Format a test cluster's events one per line, and collapse consecutive duplicates into one
    line with a count.

    If there are more than 200 lines, the middle ones are omitted unless `whole` is true.
    """
    lines = []
    for _, same in groupby(events, key=lambda event: event[1:]):
        first, *others = same
        lines.append(f"{first} ({len(others) + 1} times)" if others else str(first))
    if len(lines) > _SHOWN_MAX and not whole:
        half = _SHOWN_MAX // 2
        lines[half:-half] = [
            f"... {len(lines) - _SHOWN_MAX} more events; use --minikafka-log to see all ..."
        ]
    return "\n".join(lines)


def increment(counter: str) -> int:
    """Add one to a counter that several processes share, and return the new value. The value is the
    size of the file at the path `counter`.
    """
    with atomic_appends(counter.rpartition("/")[0]), open(counter, "ab", buffering=0) as file:
        file.write(b".")
        return file.tell()


def count_of(counter: str) -> int:
    """Return a counter's value, which is the size of the file at the path `counter`, or 0 if that
    file does not exist.
    """
    try:
        return real_os.stat(counter).st_size
    except FileNotFoundError:
        return 0


def keep_batch(counter: str, batch: ProducedBatch) -> None:
    """Save a batch for the fault with this counter, unless its batches have reached 8 MiB."""
    with closing(_batch_file(counter)) as file:
        if file.size() < _LOG_MAX_BYTES:
            file.append(batch)


def kept_batches(counter: str) -> list[ProducedBatch]:
    with closing(_batch_file(counter)) as file:
        return list(map(ProducedBatch._make, file.values()))


def _batch_file(counter: str) -> _SharedFile:
    directory, _, name = counter.rpartition("/")
    try:
        return _SharedFile(directory, f"{name}-batches")
    except FileNotFoundError:
        raise ClusterError("the cluster is closed, and its kept batches are deleted") from None
