"""Runs one seed of a workload: it starts a cluster, injects faults, and leads the workload's parts
through the phases of the run.
"""

import asyncio
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager, ExitStack
from functools import partial
from typing import Any, NamedTuple

from minikafka.sim.cluster import findings
from minikafka.sim.cluster.cluster import LIMIT_S, ClusterOutcome, SimCluster
from minikafka.sim.cluster.parameters import ClusterParameters, Durability
from minikafka.sim.cluster.schedule import Fault
from minikafka.sim.loop import SimLoop, simulation
from minikafka.sim.scheduler import Order

Patches = Iterable[AbstractContextManager[object]]


class Options(NamedTuple):
    """The choices that the caller makes instead of the seed.

    Attributes:
        topology: A key of `TOPOLOGIES`, or None for a random layout.
        faults: The kinds of faults that may be injected, or None for the workload's usual kinds.
        keep: The numbers of the scheduled faults to inject, or None for all.
        forced, omitted: The parts and faults that a combined run must have, and must not have.
        until_violated: Whether to stop at the first violated guarantee.
        durability: Whether the nodes of `records` flush or emulate Kafka, or None for either.
        light: Whether the producers of `records` write less between the faults.
    """

    topology: str | None = None
    order: Order = "hosts"
    faults: Sequence[str] | None = None
    keep: Sequence[int] | None = None
    forced: Sequence[str] = ()
    omitted: Sequence[str] = ()
    with_trace: bool = False
    until_violated: bool = False
    durability: Durability | None = None
    light: bool = False

    def faults_or(self, usual: Sequence[str]) -> Sequence[str]:
        return usual if self.faults is None else self.faults


class Part:
    """Clients, actions and checks that can share a cluster with other parts.

    The runner calls the methods in the order below, each for all parts before the next. A part adds
    its actions to the fault injector. `machines` names the clients whose links may be cut.
    """

    machines: Sequence[str] = ()

    def patches(self) -> Patches:
        """Return the context managers that enclose the run."""
        return ()

    async def set_up(self) -> None:
        """Create what the clients need. The nodes may still be starting."""

    def start(self) -> None:
        """Start the clients."""

    def calm_down(self) -> None:
        """Tell the clients that the faults are over, so that the replicas can catch up."""

    async def finish(self) -> None:
        """Wait until the clients have completed their work after the last fault."""

    async def check(self) -> None:
        """Check the final content of the cluster."""

    def count_records(self) -> tuple[int, int]:
        """Return how many records were acknowledged, and how many of those Kafka may lose."""
        return 0, 0


class Plan(NamedTuple):
    """Everything that a seed decides before its run starts.

    Attributes:
        branches: The rare events that the parts count, in addition to those of any cluster.
        has_rough_start: Whether the nodes start far apart and the schedule counts from their
            start. Otherwise it counts from the start of the clients.
        drawn: The names of the parts that the seed could have left out.
    """

    parameters: ClusterParameters
    schedule: list[Fault]
    make_parts: Callable[[SimCluster], Sequence[Part]]
    branches: Sequence[str] = ()
    has_rough_start: bool = False
    drawn: tuple[str, ...] = ()


def simulate(
    name: str, draw_plan: Callable[[SimLoop, Options], Plan], seed: int, **given: Any
) -> ClusterOutcome:
    """Run one seed of the workload `name`. The keyword arguments are the fields of `Options`."""
    options = Options(**given)
    with simulation(f"{name} {seed}", order=options.order, limit_s=LIMIT_S) as loop:
        loop.trace = [] if options.with_trace else None
        loop.network.backs_off = True
        plan = draw_plan(loop, options)
        cluster = SimCluster(loop, plan.parameters, (*findings.BRANCHES, *plan.branches))
        parts = plan.make_parts(cluster)
        with ExitStack() as stack:
            for part in parts:
                for patch in part.patches():
                    stack.enter_context(patch)
            cluster.play(_run_phases(cluster, plan, parts), until_violated=options.until_violated)
        acknowledged, lost = zip(*(part.count_records() for part in parts), strict=True)
        outcome = cluster.outcome(seed, plan.schedule, sum(acknowledged), sum(lost))
        return outcome._replace(parts=plan.drawn)


async def _run_phases(cluster: SimCluster, plan: Plan, parts: Sequence[Part]) -> None:
    cluster.connect([machine for part in parts for machine in part.machines])
    await cluster.start(stagger_s=0.3 if plan.has_rough_start else 0.01)
    for part in parts:
        await part.set_up()
    loop, inject = cluster.loop, partial(cluster.fault_injector.run, plan.schedule)
    # After a rough start, some faults are already overdue, so they come before the clients.
    injecting = loop.create_task(inject()) if plan.has_rough_start else None
    for part in parts:
        part.start()
    if injecting is not None:
        await injecting
    else:
        await asyncio.gather(inject(start_s=loop.now), asyncio.sleep(plan.parameters.faults_for_s))
    for part in parts:
        part.calm_down()
    for part in parts:
        await part.finish()
    for part in parts:
        await part.check()
