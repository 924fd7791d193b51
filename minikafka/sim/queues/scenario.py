"""The `queues` workload, which runs a share group and a streams group on a cluster with faults.

A producer writes jobs. Some always fail, and some are in transactions that abort. Two or three
workers consume them in a share group, one with raw requests, and the others possibly with the SDK's
`ShareConsumer` or `ShareService`. Two to four simulated stream threads in up to three processes
form a streams group with standby tasks. All cluster faults occur, but those that lose the page
cache only in seeds that flush every record.

Within 20 s of the last fault, all records must be finished, and exactly the live threads must run
all tasks and standbys. Some runs then move the group beyond a log's end, from where it must return
and finish the log again.
"""

import asyncio
from functools import partial
from typing import Final

from minikafka.protocol.topic_names import SHARE_GROUP_STATE_TOPIC
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S, SimCluster, watch_log_messages
from minikafka.sim.cluster.paused_assignments import pause_assignments
from minikafka.sim.cluster.schedule import draw_schedule
from minikafka.sim.loop import SimLoop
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
    READY,
    SERVICE,
    USABLE,
    WorkloadParameters,
    random_cluster,
    random_workload,
)
from minikafka.sim.queues.queue_checker import QueueChecker
from minikafka.sim.queues.sdk_workers import run_consumer, run_service
from minikafka.sim.queues.stream_thread import run_thread
from minikafka.sim.queues.task_checker import TaskChecker
from minikafka.sim.queues.worker import run_worker
from minikafka.sim.runner import Options, Part, Patches, Plan, simulate

_AFTER_FAULTS_S: Final = 0.5
_BEYOND_END_SHARE: Final = 0.2
_WORKERS: Final[dict[str, ClientMain]] = {
    RAW: run_worker,
    CONSUMER: run_consumer,
    SERVICE: run_service,
}


class Queues(Part):
    """The members of a share group and of a streams group, with their operator and checkers."""

    def __init__(self, cluster: SimCluster, workload: WorkloadParameters) -> None:
        cluster.findings.log_event(str(workload))
        queue, tasks = QueueChecker(cluster, workload), TaskChecker(cluster, workload)
        self._dead_letters = dead_letters = DeadLetterChecker(cluster, workload, queue)
        self._cluster = cluster
        self._context = QueueContext(cluster, workload, queue, tasks)
        self._operator = QueueOperator(self._context)
        self._mains = {f"w{slot}": _WORKERS[kind] for slot, kind in enumerate(workload.workers)}
        for slot, process in enumerate(workload.threads):
            self._mains[f"t{slot}"] = partial(run_thread, process)
        self.machines = list(self._mains)
        cluster.partitions.on_commit += [queue.on_commit, tasks.on_commit, dead_letters.on_commit]
        cluster.fault_injector.aim = dead_letters.aim
        cluster.fault_injector.workload_faults = self._operator.faults

    def patches(self) -> Patches:
        yield from probe_leaders(self._context.queue, self._cluster.findings)
        yield from inject_dead_letter_outages(self._context)
        yield from pause_assignments(self._cluster)
        yield watch_log_messages(self._dead_letters.check_message)

    async def set_up(self) -> None:
        await self._cluster.until(RECOVERY_TIMEOUT_S, self._cluster.describe_down_nodes)
        await self._operator.set_up()

    def start(self) -> None:
        loop, context, mains = self._cluster.loop, self._context, self._mains
        self._feeding = loop.machine("feeder").start(Feeder(context).run)
        self._clients = [loop.create_task(keep_running(context, *each)) for each in mains.items()]

    async def finish(self) -> None:
        cluster, context = self._cluster, self._context
        await asyncio.sleep(_AFTER_FAULTS_S)
        context.faults_are_over = True
        await cluster.within(RECOVERY_TIMEOUT_S, [self._feeding], "jobs cannot be written")
        await cluster.recover()
        if context.workload.dead_letter_topic not in (None, *USABLE):
            self._dead_letters.is_usable = True  # The latest dead letters wait for this correction.
            await self._operator.prepare_dead_letter_topic(READY)
        await cluster.until(RECOVERY_TIMEOUT_S, context.queue.describe_unfinished)
        await cluster.until(RECOVERY_TIMEOUT_S, context.tasks.describe_unconverged)
        if (random := cluster.loop.stream("beyond the end").random)() < _BEYOND_END_SHARE:
            await self._operator.move_beyond_end(random)
            await cluster.until(RECOVERY_TIMEOUT_S, context.queue.describe_unfinished)
        context.is_over = True
        await cluster.within(RECOVERY_TIMEOUT_S, self._clients, "some clients have not exited")
        states = cluster.metadata.image.topics.get(SHARE_GROUP_STATE_TOPIC)
        if states is not None and cluster.partitions.log((states.topic_id, 0)).deleted_end:
            cluster.findings.reach("state log pruned")

    def count_records(self) -> tuple[int, int]:
        return self._context.queue.answered_count, 0


def _plan(loop: SimLoop, options: Options) -> Plan:
    workload, faults = random_workload(loop.stream("workload").random), options.faults_or(FAULTS)
    parameters = random_cluster(loop.stream("cluster").random, options.topology, faults, workload)
    schedule = draw_schedule(loop.stream("schedule").random, parameters, options.keep)
    return Plan(parameters, schedule, lambda cluster: [Queues(cluster, workload)], BRANCHES)


run_queues: Final = partial(simulate, "queues", _plan)
