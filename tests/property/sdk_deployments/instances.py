"""The application: a consumer or a service, which a supervisor restarts after a failure."""

import asyncio
from dataclasses import dataclass
from math import inf

from property.sdk_deployments.plans import ASSIGNORS, HEARTBEAT_S, SESSION_S

from minikafka_client import ClientError, Consumer, Service

GROUP = "g"


@dataclass(eq=False)
class Ownership:
    """The period from an instance's `on_assigned` for a partition to the hook that releases it."""

    instance: Instance
    assigned_at: float
    released_at: float = inf


class Instance:
    """One process of the application. Its successors have the same slot and instance id.

    Attributes:
        owned: The partitions that the rebalance hooks have announced.
        ownerships: The latest `Ownership` of each partition that the instance has ever owned.
        joined_at: When the member received its first assignment.
        started_at: When the process started, or last subscribed to other topics.
        stopping_at: When the process began to shut down gracefully.
        ended_at: When the process stopped or crashed.
        disturbances: The start and the end of each shorter fault of its links or its coordinator.
        cut_offs: When each outage of a whole session began, and when the member must have noticed.
        successor: The instance that was started with the same instance id while this one ran.
        replaced_at: When that successor was started.
    """

    def __init__(self, promises, bootstrap, slot, release):
        self._loop = asyncio.get_running_loop()
        self.slot, self.release = slot, release
        self.name = f"pod{slot}-{len(promises.instances)}"
        self.owned, self.ownerships = set(), {}
        self.started_at, self.stopping_at, self.ended_at = self._loop.now, inf, inf
        self.joined_at = self.replaced_at = inf
        self.disturbances, self.cut_offs = [], []
        self.is_revoking = self.has_crashed = False
        self.successor = None
        self._promises = promises
        self._bootstrap = bootstrap
        self._client = None
        promises.instances.append(self)
        promises.note(f"{self.name} starts as {release.style} with {release.topics}")
        self._machine = self._loop.machine(self.name)
        self._task = self._machine.start(self._supervise)

    @property
    def is_stopping(self):
        return self.stopping_at < inf

    @property
    def is_replaced(self):
        """Whether a successor takes the partitions over at once. With KIP-848, it has to wait."""
        successor = self.successor
        return successor is not None and not (
            self.release.is_modern and successor.release.is_modern
        )

    async def stop(self):
        """Shut the instance down gracefully."""
        if self.ended_at < inf:
            return
        self._promises.note(f"{self.name} stops")
        self.stopping_at = self._loop.now
        while not self._task.done():
            if self._client is not None:
                self._loop.call_soon(self._client.stop, context=self._machine.process.context)
            await asyncio.sleep(0.2)
        self.ended_at = self._loop.now

    def crash(self, *, power):
        self._promises.note(f"{self.name} crashes")
        self._machine.crash(power)
        self.owned.clear()
        self.has_crashed, self.ended_at = True, self._loop.now

    async def subscribe(self, topics):
        """Change the subscription of a running consumer."""

        async def change():
            release = self.release._replace(topics=topics)
            names, pattern = release.subscription
            await self._client.subscribe(*names, pattern=pattern)
            self.release, self.started_at = release, self._loop.now
            self._promises.note(f"{self.name} subscribes to {topics}")

        await self._machine.process.context.copy().run(asyncio.create_task, change())

    async def _supervise(self):
        while not (self.is_stopping or self.successor):
            try:
                await self._consume()
            except ClientError as error:
                self._promises.check_failure(self, error)
                self._release(list(self.owned))
                await asyncio.sleep(2)

    async def _consume(self):
        release = self.release
        names, pattern = release.subscription
        options = {
            "pattern": pattern,
            "group": GROUP,
            "group_instance_id": f"slot{self.slot}" if release.is_static else None,
            "start": None if release.start == "earliest" else release.start,  # It is the default.
            "fetch_max_wait_ms": 4000,  # Idle fetches would use much of the CPU time.
            "rebalance_timeout_ms": 20_000,
            "on_assigned": self._assigned,
            "on_revoked": self._revoked,
            "on_lost": self._lost,
        }
        if release.is_modern:
            options["group_protocol"] = "consumer"
        else:
            options["assignors"] = ASSIGNORS[release.style]
            options["session_timeout_ms"] = 1000 * SESSION_S
            options["heartbeat_interval_ms"] = 1000 * HEARTBEAT_S
        if release.is_service:
            self._client = Service(
                self._handle, self._bootstrap, *names, stop_signals=(), **options
            )
            await self._client.run()
        else:
            self._client = Consumer(self._bootstrap, *names, **options)
            async with self._client:
                async for record in self._client:
                    await self._handle(record)

    async def _handle(self, record):
        self._promises.check_delivery(self, record)
        await asyncio.sleep(0.05)

    def _assigned(self, partitions):
        self.joined_at = min(self.joined_at, self._loop.now)
        self.owned.update(partitions)
        self.ownerships |= {each: Ownership(self, self._loop.now) for each in partitions}
        self._promises.note_change(self, "gets", partitions)

    async def _revoked(self, partitions):
        self.is_revoking = True
        await asyncio.sleep(self.release.revocation_s)
        self.is_revoking = False
        self._release(partitions)
        self._promises.note_change(self, "gives up", partitions)

    def _lost(self, partitions):
        self._release(partitions)
        self._promises.note_change(self, "loses", partitions)

    def _release(self, partitions):
        self.owned.difference_update(partitions)
        for each in partitions:
            self.ownerships[each].released_at = self._loop.now
