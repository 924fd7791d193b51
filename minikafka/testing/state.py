"""Takes and restores snapshots of a running cluster. A reset restores the initial snapshot.

No node restarts. Topics that differ from the snapshot are deleted and recreated, with higher leader
epochs, in one batch of the metadata log. Every replica then fills its new log from the snapshot's
files. Client requests are held back during the restore.

A client that an earlier test left open can create a deleted topic again. The kit does not refuse
that, because it cannot tell that client from a new one with the same default id, or a metadata
refresh from its next record. Pretending that the topic exists until it is written to would need
support in every API.
"""

from collections.abc import Collection, Mapping
from itertools import count
from typing import Any, NamedTuple

from minikafka.protocol.topic_names import INTERNAL_TOPICS
from minikafka.protocol.types import TopicPartition
from minikafka.runtime.unpatched import real_os
from minikafka.testing.ipc.shared_files import count_of
from minikafka.testing.ipc.specs import LogState, QueuePartition, QueueProgress, Rewind
from minikafka.testing.processes.nodes import ClusterView, Nodes
from minikafka.testing.time_machine import TimeMachine

_EMPTY_LOG = LogState(0, 0, 0, -1)
_LEFT_OVER_MAX = 100

TopicLayout = tuple[bytes, tuple[tuple[int, ...], ...]]
"""A topic's id, and the replica assignment of each of its partitions."""


class Snapshot(NamedTuple):
    """A saved cluster state, which `Cluster.snapshot` returns and `Cluster.restore` accepts.

    Treat it as opaque. The fields `directory`, `topics`, `logs`, `offsets`, `queues`, `settings`
    and `clock_offset_ms` are internal.
    """

    directory: str
    topics: Mapping[str, TopicLayout]
    logs: Mapping[TopicPartition, LogState]
    offsets: Mapping[str, Any]
    queues: Mapping[QueuePartition, Any]
    settings: Any
    clock_offset_ms: int

    def __repr__(self) -> str:
        groups = {*self.offsets, *(group for group, _, _ in self.queues)}
        return f"Snapshot(topics={sorted(self.topics)}, groups={sorted(groups)})"


