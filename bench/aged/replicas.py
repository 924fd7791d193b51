"""Events on two replicas of an old log: copying it, truncating it, and moving its coordinator."""

import time
from functools import partial

from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node

from bench.aged import histories
from bench.aged.histories import LARGE_GROUP, SMALL_GROUP, TOPIC
from bench.aged.observer import HEALTH, Observer
from bench.aged.old_logs import OldLog, read_checkpoint
from bench.aged.scenario import AgedScenario, produce_next, start_figures, stop, wait_for_leader
from bench.scenario import Figure
from bench.storage.traffic import connect
from minikafka.experiments.lab.meters import now_s, resident_mb
from minikafka.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestTopic
from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC as OFFSETS
from minikafka.server.log.formats.checkpoints import CLEANER_OFFSETS

_CLEANER_BACKOFF_S = 1


class Follower(AgedScenario):
    """A follower copies small transactions, is killed, and starts on the files that it wrote."""

    name = "follower"
    node_count = 3
    figures = (
        Figure("copy_s", "time to start and copy the log", "s"),
        Figure("rss_mb", "follower's RSS after copying", "MB"),
        Figure("rss_growth", "that RSS, divided by the RSS after a tenth", "×", at_most=1.2),
        *start_figures("crash", "start after kill -9"),
        *start_figures("clean", "start after a clean shutdown"),
        *HEALTH,
    )

    def observe(self, cluster: RunningCluster, observer: Observer) -> None:
        *_, follower = cluster.nodes
        log = self.logs.get(histories.transactions, self.size_bytes)
        _replicate(cluster, observer, log)
        for event, end in (("crash", follower.kill), ("clean", partial(stop, follower))):
            end()
            # The expiry of the old process's session is not part of the start.
            cluster.wait_in_sync(TOPIC, count=1)
            with observer.starting(follower, event):
                assert _stored_bytes(follower) == log.size_bytes
            cluster.wait_in_sync(TOPIC, count=2)


class Truncation(AgedScenario):
    """A former leader drops one unreplicated record from a log that it wrote itself.

    An unclean election is only the simplest way to get such a record. A leader that is cut off
    under load has some too.
    """

    name = "truncation"
    node_count = 3
    figures = (Figure("rejoin_s", "time until the former leader replicates again", "s"), *HEALTH)

    def observe(self, cluster: RunningCluster, observer: Observer) -> None:
        _, other, node = cluster.nodes
        log = self.logs.get(histories.single_records, self.size_bytes)
        _replicate(cluster, observer, log)
        stop(other)
        with observer.probing("truncation", node):
            produce_next(node, log.end_offset, b"dropped")
            node.pause()
            other.spawn()
            wait_for_leader(observer, other, log.end_offset)
            produce_next(other, log.end_offset, b"a record of another size")
            with observer.healthy(node, other), observer.timing("rejoin_s"):
                node.resume()
                observer.until("equal logs", lambda: _stored_bytes(node) == _stored_bytes(other))


class Groups(AgedScenario):
    """A coordinator loads a group with one commit and a group with a full segment of commits.

    It is killed after the log cleaners have done what they would do in a running cluster, and the
    other replica takes over.
    """

    name = "groups"
    node_count = 3
    settings = (
        *AgedScenario.settings,
        ("offsets.topic.num.partitions", "2"),
        ("log.cleaner.backoff.ms", str(1000 * _CLEANER_BACKOFF_S)),
    )
    figures = (
        Figure("load_small_s", "first load, until the small group is served", "s"),
        Figure("load_large_s", "first load, until the large group is served", "s"),
        Figure("rss_mb", "RSS after the first load", "MB"),
        Figure("stored_mb", "size of the large group's log at the failover", "MB"),
        Figure("failover_small_s", "failover, until the small group is served", "s"),
        Figure("failover_large_s", "failover, until the large group is served", "s"),
        *HEALTH,
    )

    def observe(self, cluster: RunningCluster, observer: Observer) -> None:
        controller, first, second = cluster.nodes
        cluster.create_topic(TOPIC, assignment=[[controller.node_id]] * histories.GROUP_PARTITIONS)
        configs = {"cleanup.policy": "compact", "segment.bytes": str(100 << 20)}
        _create_and_stop(cluster, OFFSETS, 2, configs)
        large = self.logs.get(histories.large_group_commits, self.internal_bytes)
        for node in (first, second):
            large.install(node.log_dir, OFFSETS, 0)
            self.logs.get(histories.small_group_commits, 1).install(node.log_dir, OFFSETS, 1)
        with observer.starting(first, "load"):
            _time_groups(observer, first, large, "load")
        observer.figures["rss_mb"] = resident_mb([first.pid])
        with observer.healthy(first), observer.starting(second, "compaction"):
            cluster.wait_in_sync(OFFSETS, count=2)
            time.sleep(3 * _CLEANER_BACKOFF_S)
            observer.until("compaction", partial(_is_compacted, second))
        observer.figures["stored_mb"] = _stored_bytes(second, OFFSETS) / 1e6
        with observer.probing("failover", second), observer.healthy(second):
            first.kill()
            _time_groups(observer, second, large, "failover")


