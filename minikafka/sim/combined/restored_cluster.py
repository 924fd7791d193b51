"""Copies all running nodes, and restores that backup after the audit.

The restore undoes acknowledged writes, so the checkers of the nodes are turned off for it. The
cluster must then accept writes and commits, and serve what was committed when the copy began.
"""

import asyncio
from typing import Any, Final

from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S
from minikafka.sim.cluster.parameters import Random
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
from minikafka.sim.node import LOG_DIR
from minikafka.sim.runner import Part
from minikafka_client import Consumer, Producer, TopicPartition
from minikafka_client.errors import ClientError

FAULT: Final = "restore all nodes"
_PROBE: Final = b"probe"


class RestoredCluster(Part):
    """The part that follows the audit. It does nothing unless the run has the fault `FAULT`."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._backups: dict[int, Files] = {}
        self._committed: list[Entry] = []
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
        # If all of several replicas have lost their end, only `storage repair` restores reads.
        if len(world.brokers) == 1:
            await asyncio.sleep(3 * random())
            node = world.cluster.nodes[only := world.brokers[0]]
            self._backups[only] = file_actions.with_later_checkpoints(node, self._backups[only])

    async def check(self) -> None:
        world = self._world
        if not self._backups:
            return
        world.log_event("all nodes are restored")
        world.loop.watch, world.is_damaged = None, True
        for node_id, files in self._backups.items():
            node = world.cluster.nodes[node_id]
            node.crash(power=False)
            file_actions.restore(world, node, files)
            if world.brokers == [node_id] and world.loop.stream(FAULT).random() < 0.3:
                # The group coordinator must load what is left.
                file_actions.delete_below(world, node, f"{CONSUMER_OFFSETS_TOPIC}-0", 1 << 62)
        self._obstacle = "no client has started"
        world.loop.machine("restored").start(self._use_cluster)
        await world.cluster.until(2 * RECOVERY_TIMEOUT_S, lambda: self._obstacle)

    async def _use_cluster(self) -> None:
        while self._obstacle:
            try:
                await self._write_and_read()
                self._obstacle = ""
            except (ClientError, TimeoutError) as error:
                self._obstacle = f"a client of the restored cluster gets {error!r}"
                await asyncio.sleep(0.2)

    async def _write_and_read(self) -> None:
        """Write a record to each partition, read up to it with read_committed, and commit."""
        world = self._world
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
        for entry in filter(world.ledger.must_be_read, self._committed):
            if (
                entry.id not in got
                and entry.offset >= starts[TopicPartition(MAIN, entry.log.key[1])]
            ):
                world.findings.violate(NONE_SKIPPED, f"the restored cluster lacks {entry}")
