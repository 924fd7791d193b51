"""A light load whose latency is measured, and the heavy clients that run beside it."""

import json
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from typing import ClassVar

from harness.brokers.cluster import RunningCluster
from harness.protocol.peer import Topic, batch_of, fetch_request

from bench.cluster.scenario import ClusterScenario, delete_topics, pids_of
from bench.everyday.clients import FranzGo
from bench.everyday.rounds import LoadFailed, Outcome, Program, end_offsets, record_count, running
from bench.neighbours import slow_disk
from bench.neighbours.comparison import SlowDiskCluster
from bench.scenario import Figure, Figures
from bench.storage.traffic import connect
from minikafka.experiments.lab.meters import Stopwatch, now_s, resident_mb

_LIGHT, _HEAVY = "light", "heavy"
_PARTITIONS = 12
_OLD_RECORD_BYTES = 1_000
_OLD_BATCH_RECORDS = 16
_MB_PER_S = Figure("mb_per_s", "heavy client's throughput", "MB/s")
_RECORDS_PER_S = Figure("records_per_s", "heavy clients' throughput", "records/s")
_LATENCIES = (
    Figure("p50_ms", "light load's latency, p50", "ms"),
    Figure("p99_ms", "light load's latency, p99", "ms"),
)


class LightLoad(ClusterScenario):
    """Four producers send 1,000 records a second to a group of three consumers.

    Each subclass adds another client, which uses a topic of its own.
    """

    name = "alone"
    figures: tuple[Figure, ...] = _LATENCIES
    node_count = 1
    warm_up_rounds: ClassVar[int] = 1
    needs_slow_disk = False
    needs_kcat = False

    def __init__(self, seconds: float) -> None:
        self.seconds = seconds
        self.client = FranzGo(4, 3, records_per_s=1_000, seconds=seconds)

    def why_skipped(self) -> str | None:
        if self.needs_slow_disk and (reason := slow_disk.why_unavailable()):
            return reason
        return "kcat is not installed" if self.needs_kcat and not shutil.which("kcat") else None

    def prepare(self, cluster: RunningCluster) -> None:
        cluster.create_topic(_LIGHT, _PARTITIONS, 1)

    def run(self, cluster: RunningCluster) -> Figures:
        before, pids = end_offsets(cluster, [_LIGHT]), pids_of(cluster.nodes)
        if isinstance(cluster, SlowDiskCluster):
            cluster.disk.settle()
        with self._round(cluster), running(self.client.command(cluster, before)) as light:
            light.line_with("begin")
            watch = Stopwatch(pids)
            figures = self._disturb(cluster) | {"rss_mb": resident_mb(pids)}
            light.line_with("end")
            outcome = Outcome(watch.read(), **json.loads(light.line_with("{")))
        outcome.verify(record_count(end_offsets(cluster, [_LIGHT])) - record_count(before))
        return figures | {"p50_ms": outcome.p50_ms, "p99_ms": outcome.p99_ms}

    @contextmanager
    def _round(self, cluster: RunningCluster) -> Iterator[None]:
        """Prepare the other client's topic for one round."""
        yield

    def _disturb(self, cluster: RunningCluster) -> Figures:
        """Run the other client for about `seconds`, and return what it achieved."""
        return {}


class _Reader(LightLoad):
    """Another client reads batches of 16 KB that are not in the page cache."""

    needs_slow_disk = True

    def _fill(self, cluster: RunningCluster, partition_count: int, size_bytes: float) -> None:
        cluster.create_topic(_HEAVY, partition_count, 1)
        batch = batch_of(*[b"x" * _OLD_RECORD_BYTES] * _OLD_BATCH_RECORDS)
        with connect(cluster.nodes[0]) as peer:
            request = Topic(peer, _HEAVY).produce_request(
                dict.fromkeys(range(partition_count), batch), acks=1
            )
            for _ in range(0, int(size_bytes), len(batch) * partition_count):
                (topic,) = peer.call(request, 12).responses
                assert not any(each.error_code for each in topic.partition_responses), topic

    @contextmanager
    def _round(self, cluster: RunningCluster) -> Iterator[None]:
        assert isinstance(cluster, SlowDiskCluster)
        cluster.disk.evict(cluster.nodes[0].log_dir.glob(f"{_HEAVY}-*/*.log"))
        yield

    def finish(self, cluster: RunningCluster) -> None:
        delete_topics(cluster, _HEAVY)


