"""The `files` workload, which deletes, compacts and moves logs while they are being read, on disks
that behave as under Windows.

Windows refuses to rename or delete an open file, and Apache Kafka then takes the log directory
offline. This workload checks that minikafka's disk layer handles every such refusal, that no record
is lost, and that every deleted file eventually disappears.
"""

import asyncio
import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from minikafka.protocol.topic_names import METADATA_TOPIC
from minikafka.sim.cluster import findings
from minikafka.sim.cluster.cluster import LIMIT_S, RECOVERY_TIMEOUT_S, ClusterOutcome, SimCluster
from minikafka.sim.cluster.final_state import read_all
from minikafka.sim.cluster.parameters import random_parameters
from minikafka.sim.cluster.schedule import Fault, draw_schedule
from minikafka.sim.files.clients import COMPACTED, Operator, SlowReader, Writer
from minikafka.sim.loop import simulation
from minikafka.sim.node import LOG_DIR, SECOND_LOG_DIR
from minikafka.sim.scheduler import Order

FAULTS: Final = (
    "kill",
    "kill at an operation",
    "clean stop",
    "pause",
    "isolate",
    "slow disk",
    "stalled disk",
)
BRANCHES: Final = (
    "disk refused to rename or delete an open file",
    "slow read completed",
    "topic deleted",
)
NO_REFUSAL: Final = "Windows' file rules never hinder a broker"

_SETTINGS: Final = {
    "log.dirs": f"{LOG_DIR},{SECOND_LOG_DIR}",
    "log.initial.task.delay.ms": "100",
    "log.retention.check.interval.ms": "300",
    "log.cleaner.backoff.ms": "300",
    "auto.create.topics.enable": "false",
    "min.insync.replicas": "1",
}
_STAGGER_S: Final = 0.3
_MIN_DURATION_S: Final = 8.0


async def _run(cluster: SimCluster, writer: Writer, schedule: list[Fault]) -> None:
    loop, creator = cluster.loop, Operator(cluster, "creator")
    readers = [SlowReader(cluster, f"reader-{number}") for number in range(3)]
    clients = [writer, Operator(cluster, "operator"), *readers]
    cluster.connect([client.name for client in clients])
    await cluster.start(_STAGGER_S)
    creating = loop.machine(creator.name).start(creator.create_topics)
    await cluster.within(RECOVERY_TIMEOUT_S, [creating], "the topics have not been created")
    tasks = [loop.machine(client.name).start(client.run) for client in clients]
    await asyncio.gather(cluster.fault_injector.run(schedule), asyncio.sleep(_MIN_DURATION_S))
    for client in clients:
        client.is_stopped = True
    await cluster.within(RECOVERY_TIMEOUT_S, tasks, "some clients have not finished")
    await cluster.until(RECOVERY_TIMEOUT_S, cluster.describe_down_nodes)
    await cluster.until(RECOVERY_TIMEOUT_S, lambda: _describe_leftovers(cluster))
    if any(node.disk.refusals for node in cluster.nodes.values()):
        cluster.findings.reach("disk refused to rename or delete an open file")
    if not cluster.findings.violations:
        last = loop.machine("last").start(lambda: _compare(cluster, writer))
        await cluster.within(RECOVERY_TIMEOUT_S, [last], "the logs cannot be read")


async def _compare(cluster: SimCluster, writer: Writer) -> None:
    """Check that the compacted topic has not lost the last acknowledged value of any key."""
    found: dict[int, int] = {}
    for value in (await read_all(cluster.bootstrap, COMPACTED)).values():
        key, number = map(int, value.split()[:2])
        found[key] = max(number, found.get(key, 0))
    for key, number in writer.latest.items():
        message = f"key {key} has value {found.get(key)}, but {number} was acknowledged"
        cluster.findings.require(found.get(key, 0) >= number, "no record is lost", message)


def _describe_leftovers(cluster: SimCluster) -> str:
    """Return a message that lists up to three files that are marked for deletion but are still on a
    broker's disk, or an empty string if there are none.

    Stray directories are not checked. A broker keeps such a directory unchanged for the operator,
    for example if the replica was reassigned while the broker was down.
    """
    paths = [
        path
        for node in cluster.nodes.values()
        for directory in node.log_dirs
        for path in node.copy_files(directory)
        if METADATA_TOPIC not in path and "-stray/" not in path
        if path.endswith(".deleted") or "-delete/" in path
    ]
    return f"these deleted files remain: {paths[:3]}" if paths else ""


class _RefusalReporter(logging.Handler):
    def __init__(self, cluster: SimCluster) -> None:
        super().__init__()
        self._findings = cluster.findings

    def emit(self, record: logging.LogRecord) -> None:
        causes = [*(record.args or ()), *(record.exc_info or ())]
        if any(isinstance(cause, PermissionError) for cause in causes):
            self._findings.violate(NO_REFUSAL, record.getMessage())


@contextmanager
def _report_refusals(cluster: SimCluster) -> Iterator[None]:
    """Report a violation for each `PermissionError` that a broker logs inside the `with` block."""
    logger, handler = logging.getLogger("minikafka"), _RefusalReporter(cluster)
    logger.addHandler(handler)
    try:
        yield
    finally:
        logger.removeHandler(handler)


def run_files(
    seed: int,
    *,
    topology: str | None = None,
    order: Order = "hosts",
    faults: Sequence[str] = FAULTS,
    keep: Sequence[int] | None = None,
    with_trace: bool = False,
    until_violated: bool = False,
) -> ClusterOutcome:
    """Run one simulation of a cluster whose disks follow Windows' rules, and return its outcome.

    The arguments have the same meaning as in `run_cluster`.
    """
    with simulation(f"files {seed}", order=order, limit_s=LIMIT_S) as loop:
        loop.trace = [] if with_trace else None
        drawn = random_parameters(loop.stream("climate").random, topology, faults)
        parameters = drawn._replace(
            settings=drawn.settings | _SETTINGS,
            faults_for_s=drawn.faults_for_s / 2,
            longest_fault_s=3.0,
        )
        schedule = draw_schedule(loop.stream("schedule").random, parameters, keep)
        cluster = SimCluster(loop, parameters, (*findings.BRANCHES, *BRANCHES))
        for node in cluster.nodes.values():
            node.disk.follow_windows_rules()
        writer = Writer(cluster, "writer")
        with _report_refusals(cluster):
            cluster.play(_run(cluster, writer, schedule), until_violated=until_violated)
        return cluster.outcome(seed, schedule, writer.acknowledged, 0)
