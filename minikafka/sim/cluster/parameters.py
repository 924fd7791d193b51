"""The randomly chosen parameters of a simulated cluster: settings, latencies, clocks, faults and
workload.

Some runs use equal latencies and clock rates, because some races need equal speeds. Each setting
has its usual value in most runs and an extreme value in the others, because a bug may need exactly
one extreme setting.
"""

from collections.abc import Callable, Sequence
from typing import Final, Literal, NamedTuple

from minikafka.server.settings.safeguards import EMULATE_KAFKA
from minikafka.sim.cluster.topologies import TOPOLOGIES

STALLED_DISK: Final = "stalled disk"
FAULTS: Final = (
    "kill",
    "power",
    "kill at an operation",
    "power at an operation",
    "clean stop",
    "pause",
    "cut",
    "isolate",
    "split",
    "reset",
    "slow link",
    "cut client",
    "kill all",
    "power all",
    "full disk",
    "failing append",
    "failing fsync",
    "slow disk",
    STALLED_DISK,
    "wall jump",
    "refused writes",
)
_DRAWN_SEPARATELY: Final = ("refused writes", STALLED_DISK)
"""The kinds of faults that are scheduled last, so that they do not change a seed's other faults."""
_EQUAL_SPEEDS_SHARE: Final = 0.15
_EXTREME_SHARE: Final = 0.4
_DESTRUCTIVE_ADMINS_SHARE: Final = 0.3
_RACKS_SHARE: Final = 0.3
_DEFAULT_REPLICATION: Final = {"default.replication.factor": "3", "min.insync.replicas": "2"}
"""What a cluster with three voters chooses by itself, unless it emulates Kafka."""
FLUSHING_SHARE: Final = 0.7
"""The share of the seeds whose nodes have the default settings. The others emulate Kafka."""

Durability = Literal["page-cache", "fsync"]
"""Whether the nodes flush before they acknowledge, as they do by default, or emulate Kafka.

With "page-cache", a power loss may take unflushed records, but a kill may not.
"""
Random = Callable[[], float]


class TopicPlan(NamedTuple):
    """The name, size and settings of a topic that the simulated clients use.

    `durable` means that the topic sets flush.messages=1, which matters only on nodes that emulate
    Kafka. `unclean` means that it allows unclean leader elections.
    """

    name: str
    partitions: int
    replication_factor: int
    min_isr: int
    durable: bool
    unclean: bool
    index_entries: int

    def configs(self) -> dict[str, str]:
        """Return the topic configs for a CreateTopics request."""
        configs = {
            "min.insync.replicas": str(self.min_isr),
            # segment.bytes cannot be below 1 MiB, so a small index is used to roll segments early.
            "segment.index.bytes": str(8 * self.index_entries),
            "index.interval.bytes": "512",
            "unclean.leader.election.enable": str(self.unclean).lower(),
        }
        if self.durable:
            configs["flush.messages"] = "1"
        return configs


class ClusterParameters(NamedTuple):
    """The parameters of one simulated cluster. Durations are in seconds.

    Attributes:
        rates: The speeds of the nodes' clocks.
        load_bytes: How much of its log a coordinator loads at a time.
        frequent_snapshots: Whether brokers snapshot even the shortest logs, several times a second.
        racks: Whether consumers may fetch from followers.
        refusals: The number of faults during which coordinator writes are rejected.
        may_stall: Whether the schedule may include a stalled disk.
        users: The users that can authenticate on an additional SASL listener.
        destructive_admins: Whether admin clients also delete records and cancel reassignments.
        busy_at_s: If set, producers write at full speed only around these times.
    """

    topology: str
    settings: dict[str, str]
    dynamic_voters: bool = False
    flush_s: float = 0.002
    jitter_s: float = 0.0003
    rates: tuple[float, ...] = (1.0,)
    restart_s: float = 1.0
    faults: tuple[str, ...] = ()
    fault_count: int = 0
    faults_for_s: float = 0.0
    longest_fault_s: float = 12.0
    load_bytes: int = 64 << 10
    frequent_snapshots: bool = False
    racks: bool = False
    refusals: int = 0
    may_stall: bool = False
    users: tuple[str, ...] = ()
    # The remaining fields describe the `records` workload.
    topics: tuple[TopicPlan, ...] = ()
    writers: int = 0
    acks_one_writers: int = 0
    groups: int = 0
    administrators: int = 0
    records: int = 0
    value_bytes: int = 0
    pause_s: float = 0.0
    destructive_admins: bool = False
    busy_at_s: tuple[float, ...] | None = None