class StateKeeper:
    """Takes and restores the snapshots of one cluster.

    All of the cluster's nodes must be healthy.
    """

    def __init__(self, nodes: Nodes, time_machine: TimeMachine) -> None:
        self._nodes = nodes
        self._time_machine = time_machine
        self._numbers = count()
        self._rewinds: list[Rewind] = []
        self._left_over: list[str] = []
        self._first_leader_epoch = 0
        settings = nodes.call(nodes.ids[0], "metadata.settings")
        self.empty = Snapshot(f"{nodes.directory}/empty", {}, {}, {}, {}, settings, 0)

    def snapshot(self) -> Snapshot:
        """Save the cluster's current state. Raises ClusterError while a transaction is open."""
        nodes = self._nodes
        directory = f"{nodes.directory}/snapshot-{next(self._numbers)}"
        try:
            nodes.call_all("network.hold_clients", True)
            view = nodes.wait_until_in_sync()
            nodes.call_all("transactions.require_ended")
            nodes.call_all("queues.require_stored")
            real_os.mkdir(directory)
            logs = self._gather("logs.save", directory)
            return Snapshot(
                directory,
                _layouts(view),
                {partition: LogState(*state) for partition, state in logs.items()},
                self._gather("groups.offsets"),
                self._gather("queues.progress"),
                nodes.call(nodes.ids[0], "metadata.settings"),
                self._time_machine.offset_ms,
            )
        finally:
            nodes.call_all("network.hold_clients", False)

    def restore(
        self, snapshot: Snapshot, keep: Collection[str], *, spare_producers: bool
    ) -> list[str]:
        """Restore the test cluster to `snapshot`, and return the ids of the connected clients that
        are not in `keep`.

        Those clients are disconnected. If `spare_producers` is true and the cluster has a single
        broker, idle producers stay connected (see `node.left_over`).
        """
        nodes, keep = self._nodes, tuple(keep)
        # With several brokers, a producer that stays connected could remember the wrong leader, and
        # with acks=0 it would lose a record.
        spare_producers &= len(nodes.ids) == 1
        try:
            nodes.call_all("network.hold_clients", True)
            view = nodes.wait_until_in_sync(INTERNAL_TOPICS)
            positions = [p for each in nodes.call_all("positions.current").values() for p in each]
            closed = self._close_clients(keep, spare_producers)
            self._time_machine.set_offset(snapshot.clock_offset_ms)
            # A surviving producer cannot recover if its transactional id is removed.
            lives_on = closed or keep or any(nodes.call_all("network.has_spared").values())
            nodes.call_all("transactions.abort_all", not lives_on)
            logs = {key: LogState(*state) for key, state in self._gather("logs.states").items()}
            followed = {topic for client, (topic, _), _ in positions if client in keep}
            nodes.call_all("queues.unload")
            kept_queues = self._gather("groups.queues_of", keep) if keep else {}
            followed.update(*kept_queues.values())
            replaced = self._restore_topics(snapshot, view, logs, followed)
            self._restore_groups(snapshot, keep, kept_queues, _layouts(view))
            nodes.call_all("agent.forget_quota_usage")
            self._rewinds = [
                each for each in self._rewinds if each.client in keep and not count_of(each.counter)
            ]
            for client, partition, offset in positions:
                end = logs.get(partition, _EMPTY_LOG).end_offset
                new_end = snapshot.logs.get(partition, _EMPTY_LOG).end_offset
                if partition[0] in replaced and end > new_end:
                    counter = f"{nodes.directory}/rewind-{next(self._numbers)}"
                    self._rewinds.append(Rewind(counter, client, partition, offset, end, new_end))
            nodes.call_all("positions.rewind", self._rewinds, replaced)
            nodes.events.clear()  # Clear the log before clients can send requests again.
            if closed:
                but = " (idle producers stay connected)" if spare_producers else ""
                nodes.events.add("state", f"the reset disconnected {', '.join(closed)}{but}")
        finally:
            nodes.call_all("network.hold_clients", False)
        return closed

    def _close_clients(self, keep: Collection[str], spare_producers: bool) -> list[str]:
        by_node = self._nodes.call_all("network.close_clients", keep, spare_producers)
        closed = sorted(set().union(*by_node.values()))
        earlier = [client for client in self._left_over if client not in closed]
        self._left_over = [*earlier, *closed][-_LEFT_OVER_MAX:]
        self._nodes.set_on_all("left_over.set_ids", self._left_over)
        return closed

    def _restore_topics(
        self,
        snapshot: Snapshot,
        view: ClusterView,
        logs: Mapping[TopicPartition, LogState],
        followed: Collection[str],
    ) -> list[str]:
        """Restore the topics that a snapshot of the test cluster contains, and return the names of
        the topics that had to be deleted or replaced.

        A topic that is not in the snapshot is normally deleted. It is emptied instead if it is in
        `followed`, the topics that clients which stay connected are reading.
        """
        nodes, present = self._nodes, _layouts(view)
        emptied = [name for name in followed if name in present and name not in snapshot.topics]
        wanted = {**snapshot.topics, **{name: present[name] for name in emptied}}
        changed = {key[0] for key in logs if logs[key] != snapshot.logs.get(key, _EMPTY_LOG)}
        # Recreating a topic is faster than waiting for it to catch up, especially if it is
        # throttled.
        changed.update(view.out_of_sync())
        removed = [name for name in present if name in changed or present[name] != wanted.get(name)]
        created = {name: wanted[name] for name in wanted if name in removed or name not in present}
        highest = max(nodes.call_all("metadata.highest_leader_epoch").values())
        self._first_leader_epoch = max(self._first_leader_epoch, highest + 1)
        nodes.set_on_all("agent.set_first_leader_epoch", self._first_leader_epoch)
        if created:
            filled = {key: state for key, state in snapshot.logs.items() if key[0] in created}
            nodes.call_all("logs.fill_when_created", snapshot.directory, filled)
        nodes.wait_for_metadata(
            nodes.call_controller("metadata.restore", removed, created, snapshot.settings, emptied)
        )
        if created:
            nodes.call_all("logs.require_replaced")
        return removed

    def _restore_groups(
        self,
        snapshot: Snapshot,
        keep: Collection[str],
        kept_queues: Mapping[str, Collection[str]],
        before: Mapping[str, TopicLayout],
    ) -> None:
        """Restore the committed offsets of all groups and the progress of share groups.

        A client in `keep` may belong to a share group that is not in the snapshot. Such a group
        continues reading at the end of the restored logs.
        """
        layouts = {**before, **snapshot.topics}
        progress: dict[QueuePartition, Any] = {
            (group, topic, index): QueueProgress(
                snapshot.logs.get((topic, index), _EMPTY_LOG).end_offset
            )
            for group, topics in kept_queues.items()
            for topic in layouts.keys() & topics
            for index in range(len(layouts[topic][1]))
        }
        progress |= snapshot.queues
        queues: dict[str, list[TopicPartition]] = {group: [] for group in kept_queues}
        for group, topic, index in progress:
            queues.setdefault(group, []).append((topic, index))
        self._nodes.call_all("groups.restore", snapshot.offsets, queues, keep)
        self._nodes.call_all("queues.restore", progress)

    def _gather(self, command: str, *arguments: object) -> dict[Any, Any]:
        parts = self._nodes.call_all(command, *arguments).values()
        return {key: value for part in parts for key, value in part.items()}


def _layouts(view: ClusterView) -> dict[str, TopicLayout]:
    return {
        name: (view.topic_ids[name], tuple(each.replicas for each in partitions))
        for name, partitions in view.topics.items()
        if name not in INTERNAL_TOPICS
    }
