"""The random parameters for the simulation of transactions (the `transactions` workload).

Timeouts are about a second or less, so that they expire within a run of a few virtual seconds.
`BRANCHES` names the rare events, such as a transaction timeout, that must each occur at least once
in a large set of runs.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from minikafka.server.settings.safeguards import EMULATE_KAFKA
from minikafka.sim.cluster import paused_assignments
from minikafka.sim.cluster.parameters import (
    FLUSHING_SHARE,
    STALLED_DISK,
    ClusterParameters,
    Random,
    between,
)
from minikafka.sim.cluster.topologies import TOPOLOGIES

INPUT: Final = "input"
OUTPUT: Final = "output"
GROUP: Final = "processors"
INPUT_PARTITIONS: Final = 3
OUTPUT_PARTITIONS: Final = 2
BROKER_REQUEST_TIMEOUT_S: Final = 0.6

_LOSE_PAGE_CACHE: Final = (
    "power",
    "power at an operation",
    "power all",
    "failing append",
    "failing fsync",
    "full disk",
)
"""The faults that make a broker lose the unflushed data in its page cache.

They are injected only in runs that flush every record, because Kafka gives no guarantees for
transactions that lose records.
"""
_NEED_PEERS: Final = (
    "cut",
    "isolate",
    "split",
    "reset",
    "slow link",
    "kill all",
    "power all",
    "move leader",
)
_WEIGHTS: Final = {
    "packet loss": 8,
    "move leader": 8,
    "kill": 2,
    "kill at an operation": 2,
    "kill all": 1,
    "clean stop": 1,
    "power": 3,
    "power at an operation": 3,
    "power all": 1,
    "failing append": 2,
    "pause": 2,
    "cut": 2,
    "isolate": 2,
    "reset": 2,
    "slow link": 2,
    "cut client": 2,
    "refused writes": 2,
    STALLED_DISK: 1,
    "grow input": 1,
    "grow internal topics": 1,
    "change transaction version": 2,
}
"""The relative frequency of each fault. Faults that reorder requests or move coordinators are
cheaper to simulate than restarts, so they are drawn more often.
"""
FAULTS: Final = tuple(_WEIGHTS)

BRANCHES: Final = (
    *paused_assignments.BRANCHES,
    "v1 transaction committed",
    "v1 transaction aborted",
    "v2 transaction committed",
    "v2 transaction aborted",
    "transaction timed out",
    "producer epoch exhausted",
    "producer changed its protocol",
    "producer resumed after an error",
    "zombie fenced by its producer epoch",
    "zombie fenced by its group",
    "stray EndTxn accepted",
    "stray EndTxn refused",
    "stray write accepted",
    "stray write refused",
    "late v1 EndTxn ended the next transaction",
    "coordinator changed in an open transaction",
    "coordinator changed between prepare and complete",
    "leader changed in an open transaction",
    "reader held back by an open transaction",
    "reader skipped aborted records",
    "partition revoked",
    "partition changed its owner",
    "member fenced",
    "static member returned",
    "group coordinator changed",
    "more internal partitions refused",
)


class WorkloadParameters(NamedTuple):
    """The parameters of the simulated consume-transform-produce application. Durations are in
    seconds.

    Attributes:
        versions: The newest transaction protocol version that each instance supports.
        pause_s: The longest time for which an instance works between two requests.
        hang_share: The probability that an instance hangs or crashes between two requests.
        stray_share: The probability that a request is delivered late or twice.
        first_epoch: The epoch with which new producers start.
    """

    versions: tuple[int, ...]
    static_members: bool
    assignor: str
    timeout_s: float
    timeout_check_s: float
    session_s: float
    pause_s: float
    hang_share: float
    stray_share: float
    first_epoch: int


def random_workload(random: Random) -> WorkloadParameters:
    return WorkloadParameters(
        versions=tuple(1 + int(random() * 2) for _ in range(2 + (random() < 0.2))),
        static_members=random() < 0.3,
        assignor="uniform" if random() < 0.5 else "range",
        timeout_s=between(random, 0.4, 1.2),
        timeout_check_s=between(random, 0.05, 0.3),
        session_s=between(random, 0.3, 0.9),
        pause_s=between(random, 0.08, 0.16),
        hang_share=0.12 * random(),
        stray_share=0.7 * random(),
        first_epoch=32_766 - int(random() * 4) if random() < 0.25 else 0,
    )


def random_cluster(
    random: Random, topology: str | None, faults: Sequence[str], workload: WorkloadParameters
) -> ClusterParameters:
    """Return random cluster parameters for one simulation of transactions.

    If `topology` is None, the cluster has one or three nodes.
    """
    weights = {fault: _WEIGHTS[fault] for fault in faults}
    return short_timeout_cluster(random, topology, weights, lambda: _settings(random, workload))


def short_timeout_cluster(
    random: Random,
    topology: str | None,
    weights: Mapping[str, int],
    own_settings: Callable[[], Mapping[str, float]],
) -> ClusterParameters:
    """Return random parameters for a simulated cluster that has short timeouts and loses no
    committed records.

    `weights` gives the relative frequency of each fault. `own_settings` returns more settings.
    """
    drawn = "3" if random() < 0.2 else "1"
    topology = topology or drawn
    replicas = min(3, sum(plan.is_broker for plan in TOPOLOGIES[topology]))
    numbers = {**short_timeouts(replicas), **own_settings()}
    if random() < 0.2:
        # With these settings, transactions span segments and coordinators load compacted logs.
        numbers |= {"log.roll.ms": 150, "log.cleaner.backoff.ms": 100}
    settings = {key: str(int(value)) for key, value in numbers.items()}
    excluded = {STALLED_DISK, *(_NEED_PEERS if replicas == 1 else ())}
    if random() >= FLUSHING_SHARE:
        settings[EMULATE_KAFKA] = "true"
        excluded.update(_LOSE_PAGE_CACHE)
    possible = tuple(
        fault for fault in weights if fault not in excluded for _ in range(weights[fault])
    )
    return ClusterParameters(
        topology=topology,
        settings=settings,
        flush_s=between(random, 0.0001, 0.002),
        jitter_s=between(random, 0.0002, 0.005),
        restart_s=between(random, 0.02, 0.3),
        faults=possible,
        fault_count=1 + int(random() * 4) if possible else 0,
        may_stall=STALLED_DISK in weights,
        faults_for_s=0.5,
        longest_fault_s=1.2,
        load_bytes=1 if random() < 0.5 else 64 << 10,
    )


def short_timeouts(replicas: int) -> dict[str, float]:
    return {
        "broker.session.timeout.ms": 700,
        "broker.heartbeat.interval.ms": 300,
        "replica.lag.time.max.ms": 700,
        "replica.fetch.backoff.ms": 50,
        "request.timeout.ms": int(1000 * BROKER_REQUEST_TIMEOUT_S),
        "controller.quorum.election.timeout.ms": 200,
        "controller.quorum.election.backoff.max.ms": 100,
        "controller.quorum.fetch.timeout.ms": 700,
        "controller.quorum.request.timeout.ms": 700,
        "metadata.max.idle.interval.ms": 0,
        "default.replication.factor": replicas,
        "min.insync.replicas": min(2, replicas),
        "offsets.topic.num.partitions": 1,
        "offsets.topic.replication.factor": replicas,
        "transaction.state.log.replication.factor": replicas,
        "transaction.state.log.min.isr": min(2, replicas),
        "share.coordinator.state.topic.replication.factor": replicas,
        "share.coordinator.state.topic.min.isr": min(2, replicas),
    }


def _settings(random: Random, workload: WorkloadParameters) -> dict[str, float]:
    return {
        "transaction.state.log.num.partitions": 1 + (random() < 0.3),
        "transaction.abort.timed.out.transaction.cleanup.interval.ms": 1000
        * workload.timeout_check_s,
        "group.consumer.session.timeout.ms": 1000 * workload.session_s,
        "group.consumer.min.session.timeout.ms": 200,
        "group.consumer.heartbeat.interval.ms": 100,
        "group.consumer.min.heartbeat.interval.ms": 100,
        "group.consumer.assignment.interval.ms": 0 if random() < 0.7 else 150,
    }
