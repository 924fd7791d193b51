"""Copies all running nodes, and restores that backup after the audit.

The restore undoes acknowledged writes, so the checkers of the nodes are turned off for it. The
cluster must then accept writes and commits, and serve what was committed when the copy began.

A slow copy reads the checkpoints later than the logs, so these seem to have lost their ends. An
only replica skips the hole by itself. If all of several replicas have it, an operator must run
`storage repair` on the leader, and the other replicas must then copy its log.
"""

import asyncio
from contextlib import suppress
from typing import Any, Final
from unittest.mock import patch

from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC
from minikafka.server.log.damage.marked_segments import damage_of
from minikafka.server.log.damage.offline_repair import LogRepair
from minikafka.server.log.directories.directory_checkpoints import DirectoryCheckpoints
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.replication.repair import damaged_replica
from minikafka.server.replication.repair.damaged_replica import DamagedReplica, RepairState
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S
from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.cluster.watcher import replicas_of
from minikafka.sim.combined import file_actions
from minikafka.sim.combined.file_actions import Files
from minikafka.sim.combined.lasting_faults import afterwards
from minikafka.sim.combined.ledger import (
    ID_HEADER,
    MAIN,
    NONE_SKIPPED,
    ONLY_COMMITTED,
    Entry,
    id_of,
)
from minikafka.sim.combined.world import API_TIMEOUT_MS, TIMEOUTS, World
from minikafka.sim.node import LOG_DIR, BrokerNode
from minikafka.sim.runner import Part
from minikafka_client import Consumer, Producer, TopicPartition
from minikafka_client.errors import ClientError

FAULT: Final = "restore all nodes"
_PROBE: Final = b"probe"
_NO_COPY_MS: Final = 3_000
"""The brokers give up waiting for an intact replica sooner, which keeps the run short."""


