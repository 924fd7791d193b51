"""Restarts a broker gracefully while one of its replicas has failed, and crashes another meanwhile.

The restarted broker has flushed the records of a healthy topic, whose leader loses its unflushed
ones. It must therefore remain an eligible leader. This begins when the other faults are over.

See docs/design/replication.md#restarting-with-a-failed-replica.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.segments.log_segments import LogSegments
from minikafka.server.metadata.directory_ids import FAILED
from minikafka.server.metadata.image import MetadataImage, PartitionImage
from minikafka.sim.cluster.branch_probes import wrap
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S
from minikafka.sim.combined.file_actions import until_healthy
from minikafka.sim.combined.ledger import ID_HEADER
from minikafka.sim.combined.world import World
from minikafka.sim.errors import InjectedBug
from minikafka.sim.runner import Part, Patches
from minikafka_client import Admin, NewTopic, Producer
from minikafka_client.errors import ClientError

STAYS_ELIGIBLE: Final = "a graceful restart costs no partition its eligible leader"
BRANCHES: Final = ("restart with a failed replica",)
_HEALTHY: Final = "healthy"
_POISONED: Final = "poisoned"


class FailedRestart(Part):
    """Adds the restart to the final faults, and makes one log raise exceptions during it."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._random = world.loop.stream("failed restart").random
        self._restarted, self._leader = sorted(world.brokers, key=lambda _: self._random())[:2]
        self._is_poisoned = self._is_watching = False
        world.cluster.metadata.after.append(lambda image, _: self._check_eligibility(image))

    def patches(self) -> Patches:
        def append(original: Callable[..., Any], segments: LogSegments, *rest: Any) -> Any:
            self._fail_if(segments._directory.endswith(f"/{_POISONED}-0"))
            return original(segments, *rest)

        def open_log(original: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
            self._fail_if(arguments[1] == _POISONED)
            return original(*arguments, **options)

        return [
            wrap(LogSegments, "batch_appended", append),
            wrap(LogDirectory, "open_log_in_steps", open_log),
        ]

    def calm_down(self) -> None:
        self._world.final_faults.append(self._run)

    def _fail_if(self, is_affected: bool) -> None:
        if is_affected and self._is_poisoned:
            raise InjectedBug

    def _check_eligibility(self, image: MetadataImage) -> None:
        for topic in (_HEALTHY, _POISONED) if self._is_watching else ():
            partition = image.topics[topic].partitions[0]
            is_eligible = self._restarted in (*partition.isr, *partition.elr)
            self._world.findings.require(is_eligible, STAYS_ELIGIBLE, f"{topic}-0 is {partition}")

    async def _run(self) -> None:
        world = self._world
        await until_healthy(world)
        world.is_idle = True
        async with Admin(world.cluster.bootstrap, request_timeout_ms=1_200) as admin:
            replicas, configs = [self._leader, self._restarted], {"min.insync.replicas": "2"}
            await admin.create_topic(NewTopic(_HEALTHY, assignments={0: replicas}, configs=configs))
            configs = {"min.insync.replicas": "1"}
            await admin.create_topic(
                NewTopic(_POISONED, assignments={0: [self._restarted]}, configs=configs)
            )
            await self._fail_replica()
            await self._restart()
            await until_healthy(world)
            for topic in (_HEALTHY, _POISONED):
                await admin.delete_topic(topic)
        world.is_idle = False

    async def _fail_replica(self) -> None:
        world = self._world
        async with Producer(world.cluster.bootstrap, close_timeout_ms=0) as producer:

            def send(topic: str) -> Any:
                return producer.send(
                    topic, b".", headers=[(ID_HEADER, world.unique(topic).encode())]
                )

            for topic in 5 * (_HEALTHY, _POISONED):
                await send(topic)
            self._is_poisoned = True
            sent = send(_POISONED)
            await world.cluster.until(RECOVERY_TIMEOUT_S, self._describe_unreported)
            with suppress(ClientError):
                await producer.close()
            with suppress(ClientError):
                await sent

    def _describe_unreported(self) -> str:
        partition = self._partition(_POISONED)
        return "" if partition.directories == [FAILED] else f"no replica has failed in {partition}"

    async def _restart(self) -> None:
        world, cluster = self._world, self._world.cluster
        restarted, leader = cluster.nodes[self._restarted], cluster.nodes[self._leader]
        kept_down = cluster.fault_injector.kept_down
        self._is_watching = True
        kept_down.update((restarted, leader))
        world.log_event(f"{restarted.machine.name} is stopped with a failed replica")
        restarted.stop()
        await restarted.down.wait()
        self._is_poisoned = self._random() < 0.5
        # The run would end if a partition lost the unflushed records of its only member.
        members = ({*each.isr, *each.elr} for _, _, each in world.image.partitions())
        leader.crash(power={self._leader} not in members)
        kept_down[restarted] -= 1
        await asyncio.sleep(6 * self._random())
        kept_down[leader] -= 1
        await cluster.until(RECOVERY_TIMEOUT_S, cluster.describe_down_nodes)
        self._is_poisoned = self._is_watching = False
        world.findings.reach("restart with a failed replica")

    def _partition(self, topic: str) -> PartitionImage:
        return self._world.image.topics[topic].partitions[0]