def _create_and_stop(
    cluster: RunningCluster, topic: str, partition_count: int, configs: dict[str, str]
) -> None:
    """Create a topic on the second and third node, and stop both, the leader last."""
    _, leader, follower = cluster.nodes
    assignment = [[leader.node_id, follower.node_id]] * partition_count
    cluster.create_topic(topic, configs=configs, assignment=assignment)
    cluster.until(
        "the follower's logs",
        lambda: len(list(follower.log_dir.glob(f"{topic}-*/*.log"))) == partition_count,
    )
    stop(follower, leader)


def _replicate(cluster: RunningCluster, observer: Observer, log: OldLog) -> None:
    """Give the second node a log, and observe how the third node copies it."""
    _, leader, follower = cluster.nodes
    _create_and_stop(cluster, TOPIC, 1, {"unclean.leader.election.enable": "true"})
    log.install(leader.log_dir, TOPIC)
    leader.spawn()
    wait_for_leader(observer, leader, log.end_offset)

    def resident_mb_at(size_bytes: int) -> float:
        observer.until("the follower to copy", lambda: _stored_bytes(follower) >= size_bytes)
        return resident_mb([follower.pid])

    with (
        observer.probing("copy", leader),
        observer.healthy(leader),
        observer.starting(follower, "copy"),
    ):
        early_mb, late_mb = resident_mb_at(log.size_bytes // 10), resident_mb_at(log.size_bytes)
        cluster.wait_in_sync(TOPIC, count=2)
    observer.figures |= {"rss_mb": late_mb, "rss_growth": late_mb / early_mb}


def _stored_bytes(node: Node, topic: str = TOPIC) -> int:
    return sum(path.stat().st_size for path in node.log_dir.glob(f"{topic}-0/*.log"))


def _is_compacted(node: Node) -> bool:
    """Return whether the cleaner has reached the active segment of the large group's log."""
    active_offset = int(max(node.log_dir.glob(f"{OFFSETS}-0/*.log")).stem)
    return read_checkpoint(node.log_dir / CLEANER_OFFSETS).get((OFFSETS, 0), 0) >= active_offset


def _time_groups(observer: Observer, node: Node, large: OldLog, event: str) -> None:
    """Measure the time from the node's election until it returns each group's offsets."""
    wait_for_leader(observer, node, large.end_offset, OFFSETS)
    began_s = now_s()
    for size, group in (("small", SMALL_GROUP), ("large", LARGE_GROUP)):
        observer.until(f"the {size} group", partial(_is_served, node, group))
        observer.figures[f"{event}_{size}_s"] = now_s() - began_s


def _is_served(node: Node, group: str) -> bool:
    topics = [OffsetFetchRequestTopic(name=TOPIC, partition_indexes=[0])]
    with connect(node) as peer:
        response = peer.call(OffsetFetchRequest(group_id=group, topics=topics), 7)
    if response.error_code:
        return False
    assert response.topics[0].partitions[0].committed_offset == histories.COMMITTED_OFFSET, response
    return True
