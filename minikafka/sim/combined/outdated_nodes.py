"""Brings nodes back from a crash with an old backup or an empty disk.

Neither may cost a record or a topic that another node still has. The other checkers assume that
no node forgets its metadata, so they are turned off, and a topic of this part's own is judged.

See docs/design/quorum.md#restored-brokers and docs/design/quorum.md#empty-voters.
"""

import asyncio
from collections.abc import Collection
from contextlib import suppress
from typing import Final

from minikafka.operations import Survey
from minikafka.operations.elections import elect_leaders
from minikafka.operations.unclean_elections import plan_unclean_elections
from minikafka.server.log.formats.checkpoints import META_PROPERTIES
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S
from minikafka.sim.cluster.parameters import pick
from minikafka.sim.cluster.watcher import quorum_of
from minikafka.sim.combined.file_actions import Files, copy_directories, restore, stopped
from minikafka.sim.combined.ledger import ID_HEADER
from minikafka.sim.combined.storage_faults import PLENTY_BYTES, leave_free
from minikafka.sim.combined.world import World
from minikafka.sim.node import LOG_DIR
from minikafka.sim.runner import Part
from minikafka_client import Admin, ClientError, Consumer, NewTopic, Producer, TopicPartition

RESTORED: Final = "restored leader"
EMPTIED: Final = "emptied voters"
NOT_OVERWRITTEN: Final = "a restored or emptied broker does not overwrite newer records"
ONE_CLUSTER: Final = "empty voters found no cluster while a controller has the metadata"
BRANCHES: Final = ("outdated broker passed over", "empty voters rejoined")
_WHERE: Final = TopicPartition("outdated", 0)
_VALUES: Final = (b"old", b"new")


