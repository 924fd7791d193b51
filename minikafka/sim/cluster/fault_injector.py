"""Injects the scheduled faults into a cluster and removes each fault when its time is over."""

import asyncio
import errno
from collections import Counter
from collections.abc import Awaitable, Callable
from random import Random
from typing import Final

from minikafka.protocol.ids import NO_LEADER
from minikafka.protocol.topic_names import INTERNAL_TOPICS
from minikafka.sim.cluster.findings import Findings
from minikafka.sim.cluster.metadata_checker import MetadataChecker
from minikafka.sim.cluster.parameters import STALLED_DISK, ClusterParameters, between
from minikafka.sim.cluster.schedule import Fault
from minikafka.sim.cluster.watcher import partitions_of
from minikafka.sim.disk import CrashTiming
from minikafka.sim.disk_stalls import Stall
from minikafka.sim.loop import SimLoop
from minikafka.sim.node import LOG_DIR, BrokerNode

_CRASH_TIMINGS: Final[tuple[CrashTiming, ...]] = ("before", "within", "after")
_OPERATIONS_MAX: Final = 60
_SLOWER: Final = 20
_ALL_STALL_SHARE: Final = 0.2
_COLD_READS_SHARE: Final = 1 / 3
_MANY_BYTES: Final = 1 << 40

Pair = tuple[str, str]
WorkloadFault = Callable[[Callable[[], float]], Awaitable[None]]
"""A coroutine function that injects one fault into a simulation.

Its argument is a function that returns random numbers, which is seeded separately for each fault.
"""


def _describe(fault: Fault, machine: str) -> str:
    return f"{fault.kind} of {machine} (fault {fault.number}, {fault.for_s:.2f} s)"


