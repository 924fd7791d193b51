"""A simulated cluster without a workload: its nodes, their checkers and the fault injector.

In every run, a broker must be able to restart after any crash, no exception other than `OSError`
may be ignored or only logged, and the scenario must finish. Within 20 s of the last fault, all
partitions must have leaders, full ISRs and replicas that have caught up, and all clients must
succeed.
"""

import asyncio
import logging
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial
from typing import Any, Final, NamedTuple

from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC
from minikafka.records.batch import BatchHeader
from minikafka.sim.cluster.branch_probes import (
    count_branches,
    frequent_snapshots,
    loading_in_chunks,
)
from minikafka.sim.cluster.coordinator_checker import watch_member_errors, watch_refused_writes
from minikafka.sim.cluster.downgrade_checker import watch_downgrades
from minikafka.sim.cluster.fault_injector import FaultInjector
from minikafka.sim.cluster.findings import BRANCHES, Findings
from minikafka.sim.cluster.metadata_changes import NEEDLESS_WAIT, MetadataChangeChecker
from minikafka.sim.cluster.metadata_checker import MetadataChecker
from minikafka.sim.cluster.parameters import ClusterParameters
from minikafka.sim.cluster.partition_checker import PartitionChecker
from minikafka.sim.cluster.producer_checker import watch_producer_state
from minikafka.sim.cluster.schedule import Fault
from minikafka.sim.cluster.topologies import TOPOLOGIES, make_nodes
from minikafka.sim.cluster.unclean_shutdowns import UncleanShutdowns
from minikafka.sim.cluster.watcher import Watcher, partitions_of
from minikafka.sim.errors import InjectedBug, SimulationError, StopSimulation
from minikafka.sim.loop import SimLoop
from minikafka.sim.node import BrokerNode

LIMIT_S: Final = 400.0
RECOVERY_TIMEOUT_S: Final = 20.0
"""The time limit for each stage of a simulated cluster's recovery after the last injected fault.

The limit is shorter than the default timeouts of 30 s, so a needless wait for one of those timeouts
fails the run.
"""
_SHUTDOWN_TIMEOUT_S: Final = 60.0
"""The time limit for a broker's graceful shutdown. A shutdown may have to flush hundreds of tiny
segments, and each flush can take up to 50 ms.
"""
_POLL_INTERVAL_S: Final = 0.1
NO_EXCEPTION: Final = "no unexpected exception is raised"
AVAILABLE: Final = "everything is available again after the faults"


class ClusterOutcome(NamedTuple):
    """The result of one simulation run, including the guarantees that were violated.

    `digest` is a checksum of all events. It is the same whenever the same seed runs on the same
    code and Python version.
    """

    seed: int
    parameters: ClusterParameters
    schedule: list[Fault]
    violations: list[str]
    digest: int
    callbacks: int
    virtual_s: float
    acknowledged: int
    lost: int
    injected: dict[str, int]
    reached: dict[str, int]
    trace: list[str]
    timeline: list[tuple[float, str]]
    parts: tuple[str, ...] = ()
    cpu_s: float = 0.0


