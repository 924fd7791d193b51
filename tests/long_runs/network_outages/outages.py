"""Injects random outages, and checks the cluster after each one and again after an idle period."""

import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from itertools import permutations
from random import Random

from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node
from harness.hosts.namespaces import Network

from long_runs.cluster_kills.loaded_cluster import loaded
from long_runs.cluster_kills.run import PARTITIONS, TOPIC
from long_runs.network_outages.idle_topic import IDLE_TOPIC, IdleTopic

RATE = 60
RECOVERY_S = 90.0
_REQUEST_TIMEOUT_MS = 2_000
_LAG_MS = 4_000
SETTINGS = {
    # With these timeouts, most outages make the nodes abandon their connections.
    "replica.socket.timeout.ms": str(_REQUEST_TIMEOUT_MS),
    "request.timeout.ms": str(_REQUEST_TIMEOUT_MS),
    "replica.lag.time.max.ms": str(_LAG_MS),
    "offsets.topic.num.partitions": "3",
    "auto.leader.rebalance.enable": "false",
}
_TOPICS = (TOPIC, IDLE_TOPIC, "__consumer_offsets")
_SHORTEST_S, _LONGEST_S = 2.0, 30.0
_KILL_SHARE = 0.2


def run(
    cluster: RunningCluster,
    network: Network,
    random: Random,
    count: int,
    say: Callable[[str], None],
) -> str:
    """Inject `count` faults under a light load. Raises `AssertionError` if a check fails."""
    with (
        loaded(cluster, RATE, _REQUEST_TIMEOUT_MS) as load,
        closing(IdleTopic(cluster, _REQUEST_TIMEOUT_MS)) as idle,
    ):
        idle.write_and_read(RECOVERY_S)
        for number in range(1, count + 1):
            # Short outages are more frequent, because they end before leaders have moved.
            for_s = _SHORTEST_S * (_LONGEST_S / _SHORTEST_S) ** random.random()
            with _any_fault(cluster, network, random) as description:
                say(f"{number}. {description} for {for_s:.1f} s")
                time.sleep(1)
                idle.write()
                time.sleep(for_s - 1)
            ended_s = time.monotonic()
            cluster.wait_in_sync(*_TOPICS, timeout_s=RECOVERY_S)
            load.wait_for_progress()
            recovery_s = time.monotonic() - ended_s
            # TCP doubles its retransmission timeout, so a packet can be as late as the outage was
            # long. A leader that is misled by it needs up to 1.5 lag times to shrink the ISR.
            time.sleep(max(0, for_s - recovery_s) + 1.5 * _LAG_MS / 1000)
            cluster.wait_in_sync(*_TOPICS, timeout_s=RECOVERY_S)
            idle.write_and_read(RECOVERY_S)
            load.wait_for_progress()
            say(f"{number}. recovered after {recovery_s:.1f} s")
            cluster.elect_preferred(TOPIC, PARTITIONS)
            cluster.elect_preferred(IDLE_TOPIC, idle.partitions)
        idle.close()  # The check kills the nodes, and librdkafka may then hang in `close`.
        return load.verify()


@contextmanager
def _any_fault(cluster: RunningCluster, network: Network, random: Random) -> Iterator[str]:
    """Keep a random fault in effect during the block, and yield its description."""
    node, peer = random.sample(cluster.nodes, 2)
    if random.random() < _KILL_SHARE:
        with killed_with_address(node, network):
            yield f"kill node {node.node_id} with its address"
        return
    peers = [other.host for other in cluster.others(node)]
    whom, hosts = random.choice(
        [
            (f"node {peer.node_id}", [peer.host]),
            (f"node {peer.node_id}", [peer.host]),
            ("its peers", peers),
            ("the clients", [network.outside]),
            ("its peers and the clients", [*peers, network.outside]),
        ]
    )
    outgoing = [(node.host, host) for host in hosts]
    incoming = [(host, node.host) for host in hosts]
    both = (f"between node {node.node_id} and {whom}", outgoing + incoming)
    where, links = random.choice(
        [
            *(2 * [both]),
            *(2 * [(f"from node {node.node_id} to {whom}", outgoing)]),
            *(2 * [(f"to node {node.node_id} from {whom}", incoming)]),
            ("between all nodes", list(permutations(network.hosts, 2))),
        ]
    )
    for link in links:
        network.drop(*link)
    yield f"drop packets {where}"
    network.heal()


@contextmanager
def killed_with_address(node: Node, network: Network) -> Iterator[None]:
    """Kill a node so that it closes its connections but refuses none. Restart it afterwards."""
    network.drop("all", node.host)
    node.kill()
    with network.without_address(node.host):
        network.heal()
        yield
    node.spawn()
