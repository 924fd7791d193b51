"""The random parameters for the simulation of share and streams groups (the `queues` workload).

`BRANCHES` names the rare events, such as an expired record lock, that must each occur at least once
in a large set of runs.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from minikafka.sim.cluster import parameters as clusters
from minikafka.sim.cluster import paused_assignments
from minikafka.sim.cluster.parameters import ClusterParameters, Random, between
from minikafka.sim.transactions.parameters import short_timeout_cluster

JOBS: Final = "jobs"
JOBS_PARTITIONS: Final = 2
GROUP: Final = "workers"
DEAD_LETTERS: Final = "dlq.jobs"
EVENTS: Final = "events"
EVENTS_PARTITIONS: Final = 2
APPLICATION: Final = "counter"
LOCK_S: Final = 1.0
SESSION_S: Final = 0.8
HEARTBEAT_S: Final = 0.2
WINDOW: Final = 100
"""The limit on a share group's in-flight records per partition in the simulation. It is the lowest
limit that Kafka allows.

The record lock duration `LOCK_S` also has Kafka's lowest value.
"""

RAW, CONSUMER, SERVICE = "raw", "ShareConsumer", "ShareService"

READY, AUTO_CREATED, NOT_ENABLED, MISSING, COMPACTED = (
    "ready",
    "auto-created",
    "not enabled",
    "missing",
    "compacted",
)
USABLE: Final = (READY, AUTO_CREATED)
"""The kinds of dead-letter topic that accept dead letters. Jobs have no key for a compacted one."""
_DEAD_LETTER_TOPICS: Final = (None, None, *(3 * USABLE), NOT_ENABLED, MISSING, COMPACTED)

_WEIGHTS: Final = {
    **dict.fromkeys(clusters.FAULTS, 1),
    "kill": 3,
    "pause": 2,
    "isolate": 2,
    "packet loss": 3,
    "move leader": 6,
    "grow input": 2,
    "delete records": 2,
    "alter offsets": 3,
    "dead-letter outage": 4,
}
FAULTS: Final = tuple(_WEIGHTS)

BRANCHES: Final = (
    *paused_assignments.BRANCHES,
    "record accepted",
    "record released",
    "record rejected",
    "lock renewed",
    "lock ended",
    "lock freed with its session",
    "stale acknowledgement refused",
    "record archived at its limit",
    "dead letter written",
    "dead letter refused",
    "dead letter retried",
    "marker acknowledged as a gap",
    "lone marker archived",
    "aborted record kept back",
    "unfinished record deleted",
    "part of a batch acquired",
    "window full",
    "held record delivered by the next leader",
    "queue began at the end",
    "added partition delivered",
    "offsets altered",
    "state beyond the end rewound",
    "state snapshot written",
    "state log pruned",
    "share coordinator changed",
    "SDK committed",
    "task revoked",
    "task changed its owner",
    "standby assigned",
    "thread fenced",
)


class WorkloadParameters(NamedTuple):
    """The parameters of the clients in a simulation of share and streams groups.

    `workers` has the client type of each share consumer, and `threads` has the process id of each
    streams group member. A client dies, hangs or loses its connections about every
    `client_fault_interval_s` seconds. A batch has up to `batch_size` records, and processing always
    fails for the fraction `poison_share` of the records.

    `dead_letter_topic` says how the group's dead-letter topic is set up, for example as missing or
    compacted. It is None if the group has no such topic. If `copies` is true, each dead letter
    includes the value of the failed record.
    """

    workers: tuple[str, ...]
    threads: tuple[str, ...]
    standby_count: int
    start: str
    read_committed: bool
    delivery_limit: int
    batch_size: int
    poison_share: float
    client_fault_interval_s: float
    dead_letter_topic: str | None
    copies: bool


def random_workload(random: Random) -> WorkloadParameters:
    others = (RAW, RAW, CONSUMER, SERVICE)
    return WorkloadParameters(
        workers=(RAW, *(others[int(random() * 4)] for _ in range(1 + int(random() * 2)))),
        threads=tuple(f"process-{int(random() * 3)}" for _ in range(2 + int(random() * 3))),
        standby_count=int(random() * 3),
        start="latest" if random() < 0.5 else "earliest",
        read_committed=random() < 0.5,
        delivery_limit=2 + int(random() * 4),
        batch_size=80 if random() < 0.1 else int(between(random, 2, 12)),
        poison_share=0.04 * random(),
        client_fault_interval_s=between(random, 0.7, 5.0),
        dead_letter_topic=_DEAD_LETTER_TOPICS[int(random() * len(_DEAD_LETTER_TOPICS))],
        copies=random() < 0.5,
    )


def random_cluster(
    random: Random, topology: str | None, faults: Sequence[str], workload: WorkloadParameters
) -> ClusterParameters:
    """Return random cluster parameters for one simulation of share and streams groups.

    If `topology` is None, the cluster has one or three nodes.
    """
    weights = {fault: _WEIGHTS[fault] for fault in faults}
    parameters = short_timeout_cluster(
        random, topology, weights, lambda: _settings(random, workload)
    )
    return parameters._replace(faults_for_s=between(random, 0.4, 3.0), longest_fault_s=2.0)


def _settings(random: Random, workload: WorkloadParameters) -> dict[str, float]:
    settings: dict[str, float] = {
        "transaction.state.log.num.partitions": 1,
        "group.share.record.lock.duration.ms": 1000 * LOCK_S,
        "group.share.min.record.lock.duration.ms": 1000 * LOCK_S,
        "group.share.delivery.count.limit": workload.delivery_limit,
        "group.share.partition.max.record.locks": WINDOW,
        "group.streams.num.standby.replicas": workload.standby_count,
        "group.streams.initial.rebalance.delay.ms": 0 if random() < 0.7 else 200,
        "share.coordinator.state.topic.num.partitions": 1 + (random() < 0.3),
        "share.coordinator.write.timeout.ms": between(random, 300, 5_000),
    }
    for kind in ("share", "streams"):
        settings |= {
            f"group.{kind}.session.timeout.ms": 1000 * SESSION_S,
            f"group.{kind}.min.session.timeout.ms": 1000 * SESSION_S,
            f"group.{kind}.heartbeat.interval.ms": 1000 * HEARTBEAT_S,
            f"group.{kind}.min.heartbeat.interval.ms": 1000 * HEARTBEAT_S,
            f"group.{kind}.assignment.interval.ms": 0 if random() < 0.7 else 150,
        }
    if random() < 0.6:
        settings |= {
            "share.coordinator.snapshot.update.records.per.snapshot": int(random() * 6),
            "share.coordinator.cold.partition.snapshot.interval.ms": between(random, 200, 2_000),
            "share.coordinator.state.topic.prune.interval.ms": between(random, 100, 500),
        }
    return settings
