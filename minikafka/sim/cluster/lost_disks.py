"""The `disks` workload, in which voters lose their disks or empty voters join a static quorum.

A cluster creates topics. Then some voters start with an empty directory or an old backup. If these
voters are a majority, they start alone and write a second, unrelated metadata log (a second
history). Its epochs and offsets may be below, equal to or above those of the original log.

The other checkers assume a single history, so this workload has its own checks:

- No node discards one of the original topics.
- Either all nodes with the old history or all nodes with the new history stop and report why. Only
  a new history without topics may be given up instead.
- The documented recovery procedure works.
- No node stops if a majority of the voters has kept its disks.
"""

import asyncio
from collections.abc import Collection, Sequence
from typing import Any, Final

from minikafka.runtime.entropy import random_uuid
from minikafka.server.log.formats.checkpoints import META_PROPERTIES, MetaProperties
from minikafka.server.raft_runtime.committed import COMMITTED_FILE, CONFLICT_FILE
from minikafka.sim.cluster import findings
from minikafka.sim.cluster.clients import API_TIMEOUT_MS
from minikafka.sim.cluster.cluster import LIMIT_S, RECOVERY_TIMEOUT_S, ClusterOutcome, SimCluster
from minikafka.sim.cluster.metadata_checker import DIRECTORY
from minikafka.sim.cluster.parameters import ClusterParameters, Random
from minikafka.sim.cluster.topologies import CONTROLLER_PORT, TOPOLOGIES
from minikafka.sim.cluster.watcher import quorum_of
from minikafka.sim.loop import simulation
from minikafka.sim.node import LOG_DIR
from minikafka.sim.runner import Options
from minikafka_client import Admin, NewTopic

GROWN, REPLACED = "empty voters added", "a majority of disks replaced"
ONE_REPLACED, ONE_STALE = "one disk replaced", "an old copy put back"
DISK_FAULTS: Final = (GROWN, REPLACED, ONE_REPLACED, ONE_STALE)
_EVIDENCE: Final = {
    "another batch at a committed offset": "without the batch",
    "a majority in a past epoch": "a majority follows",
    "a snapshot of another history": "snapshot",
}
BRANCHES: Final = (*DISK_FAULTS, *_EVIDENCE)
KEPT: Final = "committed metadata is never given up"
_TOPOLOGIES: Final = ("3", "3", "3+3", "1+3", "5")
_CONFLICT_WAIT_S: Final = 6.0
_SHORT_LOG: Final = {
    "metadata.log.max.record.bytes.between.snapshots": "300",
    "metadata.max.retention.bytes": "1",
}


