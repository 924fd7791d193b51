"""Injects faults in rounds, and paces the test's input so that each fault meets work in progress.

A service is idle most of the time, and after a crash its group waits for a session timeout. Crashes
at random times would therefore find few mistakes. No fault loses a record that was acknowledged
with `acks=all`, so the brokers are never to blame for a missing record.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from itertools import count
from typing import Final

from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.fault_injector import FaultInjector
from minikafka.sim.cluster.parameters import between
from minikafka.sim.cluster.schedule import draw_schedule
from minikafka.sim.process import Process
from minikafka.sim.services.handlers import HandlerWatch
from minikafka.sim.services.supervisor import Supervisor

_BROKER_FAULTS: Final = {
    "kill": "{broker} is killed",
    "kill all": "all brokers are killed",
    "clean stop": "{broker} shuts down gracefully",
    "pause": "{broker} freezes for {for_s:.2f} s",
    "isolate": "{broker} is cut off from the other brokers for {for_s:.2f} s",
    "slow link": "links between {broker} and the other brokers are slow for {for_s:.2f} s",
}
_LINK_FAULTS: Final = {
    "isolate": "{broker} is cut off from the services for {for_s:.2f} s",
    "slow link": "links between {broker} and the services are slow for {for_s:.2f} s",
    "reset": "the connections between {broker} and the services are reset",
    "packet loss": "the network drops packets for {for_s:.2f} s",
}
_INPUT_S: Final = 1.0
"""The time over which a round spreads its input and the starts of its faults."""
_FAULT_MAX_S: Final = 8.0
"""The longest fault. It outlasts a broker's session and a consumer's default commit interval."""
_FREEZE_MAX_S: Final = 90.0
"""The longest freeze of a handler, which is twice a consumer's default session timeout."""


