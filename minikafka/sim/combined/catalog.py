"""The parts and faults that a combined seed can draw, and the combinations that it must avoid."""

import errno
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final, NamedTuple

from minikafka.sim.cluster.deployment import NODE_USER
from minikafka.sim.cluster.parameters import FLUSHING_SHARE
from minikafka.sim.combined import (
    audit,
    careless,
    damage,
    doubt,
    failed_restart,
    file_actions,
    from_kafka,
    gateway,
    idle,
    journal_faults,
    lasting_faults,
    lost_jobs,
    name_faults,
    needed_replicas,
    neighbours,
    operations,
    outdated_nodes,
    readers,
    redeployments,
    restored_cluster,
    returned_files,
    safeguards,
    storage_faults,
    thresholds,
    windows,
    writers,
)
from minikafka.sim.combined.lasting_faults import afterwards, on_one_node
from minikafka.sim.combined.pauses import ShortSlices, SlowLogCreation, SlowMoves
from minikafka.sim.combined.redeployments import one_at_a_time
from minikafka.sim.combined.storage_faults import aim, coordinator_write, log_change, shortage
from minikafka.sim.combined.world import POWER_LOSSES, Action, ClientMain, Clients, Settings, World
from minikafka.sim.node import LOG_DIR
from minikafka.sim.rights import scenario as rights
from minikafka.sim.runner import Part

# The layout provides these two names, which can be needed like parts.
PEERS: Final = "several brokers"
QUORUM: Final = "several controllers"


class PartSpec(NamedTuple):
    """A part that the fraction `share` of the seeds draws, if they have the parts that it `needs`.

    `settings` apply to the brokers and `configs` to the topics. `prepare` runs before any client
    starts. Other code may also look for the part's name in `World.parts`.
    """

    share: float
    make: Callable[[World], Part] | None = None
    prepare: Callable[[World], Awaitable[None]] | None = None
    settings: Settings = frozendict()
    configs: Settings = frozendict()
    needs: tuple[str, ...] = ()


class FaultSpec(NamedTuple):
    """A kind of fault or operator's action. Without an `action`, `FaultInjector` implements it.

    `weight` scales the share of the seeds that draw it. Each of those injects it up to `at_most`
    times.
    """

    action: Action | None = None
    needs: tuple[str, ...] = ()
    weight: float = 1.0
    at_most: int = 3


class Exclusion(NamedTuple):
    """A seed that has all of `given` and none of `unless` drops `names`, if they are not forced."""

    names: tuple[str, ...]
    given: tuple[str, ...] = ()
    unless: tuple[str, ...] = ()


def _clients(main: ClientMain, count: int = 1, *, exits: bool = False) -> Callable[[World], Part]:
    return lambda world: Clients(world, main, count, exits=exits)


def _redeployment(change: Action, *needs: str, weight: float = 1.0) -> FaultSpec:
    return FaultSpec(one_at_a_time(change), needs, weight, at_most=2)


SETTINGS: Final[Settings] = {
    "broker.session.timeout.ms": 1_200,
    "replica.lag.time.max.ms": 1_000,
    "metadata.log.dir": LOG_DIR,
    "log.dirs": ",".join(storage_faults.DATA_DIRS),
    "auto.create.topics.enable": "false",
    "log.initial.task.delay.ms": 100,
    "log.retention.check.interval.ms": (300, 1_500),
    "minikafka.log.check.bytes.per.second": (1 << 20, 1 << 20, 4 << 20),
    "log.cleaner.backoff.ms": (200, 700, 2_000),
    "log.cleaner.min.cleanable.ratio": (0.05, 0.3, 0.5),
    "log.segment.delete.delay.ms": (0, 500, 60_000),
    "log.index.interval.bytes": (1, 300, 4_096),
    "minikafka.log.index.memory.bytes": (0, 4 << 10, 16 << 10, 2 << 20),
    "transaction.state.log.num.partitions": 1,
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": 500,
    "group.initial.rebalance.delay.ms": 0,
    "group.min.session.timeout.ms": readers.SESSION_MS,
    **{
        f"group.{kind}.{name}.ms": value
        for kind in ("consumer", "consumer.min", "share", "share.min")
        for name, value in (
            ("session.timeout", readers.SESSION_MS),
            ("heartbeat.interval", readers.HEARTBEAT_MS),
        )
    },
}
CONFIGS: Final[Settings] = {
    "internal.segment.bytes": (1_100, 1_100, 3_000, 20_000),
    "segment.ms": (200, 600, 1 << 30),
}

