"""Runs scripts that write to the metadata quorum of a simulated cluster, under all its checkers."""

import asyncio
from itertools import count

from harness.quorum.quorum_process import write_value
from harness.waiting import eventually

from minikafka.protocol.errors import KafkaError
from minikafka.sim.cluster.cluster import LIMIT_S, NO_EXCEPTION, SimCluster
from minikafka.sim.cluster.parameters import ClusterParameters
from minikafka.sim.cluster.schedule import draw_schedule
from minikafka.sim.cluster.watcher import quorum_of
from minikafka.sim.loop import simulation

KEYS = 12
OBSERVER_ID = 1
# These settings take a snapshot every few records and delete the log that the snapshot covers.
SHORT_LOGS = {
    "metadata.log.max.record.bytes.between.snapshots": "1500",
    "metadata.max.retention.bytes": "2000",
}
_FAULTS = ("kill", "power", "isolate", "pause", "clean stop")


def raft(node):
    """Return a node's Raft manager, or None if it is not running."""
    return None if node.broker is None else quorum_of(node.broker)


async def until(what, condition):
    return await eventually(condition, what=what, timeout_s=30)


class Script:
    """The steps that scripts share. Only the voters run, and one broker if there is an observer.

    `acknowledged` lists the offsets of the successful calls of `write`.
    """

    def __init__(self, cluster, has_observer):
        self.cluster, self.loop = cluster, cluster.loop
        self.voters = [node for node in cluster.nodes.values() if node.settings.is_controller]
        self.observer = cluster.nodes[OBSERVER_ID]
        self.nodes = [*self.voters, self.observer] if has_observer else self.voters
        self.acknowledged = []
        self._numbers = count(1)

    def start(self):
        for node in self.nodes:
            if node.down.is_set():
                node.start()

    def leader(self):
        """Return the leader with the highest epoch, or None if no node leads."""
        leading = [node for node in self.voters if raft(node) and raft(node).is_leader]
        return max(leading, key=lambda node: raft(node).leader_epoch, default=None)

    async def elect(self):
        return await until("a leader", self.leader)

    def write_on(self, node, key, value):
        """Start a write in a node's process. Return its task, whose result is an error or None."""

        async def write():
            try:
                offset = await write_value(quorum, key, value)
            except KafkaError as error:
                return error.code
            # The checker has seen that all records below its end offset are durable on a majority.
            assert offset < self.cluster.metadata.end_offset, "the write is not committed"
            self.acknowledged.append(offset)
            return None

        quorum = raft(node)
        return node.machine.process.context.copy().run(node.broker._scope.spawn, write(), key)

    def write(self, writes=1):
        """Start some writes on the current leader. Do nothing if there is no leader."""
        if leader := self.leader():
            for _ in range(writes):
                number = next(self._numbers)
                self.write_on(leader, f"key-{number % KEYS}", f"value-{number}")

    async def settle(self):
        """Wait for a leader, and check that a new write reaches every node."""
        await self.elect()
        before = len(self.acknowledged)
        await until("a write", lambda: self.write() or len(self.acknowledged) > before)

        def is_applied_everywhere():
            quorums = [raft(node) for node in self.nodes]
            if not all(quorums):
                return False
            last = max(*self.acknowledged, *(quorum.log_end_offset - 1 for quorum in quorums))
            return all(quorum.image.offset == last for quorum in quorums)

        await until("all nodes to apply all writes", is_applied_everywhere)


async def write_during_faults(script):
    """Keep writing while the cluster's fault injector runs a schedule, and then settle."""
    cluster, loop = script.cluster, script.loop
    injector, random = cluster.fault_injector, loop.stream("writes").random
    script.start()
    for node in script.nodes:
        node.disk.flush_s = 0.0003 * 100 ** random()
        loop.create_task(injector.keep_running(node))
    schedule = draw_schedule(loop.stream("schedule").random, cluster.parameters)
    faults = loop.create_task(injector.run(schedule, start_s=loop.now))
    while not faults.done():
        script.write(1 + int(random() * 3))
        await asyncio.sleep(random() * 0.4)
    await faults
    await until("shutdowns to end", lambda: not any(node.is_stopping for node in script.nodes))
    await script.settle()


async def depend_on_a_truncated_log(script):
    """Make a deposed leader truncate its log, and then need its disk for every commit."""
    network, random = script.loop.network, script.loop.stream("writes").random
    script.start()
    await script.settle()
    old = script.leader()
    others = [node for node in script.voters if node is not old]
    for other in others:
        network.cut(old.machine.name, other.machine.name)
    script.write(10 + int(random() * 20))
    await until("a new leader", lambda: script.leader() in others)
    for other in others:
        network.heal(old.machine.name, other.machine.name)
    next(node for node in others if node is not script.leader()).crash(power=False)
    for _ in range(20):
        script.write()
        await asyncio.sleep(random() * 0.2)
    script.start()
    await script.settle()


def simulate(scenario, seed, settings=None, *, voters=3, has_observer=False, until_violated=True):
    """Run `scenario(script)` with one or three voters, and return the outcome."""
    parameters = ClusterParameters(
        f"{voters}+3",
        settings or {},
        faults=_FAULTS,
        fault_count=12,
        faults_for_s=12.0,
        longest_fault_s=4.0,
    )
    with simulation(f"quorum {seed}", limit_s=LIMIT_S) as loop:
        cluster = SimCluster(loop, parameters)
        script = Script(cluster, has_observer)
        for node_id, node in list(cluster.nodes.items()):
            if node not in script.nodes:
                del cluster.nodes[node_id]  # No fault is wasted on a broker that never starts.
        cluster.play(scenario(script), until_violated=until_violated)
        for node in script.nodes:
            cluster.findings.require(node.failure is None, NO_EXCEPTION, repr(node.failure))
        return cluster.outcome(seed, [], len(script.acknowledged), 0)


def run_script(scenario, settings=None, *, seed=1, **options):
    """Call `simulate`, and fail if a guarantee is violated."""
    outcome = simulate(scenario, seed, settings, **options)
    assert not outcome.violations, outcome.violations
    return outcome
