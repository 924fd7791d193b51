"""The `records` workload, which runs producers, consumers and admin clients on a cluster with
faults.

`metadata_checker`, `partition_checker`, `metadata_changes` and `client_history` check the
guarantees during the run. After the last fault, the cluster must recover within a time limit. The
content of the logs is then compared with all responses that the clients received.
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

from minikafka.sim.cluster import single_broker
from minikafka.sim.cluster.administrators import Administrator, Creator
from minikafka.sim.cluster.client_history import ClientHistory
from minikafka.sim.cluster.clients import (
    AcksOneWriter,
    Application,
    Member,
    Poller,
    Reader,
    Writer,
)
from minikafka.sim.cluster.cluster import LIMIT_S, RECOVERY_TIMEOUT_S, ClusterOutcome, SimCluster
from minikafka.sim.cluster.final_state import offsets_of, read_all
from minikafka.sim.cluster.parameters import FAULTS, ClusterParameters, random_parameters
from minikafka.sim.cluster.schedule import Fault, draw_schedule
from minikafka.sim.loop import simulation
from minikafka.sim.scheduler import Order

_GROUP: Final = "readers"
_STAGGER_S: Final = 0.3


class ClusterScenario:
    """Runs the SDK's producers, consumers and admin clients on a simulated cluster."""

    def __init__(self, cluster: SimCluster, *, is_single_broker: bool = False) -> None:
        self._cluster = cluster
        self.history = ClientHistory(
            cluster.metadata.image, cluster.partitions, cluster.findings, cluster.loop.note
        )
        self._single_broker = (
            single_broker.SingleBroker(cluster, self.history) if is_single_broker else None
        )

    async def run(self, schedule: list[Fault]) -> None:
        """Start the cluster and the clients, inject the faults, and run the final checks."""
        cluster, loop = self._cluster, self._cluster.loop
        applications = self._applications()
        cluster.connect([app.name for app in applications])
        await cluster.start(_STAGGER_S)
        early = loop.stream("early").random() < 0.2
        creating = self._start(self._make(Creator, "creator"))
        if not early:
            await cluster.within(RECOVERY_TIMEOUT_S, [creating], "the topics have not been created")
        injecting = loop.create_task(cluster.fault_injector.run(schedule))
        tasks = [self._start(app) for app in applications]
        await injecting
        loop.note("calm")
        for app in applications:
            app.stop()
        await cluster.within(
            RECOVERY_TIMEOUT_S, [creating, *tasks], "some clients have not finished"
        )
        await cluster.recover()
        if self._single_broker is not None:
            self._single_broker.crash_before_final_check()
            await cluster.until(RECOVERY_TIMEOUT_S, cluster.describe_down_nodes)
        # Reading a broken cluster takes long and adds little. A single broker is quick to read.
        if not cluster.findings.violations or self._single_broker is not None:
            last = loop.machine("last").start(self._compare)
            await cluster.within(RECOVERY_TIMEOUT_S, [last], "the logs cannot be read")

    async def _compare(self) -> None:
        for plan in self._cluster.parameters.topics:
            found = await read_all(self._cluster.bootstrap, plan.name)
            self.history.check_final_state(plan.name, found)
        if self.history.offsets:
            self.history.check_final_offsets(
                _GROUP, await offsets_of(self._cluster.bootstrap, _GROUP)
            )

    def _applications(self) -> list[Application]:
        parameters = self._cluster.parameters
        found: list[Application] = [self._make(Reader, "reader"), self._make(Poller, "poller")]
        found += [self._make(Writer, f"w{n}") for n in range(parameters.writers)]
        found += [self._make(AcksOneWriter, f"x{n}") for n in range(parameters.acks_one_writers)]
        found += [
            self._make(lambda *args: Member(*args, group=_GROUP), f"m{n}")
            for n in range(2 * parameters.groups)
        ]
        found += [
            self._make(lambda *args: Administrator(*args, metadata=self._cluster.metadata), f"a{n}")
            for n in range(parameters.administrators)
        ]
        return found

    def _make(self, kind: Callable[..., Application], name: str) -> Application:
        random = self._cluster.loop.stream(f"client {name}").random
        return kind(
            name,
            self._cluster.bootstrap,
            self._cluster.parameters,
            self.history,
            self._cluster.findings,
            random,
        )

    def _start(self, app: Application) -> asyncio.Task[None]:
        return self._cluster.loop.machine(app.name).start(app.run)


def run_cluster(
    seed: int,
    *,
    topology: str | None = None,
    order: Order = "hosts",
    faults: Sequence[str] | None = None,
    durability: single_broker.Durability = "page-cache",
    keep: Sequence[int] | None = None,
    with_trace: bool = False,
    until_violated: bool = False,
    light: bool = False,
) -> ClusterOutcome:
    """Run one simulation of producers, consumers and admin clients on a cluster with faults, and
    return its outcome.

    Args:
        topology: A key of `TOPOLOGIES`, or None for a random layout. "1" also enables the checks
            and faults in `single_broker`.
        faults: The kinds of faults that may be injected, by default the topology's usual kinds.
        durability: Whether topics flush every record. It applies only to the topology "1".
        keep: The numbers of the scheduled faults to inject, or None for all.
        until_violated: Whether to stop at the first violated guarantee.
        light: Whether producers write less between the faults.
    """
    is_single_broker = topology == single_broker.TOPOLOGY
    if faults is None:
        faults = single_broker.FAULTS if is_single_broker else FAULTS
    with simulation(f"cluster {seed}", order=order, limit_s=LIMIT_S) as loop:
        loop.trace = [] if with_trace else None
        parameters = random_parameters(loop.stream("climate").random, topology, faults)
        if is_single_broker:
            parameters = single_broker.adapt_parameters(parameters, durability)
        schedule = draw_schedule(loop.stream("schedule").random, parameters, keep)
        if light:
            parameters = _with_light_traffic(parameters, schedule)
        cluster = SimCluster(loop, parameters)
        scenario = ClusterScenario(cluster, is_single_broker=is_single_broker)
        cluster.play(scenario.run(schedule), until_violated=until_violated)
        history = scenario.history
        lost = sum(history.may_be_lost(*entry) for entry in history.acknowledged.items())
        return cluster.outcome(seed, schedule, len(history.acknowledged), lost)


def _with_light_traffic(parameters: ClusterParameters, schedule: list[Fault]) -> ClusterParameters:
    """Return modified cluster parameters that cause less traffic between the faults.

    Producers write fewer records, and followers send fewer fetches that return nothing.
    """
    settings, wait = dict(parameters.settings), "replica.fetch.wait.max.ms"
    wait_ms, lag_ms = int(settings[wait]), int(settings["replica.lag.time.max.ms"])
    settings[wait] = str(max(wait_ms, min(5 * wait_ms, 500, lag_ms // 3)))
    return parameters._replace(settings=settings, busy_at_s=tuple(fault.at_s for fault in schedule))
