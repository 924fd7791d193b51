"""Applications that read with the SDK. All use read_committed, and the ledger judges each record.

A lone reader must get the records in order. A group may repeat records, but must get them all.
"""

import asyncio
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, Final
from unittest.mock import patch

from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.cluster.topologies import rack_of
from minikafka.sim.cluster.watcher import partitions_of
from minikafka.sim.combined.ledger import MAIN, NONE_SKIPPED, AnyRecord, Entry, Log
from minikafka.sim.combined.world import API_TIMEOUT_MS, TIMEOUTS, World
from minikafka.sim.runner import Part, Patches
from minikafka_client import Consumer, ConsumerRecord, ResourceType, Service, ShareConsumer
from minikafka_client.fetched import TopicPartition

IN_ORDER: Final = "a reader never moves back"
BOUNDED: Final = "a bounded read stops at its bound"
SESSION_MS: Final = 1_500
HEARTBEAT_MS: Final = 400
_DEPLOYMENTS_S: Final = ((1.3,), (2.0,), (1.3, 2.4))
"""The seed chooses one of these lists of the times at which the migrants restart."""
_SHARE_GROUP: Final = "sharers"


class ShortSessions(Part):
    """Shortens the session that the SDK assumes when only the broker knows the timeout."""

    def patches(self) -> Patches:
        return [patch("minikafka_client.group.settings._SESSION_TIMEOUT_MS", SESSION_MS)]


def consumer_options(world: World, random: Random, **own: Any) -> dict[str, Any]:
    """Return random options for a consumer. A group's members may use different protocols."""
    options: dict[str, Any] = TIMEOUTS | {
        "start": "earliest",
        "on_out_of_range": "earliest",
        "isolation_level": "read_committed",
        "api_timeout_ms": API_TIMEOUT_MS,
        "partition_max_bytes": pick(random, (200, 1 << 20)),
    }
    if "racks" in world.parts:
        options["client_rack"] = rack_of(int(random() * 3))
    if "group" in own:
        options["rebalance_timeout_ms"] = 2_000
        stays_classic = "mixed protocols" in world.parts and random() < 0.5
        is_modern = "consumer protocol" in world.parts and not stays_classic
        protocol = own.setdefault("group_protocol", "consumer" if is_modern else "classic")
        if protocol == "classic":
            options |= {"session_timeout_ms": SESSION_MS, "heartbeat_interval_ms": HEARTBEAT_MS}
    return options | own


def _advance(world: World, name: str, positions: dict[Log, int], record: AnyRecord) -> None:
    """Check that a record is the next one after the reader's position, and move the position."""
    if entry := world.ledger.read(name, record):
        position = positions.get(entry.log, 0)
        # As in Kafka, a leader can reject the position because it has deleted it, and fail before
        # its followers learn that. The reset then leads to the successor's earlier log start.
        was_deleted = position < world.cluster.partitions.log(entry.log.key).deleted_end
        if entry.offset < position and not was_deleted:
            world.findings.violate(IN_ORDER, f"{name} got {entry} at position {position}")
        world.ledger.check_passed(name, entry.log, range(position, entry.offset))
        positions[entry.log] = entry.offset + 1


def _expect_everything(world: World, group: str) -> None:
    world.goals[group] = lambda: (
        each for each in world.ledger.required(world.topics) if each not in world.seen[group]
    )


async def _process(world: World, group: str, record: AnyRecord) -> Entry | None:
    """Process a record. That takes time, so a kill exposes an offset that was committed early."""
    if entry := world.ledger.read(group, record):
        await asyncio.sleep(0.002)
        world.seen[group].add(entry)
    return entry


async def reader(world: World, name: str, random: Random) -> None:
    """Read all topics from their start, without a group."""
    positions: dict[Log, int] = {}
    world.goals[name] = lambda: (
        each
        for each in world.ledger.required(world.topics)
        if each.offset >= positions.get(each.log, 0)
    )
    options = consumer_options(world, random)
    async with Consumer(world.cluster.bootstrap, *world.topics, **options) as consumer:
        async for record in consumer:
            _advance(world, name, positions, record)