class OutdatedNodes(Part):
    """The last part of a run. It does nothing unless the run has `RESTORED` or `EMPTIED`."""

    def __init__(self, world: World) -> None:
        self._world, self._nodes = world, world.cluster.nodes
        self._random = world.loop.stream("outdated nodes").random

    async def check(self) -> None:
        world = self._world
        # After a part has turned the checkers off, `world.image` is stale.
        if world.loop.watch is None or not (RESTORED in world.parts or EMPTIED in world.parts):
            return
        await world.cluster.until(RECOVERY_TIMEOUT_S, world.describe_unrecovered)
        scene = self._empty_voters if EMPTIED in world.parts else self._restore_a_leader
        task = world.loop.machine("outdater").start(scene)
        await world.cluster.within(6 * RECOVERY_TIMEOUT_S, [task], "the nodes do not recover")

    async def _restore_a_leader(self) -> None:
        world = self._world
        victim, *intact = replicas = sorted(world.brokers, key=lambda _: self._random())[:3]
        await self._create(replicas)
        async with stopped(world, [victim]):
            backup = self._copy(victim)
        await world.cluster.until(RECOVERY_TIMEOUT_S, world.describe_unrecovered)
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.elect_leaders([_WHERE])
        await self._write(_VALUES[1])
        await self._crash(self._nodes, {victim: backup})
        await self._start(self._nodes.keys() - {victim})
        await self._start([victim])
        await self._require_records([*intact, victim])

    async def _empty_voters(self) -> None:
        """Empty all voters but the quorum's leader, and keep their directory ids.

        If that node keeps running, the others start together. If it crashes too, only as many start
        with it as a majority needs, and the partition's leader comes last.
        """
        world, leaders = self._world, self._world.cluster.metadata.leaders
        survivor = leaders[max(leaders)]
        voters = [node_id for node_id, node in self._nodes.items() if node.settings.is_controller]
        emptied = sorted(set(voters) - {survivor}, key=lambda _: self._random())
        intact = [each for each in world.brokers if each not in emptied]
        await self._create([*(each for each in emptied if each in world.brokers)][:2] + intact[:2])
        await self._write(_VALUES[1])
        replicas = world.image.topics[_WHERE.topic].partitions[0].replicas
        formatted = {
            node_id: {k: v for k, v in self._copy(node_id).items() if k.endswith(META_PROPERTIES)}
            for node_id in emptied
        }
        if self._random() < 0.5:
            await self._crash(emptied, formatted)
            # With a full disk, the survivor still responds, but cannot be the first to be elected.
            leave_free(self._nodes[survivor], pick(self._random, (0, 0, PLENTY_BYTES)))
            await asyncio.sleep(4)
            world.loop.call_later(3, leave_free, self._nodes[survivor], PLENTY_BYTES)
            await self._start(emptied)
        else:
            await self._crash(voters, formatted)
            late_count = len(emptied) - len(voters) // 2
            await self._start([survivor, *emptied[late_count:]])
            await self._start(emptied[:late_count])
        await world.cluster.until(RECOVERY_TIMEOUT_S, self._describe_outsiders)
        world.findings.reach("empty voters rejoined")
        await self._require_records(sorted(replicas, key=emptied.__contains__))

    def _describe_outsiders(self) -> str:
        """Check the metadata of the nodes that have joined a quorum, and name the others."""
        outsiders = []
        for node_id, node in self._nodes.items():
            quorum = quorum_of(node.broker) if node.broker else None
            if quorum is None or not quorum.has_joined.is_set():
                outsiders.append(node_id)
            elif _WHERE.topic not in quorum.image.topics:
                self._world.findings.violate(ONE_CLUSTER, f"node {node_id} lacks the topic")
        return f"nodes {outsiders} have not joined the quorum" if outsiders else ""

    async def _create(self, replicas: list[int]) -> None:
        async with Admin(self._world.cluster.bootstrap) as admin:
            configs = {"min.insync.replicas": "2", "retention.ms": "-1"}
            wanted = NewTopic(_WHERE.topic, assignments={0: replicas}, configs=configs)
            await admin.create_topic(wanted, if_not_exists=True)
        await self._write(_VALUES[0])

    async def _write(self, value: bytes) -> None:
        async with Producer(self._world.cluster.bootstrap) as producer:
            await producer.send(_WHERE.topic, value, headers=[(ID_HEADER, value)])

    def _copy(self, node_id: int) -> Files:
        node = self._nodes[node_id]
        data = node.log_dirs if node_id in self._world.brokers else ()
        return copy_directories(node, (LOG_DIR, *data))

    async def _crash(self, node_ids: Collection[int], replaced: dict[int, Files]) -> None:
        world = self._world
        await asyncio.sleep(1)  # Every node learns the last changes.
        world.log_event(f"nodes {list(node_ids)} crash, and {list(replaced)} lose their files")
        world.loop.watch, world.is_damaged = None, True
        world.harmed.update(replaced)
        for node_id in node_ids:
            world.cluster.fault_injector.kept_down[self._nodes[node_id]] += 1
            self._nodes[node_id].crash(power=False)
        for node_id, files in replaced.items():
            restore(world, self._nodes[node_id], files)

    async def _start(self, node_ids: Collection[int]) -> None:
        nodes, cluster = [self._nodes[each] for each in node_ids], self._world.cluster
        cluster.fault_injector.kept_down.subtract(nodes)
        await cluster.until(
            RECOVERY_TIMEOUT_S,
            lambda: "" if all(node.is_serving for node in nodes) else f"{node_ids} do not start",
        )

    async def _require_records(self, intact_first: list[int]) -> None:
        """Hold the election of docs/operating/recovery.md if it is needed, and read the topic."""
        world, got = self._world, list[bytes | None]()
        bootstrap = self._nodes[intact_first[0]].address
        async with Admin(bootstrap) as admin:
            while len((state := (await admin.describe_topic(_WHERE.topic)).partitions[0]).isr) < 2:
                if state.leader < 0:
                    world.findings.reach("outdated broker passed over")
                    await admin.alter_partition_reassignments({_WHERE: intact_first})
                    # The plan skips the election while the intact replica cannot lead, for
                    # example because its disk has just been full.
                    survey = Survey(admin)
                    with suppress(ClientError):  # The next round tries again.
                        plan = await plan_unclean_elections(survey, [_WHERE], lost=None)
                        await elect_leaders(survey, plan.partitions, unclean=True)
                await asyncio.sleep(0.5)
        await self._write(b"last")
        async with Consumer(bootstrap, _WHERE.topic, start="earliest") as consumer:
            while b"last" not in got:
                got += [record.value for record in await consumer.poll(timeout_ms=500)]
        world.findings.require(set(_VALUES) <= set(got), NOT_OVERWRITTEN, f"only {got} are left")
