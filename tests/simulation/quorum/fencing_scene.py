"""A simulated cluster with the default timeouts, and the faults that look like a broker's death."""

import asyncio
from itertools import combinations

import pytest

from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.parameters import ClusterParameters
from minikafka.sim.loop import simulation
from minikafka.sim.node import PORT

SETTINGS = {"transaction.state.log.num.partitions": "1", "offsets.topic.num.partitions": "1"}
AT_ONCE = pytest.approx(0.15, abs=0.15)
EARLY = pytest.approx(2.3, abs=0.35)
AFTER_THE_SESSION = pytest.approx(8, abs=1.1)
AFTER_AN_ELECTION_AND_A_SESSION = pytest.approx(12, abs=3)


class Scene:
    def __init__(self, cluster):
        self.cluster, self.loop, self.network = cluster, cluster.loop, cluster.loop.network
        self.controller_id = cluster.metadata.leaders[max(cluster.metadata.leaders)]
        self.controller = cluster.nodes[self.controller_id]
        self.broker_id, self.other_id, *_ = sorted({1, 2, 3} - {self.controller_id})
        self.broker = cluster.nodes[self.broker_id]
        self.ever_fenced = set()
        cluster.metadata.after.append(self._note_fenced)

    def _note_fenced(self, image, _):
        self.ever_fenced |= {node_id for node_id, broker in image.brokers.items() if broker.fenced}

    def kill_with_address(self, node):
        node.crash(power=False)
        node.machine.vanish()

    def others(self, node):
        return [each.machine.name for each in self.cluster.nodes.values() if each is not node]

    def ignore_new_connections(self, node):
        """Close the connections to a broker's listener, and let new ones hang."""
        node.machine.vanish()
        self.close_connections(node)

    def close_connections(self, node):
        for transport in list(node.machine.process.transports):
            if transport.get_extra_info("sockname") == (node.machine.name, PORT):
                transport.abort()

    async def fail_gateway(self, for_s, last=None):
        """Close the connections between the nodes. Those of the node `last` return a bit later."""
        links = list(combinations(self.others(None), 2))
        late = [link for link in links if last and last.machine.name in link]
        for link in links:
            self.network.cut(*link, lose=True)
        for wait_s, healed in ((for_s, [link for link in links if link not in late]), (1.5, late)):
            await asyncio.sleep(wait_s)
            for link in healed:
                self.network.heal(*link)
        await asyncio.sleep(6)

    async def refuse_connections(self, nodes, for_s, apart_s=0.6, then_s=5):
        """Close the nodes' connections, and refuse new ones. The nodes return one by one."""
        names, servers = [node.machine.name for node in nodes], self.network.servers
        for (name, _), server in servers.items():
            server.is_suspended = name in names
        for name in names:
            for other in self.others(None):
                self.network.reset(name, other)
        await asyncio.sleep(for_s)
        for name in names:
            for (host, _), server in servers.items():
                server.is_suspended &= host != name
            await asyncio.sleep(apart_s)
        await asyncio.sleep(then_s)

    async def fenced_after_s(self, broker_id, limit_s=16):
        began_s = self.loop.now
        while not self.cluster.metadata.image.brokers[broker_id].fenced:
            if self.loop.now - began_s > limit_s:
                return None
            await asyncio.sleep(0.02)
        return self.loop.now - began_s


def run(topology, scenario, settings=(), configure=lambda node: None):
    async def main():
        await cluster.until(10, cluster.describe_down_nodes)
        await asyncio.sleep(5)
        return await scenario(Scene(cluster))

    with simulation(limit_s=150) as loop:
        cluster = SimCluster(loop, ClusterParameters(topology, SETTINGS | dict(settings)))
        for node in cluster.nodes.values():
            configure(node)
            node.start()
        result = loop.run_until_complete(loop.machine("client").start(main))
        assert (cluster.findings.violations, loop.errors) == ([], [])
        return result
