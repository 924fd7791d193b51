"""Measures how long writes stall when a node dies or goes silent, and how soon the node rejoins."""

import threading
import time
from collections.abc import Callable
from itertools import pairwise
from typing import ClassVar

from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node
from harness.protocol.peer import Peer, Topic, batch_of
from long_runs.cluster_kills.writer import Writer

from bench.cluster.scenario import ClusterScenario, Roles
from bench.scenario import Figure, Figures
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest

_INTERVAL_S = 0.02
_STEADY_S = 2.0
_WRITER_RATE = 200
# This is longer than the failure timeouts of Apache Kafka, so only a hang reaches it.
_TIMEOUT_S = 60.0


class Probe:
    """A thread that produces one record with acks=all every 20 ms, to measure how long writes stall
    during a failover.

    `acked` holds the thread's start time, followed by the time of each acknowledgement.
    """

    def __init__(self, cluster: RunningCluster, topic: str, request_timeout_s: float) -> None:
        self._request_timeout_s = request_timeout_s
        self._cluster = cluster
        self._topic = topic
        self._batch = batch_of(b"x" * 100)
        self._stopped = threading.Event()
        self.acked = [time.monotonic()]
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        while not self._stopped.is_set():
            try:
                with self._leader().peer(self._request_timeout_s) as peer:
                    self._produce(Topic(peer, self._topic))
            except OSError:
                pass  # The leader is dead or unreachable, so look up the new leader.
            self._stopped.wait(_INTERVAL_S)

    def _leader(self) -> Node:
        found = self._cluster.partition(self._topic)
        if found is None or found.leader_id < 0:
            raise ConnectionError(f"topic {self._topic} has no leader")
        return self._cluster[found.leader_id]

    def _produce(self, topic: Topic) -> None:
        while not self._stopped.is_set():
            if topic.produce(self._batch).error_code:
                return  # The broker is no longer the leader, or too few replicas are in sync.
            self.acked.append(time.monotonic())
            self._stopped.wait(_INTERVAL_S)

    def longest_gap_ms(self, since: float) -> float:
        """Return the longest gap between two consecutive acknowledgements, in milliseconds.

        Only gaps that ended after the time `since` are considered.
        """
        pairs = pairwise(self.acked)
        return max((after - before) * 1000 for before, after in pairs if after > since)

    def wait_for_ack_after(self, moment: float) -> None:
        deadline = time.monotonic() + _TIMEOUT_S
        while self.acked[-1] <= moment:
            assert time.monotonic() < deadline, f"no write was acknowledged for {_TIMEOUT_S} s"
            time.sleep(0.005)

    def stop(self) -> None:
        self._stopped.set()
        self._thread.join()


def topic_creation_outage_ms(cluster: RunningCluster, since: float) -> float:
    """Wait until a live node can create a topic.

    Return the number of milliseconds that have passed since the time `since`.
    """
    number = 0
    while True:
        for node in cluster.living():
            try:
                with node.peer(1.0) as peer:
                    number += 1
                    if _creates(peer, f"after-{since:.3f}-{number}"):
                        return (time.monotonic() - since) * 1000
            except OSError:
                continue
        assert time.monotonic() < since + _TIMEOUT_S, (
            f"no node could create a topic within {_TIMEOUT_S} s"
        )
        time.sleep(_INTERVAL_S)


def _creates(peer: Peer, name: str) -> bool:
    topic = CreatableTopic(name=name, num_partitions=1, replication_factor=1)
    (response,) = peer.call(CreateTopicsRequest(topics=[topic], timeout_ms=500), 7).topics
    return bool(response.error_code == ErrorCode.NONE)


class Failover(ClusterScenario):
    """Kills one node with SIGKILL and restarts it, while two clients produce to one partition.

    The partition has three replicas and a minimum ISR of 2. Timeouts have their defaults, so Apache
    Kafka detects the failure when the broker session of 9 s expires.
    """

    role: ClassVar[str]
    request_timeout_s: ClassVar[float] = 20.0
    figures: tuple[Figure, ...] = (
        Figure("gap_ms", "longest write outage, probed every 20 ms", "ms"),
        Figure("librdkafka_ms", "longest write outage for librdkafka", "ms"),
        Figure("metadata_ms", "time from the kill until a topic can be created", "ms"),
        Figure("rejoin_s", "time from the restart until the node is in the ISR", "s"),
    )

    def __init__(self) -> None:
        self.name = f"kill-{self.role}"

    def run(self, cluster: RunningCluster) -> Figures:
        roles = Roles(cluster)
        victim: Node = getattr(roles, self.role)
        writer = Writer("confluent", cluster.bootstrap, roles.topic, 1, _WRITER_RATE)
        probe = Probe(cluster, roles.topic, self.request_timeout_s)
        try:
            self._wait_until_steady(lambda: writer.acked > 0)
            probe.wait_for_ack_after(time.monotonic())
            writer.longest_gap_ms()
            killed = time.monotonic()
            self._fail(victim)
            metadata_ms = topic_creation_outage_ms(cluster, killed)
            # A leader is slow to notice a dead follower. Once the ISR has shrunk, no request is
            # waiting for the killed node any more.
            cluster.wait_in_sync(roles.topic, count=2)
            probe.wait_for_ack_after(time.monotonic())
            time.sleep(_STEADY_S)
            gap_ms = probe.longest_gap_ms(killed)
            librdkafka_ms = writer.longest_gap_ms()
        finally:
            probe.stop()
            writer.kill()
        victim.kill()
        started = time.monotonic()
        victim.spawn()
        cluster.wait_in_sync(roles.topic)
        rejoin_s = time.monotonic() - started
        cluster.wait_unfenced()
        return {
            "gap_ms": gap_ms,
            "librdkafka_ms": librdkafka_ms or 0.0,
            "metadata_ms": metadata_ms,
            "rejoin_s": rejoin_s,
        }

    def _fail(self, victim: Node) -> None:
        victim.kill()

    def _wait_until_steady(self, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + _TIMEOUT_S
        while not condition():
            assert time.monotonic() < deadline, (
                "the librdkafka producer received no acknowledgement"
            )
            time.sleep(0.01)
        time.sleep(_STEADY_S)


class KillLeader(Failover):
    role = "leader"


class KillFollower(Failover):
    role = "follower"


class KillController(Failover):
    role = "controller"


class SilentLeader(KillLeader):
    """Pauses the leader, which imitates a host or container that has vanished.

    No connection is closed or refused, so both implementations wait for the broker session to
    expire.
    """

    request_timeout_s = 0.5
    figures = (Figure("gap_ms", "longest write outage, probed every 0.5 s", "ms"),)

    def __init__(self) -> None:
        self.name = "silent-leader"

    def _fail(self, victim: Node) -> None:
        victim.pause()