PARTS: Final = {
    # Clients
    "writer": PartSpec(0.5, _clients(writers.writer, exits=True)),
    "transactor": PartSpec(0.6, _clients(writers.transactor, 2, exits=True)),
    "copier": PartSpec(0.2, _clients(writers.copier, 2), writers.create_copies_topic),
    "reader": PartSpec(0.2, _clients(readers.reader)),
    "seeker": PartSpec(0.25, _clients(readers.seeker, exits=True)),
    "member": PartSpec(0.2, _clients(readers.member, 2)),
    "migrant": PartSpec(
        0.15,
        _clients(readers.migrant, 3),
        settings={"group.consumer.assignment.interval.ms": (0, 0, 1_000)},
    ),
    "sink": PartSpec(0.15, _clients(readers.sink, 2)),
    "backfill": PartSpec(0.15, _clients(readers.backfill, exits=True)),
    "latecomer": PartSpec(0.12, _clients(readers.latecomer)),
    "service": PartSpec(0.12, _clients(readers.service, 2)),
    "sharer": PartSpec(
        0.15,
        _clients(readers.sharer),
        readers.configure_share_group,
        settings={
            "share.coordinator.state.topic.num.partitions": 1,
            "group.share.record.lock.duration.ms": 2_000,
            "group.share.min.record.lock.duration.ms": 2_000,
            "group.share.delivery.count.limit": 10,
        },
    ),
    lost_jobs.PART: PartSpec(0.5, needs=("sharer",)),
    "auditor": PartSpec(0.6, _clients(audit.auditor, exits=True)),
    "careless reader": PartSpec(
        0.4, _clients(careless.careless_reader, exits=True), needs=(PEERS,)
    ),
    "careless transactor": PartSpec(0.25, _clients(careless.careless_transactor, exits=True)),
    "slow reader": PartSpec(0.1, _clients(windows.slow_reader, 3, exits=True)),
    "raw transactions": PartSpec(0.05, writers.raw_transactions),
    "ACLs": PartSpec(
        0.05,
        lambda world: rights.Rights(world.cluster),
        settings=rights.SETTINGS | {"super.users": f"User:ANONYMOUS;User:{NODE_USER}"},
    ),
    "consumer protocol": PartSpec(0.6),
    "short sessions": PartSpec(0.7, lambda _: readers.ShortSessions()),
    "mixed protocols": PartSpec(0.4, needs=("consumer protocol",)),
    "transactions v1": PartSpec(0.2, prepare=operations.downgrade_transactions),
    "compression": PartSpec(0.2),
    "many keys": PartSpec(0.5),
    "old timestamps": PartSpec(0.1),
    "racks": PartSpec(0.3, needs=(PEERS,)),
    "idle period": PartSpec(0.4, idle.IdlePeriod, needs=(PEERS,)),
    # Topics
    "second topic": PartSpec(0.5),
    "three partitions": PartSpec(0.2),
    "one replica": PartSpec(0.1, needs=(PEERS,)),
    "two replicas": PartSpec(0.25, needs=(PEERS,)),
    "append time": PartSpec(0.1, configs={"message.timestamp.type": "LogAppendTime"}),
    "unclean elections": PartSpec(
        0.08,
        settings={"unclean.leader.election.interval.ms": 500},
        configs={"unclean.leader.election.enable": "true"},
        needs=(PEERS,),
    ),
    "preallocate": PartSpec(0.25, configs={"preallocate": "true"}),
    "compaction": PartSpec(0.7, configs={"cleanup.policy": ("compact", "compact,delete")}),
    # The parts below override these configs.
    "endless times": PartSpec(
        0.2,
        configs=dict.fromkeys(
            ("delete.retention.ms", "message.timestamp.after.max.ms", "retention.ms"), 2**63 - 1
        ),
    ),
    "tombstones expire": PartSpec(0.6, configs={"delete.retention.ms": (1, 500)}),
    "retention": PartSpec(0.3, configs={"retention.bytes": (2_000, -1), "retention.ms": 2_000}),
    "large values": PartSpec(
        0.25,
        configs={
            "internal.segment.bytes": 600_000,
            "segment.ms": 1 << 30,
            "retention.bytes": 300_000,
        },
        needs=("retention",),
    ),
    "producers expire": PartSpec(
        0.15,
        settings={
            "producer.id.expiration.ms": writers.EXPIRY_MS,
            "producer.id.expiration.check.interval.ms": safeguards.CHECK_MS,
            "transactional.id.expiration.ms": (writers.EXPIRY_MS, 1 << 30),
            "transaction.remove.expired.transaction.cleanup.interval.ms": 300,
        },
    ),
    # Brokers
    "fsync": PartSpec(FLUSHING_SHARE),  # Without this part, the nodes emulate Kafka.
    safeguards.PART: PartSpec(
        0.8,
        settings={
            "offsets.retention.check.interval.ms": safeguards.CHECK_MS,
            "share.coordinator.state.topic.num.partitions": 1,
        },
        needs=("producers expire",),
    ),
    "small key map": PartSpec(0.2, settings={"log.cleaner.io.buffer.load.factor": "0.000004"}),
    "small fetches": PartSpec(0.3, settings={"replica.fetch.max.bytes": 300}, needs=(PEERS,)),
    "short fetch timeout": PartSpec(0.6, settings=idle.SHORT_FETCH_TIMEOUT, needs=(PEERS,)),
    "internal segments": PartSpec(0.4, settings={"log.roll.ms": 700}),
    "checkpoints": PartSpec(
        0.5,
        settings={
            "log.flush.offset.checkpoint.interval.ms": 700,
            "log.flush.start.offset.checkpoint.interval.ms": 900,
            "replica.high.watermark.checkpoint.interval.ms": 500,
        },
    ),
    "metadata snapshots": PartSpec(
        0.3,
        settings={
            "metadata.log.max.record.bytes.between.snapshots": 1_000,
            "metadata.max.retention.bytes": 1,
        },
    ),
    "log snapshots": PartSpec(0.4),
    # Only a session of more than two seconds leaves time for early fencing.
    # See docs/design/quorum.md#vanished-brokers.
    "long sessions": PartSpec(0.4, settings={"broker.session.timeout.ms": 3_500}, needs=(PEERS,)),
    "failed restart": PartSpec(0.12, failed_restart.FailedRestart, needs=(PEERS,)),
    neighbours.PART: PartSpec(0.1),
    outdated_nodes.RESTORED: PartSpec(0.2, needs=(PEERS,)),
    outdated_nodes.EMPTIED: PartSpec(0.4, needs=(QUORUM,)),
    "dynamic voters": PartSpec(0.6),
    "no pre-votes": PartSpec(0.1, lambda _: from_kafka.NoPreVotes(), needs=(QUORUM,)),
    "escaped cluster id": PartSpec(0.1, from_kafka.EscapedClusterId),
    "two listeners": PartSpec(0.15, redeployments.TwoListeners),
    "bootstrap names": PartSpec(0.7, prepare=redeployments.name_bootstrap_servers),
    "short slices": PartSpec(0.5, ShortSlices),
    "slow moves": PartSpec(0.5, SlowMoves),
    "slow log creation": PartSpec(0.15, SlowLogCreation),
    **{
        name: PartSpec(0.25, partial(thresholds.LoweredThresholds, values))
        for name, values in thresholds.LOWERED.items()
    },
    "INFO logging": PartSpec(0.25, lambda _: thresholds.InfoLogging()),
    "windows": PartSpec(
        0.15,
        windows.WindowsRules,
        settings={"log.segment.delete.delay.ms": (0, 500, 3_000)},
    ),
}

