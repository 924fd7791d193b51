"""Kills the nodes of a cluster in turn under five clients of each kind, and verifies every record.

    PYTHONPATH=tests python -m long_runs.sdk_endurance.failovers --failovers 30

The exit status is 1 if a record was lost, repeated or reordered, or if an aborted one was read.

The clients are plain and transactional ones. `make sdk-failovers` kills the three nodes 30 times in
all, which takes 4 minutes.
"""

import argparse
import asyncio
import logging
import sys
import tempfile
import time
from pathlib import Path

import uvloop
from harness.brokers.cluster import RunningCluster

from long_runs.sdk_endurance.load import PARTITIONS, TOPICS, Load, say
from minikafka_client import Admin

SETTINGS = {"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3"}
_INTERNAL = ("__consumer_offsets", "__transaction_state")


async def run(cluster: RunningCluster, failovers: int, transaction_version: int) -> bool:
    if transaction_version == 1:
        async with Admin(cluster.bootstrap) as admin:
            await admin.update_features({"transaction.version": 1}, downgrade=True)
    async with Load(cluster.bootstrap, width=5, interval_s=0.1) as load:
        try:
            await load.progress()
            for number in range(failovers):
                victim, began = cluster.nodes[number % len(cluster.nodes)], time.monotonic()
                await asyncio.to_thread(victim.kill)
                await load.progress()
                took_s = time.monotonic() - began
                say(f"{number + 1}: node {victim.node_id} killed, recovered in {took_s:.1f} s")
                await asyncio.to_thread(_restore, cluster)
            await load.settle()
        finally:
            exact = load.report()
    return exact


def _restore(cluster: RunningCluster) -> None:
    """Restart the killed node, and move its partition and coordinator leaderships back to it."""
    cluster.start()
    cluster.wait_in_sync(*TOPICS, *_INTERNAL)
    for topic in (*TOPICS, *_INTERNAL):
        cluster.elect_preferred(topic, PARTITIONS if topic in TOPICS else 3)


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m long_runs.sdk_endurance.failovers", description=__doc__
    )
    parser.add_argument("--failovers", type=int, default=30)
    parser.add_argument("--transaction-version", type=int, choices=(1, 2), default=2)
    parser.add_argument("--log-level", default="ERROR")
    arguments = parser.parse_args()
    logging.basicConfig(level=arguments.log_level, format="%(asctime)s %(name)s: %(message)s")
    with (
        tempfile.TemporaryDirectory() as directory,
        RunningCluster(Path(directory), settings=SETTINGS) as cluster,
    ):
        return (
            0 if uvloop.run(run(cluster, arguments.failovers, arguments.transaction_version)) else 1
        )


if __name__ == "__main__":
    sys.exit(main())