class RestoredCluster(Part):
    """The part that follows the audit. It does nothing unless the run has the fault `FAULT`."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._backups: dict[int, Files] = {}
        self._committed: list[Entry] = []
        self._slow: list[int] = []
        self._obstacle = ""
        world.add_action(FAULT, lambda world, random: afterwards(self._copy, world, random))

    async def _copy(self, world: World, random: Random) -> None:
        await file_actions.until_healthy(world)
        if file_actions.is_moving(world):
            return
        world.log_event("all nodes are copied")
        self._committed = list(world.ledger.required([MAIN]))
        for node_id, node in world.cluster.nodes.items():
            directories = (LOG_DIR, *(node.log_dirs if node_id in world.brokers else ()))
            self._backups[node_id] = file_actions.copy_directories(node, directories)
        self._slow = pick(random, ([pick(random, world.brokers)], world.brokers, world.brokers))
        for node_id in self._slow:
            await asyncio.sleep(3 * random() / len(self._slow))
            node, files = world.cluster.nodes[node_id], self._backups[node_id]
            self._backups[node_id] = file_actions.with_later_checkpoints(node, files)

    async def check(self) -> None:
        world = self._world
        if not self._backups:
            return
        world.log_event("all nodes are restored")
        world.loop.watch, world.is_damaged = None, True
        world.harmed.update(self._slow)
        for node_id, files in self._backups.items():
            node = world.cluster.nodes[node_id]
            node.crash(power=False)
            file_actions.restore(world, node, files)
            if world.brokers == [node_id] and world.loop.stream(FAULT).random() < 0.3:
                # The group coordinator must load what is left.
                file_actions.delete_below(world, node, f"{CONSUMER_OFFSETS_TOPIC}-0", 1 << 62)
        self._obstacle = "no client has started"
        world.loop.machine("restored").start(self._use_cluster)
        operator = world.loop.create_task(self._repair_hopeless_partitions())
        with patch.object(damaged_replica, "_NO_COPY_MS", _NO_COPY_MS):
            await world.cluster.until(
                3 * RECOVERY_TIMEOUT_S, lambda: self._obstacle or self._describe_damage()
            )
        operator.cancel()
        with suppress(asyncio.CancelledError):
            await operator

    def _damaged(self, node_id: int) -> list[DamagedReplica]:
        node = self._world.cluster.nodes[node_id]
        replicas = replicas_of(node.broker) if node.broker and node.is_serving else None
        return [] if replicas is None else list(replicas.repairs)

    def _describe_damage(self) -> str:
        for node_id in self._world.brokers:
            if not self._world.cluster.nodes[node_id].is_serving:
                return f"the restored broker {node_id} is down"
            for each in self._damaged(node_id):
                return f"the restored broker {node_id} has damage: {damage_of(each.partition.log)}"
        return ""

    async def _repair_hopeless_partitions(self) -> None:
        """Act on the doctor's `no-intact-copy`.

        An only replica must not need an operator, unless its files are preallocated. Their lost
        ends are zeros, which the broker cannot tell from corruption.
        """
        world = self._world
        while True:
            for node_id in world.brokers:
                await asyncio.sleep(0.2)
                logs = [
                    each.partition.log
                    for each in self._damaged(node_id)
                    if each.partition.is_leader and each.state is RepairState.NO_COPY
                    if len(world.brokers) > 1 or each.partition.log.settings.preallocate
                ]
                if logs:
                    world.findings.reach("all replicas lost their end")
                    async with file_actions.stopped(world, [node_id]):
                        for log in logs:
                            _repair(world.cluster.nodes[node_id], log)

    async def _use_cluster(self) -> None:
        while self._obstacle:
            try:
                await self._write_and_read()
                self._obstacle = ""
            except (ClientError, TimeoutError) as error:
                self._obstacle = f"a client of the restored cluster gets {error!r}"
                await asyncio.sleep(0.2)
                if isinstance(error, TimeoutError):
                    with suppress(ClientError):
                        await self._restart_producers()

    async def _restart_producers(self) -> None:
        """Restart the producers whose transactions began later than their coordinator's time.

        As in Kafka, their timeout is postponed. The manual has the operator restart all clients,
        but the other transactions must end without that.
        """
        world = self._world
        async with world.admin() as admin:
            for listed in await admin.list_transactions(states=["Ongoing"]):
                found = await admin.describe_transaction(listed.transactional_id)
                if found.start_time_ms > world.cluster.nodes[found.coordinator_id].disk.wall_ms():
                    options: dict[str, Any] = {"transactional_id": found.transactional_id}
                    async with Producer(world.cluster.bootstrap, **options, **TIMEOUTS):
                        world.log_event(f"{found.transactional_id} is restarted")

    async def _write_and_read(self) -> None:
        world = self._world
        got, starts = await write_and_read(world)
        for entry in filter(world.ledger.must_be_read, self._committed):
            if (
                entry.id not in got
                and entry.offset >= starts[TopicPartition(MAIN, entry.log.key[1])]
            ):
                world.findings.violate(NONE_SKIPPED, f"the restored cluster lacks {entry}")


async def write_and_read(world: World) -> tuple[set[bytes], dict[TopicPartition, int]]:
    """Write a record to each partition, read up to it with read_committed, and commit.

    Return the ids of the records that were read, and the start offsets of the partitions.
    """
    bootstrap, got = world.cluster.bootstrap, set()
    options: dict[str, Any] = TIMEOUTS | {"start": "earliest", "on_out_of_range": "earliest"}
    options |= {"isolation_level": "read_committed", "api_timeout_ms": API_TIMEOUT_MS}
    async with (
        asyncio.timeout(RECOVERY_TIMEOUT_S / 2),
        Producer(bootstrap, **TIMEOUTS) as producer,
        Consumer(bootstrap, group="restored", **options) as consumer,
    ):
        for index in await consumer.partitions(MAIN):
            where, headers = TopicPartition(MAIN, index), [(ID_HEADER, _PROBE)]
            sent = await producer.send(MAIN, b".", key=_PROBE, partition=index, headers=headers)
            consumer.assign([where])
            consumer.seek_to_start(where)
            while await consumer.position(where) <= sent.offset:
                for record in await consumer.poll(timeout_ms=500):
                    got.add(record_id := id_of(record))
                    is_visible = not world.ledger.is_aborted(record_id)
                    world.findings.require(is_visible, ONLY_COMMITTED, f"{record} is aborted")
            await consumer.commit({where: sent.offset})
        starts = await consumer.beginning_offsets(
            [(MAIN, index) for index in await consumer.partitions(MAIN)]
        )
    return got, starts


def _repair(node: BrokerNode, log: PartitionLog) -> None:
    """Do what `minikafka storage repair` does to a log after a graceful shutdown."""
    disk, key, wall_ms = node.disk.mount(), (log.topic, log.partition), node.disk.wall_ms()
    checkpoints = DirectoryCheckpoints(disk, log.directory.rpartition("/")[0], {})
    expected = checkpoints.expectations(key, is_only_copy=False)
    repair = LogRepair(disk, log.directory, checkpoints.recovery_points.offsets.get(key), expected)
    losses = repair.find_losses()
    repair.set_aside_stale(wall_ms)
    repair.skip(losses, wall_ms)
    repair.forget_damage()
