"""The `queues` workload, which runs a share group and a streams group on a cluster with faults."""

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Final

from minikafka.server.metadata.topic_names import SHARE_GROUP_STATE_TOPIC
from minikafka.sim.cluster import findings
from minikafka.sim.cluster.cluster import LIMIT_S, SETTLES_S, ClusterOutcome, SimCluster
from minikafka.sim.cluster.schedule import Fault, draw_schedule
from minikafka.sim.loop import simulation
from minikafka.sim.queues.feeder import Feeder
from minikafka.sim.queues.leader_probes import probe_leaders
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
from minikafka.sim.queues.stage import Life, Stage, keep_running
from minikafka.sim.queues.stream_thread import run_thread
from minikafka.sim.queues.task_checker import TaskChecker
from minikafka.sim.queues.worker import run_worker
from minikafka.sim.scheduler import Order

_STAGGER_S: Final = 0.01
_AFTER_FAULTS_S: Final = 0.5
_WORKERS: Final[dict[str, Life]] = {RAW: run_worker, CONSUMER: run_consumer, SERVICE: run_service}


async def _run(stage: Stage, schedule: list[Fault]) -> None:
    """Run the workload and its final checks. Fault times are relative to the clients' start."""
    cluster, loop, workload = stage.cluster, stage.cluster.loop, stage.workload
    lives = {f"w{slot}": _WORKERS[kind] for slot, kind in enumerate(workload.workers)}
    lives |= {f"t{slot}": partial(run_thread, each) for slot, each in enumerate(workload.threads)}
    operator = QueueOperator(stage)
    cluster.fault_injector.workload_faults = operator.faults
    cluster.connect(list(lives))
    await cluster.start(_STAGGER_S)
    await cluster.until(SETTLES_S, cluster.who_is_down)
    await operator.set_up()
    feeding = loop.machine("feeder").start(Feeder(stage).run)
    clients = [loop.create_task(keep_running(stage, *each)) for each in lives.items()]
    await asyncio.gather(
        cluster.fault_injector.run(schedule, start_s=loop.now),
        asyncio.sleep(cluster.parameters.faults_for_s),
    )
    await asyncio.sleep(_AFTER_FAULTS_S)
    stage.is_calm = True
    await cluster.within(SETTLES_S, [feeding], "jobs cannot be written")
    await cluster.recover()
    await cluster.until(SETTLES_S, stage.queue.what_is_unfinished)
    await cluster.until(SETTLES_S, stage.tasks.what_is_unsettled)
    stage.is_over = True
    await cluster.within(SETTLES_S, clients, "some clients have not exited")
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
    """Run one seed of the `queues` workload, with the same arguments as `run_cluster`."""
    with simulation(f"queues {seed}", order=order, limit_s=LIMIT_S) as loop:
        loop.trace = [] if with_trace else None
        workload = random_workload(loop.stream("workload").random)
        parameters = random_cluster(loop.stream("cluster").random, topology, faults, workload)
        schedule = draw_schedule(loop.stream("schedule").random, parameters, keep)
        cluster = SimCluster(loop, parameters, (*findings.BRANCHES, *BRANCHES))
        cluster.findings.tell(str(workload))
        queue, tasks = QueueChecker(cluster, workload), TaskChecker(cluster, workload)
        cluster.partitions.on_commit += [queue.on_commit, tasks.on_commit]
        with probe_leaders(queue, cluster.findings):
            stage = Stage(cluster, workload, queue, tasks)
            cluster.play(_run(stage, schedule), until_violated=until_violated)
        return cluster.outcome(seed, schedule, queue.answered_count, 0)