_DAMAGED_SEGMENTS: Final = ("damage segments", "damage two replicas", "interrupted repair")
FAULTS: Final = {
    # Operators' actions
    "change policy": FaultSpec(operations.change_policy, weight=2),
    "change min ISR": FaultSpec(operations.change_min_isr, (PEERS,), weight=2),
    "delete records": FaultSpec(operations.delete_records, weight=2),
    "add partition": FaultSpec(operations.add_partition, at_most=2),
    "recreate topic": FaultSpec(operations.recreate_topic, ("second topic",), weight=3),
    "reassign": FaultSpec(operations.reassign, (PEERS,), weight=2),
    "cancel reassignment": FaultSpec(operations.cancel_reassignment, (PEERS,), weight=2),
    "move leader": FaultSpec(operations.move_leader, (PEERS,), weight=2),
    "move log": FaultSpec(operations.move_log, weight=3, at_most=4),
    "failed move": FaultSpec(operations.fail_move, at_most=2),
    "change voters": FaultSpec(operations.change_voters, (QUORUM, "dynamic voters"), weight=4),
    "rolling restart": FaultSpec(operations.rolling_restart, at_most=1),
    "reserved name": FaultSpec(windows.use_reserved_name, ("windows",), weight=5, at_most=1),
    # Addresses, listeners and roles
    "move nodes": _redeployment(redeployments.move_nodes, "bootstrap names", weight=1.5),
    "swap addresses": _redeployment(
        redeployments.swap_addresses, PEERS, "bootstrap names", weight=2
    ),
    "wrong address": _redeployment(redeployments.wrong_address, weight=1.5),
    "switch listeners": _redeployment(redeployments.switch_listeners),
    "drop broker role": _redeployment(redeployments.drop_broker_role),
    "drop controller role": _redeployment(
        redeployments.drop_controller_role, QUORUM, "dynamic voters", weight=2
    ),
    # Processes
    **dict.fromkeys(("kill", "kill at an operation", "clean stop", "pause"), FaultSpec()),
    **dict.fromkeys((*POWER_LOSSES, "wall jump"), FaultSpec(weight=1.5, at_most=2)),
    "follower clock": FaultSpec(damage.advance_follower_clock, (PEERS, "retention"), 3, at_most=1),
    "kill all": FaultSpec(needs=(PEERS,), at_most=1),
    "power all": FaultSpec(needs=(PEERS, "fsync"), weight=2, at_most=1),
    "long outage": FaultSpec(storage_faults.long_outage, weight=1.5, at_most=2),
    "kill container": FaultSpec(storage_faults.kill_container, (PEERS,), weight=3, at_most=2),
    "depose": FaultSpec(operations.depose, (PEERS,), weight=2),
    "kill client": FaultSpec(operations.kill_client, weight=2),
    "pause client": FaultSpec(operations.pause_client),
    # The network
    **dict.fromkeys(("cut", "isolate", "split", "reset", "slow link"), FaultSpec(needs=(PEERS,))),
    **dict.fromkeys(("cut client", "packet loss"), FaultSpec()),
    "idle outage": FaultSpec(
        partial(afterwards, idle.outage_before_idle_period), (PEERS, "short fetch timeout"), 3, 2
    ),
    "gateway outage": FaultSpec(
        partial(afterwards, partial(gateway.outage, gateway.close_and_stay_silent)),
        (PEERS, "long sessions"),
        weight=3,
        at_most=2,
    ),
    "proxy outage": FaultSpec(
        partial(afterwards, partial(gateway.outage, gateway.refuse_for_one_broker)),
        (PEERS, "long sessions"),
        weight=2,
        at_most=2,
    ),
    "isolated leader": FaultSpec(partial(afterwards, doubt.isolate_leader), (PEERS,), at_most=1),
    "slow names": FaultSpec(name_faults.slow_names, at_most=2),
    "failing names": FaultSpec(name_faults.failing_names, at_most=2),
    "stale names": FaultSpec(name_faults.stale_names, (PEERS,), weight=2, at_most=2),
    # Disks
    **dict.fromkeys(("slow disk", "full disk", "failing append"), FaultSpec(at_most=2)),
    **dict.fromkeys(("stalled disk", "refused writes"), FaultSpec(at_most=1)),
    "full data disk": FaultSpec(partial(shortage, errno.ENOSPC, ("append", "mkdir"))),
    "disk at its reserve": FaultSpec(storage_faults.reach_reserve, weight=1.5, at_most=2),
    "no inodes": FaultSpec(partial(shortage, errno.ENOSPC, ("create", "mkdir"))),
    "no descriptors": FaultSpec(storage_faults.no_descriptors, weight=1.5),
    "failed data disk": FaultSpec(storage_faults.failed_data_disk, weight=1.5),
    "aimed shortage": FaultSpec(partial(aim, log_change, storage_faults.full_disk), weight=2),
    "aimed error": FaultSpec(partial(aim, log_change, storage_faults.disk_error), weight=1.5),
    "aimed crash": FaultSpec(partial(aim, log_change, storage_faults.crash), weight=2),
    "power in retention": FaultSpec(
        partial(afterwards, storage_faults.empty_logs_and_cut_power), ("retention", "fsync"), 2, 2
    ),
    "power in checkpoint": FaultSpec(journal_faults.cut_in_checkpoint, ("fsync", "checkpoints"), 4),
    "power in replay": FaultSpec(journal_faults.cut_in_replay, ("fsync",), weight=2),
    "power in journal removal": FaultSpec(journal_faults.cut_in_removal, ("fsync",), weight=2),
    "aimed outage": FaultSpec(partial(aim, coordinator_write, storage_faults.outage), at_most=2),
    "torn tail": FaultSpec(partial(aim, storage_faults.segment_write, storage_faults.torn_append)),
    "delete derived files": FaultSpec(storage_faults.delete_derived_files, at_most=2),
    "rot derived files": FaultSpec(storage_faults.rot_derived_files, weight=1.5),
    "lower index entries": FaultSpec(storage_faults.lower_index_entries, at_most=2),
    "lose replicas": FaultSpec(storage_faults.lose_replicas, (PEERS,), weight=1.5, at_most=2),
    "damage segments": FaultSpec(damage.damage_one_broker, (PEERS,), weight=3),
    "damage two replicas": FaultSpec(damage.damage_two_brokers, (PEERS,), weight=2, at_most=1),
    "interrupted repair": FaultSpec(damage.interrupt_repair, (PEERS,), weight=2, at_most=2),
    "damage checkpoints": FaultSpec(damage.damage_checkpoints, (PEERS,), weight=3),
    # Operators' actions on files
    "delete old segments": FaultSpec(
        partial(afterwards, file_actions.delete_old_segments), weight=1.5, at_most=1
    ),
    "fewer replicas": FaultSpec(
        partial(afterwards, needed_replicas.lower_replication_factor), (PEERS,), at_most=1
    ),
    "queued repairs": FaultSpec(
        partial(afterwards, needed_replicas.queue_repairs), (PEERS, "second topic"), at_most=1
    ),
    "backup over backup": FaultSpec(
        partial(afterwards, file_actions.copy_over_older_backup), at_most=1
    ),
    "restore one broker": FaultSpec(
        partial(afterwards, file_actions.set_one_broker_back), (PEERS,), at_most=1
    ),
    restored_cluster.FAULT: FaultSpec(at_most=1),
    returned_files.FAULT: FaultSpec(weight=2, at_most=1),
    # Faults that do not end
    "lasting full disk": FaultSpec(on_one_node(lasting_faults.full), (PEERS,), 2, at_most=1),
    "lasting stall": FaultSpec(on_one_node(lasting_faults.stalled), (PEERS,), 0.5, at_most=1),
    "lasting isolation": FaultSpec(on_one_node(lasting_faults.isolated), (PEERS,), at_most=1),
    "lasting slow names": FaultSpec(
        partial(afterwards, name_faults.start_with_slow_names), at_most=1
    ),
    "lasting hanging name": FaultSpec(on_one_node(name_faults.unresolvable), (PEERS,), at_most=1),
    "all disks full": FaultSpec(partial(afterwards, lasting_faults.fill_all_nodes), at_most=1),
}