async def seeker(world: World, name: str, random: Random) -> None:
    """Keep changing a manual assignment, and jump to random offsets, to times and to the end."""
    options = consumer_options(world, random, start="latest")
    async with Consumer(world.cluster.bootstrap, **options) as consumer:
        while not world.is_calm:
            where, _ = world.any_partition(random, [MAIN])
            log = world.log_of(where)
            if random() < 0.3:
                consumer.assign([])
            if (targets := _seek_targets(world, where)) and random() < 0.7:
                target = pick(random, targets)
                is_by_time = random() < 0.5
                start = await _find(world, consumer, where, target) if is_by_time else target.offset
                consumer.assign({where: start})
            else:
                consumer.assign([where])
                start = await consumer.position(where)
            positions = {log: start}
            for _ in range(1 + int(random() * 3)):
                for record in await consumer.next_batch(300) or ():
                    _advance(world, name, positions, record)
                await world.pause(random)


def _seek_targets(world: World, where: TopicPartition) -> list[Entry]:
    """Return the entries whose offsets are in range on every broker that may answer as the leader.

    A seek carries no leader epoch. As in Kafka, a deposed leader that has not noticed yet therefore
    resets the position of a consumer that seeks to a record of its successor.
    """
    log = world.log_of(where)
    epoch = world.image.topics[where.topic].partitions[where.partition].leader_epoch
    outdated_ends = [
        replica.log.log_end_offset
        for node in world.cluster.nodes.values()
        for replica in (partitions_of(node.broker) if node.broker else ())
        if (replica.topic_id, replica.index) == log.key and replica.leader_epoch < epoch
    ]
    return [
        each for each in log.entries.values() if all(each.offset <= end for end in outdated_ends)
    ]


async def _find(world: World, consumer: Consumer, where: TopicPartition, target: Entry) -> int:
    """Look up the time of `target`, and check that no record since then precedes the result."""
    time_ms = target.record.timestamp
    while (found := (await consumer.offsets_for_times({where: time_ms}))[where]).offset < 0:
        if not world.ledger.must_be_read(target):
            return target.offset
        await asyncio.sleep(0.2)  # The record is not stable yet, but must be found in the end.
    for entry in filter(world.ledger.must_be_read, target.log.entries.values()):
        if entry.offset < found.offset and entry.record.timestamp >= time_ms:
            world.findings.violate(NONE_SKIPPED, f"time {time_ms} gave {found}, after {entry}")
    return found.offset


async def member(world: World, name: str, random: Random) -> None:
    """Read in a group with automatic commits."""
    _expect_everything(world, group := "members")
    options = consumer_options(world, random, group=group, auto_commit_ms=400)
    async with Consumer(world.cluster.bootstrap, *world.topics, **options) as consumer:
        async for record in consumer:
            await _process(world, group, record)


async def migrant(world: World, name: str, random: Random) -> None:
    """Read in a group whose static and dynamic members are redeployed with either protocol.

    All members stop at about the same times. The first is usually static and returns last, so that
    the group changes while it is away. The others may never return.
    """

    async def read(protocol: str) -> None:
        own = {"group": group, "group_protocol": protocol, "group_instance_id": instance_id}
        options = consumer_options(world, random, auto_commit_ms=400, **own)
        async with Consumer(world.cluster.bootstrap, *world.topics, **options) as consumer:
            async for record in consumer:
                await _process(world, group, record)

    _expect_everything(world, group := "migrants")
    is_first = name.endswith("0")
    instance_id = name if random() < (0.9 if is_first else 0.3) else None
    protocol = "consumer" if random() < 0.8 else "classic"
    started_s = world.loop.time()
    for deployment_s in pick(world.loop.stream("deployments").random, _DEPLOYMENTS_S):
        if not world.is_calm and random() < 0.9:
            with suppress(TimeoutError):
                async with asyncio.timeout_at(started_s + deployment_s + 0.3 * random()):
                    await read(protocol)
            if not is_first and random() < 0.5:
                return
            await asyncio.sleep(0.5 * random() + (0.6 if is_first else 0))
            protocol = "consumer" if random() < 0.25 else "classic"
    await read(protocol)


async def _next_list(consumer: Consumer, random: Random) -> list[ConsumerRecord]:
    """Wait for a list to fill. Give some lists back, and return an empty one in their place."""
    records = await consumer.poll(max_records=pick(random, (2, 7, 500)), timeout_ms=300, fill=True)
    if random() < 0.25:
        consumer.give_back()
        return []
    return records