def random_parameters(
    random: Random, topology: str | None, faults: Sequence[str] = FAULTS
) -> ClusterParameters:
    """Return random parameters for one simulated cluster, including a random subset of the fault
    kinds in `faults`.

    If `topology` is None, the layout of the nodes is also chosen at random.
    """
    has_equal_speeds = random() < _EQUAL_SPEEDS_SHARE
    usual = tuple(fault for fault in faults if fault not in _DRAWN_SEPARATELY)
    chosen = tuple(fault for fault in usual if random() < 0.4)
    drawn = list(TOPOLOGIES)[int(random() ** 2 * len(TOPOLOGIES))]
    topology = topology or drawn
    voters_are_dynamic = random() < 0.3
    count = int(1 + random() * 9)
    replicas = min(3, sum(plan.is_broker for plan in TOPOLOGIES[topology]))
    return ClusterParameters(
        topology=topology,
        dynamic_voters=voters_are_dynamic,
        settings=_settings(random, replicas),
        topics=_topics(random, replicas),
        flush_s=0.002 if has_equal_speeds else between(random, 0.0001, 0.05),
        jitter_s=0.0003 if has_equal_speeds else between(random, 0.0001, 0.02),
        rates=tuple(1.0 if has_equal_speeds else 0.97 + 0.06 * random() for _ in range(8)),
        restart_s=between(random, 0.05, 3.0),
        faults=chosen or usual,
        fault_count=count if usual else 0,
        faults_for_s=between(random, 4.0, 20.0),
        writers=1 + int(random() * 2),
        acks_one_writers=int(random() * 2),
        groups=int(random() * 2),
        administrators=int(random() * 2),
        records=20 + int(random() * 40),
        value_bytes=int(between(random, 20, 2_000)),
        pause_s=between(random, 0.005, 0.2),
        destructive_admins=random() < _DESTRUCTIVE_ADMINS_SHARE,
        load_bytes=1 if random() < 0.5 else 64 << 10,
        racks=random() < _RACKS_SHARE,
        refusals=int(random() * 4) if "refused writes" in faults else 0,
        may_stall=STALLED_DISK in faults,
        frequent_snapshots=random() < 0.5,
    )


def with_durability(parameters: ClusterParameters, durability: Durability) -> ClusterParameters:
    """Return parameters whose nodes either emulate Kafka, or flush and replicate by default."""
    if durability == "page-cache":
        return parameters._replace(settings=parameters.settings | {EMULATE_KAFKA: "true"})
    topics = tuple(each._replace(durable=False) for each in parameters.topics)
    return with_default_replication(parameters._replace(topics=topics))


def with_default_replication(parameters: ClusterParameters) -> ClusterParameters:
    """Return parameters without the replication settings, if the nodes choose the same values."""
    settings = parameters.settings
    voter_count = sum(plan.is_controller for plan in TOPOLOGIES[parameters.topology])
    has_defaults = _DEFAULT_REPLICATION.items() <= settings.items()
    if voter_count < 3 or EMULATE_KAFKA in settings or not has_defaults:
        return parameters
    others = {key: value for key, value in settings.items() if key not in _DEFAULT_REPLICATION}
    return parameters._replace(settings=others)


def between(random: Random, low: float, high: float) -> float:
    """Return a random number from a log-uniform distribution, in which a result between 1 and 10 is
    as likely as a result between 10 and 100.
    """
    return float(low * (high / low) ** random())


def pick[Item](random: Random, items: Sequence[Item]) -> Item:
    """Choose an item. Unlike `random.choice`, this gives the same result in every Python."""
    return items[int(random() * len(items))]


def _topics(random: Random, replicas: int) -> tuple[TopicPlan, ...]:
    return tuple(
        TopicPlan(
            name,
            partitions=1 + int(random() * 3),
            replication_factor=replicas,
            min_isr=min(replicas, (2, 2, 2, 1, 3)[int(random() * 5)]),
            durable=random() < 0.4,
            unclean=random() < 0.15,
            index_entries=int(between(random, 2, 50)),
        )
        for name in ("events", "orders")[: 1 + int(random() * 2)]
    )


def _settings(random: Random, replicas: int) -> dict[str, str]:
    """Choose at random the broker settings that all nodes share."""

    def drawn(low: float, high: float, usual: int) -> int:
        value = int(between(random, low, high))
        return value if random() < _EXTREME_SHARE else usual

    session_ms = drawn(600, 9_000, 3_000)
    fetch_wait_ms = drawn(5, 500, 100)
    quorum_ms = drawn(150, 2_000, 500)
    return {
        "broker.session.timeout.ms": str(session_ms),
        "broker.heartbeat.interval.ms": str(max(50, session_ms // 5)),
        "replica.lag.time.max.ms": str(max(fetch_wait_ms, drawn(200, 10_000, 1_500))),
        "replica.fetch.wait.max.ms": str(fetch_wait_ms),
        "replica.fetch.max.bytes": str(drawn(1, 1 << 20, 1 << 20)),
        "replica.fetch.backoff.ms": str(drawn(10, 1_000, 100)),
        "replica.high.watermark.checkpoint.interval.ms": str(drawn(50, 5_000, 1_000)),
        "controller.quorum.election.timeout.ms": str(quorum_ms),
        "controller.quorum.fetch.timeout.ms": str(drawn(300, 2_000, 1_000)),
        "controller.quorum.election.backoff.max.ms": str(drawn(50, 1_000, 300)),
        "controller.quorum.request.timeout.ms": str(drawn(300, 2_000, 1_000)),
        "metadata.log.max.record.bytes.between.snapshots": str(drawn(300, 20_000, 20 << 20)),
        "metadata.max.idle.interval.ms": str(drawn(100, 2_000, 500)),
        "leader.imbalance.check.interval.seconds": str(drawn(1, 300, 300)),
        "max.incremental.fetch.session.cache.slots": str(drawn(1, 1_000, 1_000)),
        "offsets.topic.num.partitions": str(drawn(1, 4, 1)),
        "offsets.topic.replication.factor": str(replicas),
        "group.initial.rebalance.delay.ms": "100",
        "group.min.session.timeout.ms": "500",
        "default.replication.factor": str(replicas),
        "min.insync.replicas": str(min(2, replicas)),
        "request.timeout.ms": str(drawn(500, 30_000, 3_000)),
    }