class SimCluster:
    """The nodes of one simulation run, with their checkers and the fault injector.

    `branches` lists the names of the situations (such as a log truncation) whose occurrences the
    run may count. If `is_watched` is false, the metadata and partition checkers receive no events.
    """

    def __init__(
        self,
        loop: SimLoop,
        parameters: ClusterParameters,
        branches: Sequence[str] = BRANCHES,
        *,
        is_watched: bool = True,
    ) -> None:
        self.loop = loop
        self.parameters = parameters
        self.findings = Findings(loop.note, lambda: loop.now, (*branches, NEEDLESS_WAIT))
        plans = TOPOLOGIES[parameters.topology]
        made = make_nodes(
            loop,
            plans,
            parameters.settings,
            dynamic_voters=parameters.dynamic_voters,
            racks=parameters.racks,
            users=parameters.users,
        )
        self.nodes: dict[int, BrokerNode] = {
            plan.node_id: node for plan, node in zip(plans, made, strict=True)
        }
        voters = [plan.node_id for plan in plans if plan.is_controller]
        self.metadata = MetadataChecker(self.nodes, voters, self.findings)
        self.unclean_shutdowns = UncleanShutdowns(self.nodes, self.metadata)
        self.partitions = PartitionChecker(
            self.nodes, self.metadata, self.unclean_shutdowns, self.findings
        )
        self.partitions.settings = parameters.settings
        self.unclean_shutdowns.at_risk = self.partitions.put_at_risk
        self.unclean_shutdowns.is_flushed = self.partitions.is_flushed
        self.changes = MetadataChangeChecker(
            self.metadata, self.partitions, self.unclean_shutdowns, self.findings
        )
        self.changes.on_needless_wait = loop.interrupt
        self.bootstrap = ",".join(
            node.address for plan, node in zip(plans, made, strict=True) if plan.is_broker
        )
        if is_watched:
            loop.watch = Watcher(self.nodes, self.metadata, self.partitions, self.findings)
        for number, (node_id, node) in enumerate(self.nodes.items()):
            self._configure_machine(node_id, node, parameters.rates[number % len(parameters.rates)])
        self.fault_injector = FaultInjector(
            loop, self.nodes, self.metadata, parameters, self.findings
        )

    def _configure_machine(self, node_id: int, node: BrokerNode, rate: float) -> None:
        node.disk.flush_s = self.parameters.flush_s
        node.disk.write_s = node.disk.read_s = 1e-5
        node.machine.rate = rate
        node.before_power_loss = lambda: self.unclean_shutdowns.before_power_loss(node_id)
        node.after_crash = lambda power: self.unclean_shutdowns.crashed(node_id, power)

    async def start(self, stagger_s: float) -> None:
        """Start the nodes up to `stagger_s` seconds apart, and restart each node whenever it is
        down.
        """
        random = self.loop.stream("begin").random
        for node in self.nodes.values():
            await asyncio.sleep(0.001 + stagger_s * random())
            node.start()
            self.loop.create_task(self.fault_injector.keep_running(node))

    async def recover(self) -> None:
        """Wait until every partition has a leader, a full ISR and replicas that have caught up.

        If the cluster does not recover in time, report a violation of the availability guarantee.
        """
        await self.until(_SHUTDOWN_TIMEOUT_S, self._describe_stopping)
        await self.until(RECOVERY_TIMEOUT_S, self.describe_unavailable)
        quiet_by_s = self.loop.now + RECOVERY_TIMEOUT_S / 2
        await self.until(RECOVERY_TIMEOUT_S, partial(self._describe_lagging, quiet_by_s, {}))

    def connect(self, clients: list[str]) -> None:
        """Let the fault injector cut the network links of the given client machines, and set the
        jitter of the simulated network.
        """
        self.fault_injector.clients = clients
        self.loop.network.jitter_s = self.parameters.jitter_s

    def play(self, scenario: Coroutine[Any, Any, None], *, until_violated: bool) -> None:
        """Run the coroutine `scenario` on the simulated event loop, and record violated guarantees
        and unexpected exceptions in `findings`.

        With `until_violated`, the run stops at the first violation.
        """
        loop, findings = self.loop, self.findings
        if until_violated:
            findings.on_violation = loop.interrupt
        try:
            with (
                count_branches(findings.reach),
                loading_in_chunks(self.parameters.load_bytes),
                frequent_snapshots() if self.parameters.frequent_snapshots else nullcontext(),
                watch_producer_state(findings, self.has_producer_expired),
                watch_refused_writes(findings),
                watch_member_errors(findings),
                watch_downgrades(findings),
                report_logged_exceptions(partial(findings.violate, NO_EXCEPTION)),
            ):
                loop.run_until_complete(scenario)
        except StopSimulation:
            pass
        except SimulationError as end:
            findings.violate("the scenario runs to completion", f"{type(end).__name__}: {end}")
        for node in self.nodes.values():
            for refusal in node.refusals:
                findings.violate("a broker can restart after any crash", refusal)
        for error in loop.errors:
            message = f"{error['message']}: {error.get('exception')!r}"
            findings.violate(NO_EXCEPTION, message)

    def has_producer_expired(self, last_batch: BatchHeader) -> bool:
        """Return whether brokers may have forgotten a producer that wrote nothing since a batch."""
        expiry_ms = self.parameters.settings.get("producer.id.expiration.ms", "inf")
        return self.loop.outside.machine.wall_ms() - last_batch.max_timestamp >= float(expiry_ms)

    def outcome(
        self, seed: int, schedule: list[Fault], acknowledged: int, lost: int
    ) -> ClusterOutcome:
        return ClusterOutcome(
            seed=seed,
            parameters=self.parameters,
            schedule=schedule,
            violations=self.findings.violations,
            digest=self.loop.digest,
            callbacks=self.loop.steps,
            virtual_s=self.loop.now,
            acknowledged=acknowledged,
            lost=lost,
            injected=self.fault_injector.injected,
            reached=self.findings.reached,
            trace=self.loop.trace or [],
            timeline=self.findings.timeline,
        )

    # -- waiting ----------------------------------------------------------------------------------

    async def until(self, at_most_s: float, obstacle: Callable[[], str]) -> None:
        """Wait until the function `obstacle`, which describes what is not ready yet, returns an
        empty string.

        If that takes longer than `at_most_s` seconds, report the function's last description as a
        violation of the availability guarantee.
        """
        deadline = self.loop.time() + at_most_s
        while reason := obstacle():
            if self.loop.time() > deadline:
                self.findings.violate(AVAILABLE, f"after {at_most_s:g} s, {reason}")
                return
            await asyncio.sleep(_POLL_INTERVAL_S)

    async def within(
        self, at_most_s: float, tasks: Sequence[asyncio.Task[None]], message: str
    ) -> None:
        """Wait up to `at_most_s` seconds for the tasks of simulated clients to finish.

        Report a violation for each task that raised an exception. If a task is still running,
        report a violation with the text `message`.
        """
        done, late = await asyncio.wait(tasks, timeout=at_most_s)
        for task in done:
            if not task.cancelled() and (error := task.exception()) is not None:
                self.findings.violate(NO_EXCEPTION, f"a client has failed: {error!r}")
        if late:
            waiting = self.loop.waiting()
            self.findings.violate(AVAILABLE, f"after {at_most_s:g} s, {message}: {waiting}")

    def describe_down_nodes(self) -> str:
        """Describe the nodes that are starting, stopping or down. Return "" if all are serving."""
        down = [node_id for node_id, node in self.nodes.items() if not node.is_serving]
        return f"nodes {down} are down" if down else ""

    def _describe_stopping(self) -> str:
        stopping = [node_id for node_id, node in self.nodes.items() if node.is_stopping]
        return f"nodes {stopping} are still shutting down" if stopping else ""

    def describe_unavailable(self) -> str:
        """Describe up to three fenced brokers or unhealthy partitions, or return "" if there are
        none.

        A partition is unhealthy if it has no leader, lacks a full ISR, or is being reassigned.
        """
        image = self.metadata.image
        lacking = [
            f"{topic.name}-{index} has not recovered: {partition}"
            for topic, index, partition in image.partitions()
            if partition.leader < 0
            or sorted(partition.isr) != sorted(partition.replicas)
            or partition.is_reassigning
        ]
        lacking += [f"{broker} is fenced" for broker in image.brokers.values() if broker.fenced]
        return "; ".join(lacking[:3])

    def _describe_lagging(self, quiet_by_s: float, targets: dict[str, int]) -> str:
        """Describe up to three replicas whose log end offset or high watermark is behind. Return an
        empty string if no replica is behind.

        A follower learns the high watermark from its next response, so it always trails if idle
        members renew their offsets more often than its fetches time out. From `quiet_by_s` on, a
        follower's high watermark of `__consumer_offsets` only has to reach the committed end of
        that time, which this method notes in `targets`.
        """
        ends: dict[str, dict[int, tuple[int, int]]] = {}
        must_be_equal: dict[str, set[int]] = {}
        behind = []
        for node_id, node in self.nodes.items():
            for partition in partitions_of(node.broker) if node.broker is not None else ():
                safe = self.partitions.log((partition.topic_id, partition.index)).safe_end
                at = (partition.log.log_end_offset, partition.high_watermark)
                name = f"{partition.topic}-{partition.index}"
                ends.setdefault(name, {})[node_id] = at
                is_busy = partition.topic == CONSUMER_OFFSETS_TOPIC and self.loop.now > quiet_by_s
                may_trail = is_busy and not partition.is_leader
                required = targets.setdefault(name, safe) if may_trail else safe
                if at[1] < required:
                    behind.append(
                        f"{name} on node {node_id} has (log end, high watermark) {at}, but "
                        f"records up to offset {required} are committed"
                    )
                must_be_equal.setdefault(name, set()).update((at[0], max(at[1], safe)))
        for name, found in ends.items():
            if len(must_be_equal[name]) > 1:
                behind.append(
                    f"the replicas of {name} differ in (log end, high watermark): {found}"
                )
        return "; ".join(behind[:3])