class Replay(_Reader):
    """kcat reads 24 partitions that are not cached, with 100 MB for each second of the round."""

    name = "replay"
    figures = (*_LATENCIES, _MB_PER_S)
    needs_kcat = True

    def prepare(self, cluster: RunningCluster) -> None:
        super().prepare(cluster)
        self._fill(cluster, 24, self.seconds * 100e6)

    def _disturb(self, cluster: RunningCluster) -> Figures:
        # kcat prints one byte for each record.
        command = [*_kcat(cluster), "-C", "-o", "beginning", "-e", "-f", "."]
        # Otherwise librdkafka idles when its queue is full, and before it reports the log's end.
        command += ["-X", "queued.max.messages.kbytes=1000000", "-X", "queued.min.messages=1000000"]
        command += ["-X", "fetch.wait.max.ms=10"]
        started_s = now_s()
        with tempfile.TemporaryFile(buffering=0) as output:
            with suppress(subprocess.TimeoutExpired):
                subprocess.run(command, stdout=output, timeout=self.seconds, check=True)
            return {"mb_per_s": output.tell() * _OLD_RECORD_BYTES / 1e6 / (now_s() - started_s)}


class Stall(_Reader):
    """The disk stalls for five eighths of the round, and a client fetches one uncached batch."""

    name = "stall"
    figures = (*_LATENCIES, Figure("read_s", "time to read the old record", "s"))

    def prepare(self, cluster: RunningCluster) -> None:
        super().prepare(cluster)
        self._fill(cluster, 1, 50e6)

    def _disturb(self, cluster: RunningCluster) -> Figures:
        assert isinstance(cluster, SlowDiskCluster)
        time.sleep(self.seconds / 8)
        with connect(cluster.nodes[0]) as peer:
            topic = Topic(peer, _HEAVY).fetch_topic({0: 10_000}, partition_max_bytes=1)
            request = fetch_request(topic, max_wait_ms=int(2_000 * self.seconds))
            started_s = now_s()
            with cluster.disk.stalled():
                peer.send(request, 12)
                time.sleep(self.seconds * 5 / 8)
            (fetched,) = peer.receive().responses[0].partitions
        if not fetched.records:
            raise LoadFailed(f"the old record was not returned: {fetched}")
        return {"read_s": now_s() - started_s}


class _Writers(LightLoad):
    """Other clients write to a new topic until the round ends."""

    writers: ClassVar[FranzGo]
    partition_count = _PARTITIONS

    @contextmanager
    def _round(self, cluster: RunningCluster) -> Iterator[None]:
        cluster.create_topic(_HEAVY, self.partition_count, 1)
        yield
        delete_topics(cluster, _HEAVY)

    def _start(self, cluster: RunningCluster, stack: ExitStack) -> Sequence[Program]:
        command = self.writers.command(cluster, {_HEAVY: [0] * self.partition_count})
        return [stack.enter_context(running(command))]

    def _disturb(self, cluster: RunningCluster) -> Figures:
        started_s = now_s()
        with ExitStack() as stack:
            programs = self._start(cluster, stack)
            time.sleep(self.seconds)
            for program in programs:
                if program.process.poll() is not None:
                    raise program.failure()
        segments = cluster.nodes[0].log_dir.glob(f"{_HEAVY}-*/*.log")
        mb_per_s = sum(path.stat().st_size for path in segments) / 1e6 / (now_s() - started_s)
        records = record_count(end_offsets(cluster, [_HEAVY]))
        return {"mb_per_s": mb_per_s, "records_per_s": records / (now_s() - started_s)}


