"""The state that the clients in the simulation of share and streams groups have in common, and the
faults that are injected into those clients.
"""

import asyncio
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from functools import partial
from itertools import count
from typing import Any, Final

from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.parameters import Random, between
from minikafka.sim.queues.parameters import LOCK_S, WorkloadParameters
from minikafka.sim.queues.queue_checker import QueueChecker
from minikafka.sim.queues.task_checker import TaskChecker

POISON: Final = b"poison"
"""The prefix of the record value that marks a job whose processing always fails."""


@dataclass
class QueueContext:
    """The state that all clients have in common in one simulation of share and streams groups.

    Once `faults_are_over` is set, clients stop misbehaving and no more records are produced. Once
    `is_over` is set, all clients exit. While `alterations` is above zero, the share consumers stay
    out of their group so that its offsets can be altered. While `dead_letter_outages` is above
    zero, the dead-letter topic has too few replicas to accept writes.
    """

    cluster: SimCluster
    workload: WorkloadParameters
    queue: QueueChecker
    tasks: TaskChecker
    faults_are_over: bool = False
    is_over: bool = False
    alterations: int = 0
    dead_letter_outages: int = 0

    def chance(self, random: Random, share: float) -> bool:
        """Return True with probability `share` while the simulation is injecting faults, and False
        afterwards.
        """
        return random() < share and not self.faults_are_over


ClientMain = Callable[[QueueContext, str, Random], Coroutine[Any, Any, None]]
"""A coroutine function that runs a client until it exits. Each run receives a unique client name.
"""


async def keep_running(context: QueueContext, machine_name: str, client_main: ClientMain) -> None:
    """Run a client on a machine, and restart the client whenever it stops, until the simulation run
    ends.

    At random times, the client is killed, loses power, hangs, or has its connections reset.
    """
    cluster = context.cluster
    machine = cluster.loop.machine(machine_name)
    random = cluster.loop.stream(f"mishaps {machine_name}").random
    for number in count():
        name = f"{machine_name}.{number}"
        own = cluster.loop.stream(f"client {name}").random
        task = machine.start(partial(client_main, context, name, own))
        while machine.process is not None and not machine.process.dead:
            await asyncio.wait(
                [task], timeout=0.01 + 2 * context.workload.client_fault_interval_s * random()
            )
            if task.done():
                break
            if not context.faults_are_over:
                await _inject_client_fault(cluster, machine_name, random)
        machine.crash(power=False)  # This cleans up after a client that exited normally.
        await asyncio.sleep(between(random, 0.02, 0.4))
        if context.is_over:
            return


async def _inject_client_fault(cluster: SimCluster, name: str, random: Random) -> None:
    machine, draw = cluster.loop.machine(name), random()
    if draw < 0.4:
        cluster.findings.log_event(f"{name} dies")
        machine.crash(power=draw < 0.15)
    elif draw < 0.7:
        cluster.findings.log_event(f"{name} hangs")
        machine.pause()
        await asyncio.sleep(2 * LOCK_S * random() + 0.01)
        machine.resume()
    else:
        cluster.findings.log_event(f"{name} loses its connections")
        for node in cluster.nodes.values():
            cluster.loop.network.reset(name, node.machine.name)
