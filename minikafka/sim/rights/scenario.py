"""The `rights` workload of the simulation, which checks authorization while ACLs change and faults
are injected.

The workload adds an authorizer to `records`. An operator keeps adding and removing literal,
prefixed and wildcard ACLs, both allowing and denying.
"""

from functools import partial
from typing import Final

from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S, SimCluster
from minikafka.sim.cluster.final_state import read_all
from minikafka.sim.cluster.parameters import FAULTS, random_parameters
from minikafka.sim.cluster.schedule import draw_schedule
from minikafka.sim.loop import SimLoop
from minikafka.sim.rights.checker import AuthorizationChecker
from minikafka.sim.rights.clients import TOPICS, Operator, Tenant
from minikafka.sim.runner import Options, Part, Plan, simulate

BRANCHES: Final = (
    "WRITE allowed",
    "WRITE denied",
    "READ allowed",
    "READ denied",
    "ALTER_CONFIGS allowed",
)
USERS: Final = ("alice", "bob")
SETTINGS: Final = {"authorizer.class.name": STANDARD_AUTHORIZER, "super.users": "User:ANONYMOUS"}


class Rights(Part):
    """An operator who changes ACLs, and users whose requests are checked against those ACLs."""

    def __init__(self, cluster: SimCluster) -> None:
        self._cluster = cluster
        self._checker = AuthorizationChecker(cluster)
        tenants = [Tenant(cluster, user, self._checker) for user in USERS]
        self._clients = [Operator(cluster, "operator"), *tenants]
        self.machines = [client.name for client in self._clients]

    async def set_up(self) -> None:
        cluster = self._cluster
        creating = cluster.loop.machine("creator").start(Operator(cluster, "creator").create_topics)
        await cluster.within(RECOVERY_TIMEOUT_S, [creating], "the topics have not been created")

    def start(self) -> None:
        loop = self._cluster.loop
        self._tasks = [loop.machine(client.name).start(client.run) for client in self._clients]

    async def finish(self) -> None:
        cluster = self._cluster
        await cluster.recover()
        for client in self._clients:
            client.stop()
        await cluster.within(RECOVERY_TIMEOUT_S, self._tasks, "some clients have not finished")

    async def check(self) -> None:
        if not self._cluster.findings.violations:
            last = self._cluster.loop.machine("inspector").start(self._compare)
            await self._cluster.within(RECOVERY_TIMEOUT_S, [last], "the logs cannot be read")

    def count_records(self) -> tuple[int, int]:
        return len(self._checker.sent) - len(self._checker.refused), 0

    async def _compare(self) -> None:
        for topic in TOPICS:
            self._checker.check_log((await read_all(self._cluster.bootstrap, topic)).values())


def _plan(loop: SimLoop, options: Options) -> Plan:
    faults = options.faults_or(FAULTS)
    drawn = random_parameters(loop.stream("climate").random, options.topology, faults)
    parameters = drawn._replace(settings=drawn.settings | SETTINGS, users=USERS, refusals=0)
    schedule = draw_schedule(loop.stream("schedule").random, parameters, options.keep)
    return Plan(
        parameters, schedule, lambda cluster: [Rights(cluster)], BRANCHES, has_rough_start=True
    )


run_rights: Final = partial(simulate, "rights", _plan)
