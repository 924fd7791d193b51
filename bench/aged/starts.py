"""The start of a single node with an old data log or an old metadata log."""

from harness.brokers.cluster import RunningCluster

from bench.aged import histories
from bench.aged.histories import TOPIC
from bench.aged.observer import HEALTH, Observer
from bench.aged.old_logs import METADATA_LOG, append_no_ops
from bench.aged.scenario import AgedScenario, produce_next, start_figures, stop, wait_for_leader

_NO_OPS_PER_WEEK = 2 * 7 * 86_400


class Restart(AgedScenario):
    """A node starts after a clean shutdown, accepts one record, is killed, and starts again."""

    name = "restart"
    figures = (
        *start_figures("clean", "start after a clean shutdown"),
        *start_figures("crash", "start after one more record and kill -9"),
        *HEALTH,
    )

    def observe(self, cluster: RunningCluster, observer: Observer) -> None:
        (node,) = cluster.nodes
        cluster.create_topic(TOPIC, 1, 1)
        stop(node)
        log = self.logs.get(histories.single_records, self.size_bytes)
        log.install(node.log_dir, TOPIC)
        for event, end_offset in (("clean", log.end_offset), ("crash", log.end_offset + 1)):
            with observer.starting(node, event):
                wait_for_leader(observer, node, end_offset)
                produce_next(node, end_offset)
            node.kill()


class IdleWeek(AgedScenario):
    """A node starts with the no-op records that a cluster writes in an idle week.

    A snapshot covers them. Below 100 MB, the week is shortened in proportion.
    """

    name = "idle-week"
    figures = (
        *start_figures("new", "clean start of a new node"),
        *start_figures("old", "clean start after an idle week"),
        *HEALTH,
    )
    settings = (("metadata.log.max.snapshot.interval.ms", "1000"),)

    def observe(self, cluster: RunningCluster, observer: Observer) -> None:
        (node,) = cluster.nodes
        directory = node.log_dir / METADATA_LOG
        observer.until(
            "a metadata snapshot",
            lambda: any(int(path.name[:20]) for path in directory.glob("*.checkpoint")),
        )
        stop(node)
        node.configure(dict(cluster.node_settings.items() - set(self.settings)))

        def start_and_stop(event: str) -> None:
            with observer.starting(node, event):
                pass
            stop(node)

        start_and_stop("new")
        append_no_ops(node.log_dir, _NO_OPS_PER_WEEK * self.internal_bytes // 100_000_000)
        start_and_stop("without_indexes")
        start_and_stop("old")
