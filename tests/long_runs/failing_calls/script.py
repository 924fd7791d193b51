"""The steps through which a node goes in each trial, and the check of its data."""

import os
from collections.abc import Callable
from contextlib import suppress

from long_runs.failing_calls.client import Client
from long_runs.failing_calls.node import BrokenRule, Node
from minikafka.protocol.messages.api_versions import ApiVersionsRequest
from minikafka.records.record import Record

_TOPICS = {
    "large": {"segment.bytes": str(10 << 20)},
    "transactional": {"segment.ms": "1"},
    "compacted": {
        "segment.ms": "1",
        "cleanup.policy": "compact",
        "min.cleanable.dirty.ratio": "0.01",
    },
    "expiring": {"segment.ms": "1", "retention.bytes": "3000"},
    "deleted": {},
}
_LARGE_BYTES = 900_000


class Script:
    """Each step builds on the earlier ones."""

    def __init__(self, node: Node, client: Client) -> None:
        self._node = node
        self._client = client
        self._identity: bytes | None = None
        self.steps: dict[str, Callable[[], None]] = {
            "start": self.start,
            "create": self._create,
            "produce": self._produce,
            "transact": self._transact,
            "clean": self._clean,
            "delete": self._delete,
            "read": self._read_from_disk,
            "recover": self._recover,
            "stop": lambda: node.end("stop"),
            "restart": self._restart,
        }

    def start(self) -> None:
        self._node.spawn()
        self._client.ask(ApiVersionsRequest(), 0)

    def _create(self) -> None:
        for name, configs in _TOPICS.items():
            self._client.create_topic(name, configs)
        self._client.start_producer()
        for name in _TOPICS:
            self._client.write(name)

    def _produce(self) -> None:
        """Write enough for early writeback, preallocation and a second segment."""
        for _ in range(14):
            self._client.write("large", _LARGE_BYTES)

    def _transact(self) -> None:
        for commit in (True, False, True):
            self._client.transact("transactional", commit=commit)
        self._client.commit_offset("large")

    def _clean(self) -> None:
        for _ in range(4):
            self._client.write("compacted")
            self._client.write("compacted", key=b"repeated")
            self._client.write("expiring")
            self._client.write("expiring")
        self._wait_for_files("compacted-0", ".log", 2)
        self._wait_for_files("expiring-0", ".log", 4)

    def _delete(self) -> None:
        self._client.delete_topic("deleted")
        self._wait_for_files("", "deleted", 0)

    def _wait_for_files(self, directory: str, part: str, most: int) -> None:
        """Wait until at most `most` names contain `part`, or the node has reported a problem."""

        def is_done() -> bool:
            names = os.listdir(self._node.broker.log_dir / directory)
            return sum(part in name for name in names) <= most or bool(self._node.complaints())

        self._node.until(is_done, lambda: f"silently keeps the files {directory}/*{part}*")

    def _read_from_disk(self) -> None:
        for path in self._node.broker.log_dir.glob("large-0/*.log"):
            with suppress(FileNotFoundError), path.open("rb") as file:
                os.fdatasync(file)
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        self.check()

    def _recover(self) -> None:
        self._node.end("kill")
        self._restart()

    def _restart(self) -> None:
        self.start()
        self.check()
        self.write_everywhere()

    def write_everywhere(self) -> None:
        for topic in ("large", "compacted", "expiring"):
            self._client.write(topic)
        self._client.transact("transactional", commit=True)
        self._client.commit_offset("large")

    def check(self) -> None:
        """Raise BrokenRule unless the node has everything that it has acknowledged, once."""
        client = self._client
        for topic, written in client.records.items():
            _compare(topic, written, client.read(topic))
        large = client.records["large"]
        if client.send_last_write("large") != large[-1].offset:
            raise BrokenRule("the node has stored a repeated batch again")
        if any(client.offset_at("large", each.timestamp) != each.offset for each in large[::5]):
            raise BrokenRule("a lookup by time returns a wrong offset")
        if client.fetch_committed_offset() != client.committed_offset:
            raise BrokenRule("the committed offset is lost")
        identity = (self._node.broker.log_dir / "meta.properties").read_bytes()
        if self._identity not in (None, identity):
            raise BrokenRule("the node has formatted its directory again")
        self._identity = identity


def _compare(topic: str, written: list[Record], read: list[Record]) -> None:
    required = written
    if topic == "compacted":
        required = list({record.key: record for record in written}.values())
    elif topic == "expiring":
        required = written[-2:]
    if lost := [record.offset for record in required if record not in read]:
        raise BrokenRule(f"{topic} has lost the acknowledged records at the offsets {lost}")
    if extra := [record.offset for record in read if record not in written]:
        raise BrokenRule(f"{topic} has repeated or aborted records at the offsets {extra}")
