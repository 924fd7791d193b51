"""The `queues` workload, which runs a share group and a streams group on a cluster with faults."""

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Final

from minikafka.protocol.topic_names import SHARE_GROUP_STATE_TOPIC
from minikafka.sim.cluster import findings
from minikafka.sim.cluster.cluster import LIMIT_S, RECOVERY_TIMEOUT_S, ClusterOutcome, SimCluster
from minikafka.sim.cluster.schedule import Fault, draw_schedule
from minikafka.sim.loop import simulation
from minikafka.sim.queues.context import ClientMain, QueueContext, keep_running
from minikafka.sim.queues.dead_letter_checker import DeadLetterChecker
from minikafka.sim.queues.feeder import Feeder
from minikafka.sim.queues.leader_probes import inject_dead_letter_outages, probe_leaders
from minikafka.sim.queues.operator import QueueOperator
from minikafka.sim.queues.parameters import (
    BRANCHES,
    CONSUMER,
    FAULTS,
    RAW,
    SERVICE,
    random_cluster,
    random_workload,
)
from minikafka.sim.queues.queue_checker import QueueChecker
from minikafka.sim.queues.sdk_workers import run_consumer, run_service
from minikafka.sim.queues.stream_thread import run_thread
from minikafka.sim.queues.task_checker import TaskChecker
from minikafka.sim.queues.worker import run_worker
from minikafka.sim.scheduler import Order

_STAGGER_S: Final = 0.01
_AFTER_FAULTS_S: Final = 0.5
_WORKERS: Final[dict[str, ClientMain]] = {
    RAW: run_worker,
    CONSUMER: run_consumer,
    SERVICE: run_service,
}


async def _run(context: QueueContext, schedule: list[Fault]) -> None:
    """Start the cluster and the members of the share and streams groups, inject the faults, and
    check that both groups recover.

    The times in `schedule` count from the moment when the clients start.
    """
    cluster, loop, workload = context.cluster, context.cluster.loop, context.workload
    client_mains = {f"w{slot}": _WORKERS[kind] for slot, kind in enumerate(workload.workers)}
    client_mains |= {
        f"t{slot}": partial(run_thread, each) for slot, each in enumerate(workload.threads)
    }
    operator = QueueOperator(context)
    cluster.fault_injector.workload_faults = operator.faults
    cluster.connect(list(client_mains))
    await cluster.start(_STAGGER_S)
    await cluster.until(RECOVERY_TIMEOUT_S, cluster.describe_down_nodes)
    await operator.set_up()
    feeding = loop.machine("feeder").start(Feeder(context).run)
    clients = [loop.create_task(keep_running(context, *each)) for each in client_mains.items()]
    await asyncio.gather(
        cluster.fault_injector.run(schedule, start_s=loop.now),
        asyncio.sleep(cluster.parameters.faults_for_s),
    )
    await asyncio.sleep(_AFTER_FAULTS_S)
    context.faults_are_over = True
    await cluster.within(RECOVERY_TIMEOUT_S, [feeding], "jobs cannot be written")
    await cluster.recover()
    await cluster.until(RECOVERY_TIMEOUT_S, context.queue.describe_unfinished)
    await cluster.until(RECOVERY_TIMEOUT_S, context.tasks.describe_unconverged)
    context.is_over = True
    await cluster.within(RECOVERY_TIMEOUT_S, clients, "some clients have not exited")
    states = cluster.metadata.image.topics.get(SHARE_GROUP_STATE_TOPIC)
    if states is not None and cluster.partitions.log((states.topic_id, 0)).deleted_end:
        cluster.findings.reach("state log pruned")


def run_queues(
    seed: int,
    *,
    topology: str | None = None,
    order: Order = "hosts",
    faults: Sequence[str] = FAULTS,
    keep: Sequence[int] | None = None,
    with_trace: bool = False,
    until_violated: bool = False,
) -> ClusterOutcome:
    """Run one simulation of a share group and a streams group on a cluster with faults, and return
    its outcome.

    The arguments have the same meaning as in `run_cluster`.
    """
    with simulation(f"queues {seed}", order=order, limit_s=LIMIT_S) as loop:
        loop.trace = [] if with_trace else None
        workload = random_workload(loop.stream("workload").random)
        parameters = random_cluster(loop.stream("cluster").random, topology, faults, workload)
        schedule = draw_schedule(loop.stream("schedule").random, parameters, keep)
        cluster = SimCluster(loop, parameters, (*findings.BRANCHES, *BRANCHES))
        cluster.findings.log_event(str(workload))
        queue, tasks = QueueChecker(cluster, workload), TaskChecker(cluster, workload)
        dead_letters = DeadLetterChecker(cluster, workload, queue)
        cluster.partitions.on_commit += [queue.on_commit, tasks.on_commit, dead_letters.on_commit]
        cluster.fault_injector.aim = dead_letters.aim
        context = QueueContext(cluster, workload, queue, tasks)
        with (
            probe_leaders(queue, cluster.findings),
            inject_dead_letter_outages(context),
            dead_letters.reading_logs(),
        ):
            cluster.play(_run(context, schedule), until_violated=until_violated)
        return cluster.outcome(seed, schedule, queue.answered_count, 0)