class LostDisksScenario:
    """A simulation scenario in which some voters of the controller quorum lose their disks, are
    restored from an old backup, or join the quorum with empty disks.
    """

    def __init__(self, cluster: SimCluster, disk_fault: str, random: Random) -> None:
        self._cluster, self._nodes, self._findings = cluster, cluster.nodes, cluster.findings
        self._disk_fault = disk_fault
        self._random = random
        self._new_ids = cluster.loop.stream("new disks")
        self._plans = {plan.node_id: plan for plan in TOPOLOGIES[cluster.parameters.topology]}
        self._voters = [node_id for node_id, plan in self._plans.items() if plan.is_controller]
        self._majority = len(self._voters) // 2 + 1
        first = {GROWN: 1, REPLACED: len(self._voters) - self._majority}.get(disk_fault, -1)
        self._affected = self._voters[first:]
        self._survivors = [node_id for node_id in self._nodes if node_id not in self._affected]
        self._formatted = {node_id: self._nodes[node_id].copy_files() for node_id in self._affected}
        self._topics: set[str] = set()

    async def run(self) -> None:
        self._findings.reach(self._disk_fault)
        founders = self._survivors if self._disk_fault == GROWN else list(self._nodes)
        self._configure_voters([voter for voter in self._voters if voter in founders])
        await self._start(founders)
        stale = self._nodes[self._affected[0]].copy_files()
        self._topics = await self._make_history(founders, "old")
        await self._until_known(founders)
        if self._disk_fault in (ONE_REPLACED, ONE_STALE):
            await self._stop(self._affected)
            self._replace_disks()
            if self._disk_fault == ONE_STALE:
                self._nodes[self._affected[0]].replace_files(stale)
            await self._start(self._affected)
        else:
            await self._create_conflicting_history()
            await self._recover_as_documented()
        await self._until_known(self._nodes)

    # -- the disk loss ----------------------------------------------------------------------------

    async def _create_conflicting_history(self) -> None:
        keeps_observers = self._disk_fault == REPLACED and self._random() < 0.5
        await self._stop(self._voters if keeps_observers else self._nodes)
        for node in (self._nodes[node_id] for node_id in self._survivors):
            # Apache Kafka does not write the committed offset file, so some nodes start without it.
            if node.down.is_set() and self._random() < 0.3:
                files = node.copy_files()
                files.pop(f"{DIRECTORY}/{COMMITTED_FILE}", None)
                node.replace_files(files)
        folders = {node_id: self._partitions(node_id) for node_id in self._survivors}
        self._configure_voters(self._voters)
        self._replace_disks()
        await self._start(self._affected)
        await self._make_history(self._affected, "new")
        for _ in range(2):
            self._start_soon(self._survivors)
            await asyncio.sleep(_CONFLICT_WAIT_S)
            for node_id in self._survivors:
                known, kept = self._known_topics(node_id), self._partitions(node_id)
                message = (
                    f"node {node_id} changed its topics to {known} or its partition directories "
                    f"to {kept}"
                )
                is_unchanged = known in (None, self._topics) and kept == folders[node_id]
                self._findings.require(is_unchanged, KEPT, message)
            self._require_conflict()
            await self._stop(self._survivors)

    def _conflicts(self) -> dict[int, str]:
        """Return the error message of each node that has stopped because of a metadata conflict."""
        return {
            node_id: str(node.failure)
            for node_id, node in self._nodes.items()
            if "Stop all nodes" in str(node.failure)
            and node.disk.mount().exists(f"{DIRECTORY}/{CONFLICT_FILE}")
        }

    def _require_conflict(self) -> None:
        """Require that all nodes on one side of a metadata conflict have stopped and reported the
        conflict.

        One side consists of the old nodes, which have the original metadata log, and the other of
        the nodes that started with empty disks. Usually the old nodes stop. If an old node wins the
        election, the new nodes stop instead. If none of them is a broker, their log has no topics
        to lose, and they may also replace it with the original metadata
        (docs/design/quorum.md#history-check).
        """
        stopped = self._conflicts()
        new_side = set(self._affected)
        if not any(self._plans[node_id].is_broker for node_id in new_side):
            new_side = {each for each in new_side if self._known_topics(each) != self._topics}
        has_side_stopped = stopped.keys() >= set(self._survivors) or stopped.keys() >= new_side
        self._findings.require(
            has_side_stopped,
            KEPT,
            f"only nodes {sorted(stopped)} stopped and reported the metadata conflict",
        )
        for node_id, text in stopped.items():
            self._nodes[node_id].refusals.clear()
            is_named = node_id in self._affected or min(self._topics) in text
            self._findings.require(
                is_named, KEPT, f"the error message of node {node_id} does not list its topics"
            )
            for branch, words in _EVIDENCE.items():
                if words in text:
                    self._findings.reach(branch)

    async def _recover_as_documented(self) -> None:
        """Recover the cluster with the procedure in docs/operating/recovery.md."""
        missing = self._majority - (len(self._voters) - len(self._affected))
        first = [*self._survivors, *self._affected[:missing]]
        # If every voter has lost its disk, only the brokers still have the metadata.
        has_no_controller = self._affected == self._voters
        holders = first if has_no_controller else self._survivors
        source = self._survivors[0] if has_no_controller else None
        for _ in self._survivors:
            await self._stop(self._nodes)
            self._replace_disks()
            if source is not None:
                self._copy_metadata_log(source, holders)
            self._start_soon(first)
            await self._cluster.until(
                RECOVERY_TIMEOUT_S, lambda: "" if self._conflicts() else self._starting(first)
            )
            if not (conflicts := self._conflicts()):
                break
            source = min(conflicts)
            for node_id in conflicts:
                self._nodes[node_id].refusals.clear()
        await self._start(self._nodes)

    def _copy_metadata_log(self, source: int, targets: Collection[int]) -> None:
        files = self._nodes[source].copy_files()
        log = {path: data for path, data in files.items() if DIRECTORY in path}
        for node in (self._nodes[node_id] for node_id in targets):
            kept = {path: data for path, data in node.copy_files().items() if DIRECTORY not in path}
            node.replace_files(kept | log)

    def _replace_disks(self) -> None:
        """Replace the log directory of each voter that loses its disk in this scenario with a
        freshly formatted one.

        In a dynamic quorum, the voters keep the directory ids under which the other voters know
        them. In a static quorum, they get new directory ids.
        """
        meta_path = f"{LOG_DIR}/{META_PROPERTIES}"
        for node_id, files in self._formatted.items():
            if not self._cluster.parameters.dynamic_voters:
                cluster_id = MetaProperties.decode(files[meta_path]).cluster_id
                directory_id = random_uuid(self._new_ids)
                files[meta_path] = MetaProperties(node_id, cluster_id, directory_id).encode()
            self._nodes[node_id].replace_files(files)

    def _configure_voters(self, voters: Sequence[int]) -> None:
        if self._disk_fault == GROWN:
            listed = ",".join(f"{v}@{self._plans[v].machine}:{CONTROLLER_PORT}" for v in voters)
            for node_id in (*self._survivors, *voters):
                self._nodes[node_id].configure({"controller.quorum.voters": listed})

    # -- starting and stopping nodes --------------------------------------------------------------

    async def _make_history(self, members: Sequence[int], prefix: str) -> set[str]:
        """Write some records to the metadata log of the nodes in `members`, and return a set of
        topic names.

        The nodes are restarted up to two times, so that the log has several epochs. If `members`
        includes a broker, topics with the returned names (at most eight) are then created.
        """
        for _ in range(int(3 * self._random() ** 2)):
            await self._stop(members)
            await self._start(members)
        brokers = [self._nodes[each].address for each in members if self._plans[each].is_broker]
        names = [f"{prefix}{number}" for number in range(1 + int(8 * self._random()))]

        async def create() -> None:
            async with Admin(",".join(brokers), api_timeout_ms=API_TIMEOUT_MS) as admin:
                for name in names:
                    await admin.create_topic(NewTopic(name, 1, len(brokers)))

        if brokers:
            task = self._cluster.loop.machine(f"{prefix} creator").start(create)
            await self._cluster.within(
                RECOVERY_TIMEOUT_S, [task], "the topics have not been created"
            )
        await asyncio.sleep(0.5 + 3 * self._random())
        return set(names)

    def _start_soon(self, node_ids: Collection[int]) -> None:
        for node_id in node_ids:
            if self._nodes[node_id].down.is_set():
                self._nodes[node_id].start()

    async def _start(self, node_ids: Collection[int]) -> None:
        self._start_soon(node_ids)
        await self._cluster.until(RECOVERY_TIMEOUT_S, lambda: self._starting(node_ids))

    def _starting(self, node_ids: Collection[int]) -> str:
        waiting = [each for each in node_ids if self._known_topics(each) is None]
        return f"nodes {waiting} have not started" if waiting else ""

    async def _stop(self, node_ids: Collection[int]) -> None:
        """Stop each node by a randomly chosen method: graceful shutdown, kill or power loss."""
        nodes = [self._nodes[node_id] for node_id in node_ids]
        for node in nodes:
            if node.is_serving and self._random() < 0.3:
                node.stop()
            else:
                node.crash(power=self._random() < 0.3)
        for node in nodes:
            await node.down.wait()

    async def _until_known(self, node_ids: Collection[int]) -> None:
        def describe_differences() -> str:
            known = {node_id: self._known_topics(node_id) for node_id in node_ids}
            return (
                ""
                if all(each == self._topics for each in known.values())
                else f"the nodes do not all have the original topics: {known}"
            )

        await self._cluster.until(RECOVERY_TIMEOUT_S, describe_differences)

    def _known_topics(self, node_id: int) -> set[str] | None:
        """Return the names of the topics that a node knows.

        Return None if the node is not serving requests or has not caught up with a quorum leader.
        """
        node = self._nodes[node_id]
        quorum = quorum_of(node.broker) if node.broker is not None and node.is_serving else None
        return set(quorum.image.topics) if quorum is not None and quorum.has_caught_up() else None

    def _partitions(self, node_id: int) -> list[str]:
        return [
            name for name in self._nodes[node_id].disk.mount().listdir(LOG_DIR) if "old" in name
        ]