class FaultInjector:
    """Injects faults into the nodes of a cluster and into the links between machines.

    `injected` counts the faults by kind. `clients` lists the client machines whose links may be
    cut. With `clients_are_peers`, the faults that normally affect links between nodes affect the
    links to these clients instead.

    A workload can add its own kinds of faults to `workload_faults`. It can also set the hook `aim`,
    which delays a fault until a moment that is critical for the workload, and the hook `describe`,
    which words the timeline's entry for a fault on a machine. A node is not restarted while its
    count in `kept_down` is positive.
    """

    def __init__(
        self,
        loop: SimLoop,
        nodes: dict[int, BrokerNode],
        metadata: MetadataChecker,
        parameters: ClusterParameters,
        findings: Findings,
    ) -> None:
        self._loop = loop
        self._nodes = nodes
        self.clients: list[str] = []
        self.clients_are_peers = False
        self._metadata = metadata
        self._parameters = parameters
        self._findings = findings
        self.workload_faults: dict[str, WorkloadFault] = {}
        self.aim: WorkloadFault | None = None
        self.describe: Callable[[Fault, str], str] = _describe
        self.kept_down: Counter[BrokerNode] = Counter()
        self.reboots_after_failure = True
        self._active = 0
        self._last_ended_s = 0.0
        self._slow_disks: Counter[BrokerNode] = Counter()
        self.injected: dict[str, int] = {}
        random = loop.stream("page cache").random
        if parameters.fault_count and random() < _COLD_READS_SHARE:
            # Cold reads are not scheduled, but occur throughout the run.
            for node in nodes.values():
                node.disk.cache.load_s = between(random, 0.0005, 0.03)
                node.disk.cache.eviction_share = between(random, 0.02, 0.3)

    async def run(self, schedule: list[Fault], start_s: float = 0.0) -> None:
        """Inject the faults of `schedule`, and return when the last fault is over.

        The times in the schedule are relative to `start_s`.
        """
        running = []
        for fault in schedule:
            await asyncio.sleep(max(0.001, start_s + fault.at_s - self._loop.time()))
            self._loop.note("fault", str(fault))
            self.injected[fault.kind] = self.injected.get(fault.kind, 0) + 1
            running.append(self._loop.create_task(self._inject(fault)))
        for task in running:
            await task
        for node in self._nodes.values():
            node.disk.heal()
            node.disk.cancel_crash()

    def was_active_since(self, moment_s: float) -> bool:
        """Return whether an injected fault is in effect now, or has ended at or after the virtual
        time `moment_s`.
        """
        return self._active > 0 or self._last_ended_s >= moment_s

    async def keep_running(self, node: BrokerNode) -> None:
        """Restart a node whenever it is down, as a service manager does."""
        random = self._loop.stream(f"service {node.machine.name}").random
        while True:
            await node.down.wait()
            await asyncio.sleep(max(0.001, random() * self._parameters.restart_s))
            while self.kept_down[node]:  # noqa: ASYNC110 -- several faults may keep it down
                await asyncio.sleep(0.05)
            if (
                self.reboots_after_failure and node.failure is not None
            ) or node.disk.has_failed_fsync:
                # A disk failure reboots the whole machine, because after a failed fsync the page
                # cache contains data that is not on disk.
                node.disk.heal()
                node.before_power_loss()
                node.disk.crash(power=True)
                node.after_crash(True)
            self._findings.log_event(f"{node.machine.name} starts")
            node.start()

    # -- choosing the node ------------------------------------------------------------------------

    def _choose_node(self, fault: Fault, random: Callable[[], float]) -> BrokerNode:
        image, nodes = self._metadata.image, list(self._nodes)
        found = NO_LEADER
        partitions = [(topic.name, p) for topic, _, p in image.partitions()]
        own = [p for name, p in partitions if name.startswith("__")]
        others = [p for name, p in partitions if not name.startswith("__")]
        if fault.target == "controller" and self._metadata.leaders:
            found = self._metadata.leaders[max(self._metadata.leaders)]
        elif fault.target == "coordinator" and own:
            found = own[int(random() * len(own))].leader
        elif fault.target == "leader" and others:
            found = others[int(random() * len(others))].leader
        elif fault.target == "follower" and others:
            chosen = others[int(random() * len(others))]
            followers = [node for node in chosen.replicas if node != chosen.leader]
            found = followers[int(random() * len(followers))] if followers else NO_LEADER
        if found not in self._nodes:
            found = nodes[int(random() * len(nodes))]
        return self._nodes[found]

    # -- injecting the fault ----------------------------------------------------------------------

    async def _inject(self, fault: Fault) -> None:
        random = Random(f"{self._loop.seed}/fault {fault.number}").random
        if self.aim is not None:
            await self.aim(random)
        self._active += 1
        if fault.kind in self.workload_faults:
            self._findings.log_event(f"{fault.kind} (fault {fault.number})")
            await self.workload_faults[fault.kind](random)
        else:
            await self._inject_into_node(fault, random)
        await self._loop.network.wait_until_resumed()
        self._active -= 1
        self._last_ended_s = self._loop.now

    async def _inject_into_node(self, fault: Fault, random: Callable[[], float]) -> None:
        node = self._choose_node(fault, random)
        machine, kind = node.machine.name, fault.kind
        self._loop.note("strikes", kind, machine)
        self._findings.log_event(self.describe(fault, machine))
        strike: dict[str, Callable[[], Awaitable[None]]] = {
            "pause": lambda: self._while_paused(node, fault.for_s),
            "cut": lambda: self._while_cut(self._one_link(machine, random), fault, random),
            "isolate": lambda: self._while_cut(self._around(machine), fault, random),
            "split": lambda: self._while_cut(self._split(random), fault, random),
            "cut client": lambda: self._while_cut(
                self._client_link(machine, random), fault, random
            ),
            "slow link": lambda: self._while_slow(machine, fault, random),
            "packet loss": lambda: self._while_lossy(fault),
            "full disk": lambda: self._while_full(node, fault, random),
            "slow disk": lambda: self._while_slow_disk(node, fault.for_s),
            STALLED_DISK: lambda: self._while_stalled(node, fault, random),
            "refused writes": lambda: self._while_refusing(fault.for_s),
        }
        if kind in strike:
            await strike[kind]()
        elif kind in ("kill", "power"):
            node.crash(power=kind == "power")
        elif kind in ("kill all", "power all"):
            for each in self._nodes.values():
                each.crash(power=kind == "power all")
                await asyncio.sleep(max(0.001, random() * fault.draw * 0.2))
        elif kind.endswith("at an operation"):
            operation = 1 + int(random() * _OPERATIONS_MAX)
            moment = _CRASH_TIMINGS[int(random() * len(_CRASH_TIMINGS))]
            node.disk.crash_at(operation, power=kind.startswith("power"), moment=moment)
        elif kind == "clean stop":
            node.stop()
        elif kind == "reset":
            for other in self._others(machine):
                self._loop.network.reset(machine, other)
        elif kind.startswith("failing"):
            node.had_disk_fault = True
            node.disk.fail(kind.removeprefix("failing "), LOG_DIR, error=errno.EIO)
        else:
            assert kind == "wall jump", kind
            offset_s = node.machine.wall_offset_s + (random() - 0.5) * 7_200
            # A broker that is an hour behind rejects all records (message.timestamp.after.max.ms).
            node.machine.wall_offset_s = max(offset_s, -3_500)

    def _others(self, machine: str) -> list[str]:
        if self.clients_are_peers:
            return self.clients
        return [n.machine.name for n in self._nodes.values() if n.machine.name != machine]

    def _one_link(self, machine: str, random: Callable[[], float]) -> list[Pair]:
        others = self._others(machine)
        if not others:
            return []
        pair = (machine, others[int(random() * len(others))])
        return [pair if random() < 0.5 else (pair[1], pair[0])]

    def _client_link(self, machine: str, random: Callable[[], float]) -> list[Pair]:
        client = self.clients[int(random() * len(self.clients))]
        return [(machine, client) if random() < 0.5 else (client, machine)]

    def _around(self, machine: str) -> list[Pair]:
        """Return the links from `machine` to all other nodes, or to the clients if
        `clients_are_peers` is set.
        """
        return [(machine, other) for other in self._others(machine)]

    def _split(self, random: Callable[[], float]) -> list[Pair]:
        machines = [node.machine.name for node in self._nodes.values()]
        side = [machine for machine in machines if random() < 0.5]
        rest = [machine for machine in machines if machine not in side]
        return [(one, other) for one in side for other in rest]

    async def _while_cut(
        self, pairs: list[Pair], fault: Fault, random: Callable[[], float]
    ) -> None:
        network, both, lose = self._loop.network, fault.draw < 0.6, random() < 0.4
        for pair in pairs:
            network.cut(*pair, both=both, lose=lose)
        await asyncio.sleep(fault.for_s)
        for pair in pairs:
            network.heal(*pair, both=both)

    async def _while_slow(self, machine: str, fault: Fault, random: Callable[[], float]) -> None:
        others = self._others(machine)
        directions = [*((machine, other) for other in others), *((o, machine) for o in others)]
        links = [self._loop.network.link(*ends) for ends in directions if random() < 0.5]
        slower_s = fault.draw * 0.4
        for link in links:
            link.latency_s += slower_s
        await asyncio.sleep(fault.for_s)
        for link in links:
            link.latency_s -= slower_s

    async def _while_lossy(self, fault: Fault) -> None:
        machines, share = list(self._loop.machines.values()), 1 / (8 << int(3 * fault.draw))
        for machine in machines:
            machine.packet_loss += share
        await asyncio.sleep(fault.for_s)
        for machine in machines:
            machine.packet_loss -= share

    async def _while_paused(self, node: BrokerNode, for_s: float) -> None:
        paused = node.machine.process
        if node.down.is_set() or paused is None:
            return
        node.machine.pause()
        await asyncio.sleep(for_s)
        if node.machine.process is paused and not paused.dead:
            node.machine.resume()

    async def _while_full(
        self, node: BrokerNode, fault: Fault, random: Callable[[], float]
    ) -> None:
        node.had_disk_fault = True
        node.disk.capacity = node.disk.used + int(random() * 2_000)
        await asyncio.sleep(fault.for_s)
        node.disk.capacity = _MANY_BYTES

    async def _while_refusing(self, for_s: float) -> None:
        """For `for_s` seconds, make the internal topics reject every write by a coordinator as too
        large.
        """
        rules = {
            id(partition.rules): partition.rules
            for node in self._nodes.values()
            for partition in (partitions_of(node.broker) if node.broker is not None else ())
            if partition.topic in INTERNAL_TOPICS and partition.rules.max_message_bytes
        }
        usual = {key: each.max_message_bytes for key, each in rules.items()}
        for each in rules.values():
            each.max_message_bytes = 0
        await asyncio.sleep(for_s)
        for key, each in rules.items():
            each.max_message_bytes = usual[key]

    async def _while_stalled(
        self, node: BrokerNode, fault: Fault, random: Callable[[], float]
    ) -> None:
        """Stall the disk of one node or of all nodes, in most cases until they have withdrawn."""
        session_s = int(self._parameters.settings.get("broker.session.timeout.ms", 9000)) / 1000
        for_s = fault.for_s + (0.5 + fault.draw) * (session_s + 1.5)
        for each in self._nodes.values() if random() < _ALL_STALL_SHARE else (node,):
            stall = Stall(self._loop.now + for_s, blocks_writes=random() < 0.5)
            each.disk.stalls.injected.append(stall)
        await asyncio.sleep(for_s)

    async def _while_slow_disk(self, node: BrokerNode, for_s: float) -> None:
        """Slow down the node's fsync calls for `for_s` seconds.

        If several such faults overlap, their slowdown factors are not multiplied, because a single
        fsync could then take longer than the whole scenario.
        """
        slow = self._slow_disks
        slow[node] += 1
        if slow[node] == 1:
            node.disk.flush_s *= _SLOWER
        await asyncio.sleep(for_s)
        slow[node] -= 1
        if not slow[node]:
            node.disk.flush_s /= _SLOWER
