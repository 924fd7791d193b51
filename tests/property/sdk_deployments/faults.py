"""Network faults and moves of the coordinator, which happen while a deployment continues."""

import asyncio
from contextlib import contextmanager, suppress
from math import inf

from property.sdk_deployments.plans import SESSION_S

from minikafka_client import TopicPartition

_OFFSETS = TopicPartition("__consumer_offsets", 0)
_RECOVERY_S = 6
"""How long a member may need to reach its coordinator again after a fault."""


async def until(condition, timeout_s=inf):
    """Wait until a condition holds, or the timeout has passed."""
    deadline = asyncio.get_running_loop().time() + timeout_s
    while not condition() and asyncio.get_running_loop().time() < deadline:  # noqa: ASYNC110  # The time is virtual.
        await asyncio.sleep(0.25)


class Faults:
    """Injects one fault at a time, because several short ones could add up to a whole session."""

    def __init__(self, world, admin, promises):
        self._loop = asyncio.get_running_loop()
        self._world = world
        self._admin = admin
        self._promises = promises
        self._task = None

    async def ended(self):
        if self._task is not None:
            await self._task

    async def start(self, fault, random, *arguments):
        """Begin a fault during the following steps, usually in the middle of a rebalance."""

        async def run():
            changed = self._promises.changed
            with suppress(TimeoutError):
                async with asyncio.timeout(random.uniform(0, 12)):
                    for _ in range(random.randint(1, 3)):
                        changed.clear()
                        await changed.wait()
            await asyncio.sleep(random.uniform(0, random.choice([0.003, 0.03, 1])))
            await fault(random, *arguments)
            await asyncio.sleep(_RECOVERY_S)

        await self.ended()
        self._promises.is_start_uncertain = True
        self._task = asyncio.create_task(run())

    async def disturb_links(self, random, instances):
        """Reset, slow down or cut an instance's links, for much less than a session."""
        victim, network = random.choice(list(instances.values())), self._world.network
        name, period = victim.name, [self._loop.now, inf]
        hosts = [node.host for node in self._world.nodes]
        way = random.choice(["reset", "slow", "cut", "cut for responses"])
        self._promises.note(f"the links of {name} are {way}")
        links = [network.link(host, name) for host in hosts]
        if way != "cut for responses":
            links += [network.link(name, host) for host in hosts]
        if way != "reset":
            victim.disturbances.append(period)
        usual_s = links[0].latency_s
        for link in links:
            if way == "slow":
                link.latency_s = 0.2
            elif way != "reset":
                link.cut()
        await asyncio.sleep(random.uniform(1, 4))
        if way == "reset" or random.random() < 0.5:
            for host in hosts:
                network.reset(name, host)
        for link in links:
            link.latency_s = usual_s
            if link.cuts:
                link.heal()
        period[1] = self._loop.now

    async def cut_off(self, random, instances):
        with self.unreachable(random.choice(list(instances.values())), random):
            await asyncio.sleep(SESSION_S + random.uniform(1, 8))

    @contextmanager
    def unreachable(self, instance, random):
        """Cut an instance off from all brokers. The block must last for more than a session."""
        network, resets = self._world.network, random.random() < 0.5
        self._promises.note(f"{instance.name} is cut off")
        period = [self._loop.now, inf]
        instance.cut_offs.append(period)
        for node in self._world.nodes:
            network.cut(instance.name, node.host, lose=resets)
        yield
        for node in self._world.nodes:
            network.heal(instance.name, node.host)
        period[1] = self._loop.now + _RECOVERY_S
        self._promises.note(f"{instance.name} is reachable again")

    async def move_coordinator(self, random):
        """Restart or kill the coordinator's node, or elect another one while it keeps running."""
        nodes, admin, moves = self._world.nodes, self._admin, self._promises.coordinator_moves
        partition = (await admin.describe_topic(_OFFSETS.topic)).partitions[0]
        node = next(each for each in nodes if each.settings.node_id == partition.leader)
        way = random.choice(["stopped", "killed"] + ["replaced"] * (len(nodes) - 1))
        self._promises.note(f"the coordinator {node.host} is {way}")
        moves.append(inf)
        period = [self._loop.now, inf]
        for instance in self._promises.instances:
            instance.disturbances.append(period)
        if way == "replaced":
            replicas = sorted(partition.replicas, key=lambda each: each == partition.leader)
            await admin.alter_partition_reassignments({_OFFSETS: replicas})
            await admin.elect_leaders([_OFFSETS])
        else:
            node.stop() if way == "stopped" else node.crash(power=False)
            await until(node.down.is_set)
            await asyncio.sleep(random.uniform(0, 2))
            node.start()
            await until(lambda: node.is_serving)
        moves[-1] = period[1] = self._loop.now
        self._promises.note("the coordinator is back")