def run_lost_disks(seed: int, **given: Any) -> ClusterOutcome:
    """Run one simulation in which voters of the controller quorum start with empty or outdated
    disks, and return its outcome.

    The keyword arguments are the fields of `Options`. The run injects a single fault, chosen
    from `faults`. If `faults` is empty or the quorum has only one voter, a majority of the disks is
    replaced. There is no fault schedule, so `keep` is ignored.
    """
    options = Options(**given)
    faults = options.faults_or(DISK_FAULTS)
    with simulation(f"disks {seed}", order=options.order, limit_s=LIMIT_S) as loop:
        loop.trace = [] if options.with_trace else None
        random = loop.stream("climate").random
        disk_fault = faults[int(random() ** 2 * len(faults))] if faults else REPLACED
        topology = options.topology or _TOPOLOGIES[int(random() * len(_TOPOLOGIES))]
        if sum(plan.is_controller for plan in TOPOLOGIES[topology]) == 1:
            disk_fault = REPLACED
        parameters = ClusterParameters(
            topology,
            {
                "broker.session.timeout.ms": "2000",
                "broker.heartbeat.interval.ms": "500",
                **(_SHORT_LOG if random() < 0.4 else {}),
            },
            dynamic_voters=disk_fault != GROWN and random() < 0.3,
        )
        cluster = SimCluster(loop, parameters, (*findings.BRANCHES, *BRANCHES), is_watched=False)
        cluster.fault_injector.injected[disk_fault] = 1
        scenario = LostDisksScenario(cluster, disk_fault, random)
        cluster.play(scenario.run(), until_violated=options.until_violated)
        return cluster.outcome(seed, [], 0, 0)