THEMES: Final = {
    f"{name} theme": tuple(kinds.split(", "))
    for name, kinds in {
        "quorum": "change voters, drop controller role, isolate, split, cut, kill, kill container, "
        "clean stop, pause, full disk, stalled disk, no descriptors",
        "address": "move nodes, swap addresses, wrong address, switch listeners, change voters, "
        "stale names, failing names, slow names, full disk, reset",
        "replica": "reassign, cancel reassignment, move leader, depose, change min ISR, isolate, "
        "delete records, recreate topic, add partition, clean stop, long outage, pause",
        "directory": "move log, failed move, failed data disk, aimed error, aimed shortage, "
        "aimed crash, reassign, recreate topic, delete records, change policy, no descriptors",
        "repair": "damage segments, damage two replicas, interrupted repair, move log, depose, "
        "move leader, reassign, delete records, change policy, aimed shortage, no descriptors",
        "shortage": "no descriptors, no inodes, full disk, full data disk, disk at its reserve, "
        "aimed shortage, depose, move leader, delete records, clean stop, kill",
        "recovery": "torn tail, kill at an operation, power at an operation, aimed crash, "
        "clean stop, delete derived files, rot derived files, delete records, no descriptors",
        "journal": "power in checkpoint, power in replay, power in journal removal, depose, "
        "recreate topic, delete records, move log, full data disk, failing fsync",
        "coordinator": "aimed outage, refused writes, move leader, depose, kill client, "
        "pause client, cut client, packet loss, full data disk, recreate topic",
    }.items()
}
"""Kinds of faults that act on the same code. A seed with a theme has a few of them, many times."""