async def sink(world: World, name: str, random: Random) -> None:
    """Read filled lists in a group. Some members end at the end offsets, and then start again."""
    _expect_everything(world, group := "sinks")
    while True:
        until = pick(random, (None, "end"))
        options = consumer_options(world, random, group=group, auto_commit_ms=400, until=until)
        async with Consumer(world.cluster.bootstrap, *world.topics, **options) as consumer:
            while not consumer.stopped:
                for record in await _next_list(consumer, random):
                    await _process(world, group, record)
        await asyncio.sleep(1)


async def backfill(world: World, name: str, random: Random) -> None:
    """Keep reading a partition from its start up to its end, a random offset or a random time."""
    while not world.is_calm:
        await asyncio.sleep(0.5 + random())
        where, _ = world.any_partition(random, [MAIN])
        log, kind = world.log_of(where), pick(random, ("end", "offset", "time"))
        if not log.entries:
            continue
        target = pick(random, list(log.entries.values()))
        # With several brokers, a deposed leader may still report an older end.
        at_least = log.stable_end if len(world.brokers) == 1 else 0
        until: Any = "end"
        if kind == "offset":
            until, at_least = {where: target.offset}, target.offset
        elif kind == "time":
            time_ms = target.record.timestamp
            late = (
                each.offset for each in log.entries.values() if each.record.timestamp >= time_ms
            )
            until, at_least = datetime.fromtimestamp(time_ms / 1000, UTC), min(at_least, *late)
        options, positions = consumer_options(world, random, until=until), {log: 0}
        async with Consumer(world.cluster.bootstrap, **options) as consumer:
            consumer.assign([where])
            limit = target.offset if kind == "offset" else None
            while not consumer.stopped:
                for record in await _next_list(consumer, random):
                    _advance(world, name, positions, record)
                    # The bound was looked up before the first record was fetched.
                    limit = max(log.entries) + 1 if limit is None else limit
                    is_late = kind == "time" and record.timestamp_ms >= target.record.timestamp
                    if record.offset >= limit or is_late:
                        world.findings.violate(BOUNDED, f"{name} got {record} with until={until}")
            end = max(at_least, await consumer.position(where))
        world.ledger.check_passed(name, log, range(positions[log], end))


async def latecomer(world: World, name: str, random: Random) -> None:
    """Read in a group that starts at `latest`, which must miss nothing after its first commit."""
    group = "latecomers"
    firsts = world.seen["first commits"]
    world.goals[group] = lambda: (
        each
        for each in world.ledger.required([MAIN])
        if each not in world.seen[group]
        and any(first.log is each.log and first.offset < each.offset for first in firsts)
    )
    await asyncio.sleep(0.001 + random())
    options = consumer_options(world, random, group=group, start="latest", auto_commit_ms=400)
    async with Consumer(world.cluster.bootstrap, MAIN, **options) as consumer:
        async for record in consumer:
            entry = await _process(world, group, record)
            if entry and not any(first.log is entry.log for first in firsts):
                await consumer.commit({TopicPartition(MAIN, record.partition): record.offset + 1})
                firsts.add(entry)


async def service(world: World, name: str, random: Random) -> None:
    """Run a `Service` whose handlers finish out of order."""

    async def handle(record: AnyRecord) -> None:
        if random() < 0.2:
            await world.pause(random)
        await _process(world, group, record)

    _expect_everything(world, group := "services")
    options = consumer_options(world, random, group=group, commit_interval_ms=400, stop_signals=())
    await Service(handle, world.cluster.bootstrap, *world.topics, **options).run()


async def configure_share_group(world: World) -> None:
    configs = {"share.auto.offset.reset": "earliest", "share.isolation.level": "read_committed"}
    async with world.admin() as admin:
        await admin.alter_configs(ResourceType.GROUP, _SHARE_GROUP, configs)


async def sharer(world: World, name: str, random: Random) -> None:
    """Read in a share group, and accept every record."""
    _expect_everything(world, _SHARE_GROUP)
    options: dict[str, Any] = TIMEOUTS | {
        "group": _SHARE_GROUP,
        "api_timeout_ms": API_TIMEOUT_MS,
        "max_records": pick(random, (3, 50)),
        "acquire_mode": pick(random, ("record_limit", "batch_optimized")),
    }
    async with ShareConsumer(world.cluster.bootstrap, *world.topics, **options) as consumer:
        while True:
            for record in await consumer.next_batch(1_000):
                await _process(world, _SHARE_GROUP, record)
                consumer.accept(record)
            await world.pause(random)
