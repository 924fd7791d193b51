"""No damage to one kind of file on one node loses a committed record or needs an operator.

Each cell damages that file in all of the node's logs, and starts the cluster. A damaged leader
starts before the only other node that has everything, and clients read from it before the
background check begins. A damaged follower has no readers until that check has finished.

A damaged segment or `partition.metadata` is copied again. An index, snapshot, checkpoint or marker
is rebuilt or ignored. Metadata comes back from the quorum. A damaged `meta.properties` or
`quorum-state` can stop the start. A read error takes the directory offline, or stops the node.
"""

import asyncio
import itertools
from collections import defaultdict

import pytest
from simulation import stopped_cluster as stopped
from simulation.stopped_cluster import COMPACTED, GROUPS, PARTITIONS, PLAIN, START_OFFSET, until

from minikafka.server.log.damage.marked_segments import damage_of
from minikafka.sim import file_damage
from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.parameters import ClusterParameters
from minikafka.sim.cluster.watcher import partitions_of, replicas_of
from minikafka.sim.combined.damage import find_damage
from minikafka.sim.loop import simulation
from minikafka_client import Admin, Consumer, Producer

pytestmark = pytest.mark.usefixtures("quiet")

EVERY, FIRST, MIDDLE, LAST = slice(None), slice(1), slice(1, 2), slice(-1, None)
FILES = {
    "first segment": (".log", FIRST),
    "old segment": (".log", MIDDLE),
    "active segment": (".log", LAST),
    "offset index": (".index", EVERY),
    "time index": (".timeindex", EVERY),
    "transaction index": (".txnindex", EVERY),
    "txncrc": (".txncrc", EVERY),
    "producer snapshot": (".snapshot", EVERY),
    "metadata segment": (".log", LAST),
    "metadata snapshot": (".checkpoint", LAST),
    **{
        name: (f"/{name}", EVERY)
        for name in (
            "leader-epoch-checkpoint",
            "partition.metadata",
            "recovery-point-offset-checkpoint",
            "log-start-offset-checkpoint",
            "replication-offset-checkpoint",
            "cleaner-offset-checkpoint",
            "log-check-checkpoint",
            ".kafka_cleanshutdown",
            "meta.properties",
            "quorum-state",
        )
    },
}
"""For each kind of file, its suffix, and which of those files in each directory are damaged."""
FAULTS = {
    "flipped bit": file_damage.flip_bit,
    "zeroed page": file_damage.zero_page,
    "shortened": file_damage.shorten,
    "missing": file_damage.remove,
    "read error": file_damage.make_unreadable,
}
IDENTITY_AND_VOTE = ("meta.properties", "quorum-state")
SAMPLE = (
    ("active segment", "zeroed page", "leader", "stopped"),
    ("old segment", "missing", "follower", "stopped"),
    ("first segment", "flipped bit", "leader", "stopped"),
    ("time index", "shortened", "leader", "stopped"),
    ("metadata segment", "flipped bit", "leader", "stopped"),
    ("metadata snapshot", "missing", "follower", "stopped"),
)


def cells():
    """Yield each combination of file, fault and role after a graceful shutdown, and each kind of
    damage to a leader's segments after all nodes were killed. As in Kafka, a partition then waits
    for its last leader, so that node must be able to start.
    """
    graceful = itertools.product(FILES, FAULTS, ("leader", "follower"), ["stopped"])
    segments = [each for each in FILES if each.endswith("segment")]
    faults = [each for each in FAULTS if each != "read error"]
    for cell in (*graceful, *itertools.product(segments, faults, ["leader"], ["killed"])):
        yield pytest.param(*cell, marks=() if cell in SAMPLE else pytest.mark.slow)


def paths_of(kind, files):
    (suffix, chosen), by_directory = FILES[kind], defaultdict(list)
    is_metadata = kind.startswith("metadata") or kind == "quorum-state"
    for path, data in files.items():
        if data and path.endswith(suffix) and ("__cluster_metadata" in path) == is_metadata:
            by_directory[path.rpartition("/")[0]].append(path)
    return [path for paths in by_directory.values() for path in paths[chosen]]


@pytest.mark.parametrize(("kind", "fault", "role", "end"), list(cells()))
def test_damage_to_one_node(kind, fault, role, end):
    before = stopped.stopped_cluster(is_killed=end == "killed")
    delay_ms = "5000" if role == "leader" else "100"
    settings = stopped.SETTINGS | {"log.initial.task.delay.ms": delay_ms}
    settings |= {
        "minikafka.log.check.bytes.per.second": "10000000",
        "log.retention.check.interval.ms": "500",
    }
    with simulation(limit_s=200) as loop:
        cluster = SimCluster(loop, ClusterParameters("3", settings), is_watched=False)
        for node_id, node in cluster.nodes.items():
            node.cluster_id, node.machine.wall_offset_s = before.cluster_id, 200
            node.replace_files(before.files[node_id])
        cell = Cell(cluster, before, kind, fault, role)
        (client := loop.machine("client")).wall_offset_s = 200
        cluster.play(cell.run_on(client), until_violated=True)
        assert cluster.findings.violations == []