class _LogWatcher(logging.Handler):
    def __init__(self, watch: Callable[[logging.LogRecord], None]) -> None:
        super().__init__()
        self._watch = watch

    def emit(self, record: logging.LogRecord) -> None:
        self._watch(record)


@contextmanager
def watch_log_messages(watch: Callable[[logging.LogRecord], None]) -> Iterator[None]:
    """Call `watch` with each message that minikafka logs inside the `with` block."""
    logger, handler = logging.getLogger("minikafka"), _LogWatcher(watch)
    logger.addHandler(handler)
    try:
        yield
    finally:
        logger.removeHandler(handler)


def report_logged_exceptions(report: Callable[[str], None]) -> AbstractContextManager[None]:
    """Call `report` for each exception that minikafka logs inside the `with` block.

    A broker catches the exceptions of its requests and tasks. Since clients retry and nodes
    restart, a bug that raises an exception there would otherwise go unnoticed.

    `OSError` and `InjectedBug` are ignored, because faults cause them. Logging at level ERROR must
    be enabled.
    """

    def watch(record: logging.LogRecord) -> None:
        error = record.exc_info[1] if record.exc_info and record.levelno >= logging.ERROR else None
        if isinstance(error, Exception) and not isinstance(error, OSError | InjectedBug):
            report(f"{record.getMessage()}: {error!r}")

    return watch_log_messages(watch)
