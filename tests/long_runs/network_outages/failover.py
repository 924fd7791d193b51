"""Measures the write outage after a node is killed together with its address, like a container."""

import time
from collections import defaultdict
from collections.abc import Callable
from random import Random
from statistics import median

from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_client import wait_for_preferred_leaders
from harness.hosts.namespaces import Network

from long_runs.cluster_kills.loaded_cluster import loaded
from long_runs.cluster_kills.run import PARTITIONS, TOPIC
from long_runs.network_outages.outages import RATE, killed_with_address

_SETTLE_S = 4.0


def run(
    cluster: RunningCluster,
    network: Network,
    random: Random,
    count: int,
    say: Callable[[str], None],
) -> str:
    """Kill the active controller and another node in turn. Each node leads one partition."""
    outages_s = defaultdict(list)
    with loaded(cluster, RATE) as load:
        for number in range(count):
            # The random part spreads the kills over the heartbeat interval.
            time.sleep(_SETTLE_S + 2 * random.random())
            node, role = cluster.controller(), "the active controller"
            if number % 2:
                node, role = random.choice(cluster.others(node)), "another node"
            load.take_longest_gaps_ms()
            with killed_with_address(node, network):
                load.wait_for_progress()
                gaps_ms = load.take_longest_gaps_ms()
            say(f"kill {role} ({node.node_id}): outages in ms {gaps_ms}")
            for library, gap_ms in gaps_ms.items():
                outages_s[role, library].append(gap_ms / 1000)
            cluster.wait_unfenced()
            cluster.wait_in_sync(TOPIC)
            cluster.elect_preferred(TOPIC, PARTITIONS)
            wait_for_preferred_leaders(cluster, TOPIC)
            load.wait_for_progress()
        for (role, library), found in sorted(outages_s.items()):
            say(f"{role}, {library}: median {median(found):.1f} s, longest {max(found):.1f} s")
        return load.verify()
