"""The first reads from an old log after a clean restart."""

from abc import abstractmethod
from typing import Any, ClassVar

from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node
from harness.protocol.peer import Topic, fetch_request
from harness.waiting import wait_until

from bench.aged import histories
from bench.aged.histories import ABORTED_OFFSET, BEGAN_MS, TOPIC
from bench.aged.observer import HEALTH, TIMEOUT_S, Observer
from bench.aged.old_logs import OldLog, set_checkpoint
from bench.aged.scenario import MAX_TIMESTAMP, AgedScenario, list_offset, stop, wait_for_leader
from bench.scenario import Figure
from bench.storage.traffic import connect
from minikafka.experiments.lab.meters import resident_mb
from minikafka.records.batch import read_header
from minikafka.server.log.formats.checkpoints import CLEANER_OFFSETS

_RSS = Figure("rss_mb", "RSS afterwards", "MB")


class _Read(AgedScenario):
    figures = (Figure("read_s", "time until the reader is done", "s"), _RSS, *HEALTH)
    partition_count = 1
    cleanup_policy: ClassVar[str] = "delete"

    def observe(self, cluster: RunningCluster, observer: Observer) -> None:
        (node,) = cluster.nodes
        configs = {"cleanup.policy": self.cleanup_policy}
        cluster.create_topic(TOPIC, self.partition_count, 1, configs)
        stop(node)
        log = self._install(node)
        with observer.starting(node, "start_and_read"):
            for index in range(self.partition_count):
                wait_for_leader(observer, node, log.end_offset, index=index)
            with observer.timing("read_s"):
                self._read(node, log)
        observer.figures["rss_mb"] = resident_mb([node.pid])

    def _install(self, node: Node) -> OldLog:
        log = self.logs.get(histories.single_records, self.size_bytes // self.partition_count)
        for index in range(self.partition_count):
            log.install(node.log_dir, TOPIC, index)
        return log

    @abstractmethod
    def _read(self, node: Node, log: OldLog) -> None:
        """Send the requests, and check their responses."""


class OldAbort(_Read):
    """A read_committed consumer fetches the last transaction, and then the only aborted one."""

    name = "old-abort"

    def _install(self, node: Node) -> OldLog:
        log = self.logs.get(histories.transactions, self.size_bytes)
        log.install(node.log_dir, TOPIC)
        return log

    def _read(self, node: Node, log: OldLog) -> None:
        for offset, expected in ((log.end_offset - 2, []), (0, [ABORTED_OFFSET])):
            (fetched,) = _fetch(node, {0: offset}, isolation_level=1)
            assert [each.first_offset for each in fetched.aborted_transactions] == expected


class Compacted(_Read):
    """Consumers resume at two offsets that compaction has removed."""

    name = "compacted"
    cleanup_policy = "compact"

    def _install(self, node: Node) -> OldLog:
        log = self.logs.get(histories.unique_keys, self.size_bytes, gap=1)
        log.install(node.log_dir, TOPIC)
        for suffix in ("log", "index", "timeindex"):  # An active segment is never compacted.
            (node.log_dir / f"{TOPIC}-0" / f"{log.end_offset:020}.{suffix}").touch()
        set_checkpoint(node.log_dir / CLEANER_OFFSETS, TOPIC, 0, log.end_offset)
        return log

    def _read(self, node: Node, log: OldLog) -> None:
        for removed in (log.end_offset - 2, log.end_offset // 2 | 1):
            (fetched,) = _fetch(node, {0: removed})
            assert read_header(fetched.records).base_offset == removed + 1


class CatchUp(_Read):
    """A consumer reads 48 partitions from start to end, and asks for 1 MiB of each per request."""

    name = "catch-up"
    partition_count = 48

    def _read(self, node: Node, log: OldLog) -> None:
        offsets = dict.fromkeys(range(self.partition_count), 0)
        while behind := {index: at for index, at in offsets.items() if at < log.end_offset}:
            for each in _fetch(node, behind):
                first = read_header(each.records)
                assert first.base_offset == offsets[each.partition_index]
                offsets[each.partition_index] += len(each.records) // first.size_bytes


class TimeSearch(_Read):
    """A client searches for two timestamps, and for the record with the largest timestamp."""

    name = "time-search"

    def _read(self, node: Node, log: OldLog) -> None:
        middle, last = log.end_offset // 2, log.end_offset - 1
        expected = {BEGAN_MS + middle: middle, BEGAN_MS + last: last, MAX_TIMESTAMP: last}
        for timestamp, offset in expected.items():
            found = list_offset(node, timestamp)
            assert found.offset == offset, found


class LostIndexes(TimeSearch):
    """A client searches by time in a log whose index files were deleted."""

    name = "lost-indexes"
    figures = (Figure("start_and_read_s", "start, until the searches are done", "s"), _RSS, *HEALTH)

    def _install(self, node: Node) -> OldLog:
        log = super()._install(node)
        for path in node.log_dir.glob(f"{TOPIC}-0/*index"):
            path.unlink()
        return log


def _fetch(node: Node, offsets: dict[int, int], **fields: int) -> list[Any]:
    """Fetch like a consumer until records arrive, and return the partitions that have some."""
    with connect(node) as peer:
        request = fetch_request(Topic(peer, TOPIC).fetch_topic(offsets), max_wait_ms=500, **fields)

        def fetch() -> list[Any]:
            (topic,) = peer.call(request, 12).responses
            errors = {each.error_code for each in topic.partitions}
            assert not any(errors), f"Fetch returned the error codes {errors}"
            return [each for each in topic.partitions if each.records]

        return wait_until(fetch, what="records", timeout_s=TIMEOUT_S, interval_s=0)