_PLAIN_ABSENCES: Final = (
    *("kill", "kill at an operation", "kill all", "kill container", "clean stop", "long outage"),
    *("rolling restart", "move leader", "change min ISR", "add partition", "delete records"),
    *("kill client", "pause client", "cut client"),
)
"""The faults after which each replica continues with its own log, and with current metadata."""

EXCLUSIONS: Final = {
    "a topic has one replication factor": [Exclusion(("two replicas",), given=("one replica",))],
    "nothing repairs a partition's only replica": [
        Exclusion(("fewer replicas", "queued repairs"), given=("one replica",))
    ],
    "a single node loses unflushed records with its power": [
        Exclusion(POWER_LOSSES, unless=("fsync", PEERS))
    ],
    "a replica misses tombstones if it has old files or metadata, or copies from two leaders": [
        Exclusion(("tombstones expire",), given=(PEERS, name))
        for name in ("unclean elections", "failed restart", *FAULTS)
        if name not in _PLAIN_ABSENCES
    ],
    "old timestamps can expire, which the checks of restored files do not expect": [
        Exclusion(("old timestamps",), given=(fault,))
        for fault in (returned_files.FAULT, restored_cluster.FAULT)
    ],
    "only a partition's only replica skips lost files, and takes them back": [
        Exclusion((returned_files.FAULT,), given=(PEERS,))
    ],
    "the checks of restored files expect the cluster as the audit has left it": [
        Exclusion((lost_jobs.PART,), given=(fault,))
        for fault in (returned_files.FAULT, restored_cluster.FAULT)
    ],
    "a broker notices lost records only if its recovery points or indexes tell of them": [
        Exclusion(("damage checkpoints", "delete derived files"), given=(damaging,))
        for damaging in _DAMAGED_SEGMENTS
    ],
    "dynamic voters that have moved together find each other only through pre-votes": [
        Exclusion(("move nodes", "swap addresses"), given=("no pre-votes", "dynamic voters"))
    ],
    "a quorum that has shrunk cannot wait for a restored voter": [
        Exclusion((outdated_nodes.RESTORED,), given=(fault,))
        for fault in ("change voters", "drop controller role")
    ],
    "empty disks do not count as dynamic voters": [
        Exclusion((outdated_nodes.EMPTIED,), given=("dynamic voters",))
    ],
    "a transactional id that has expired gets a new producer id": [
        Exclusion(("raw transactions",), given=("producers expire",))
    ],
    "a clock that is set back postpones the timeout of an abandoned transaction": [
        Exclusion(("wall jump", "follower clock"), given=("raw transactions",))
    ],
    "a wrong clock expires records early on a leader, and producers on any node": [
        Exclusion(("wall jump",), given=("retention",)),
        Exclusion(("wall jump", "follower clock"), given=("producers expire",)),
    ],
}
"""The known limits of the product, each with the combinations that would run into it."""
