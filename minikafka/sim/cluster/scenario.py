"""The `records` workload, which runs producers, consumers and admin clients on a cluster with
faults.

`metadata_checker`, `partition_checker`, `metadata_changes` and `client_history` check the
guarantees during the run. After the last fault, the cluster must recover within a time limit. The
content of the logs is then compared with all responses that the clients received.

The clients are idempotent producers with acks=all, producers with acks=1, consumers, group members
that commit offsets, a client that polls the log end offsets, and admin clients.
"""

import asyncio
from collections.abc import Callable
from functools import partial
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
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S, SimCluster
from minikafka.sim.cluster.final_state import offsets_of, read_all
from minikafka.sim.cluster.parameters import (
    FAULTS,
    FLUSHING_SHARE,
    ClusterParameters,
    Durability,
    random_parameters,
    with_durability,
)
from minikafka.sim.cluster.schedule import Fault, draw_schedule
from minikafka.sim.loop import SimLoop
from minikafka.sim.runner import Options, Part, Plan, simulate

_GROUP: Final = "readers"


class Records(Part):
    """Runs the SDK's producers, consumers and admin clients on a simulated cluster."""

    def __init__(self, cluster: SimCluster, *, is_single_broker: bool = False) -> None:
        self._cluster = cluster
        self.history = ClientHistory(
            cluster.metadata.image, cluster.partitions, cluster.findings, cluster.loop.note
        )
        self._single_broker = (
            single_broker.SingleBroker(cluster, self.history) if is_single_broker else None
        )
        self._clients = self._applications()
        self._tasks: list[asyncio.Task[None]] = []
        self.machines = [client.name for client in self._clients]

    async def set_up(self) -> None:
        cluster = self._cluster
        self._tasks.append(self._start(self._make(Creator, "creator")))
        if cluster.loop.stream("early").random() >= 0.2:
            await cluster.within(
                RECOVERY_TIMEOUT_S, self._tasks, "the topics have not been created"
            )

    def start(self) -> None:
        self._tasks += [self._start(client) for client in self._clients]

    async def finish(self) -> None:
        cluster = self._cluster
        for client in self._clients:
            client.stop()
        await cluster.within(RECOVERY_TIMEOUT_S, self._tasks, "some clients have not finished")
        await cluster.recover()

    async def check(self) -> None:
        cluster = self._cluster
        if self._single_broker is not None:
            self._single_broker.crash_before_final_check()
            await cluster.until(RECOVERY_TIMEOUT_S, cluster.describe_down_nodes)
        # Reading a broken cluster takes long and adds little. A single broker is quick to read.
        if not cluster.findings.violations or self._single_broker is not None:
            last = cluster.loop.machine("last").start(self._compare)
            await cluster.within(RECOVERY_TIMEOUT_S, [last], "the logs cannot be read")

    def count_records(self) -> tuple[int, int]:
        records = self.history.acknowledged
        return len(records), sum(self.history.may_be_lost(*entry) for entry in records.items())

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


def _plan(loop: SimLoop, options: Options) -> Plan:
    is_single = options.topology == single_broker.TOPOLOGY
    faults = options.faults_or(single_broker.FAULTS if is_single else FAULTS)
    parameters = random_parameters(loop.stream("climate").random, options.topology, faults)
    if is_single:
        parameters = single_broker.adapt_parameters(parameters)
    drawn: Durability = (
        "fsync" if loop.stream("durability").random() < FLUSHING_SHARE else "page-cache"
    )
    parameters = with_durability(parameters, options.durability or drawn)
    schedule = draw_schedule(loop.stream("schedule").random, parameters, options.keep)
    return Plan(
        _with_light_traffic(parameters, schedule) if options.light else parameters,
        schedule,
        lambda cluster: [Records(cluster, is_single_broker=is_single)],
        has_rough_start=True,
    )


run_cluster: Final = partial(simulate, "cluster", _plan)


def _with_light_traffic(parameters: ClusterParameters, schedule: list[Fault]) -> ClusterParameters:
    """Return modified cluster parameters that cause less traffic between the faults.

    Producers write fewer records, and followers send fewer fetches that return nothing.
    """
    settings, wait = dict(parameters.settings), "replica.fetch.wait.max.ms"
    wait_ms, lag_ms = int(settings[wait]), int(settings["replica.lag.time.max.ms"])
    settings[wait] = str(max(wait_ms, min(5 * wait_ms, 500, lag_ms // 3)))
    return parameters._replace(settings=settings, busy_at_s=tuple(fault.at_s for fault in schedule))
