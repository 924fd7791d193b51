"""The `rights` workload of the simulation, which checks authorization while ACLs change and faults
are injected.
"""

from collections.abc import Sequence
from typing import Final

from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER
from minikafka.sim.cluster import findings
from minikafka.sim.cluster.cluster import LIMIT_S, RECOVERY_TIMEOUT_S, ClusterOutcome, SimCluster
from minikafka.sim.cluster.final_state import read_all
from minikafka.sim.cluster.parameters import FAULTS, random_parameters
from minikafka.sim.cluster.schedule import Fault, draw_schedule
from minikafka.sim.loop import simulation
from minikafka.sim.rights.checker import AuthorizationChecker
from minikafka.sim.rights.clients import TOPICS, Operator, Tenant
from minikafka.sim.scheduler import Order

BRANCHES: Final = (
    "WRITE allowed",
    "WRITE denied",
    "READ allowed",
    "READ denied",
    "ALTER_CONFIGS allowed",
)
_USERS: Final = ("alice", "bob")
_SETTINGS: Final = {"authorizer.class.name": STANDARD_AUTHORIZER, "super.users": "User:ANONYMOUS"}
_STAGGER_S: Final = 0.3


async def _run(cluster: SimCluster, checker: AuthorizationChecker, schedule: list[Fault]) -> None:
    loop, creator = cluster.loop, Operator(cluster, "creator")
    clients = [Operator(cluster, "operator"), *(Tenant(cluster, user, checker) for user in _USERS)]
    cluster.connect([client.name for client in clients])
    await cluster.start(_STAGGER_S)
    creating = loop.machine(creator.name).start(creator.create_topics)
    await cluster.within(RECOVERY_TIMEOUT_S, [creating], "the topics have not been created")
    tasks = [loop.machine(client.name).start(client.run) for client in clients]
    await cluster.fault_injector.run(schedule)
    await cluster.recover()
    for client in clients:
        client.stop()
    await cluster.within(RECOVERY_TIMEOUT_S, tasks, "some clients have not finished")

    async def compare() -> None:
        for topic in TOPICS:
            checker.check_log((await read_all(cluster.bootstrap, topic)).values())

    if not cluster.findings.violations:
        last = loop.machine("last").start(compare)
        await cluster.within(RECOVERY_TIMEOUT_S, [last], "the logs cannot be read")


def run_rights(
    seed: int,
    *,
    topology: str | None = None,
    order: Order = "hosts",
    faults: Sequence[str] = FAULTS,
    keep: Sequence[int] | None = None,
    with_trace: bool = False,
    until_violated: bool = False,
) -> ClusterOutcome:
    """Run one simulation of a cluster with faults and changing ACLs, and return its outcome.

    The arguments have the same meaning as in `run_cluster`.
    """
    with simulation(f"rights {seed}", order=order, limit_s=LIMIT_S) as loop:
        loop.trace = [] if with_trace else None
        drawn = random_parameters(loop.stream("climate").random, topology, faults)
        parameters = drawn._replace(settings=drawn.settings | _SETTINGS, users=_USERS, refusals=0)
        schedule = draw_schedule(loop.stream("schedule").random, parameters, keep)
        cluster = SimCluster(loop, parameters, (*findings.BRANCHES, *BRANCHES))
        checker = AuthorizationChecker(cluster)
        cluster.play(_run(cluster, checker, schedule), until_violated=until_violated)
        return cluster.outcome(seed, schedule, len(checker.sent) - len(checker.refused), 0)