class Cell:
    def __init__(self, cluster, before, kind, fault, role):
        self.cluster, self.before = cluster, before
        self.kind, self.fault, self.role = kind, fault, role
        self.node_id = list(before.files)[2 if role == "leader" else 1]
        self.node = cluster.nodes[self.node_id]
        self.paths = paths_of(kind, before.files[self.node_id])
        assert self.paths, "the cluster must have a file of this kind"

    async def run_on(self, machine):
        for path in self.paths:
            middle = len(self.before.files[self.node_id][path]) // 2
            FAULTS[self.fault](self.node.disk, path, middle)
        await machine.start(self.run)

    async def run(self):
        first, second, last = map(self.cluster.nodes.get, self.before.files)
        first.start()
        last.start()
        if self.role == "leader":
            await asyncio.sleep(2)
        second.start()
        await until(lambda: first.is_serving and second.is_serving | (second is self.node))
        async with Admin(self.cluster.bootstrap) as admin:
            self.admin = admin
            if self.fault == "read error" or self.kind in IDENTITY_AND_VOTE:
                await self.check_without_the_node()
            if self.role == "leader":
                await self.check_as_leader()
            await self.wait_for_repairs()
            if self.role == "follower" or replicas_of(self.node.broker).repairs.repaired_count:
                await self.check_as_leader()
            await self.write()
        for node in self.cluster.nodes.values():
            self.check_files(node)

    async def check_without_the_node(self):
        """Let the node fail if it must, and restore the file that has made it fail."""
        await asyncio.sleep(1.5)
        await self.check_reads()
        self.node.disk.heal()
        if self.node.is_serving:
            return
        await self.node.down.wait()
        await self.write()
        if self.fault != "read error":
            assert self.kind in str(self.node.failure)
            for path in self.paths:
                data = self.before.files[self.node_id][path]
                self.node.disk.mount().replace_atomically_now(path, data)
        self.node.refusals.clear()
        self.node.start()

    async def check_as_leader(self):
        await stopped.make_leader(self.cluster, self.admin, self.node_id)
        await self.check_reads()

    async def check_reads(self):
        options = {"isolation_level": "read_committed", "partition_max_bytes": 4000}
        async with Consumer(self.cluster.bootstrap, **options) as consumer, asyncio.timeout(10):
            for where, values in self.before.values.items():
                records = await read(consumer, where)
                assert not [each.offset for each in records if b"aborted" in each.value]
                if where == COMPACTED and self.kind == "log-start-offset-checkpoint":
                    # A leader that has lost its start offset serves the rest of that segment again.
                    records = [each for each in records if each.offset >= START_OFFSET]
                assert {each.key: each.value for each in records} == values
                target = records[len(records) // 2]
                found = await consumer.offsets_for_times({where: target.timestamp_ms})
                earliest = next(
                    each for each in records if each.timestamp_ms >= target.timestamp_ms
                )
                assert found[where].offset <= earliest.offset
            for group, offsets in GROUPS.items():
                assert await self.admin.list_group_offsets(group) == offsets
            transaction = await self.admin.describe_transaction("writer")
            assert transaction.producer_id == self.before.producer_id

    async def write(self):
        producer = Producer(self.cluster.bootstrap, transactional_id="writer")
        async with asyncio.timeout(10), producer, producer.transaction():
            for where in (PLAIN, COMPACTED):
                key, value = next(iter(self.before.values[where].items()))
                await producer.send(where.topic, value, key=key)

    async def wait_for_repairs(self):
        def describe_obstacle():
            replicas = list(partitions_of(self.node.broker)) if self.node.is_serving else []
            if len(replicas) < len(PARTITIONS):
                return f"the node lacks replicas, or has failed: {self.node.failure}"
            faults = [self.damage_in(self.node, each.log) for each in replicas]
            faults += [f"{each.name} is out of sync" for each in replicas if len(each.isr) < 3]
            return "; ".join(filter(None, faults))

        await self.cluster.until(20, describe_obstacle)

    def damage_in(self, node, log):
        return damage_of(log) or find_damage(node.disk, log.directory, log.log_start_offset)

    def check_files(self, node):
        assert node.failure is None
        for replica in partitions_of(node.broker):
            log, where = replica.log, (replica.topic, replica.index)
            assert log.log_start_offset <= (START_OFFSET if where == COMPACTED else 0)
            assert not self.damage_in(node, log)
            files = node.copy_files(log.directory)
            assert not [path for path in files if path.endswith(".cut") and node is not self.node]
            data = b"".join(data for path, data in files.items() if path.endswith(".log"))
            assert [k for k, v in self.before.values.get(where, {}).items() if v not in data] == []
        if node is not self.node:
            assert not replicas_of(node.broker).repairs.repaired_count


async def read(consumer, where):
    end = (await consumer.end_offsets([where]))[where]
    consumer.assign({where: (await consumer.beginning_offsets([where]))[where]})
    records = []
    while await consumer.position(where) < end:
        if batch := await consumer.next_batch(timeout_ms=100):
            records += batch.records()
    return records