class FaultRounds:
    """The faults of one run.

    `settle` waits until the services are ready for the next round. `until_expelled` waits until no
    group has a member at the given IP address.
    """

    def __init__(
        self,
        cluster: SimCluster,
        services: Sequence[Supervisor],
        settle: Callable[[], Awaitable[None]],
        until_expelled: Callable[[str], Awaitable[None]],
    ) -> None:
        self._cluster = cluster
        self._loop = cluster.loop
        self._log = cluster.findings.log_event
        self._services = services
        self._settle = settle
        self._until_expelled = until_expelled
        self._random = cluster.loop.stream("rounds").random
        self._numbers = count()

    async def run[T](self, items: Sequence[T], *, crashes: bool) -> AsyncIterator[T]:
        """Yield a share of `items` during each round, and end when all faults are over."""
        # Each round has a fault, and the time over which its input is spread.
        rounds = [(self._disturb_cluster, _INPUT_S)] * 3
        if crashes:
            rounds = [(self._interrupt, _INPUT_S), (self._cut_off, _INPUT_S), (self._kill, 0.0)]
            if len(self._services) > 1:
                rounds.append((self._freeze_handler, _INPUT_S))
            rounds.sort(key=lambda _: self._random())
        for number, (inject, input_s) in enumerate(rounds):
            start, end = (len(items) * each // len(rounds) for each in (number, number + 1))
            await self._settle()
            for service in self._services:
                service.failure_count = 0
            fault = self._loop.create_task(inject())
            if start < end:
                self._log(f"the test begins to send items {start} to {end - 1}")
            for item in items[start:end]:
                await asyncio.sleep(input_s / (end - start))
                yield item
            await fault
        await self._settle()
        self._log("the faults are over")

    async def _disturb_cluster(self) -> None:
        await asyncio.gather(
            self._inject(_BROKER_FAULTS, on_service_links=False),
            self._inject(_LINK_FAULTS, on_service_links=True),
        )

    async def _inject(self, kinds: Mapping[str, str], *, on_service_links: bool) -> None:
        cluster = self._cluster
        injector = FaultInjector(
            self._loop, cluster.nodes, cluster.metadata, cluster.parameters, cluster.findings
        )
        injector.clients = [service.name for service in self._services]
        injector.clients_are_peers = on_service_links
        injector.describe = lambda fault, machine: kinds[fault.kind].format(
            broker=machine, for_s=fault.for_s
        )
        parameters = cluster.parameters._replace(
            faults=tuple(kinds), fault_count=self._choose((1, 2)), faults_for_s=_INPUT_S
        )
        schedule = [
            fault._replace(number=next(self._numbers), for_s=self._duration_s())
            for fault in draw_schedule(self._random, parameters)
        ]
        await injector.run(schedule, self._loop.now)

    async def _interrupt(self) -> None:
        """Disturb the cluster, and meanwhile restart a service gracefully or freeze it."""
        disturbance = self._loop.create_task(self._disturb_cluster())
        await asyncio.sleep(self._random() * _INPUT_S)
        service = self._choose_service()
        if self._random() < 0.5:
            await service.terminate()
        else:
            for_s = self._duration_s()
            self._log(f"{service.name} freezes for {for_s:.2f} s")
            service.machine.pause()
            await asyncio.sleep(for_s)
            service.machine.resume()
        await disturbance

    async def _cut_off(self) -> None:
        """Cut a service off from one broker, and crash it before the link heals.

        The service can still read and commit through the other brokers, but what it has sent to
        this broker is lost.
        """
        service = self._choose_service()
        broker = self._choose(list(self._cluster.nodes.values())).machine.name
        for_s = between(self._random, 2 * _INPUT_S, _FAULT_MAX_S)
        self._log(f"{service.name} is cut off from {broker} for {for_s:.2f} s")
        self._loop.network.cut(service.name, broker)
        await asyncio.sleep(for_s)
        service.crash("loses power", power=True)
        self._loop.network.heal(service.name, broker)

    async def _kill(self) -> None:
        """Kill a service in the middle of a burst of input.

        The moment is counted in the service's callbacks, so it suits fast and slow handlers alike.
        """
        service = self._choose_service()
        handlers = HandlerWatch(service.process)
        callbacks_left = int(between(self._random, 10, 60))

        def is_due(process: Process) -> bool:
            nonlocal callbacks_left
            callbacks_left -= process is service.process
            return not callbacks_left

        await self._stop_process(is_due)
        service.crash(f"is killed{handlers.describe()}")

    async def _freeze_handler(self) -> None:
        """Freeze a service inside a handler, until other instances have taken over its records.

        The handler then continues with whatever it had found out before the freeze.
        """
        watches = {service.process: HandlerWatch(service.process) for service in self._services}
        steps_left = self._choose(range(1, 7))

        def is_due(process: Process) -> bool:
            nonlocal steps_left
            steps_left -= process in watches and watches[process].has_advanced()
            return not steps_left

        if (frozen := await self._stop_process(is_due)) is None:
            return
        name, place = frozen.machine.name, watches.pop(frozen).describe()
        self._log(f"{name} freezes{place} until its partitions have moved")
        with suppress(TimeoutError):
            async with asyncio.timeout(_FREEZE_MAX_S):
                await self._until_expelled(frozen.machine.address)
                await self._settle()
                # The new owner needs a heartbeat to learn of the partitions, and time for the work.
                await asyncio.sleep(_FAULT_MAX_S)
        self._log(f"{name} resumes")
        frozen.resume()

    async def _stop_process(self, is_due: Callable[[Process], bool]) -> Process | None:
        """Suspend and return the first process that `is_due` after a callback, unless none is."""
        stopped: list[Process] = []
        is_over = asyncio.Event()

        def check(process: Process) -> None:
            if not stopped and is_due(process):
                process.stop()
                stopped.append(process)
                is_over.set()

        self._loop.watch = check
        self._loop.call_later(_FAULT_MAX_S, is_over.set)
        await is_over.wait()
        self._loop.watch = None
        return stopped[0] if stopped else None

    def _duration_s(self) -> float:
        return between(self._random, 0.5, _FAULT_MAX_S)

    def _choose_service(self) -> Supervisor:
        running = [service for service in self._services if not service.is_finished]
        return self._choose(running or self._services)

    def _choose[T](self, choices: Sequence[T]) -> T:
        return choices[int(self._random() * len(choices))]