class Import(_Writers):
    """One franz-go producer writes as fast as it can, which is faster than the disk."""

    name = "import"
    figures = (*_LATENCIES, _MB_PER_S)
    needs_slow_disk = True
    writers = FranzGo(1, 0, records=10**12)


class Flood(_Writers):
    """Four kcat producers send one record per request, as fast as they can."""

    name = "flood"
    figures = (*_LATENCIES, _RECORDS_PER_S)
    needs_kcat = True

    def _start(self, cluster: RunningCluster, stack: ExitStack) -> Sequence[Program]:
        command = [*_kcat(cluster), "-P", "-X", "batch.num.messages=1", "-X", "linger.ms=0"]
        inputs = [stack.enter_context(running(["yes", "x" * 100])) for _ in range(4)]
        return [stack.enter_context(running(command, each.process.stdout)) for each in inputs]


class Crowd(_Writers):
    """300 franz-go producers connect, and send 15,000 records a second without lingering.

    A second light load sends 100 records a second to their topic. That topic has no consumer, so
    its latencies end with the acknowledgement.
    """

    name = "crowd"
    figures = (
        *_LATENCIES,
        _RECORDS_PER_S,
        Figure("crowd_p50_ms", "crowd's acknowledgements, p50", "ms"),
        Figure("crowd_p99_ms", "crowd's acknowledgements, p99", "ms"),
        Figure("shared_p50_ms", "light load on the crowded topic, p50", "ms"),
        Figure("shared_p99_ms", "light load on the crowded topic, p99", "ms"),
        Figure("rss_mb", "RSS after the round", "MB"),
    )

    def _disturb(self, cluster: RunningCluster) -> Figures:
        clients = (
            FranzGo(300, 0, records_per_s=15_000, seconds=self.seconds, linger_ms=0),
            FranzGo(4, 0, records_per_s=100, seconds=self.seconds),
        )
        topics, started_s = {_HEAVY: [0] * self.partition_count}, now_s()
        with ThreadPoolExecutor(len(clients)) as threads:
            crowd, shared = threads.map(lambda client: client.run(cluster, topics), clients)
        crowd.verify(record_count(end_offsets(cluster, [_HEAVY])) - shared.acknowledged)
        return {
            "records_per_s": crowd.acknowledged / (now_s() - started_s),
            "crowd_p50_ms": crowd.p50_ms,
            "crowd_p99_ms": crowd.p99_ms,
            "shared_p50_ms": shared.p50_ms,
            "shared_p99_ms": shared.p99_ms,
        }


class ReadCrowd(_Writers):
    """300 franz-go producers send 5,000 records a second to 50 partitions, without lingering.

    150 consumers each read one partition at its end. One more reads all partitions, and measures
    the latency.
    """

    name = "crowd-consumers"
    partition_count = 50
    figures = (
        *_LATENCIES,
        _RECORDS_PER_S,
        Figure("crowd_p50_ms", "crowd's end-to-end latency, p50", "ms"),
        Figure("crowd_p99_ms", "crowd's end-to-end latency, p99", "ms"),
    )

    def _disturb(self, cluster: RunningCluster) -> Figures:
        client = FranzGo(300, 1, 5_000, self.seconds, linger_ms=0, tailers=150)
        started_s = now_s()
        crowd = client.run(cluster, {_HEAVY: [0] * self.partition_count})
        crowd.verify(record_count(end_offsets(cluster, [_HEAVY])))
        return {
            "records_per_s": crowd.acknowledged / (now_s() - started_s),
            "crowd_p50_ms": crowd.p50_ms,
            "crowd_p99_ms": crowd.p99_ms,
        }


def _kcat(cluster: RunningCluster) -> list[str]:
    return ["kcat", "-q", "-b", cluster.bootstrap, "-t", _HEAVY]
