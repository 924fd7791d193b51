"""The files of a stopped cluster of three nodes, and the data that clients must find in them.

One node is the active controller and leads all partitions. It is the last one to stop.
"""

import asyncio
from contextlib import suppress
from functools import cache
from typing import NamedTuple

from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.parameters import ClusterParameters
from minikafka.sim.cluster.watcher import partitions_of, quorum_of
from minikafka.sim.loop import simulation
from minikafka.sim.transactions.parameters import short_timeouts
from minikafka_client import Admin, NewTopic, Producer, TopicPartition
from minikafka_client.errors import ClientError

PLAIN, COMPACTED = TopicPartition("plain", 0), TopicPartition("compacted", 0)
PARTITIONS = (
    PLAIN,
    COMPACTED,
    TopicPartition("__consumer_offsets", 0),
    TopicPartition("__transaction_state", 0),
)
START_OFFSET = 4
GROUPS = {f"group {number}": {PLAIN: 10 + number} for number in range(4)}
SETTINGS = {key: str(value) for key, value in short_timeouts(3).items()} | {
    "transaction.state.log.num.partitions": "1",
    "auto.leader.rebalance.enable": "false",
    "log.index.interval.bytes": "1000",
    "log.cleaner.min.compaction.lag.ms": "1000000",
    "metadata.log.max.record.bytes.between.snapshots": "1500",
    "metadata.log.segment.ms": "1000",
    "metadata.max.retention.bytes": "1",
}
_WHILE_WRITING = {
    "log.roll.ms": "300",
    "log.initial.task.delay.ms": "100",
    "log.cleaner.backoff.ms": "500",
    "minikafka.log.check.bytes.per.second": "100000",
}
# After a kill, only the checkpointed recovery points tell damage from a torn tail.
_FLUSHED = {"log.flush.interval.messages": "1", "log.flush.offset.checkpoint.interval.ms": "500"}
_SEGMENTS = {"internal.segment.bytes": "9000", "segment.ms": "1000000"}
_COMPACTION = {
    "cleanup.policy": "compact,delete",
    "min.compaction.lag.ms": "0",
    "min.cleanable.dirty.ratio": "0.01",
}


class StoppedCluster(NamedTuple):
    """`files` has each node's files, in the order in which the nodes stopped. `values` has the last
    committed value of each key that has not been deleted.
    """

    cluster_id: str
    files: dict[int, dict[str, bytes]]
    values: dict[TopicPartition, dict[bytes, bytes]]
    producer_id: int


@cache
def stopped_cluster(*, is_killed: bool) -> StoppedCluster:
    settings = SETTINGS | _WHILE_WRITING | (_FLUSHED if is_killed else {})
    with simulation("stopped cluster", limit_s=200) as loop:
        cluster = SimCluster(loop, ClusterParameters("3", settings))
        for node in cluster.nodes.values():
            node.start()
        main = loop.machine("client").start(lambda: _fill_and_stop(cluster, is_killed))
        stopped = loop.run_until_complete(main)
        assert (cluster.findings.violations, loop.errors) == ([], [])
        return stopped


async def _fill_and_stop(cluster, is_killed):
    await cluster.until(10, cluster.describe_down_nodes)
    order = sorted(cluster.nodes, key=lambda n: quorum_of(cluster.nodes[n].broker).node.is_leader)
    async with Admin(cluster.bootstrap) as admin:
        await admin.create_topic(NewTopic(PLAIN.topic, 1, 3, _SEGMENTS))
        await admin.create_topic(NewTopic(COMPACTED.topic, 1, 3, _SEGMENTS | _COMPACTION))
        values = await _write(cluster, admin)
        await admin.delete_records({COMPACTED: START_OFFSET})
        producer_id = (await admin.describe_transaction("writer")).producer_id
        await make_leader(cluster, admin, order[-1])
    await asyncio.sleep(2.5)
    for node in map(cluster.nodes.get, order):
        if is_killed:
            node.crash(power=False)
            await asyncio.sleep(0.3)
        node.stop()
        await node.down.wait()
    files = {node_id: cluster.nodes[node_id].copy_files() for node_id in order}
    return StoppedCluster(cluster.nodes[1].cluster_id, files, values, producer_id)


async def _write(cluster, admin):
    values = {PLAIN: {}, COMPACTED: {}}
    async with (
        Producer(cluster.bootstrap) as plain,
        Producer(cluster.bootstrap, transactional_id="writer") as writer,
    ):
        for number in range(16):
            is_aborted = number % 3 == 2
            pairs = {
                key: b"%s %d" % (b"aborted" if is_aborted else key, number) + 900 * b"."
                for key in (b"repeated", b"key %d" % number, b"other key %d" % number)
            }
            with suppress(InterruptedError):
                async with writer.transaction():
                    for key, value in pairs.items():
                        await writer.send(COMPACTED.topic, value, key=key)
                    if is_aborted:
                        raise InterruptedError
                # The first transaction and its marker lie below the start offset.
                values[COMPACTED] |= pairs if number else {}
            for key in (b"key %d" % number, b"other key %d" % number):
                values[PLAIN][key] = key + 900 * b"."
                await plain.send(PLAIN.topic, values[PLAIN][key], key=key)
            if number % 4 == 3:
                await admin.alter_group_offsets(*list(GROUPS.items())[number // 4])
                await asyncio.sleep(0.4)  # The internal topics start new segments.
    return values


async def until(condition, at_most_s=20):
    async with asyncio.timeout(at_most_s):
        while not condition():  # noqa: ASYNC110  # The time is virtual.
            await asyncio.sleep(0.05)


async def make_leader(cluster, admin, node_id):
    """Make a node lead all partitions, as soon as it is in sync."""

    def leads_all():
        broker = cluster.nodes[node_id].broker
        led = [each for each in (partitions_of(broker) if broker else ()) if each.is_leader]
        return len(led) == len(PARTITIONS)

    replicas = sorted(cluster.nodes, key=lambda each: each != node_id)
    async with asyncio.timeout(20):
        await admin.alter_partition_reassignments(dict.fromkeys(PARTITIONS, replicas))
        while not leads_all():
            with suppress(ClientError):
                await admin.elect_leaders(PARTITIONS)
            await asyncio.sleep(0.1)
