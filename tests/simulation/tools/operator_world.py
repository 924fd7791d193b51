"""The seeded operator's cluster, its faults, and the ledger of the records that must survive."""

import asyncio
import itertools
import re
from collections import Counter
from functools import partial

from simulation.tools.replica_faults import fail_replica

from minikafka.protocol.topic_names import TRANSACTION_STATE_TOPIC as STATE_TOPIC
from minikafka.server.metadata.directory_ids import FAILED
from minikafka.sim.cluster.topologies import NodePlan, make_nodes
from minikafka.sim.cluster.watcher import quorum_of

BROKERS = (1, 2, 3, 4)
FAULTS = ("kill", "stop", "pause", "cut", "stale", "destroy", "fail")
FAULTS += ("midway", "handover", "last copy", "failed copy")
"""`cut` separates brokers, and `stale` a broker from the voters. `fail` keeps failing a broker's
replicas of one topic with exceptions. `midway` cuts off one added replica of a move, and hits the
leader when another is in sync. `handover` moves a transaction coordinator to a stale broker.
`last copy` kills a partition's followers one by one, and then destroys its leader. `failed copy`
does the same, but only fails the replica of the last follower.
"""
_SETTINGS = {
    "min.insync.replicas": "1",  # Topics with two replicas must stay writable without one of them.
    "broker.session.timeout.ms": "4000",
    "broker.heartbeat.interval.ms": "1000",
    "replica.lag.time.max.ms": "4000",
    "replica.fetch.max.bytes": "20000",
    "replica.fetch.wait.max.ms": "1500",
    "metadata.max.idle.interval.ms": "0",
    "transaction.state.log.num.partitions": "2",
}
_MAX_LAG_S = 0.4


class Ledger:
    """The keys of the acknowledged records, and of those whose loss a fault alone would explain.

    No fault cuts the power, so there are two such cases. A destroyed broker had the only copy, or a
    topic allows unclean elections and all its in-sync replicas were unavailable.
    """

    def __init__(self, nodes, unclean_topics):
        self.nodes, self.unclean_topics = nodes, unclean_topics
        self.acknowledged, self.excused = set(), set()
        self._exposed = set()

    @staticmethod
    def key(topic, number, count):
        return f"<{topic}-{number}/{count}>".encode()

    def acknowledge(self, topic, number, key):
        self.acknowledged.add(key)
        if any(partition == (topic, number) for partition, _ in self._exposed):
            self.excused.add(key)  # A deposed leader may have acknowledged it.

    def stored(self, broker_id, partition):
        node = self.nodes[broker_id]
        files = (node.disk.names.find(path) for path, _ in node.segments("%s-%d" % partition))  # noqa: UP031  # It is a pair.
        return {key for file in files for key in re.findall(rb"<\w+-\d+/\d+>", bytes(file.data))}

    def excuse_unclean_elections(self, states, unavailable):
        self._exposed = {each for each in self._exposed if each[1] in unavailable}
        for partition, state in states.items():
            if partition[0] in self.unclean_topics and unavailable >= {*(state.isr or state.elr)}:
                self._exposed |= {(partition, n) for n in state.isr or state.elr}
        for partition, broker_id in self._exposed:
            self.excused |= self.stored(broker_id, partition)

    def excuse_only_copies(self, states, destroyed):
        for partition, state in states.items():
            copies = (self.stored(n, partition) for n in state.replicas if n != destroyed)
            self.excused |= self.stored(destroyed, partition).difference(*copies)


class World:
    """Four brokers and their voters, observed through the active controller's metadata."""

    def __init__(self, loop, parts, patch):
        self._patch = patch
        self.loop, self.parts, self.random = loop, parts, loop.stream("faults")
        self.voters = (11, 12, 13) if "voters" in parts else (11,)
        ids = BROKERS + self.voters
        plans = tuple(NodePlan(n, f"n{n}", n in BROKERS, n not in BROKERS) for n in ids)
        nodes = make_nodes(loop, plans, _SETTINGS, dynamic_voters=True)
        self.nodes = dict(zip(ids, nodes, strict=True))
        self.ledger = Ledger(self.nodes, ["a"] if "unclean" in parts else [])
        self.factors = {topic: {self.random.choice((1, 1, 2, 3))} for topic in "ab"}
        self.factors |= {"tx": {2}, STATE_TOPIC: {2}}
        self.gone, self.troubled, self._enlarged = set(), set(), set()
        self.states, self.image, self._tasks = {}, None, []
        self.events, self.violations, self.counts = [], [], Counter()
        lagging = self.random.sample(BROKERS, 2) if "lag" in parts else []
        for n, voter in itertools.product(lagging, self.voters):
            loop.network.link(f"n{voter}", f"n{n}").latency_s = self.random.uniform(
                0.05, _MAX_LAG_S
            )

    def bootstrap(self):
        return ",".join(self.nodes[n].address for n in self.random.sample(BROKERS, len(BROKERS)))

    def log(self, text):
        self.events.append(f"{self.loop.now:7.2f} {text}")

    def violate(self, text):
        self.log(f"VIOLATION: {text}")
        self.violations.append(text)

    async def start(self):
        for node in self.nodes.values():
            node.start()
        assert await self.until(lambda: all(n.is_serving for n in self.nodes.values()), 60)
        self._watcher = asyncio.ensure_future(self.until(self.look, float("inf")))

    def finish(self):
        if self._watcher.done():
            self._watcher.result()
        self._watcher.cancel()
        for error in (*self.loop.errors, *filter(None, (n.failure for n in self.nodes.values()))):
            self.violate(f"a process failed: {error}")

    async def until(self, is_true, limit_s):
        deadline = self.loop.now + limit_s
        while not is_true() and self.loop.now < deadline:  # noqa: ASYNC110  # The time is virtual.
            await asyncio.sleep(0.1)
        return is_true()

    # --- observation

    def look(self):
        """Read the latest committed metadata, log what has changed, and check the factors."""
        quorums = (quorum_of(self.nodes[n].broker) for n in self.voters if self.nodes[n].is_serving)
        for image in (each.image for each in quorums if each.is_leader):
            self.image = image
            self.ledger.excuse_unclean_elections(self.states, self.troubled | self._unavailable())
            for topic, number, state in image.partitions():
                old = self.states.get((topic.name, number))
                if old is None or state.partition_epoch > old.partition_epoch:
                    self._changed((topic.name, number), state)

    def _changed(self, partition, state):
        self.states[partition] = state
        replicas, adding, removing = state.replicas, state.adding_replicas, state.removing_replicas
        self.log(
            f"    {partition}: leader {state.leader} of {replicas} +{adding} -{removing}, "
            f"ISR {state.isr}, ELR {state.elr}"
        )
        asked = self.factors[partition[0]]
        if len(replicas) - len(removing) not in asked and partition not in self._enlarged:
            self.violate(f"{partition} gets {replicas} without {removing}, not {asked} replicas")
        if len(replicas) - len(adding) not in asked:
            self._enlarged.add(partition)  # Cancelling a replaced move can keep extra replicas.

    def is_healed(self):
        """Return whether all partitions that still have a broker are in sync, and none moves."""
        return all(
            self.gone.issuperset(each.replicas)
            or (each.leader >= 0 and {*each.isr} == {*each.replicas} and not each.is_reassigning)
            for each in self.states.values()
        )

    # --- faults

    async def inject_faults(self, duration_s):
        kinds, ends_at = [part for part in self.parts if part in FAULTS], self.loop.now + duration_s
        while self.loop.now < ends_at:
            is_midway = "midway" in kinds and await self.until(self._new_moves, 1)
            kind = "midway" if is_midway else self.random.choice(kinds)
            if len(self.troubled - self.gone) < 2:
                self._spawn(self._inject(kind))
            await asyncio.sleep(self.random.expovariate(1 if "midway" in kinds else 0.5))

    def _spawn(self, fault):
        self._tasks.append(asyncio.ensure_future(fault))

    async def end_faults(self):
        while self._tasks:
            await self._tasks.pop()
        await self.loop.network.wait_until_resumed()
        await asyncio.sleep(5)
        self.log("the faults have ended")

    def _new_moves(self):
        """Return the partitions that have to copy several replicas."""
        return [p for p, s in self.states.items() if len({*s.adding_replicas} - {*s.isr}) > 1]

    async def _interrupt_move(self, partition):
        leader, (slow, fast, *_) = (
            self.states[partition].leader,
            self.states[partition].adding_replicas,
        )
        self._spawn(self._fault("cut", slow, 10))
        if await self.until(lambda: fast in self.states[partition].isr, 8):
            await self._fault(self.random.choice(("kill", "destroy")), leader)

    async def _inject(self, kind):
        random = self.random
        if kind == "midway":
            for partition in self._new_moves()[:1]:
                await self._interrupt_move(partition)
        elif kind == "handover":
            if (state := self.states.get((STATE_TOPIC, random.randrange(2)))) and len(
                state.isr
            ) > 1:
                kinds = {n: "stop" if n == state.leader else "stale" for n in state.isr}
                await asyncio.gather(*(self._fault(kind, n) for n, kind in kinds.items()))
        elif kind == "last copy":
            state = self.states["b", random.randrange(3)]
            for follower in (n for n in state.isr if n != state.leader):
                self._spawn(self._fault("kill", follower, 8))
                await asyncio.sleep(3.5)
            await self._fault("destroy", state.leader)
        elif kind == "failed copy":
            await self._fail_last_copy(self.states["b", random.randrange(3)])
        else:
            await self._fault(kind, random.choice(BROKERS * 2 + self.voters))

    async def _fail_last_copy(self, state):
        followers = [n for n in state.isr if n != state.leader]
        for stale in followers[:-1]:
            self._spawn(self._fault("kill", stale, 4))
            await asyncio.sleep(3.5)
        for last in followers[-1:]:
            self._spawn(self._fault("fail", last, 12, topic="b"))
            await asyncio.sleep(0.5)
        await self._fault("destroy", state.leader)

    def _may_destroy(self, n):
        """Allow one broker's loss, unless a whole partition or a transaction's state goes too."""
        for (topic, _), state in self.states.items():
            others = {*state.replicas} if topic in "ab" else {*state.isr} - self.troubled
            if n in state.replicas and not others - {n}:
                return False
        return n in BROKERS and not self.gone

    async def _fault(self, kind, n, at_least_s=0.5, topic=None):
        node, network = self.nodes.get(n), self.loop.network
        if node is None or n in self.troubled or not node.is_serving:
            return
        self.look()
        kind = "kill" if kind == "destroy" and not self._may_destroy(n) else kind
        peers = {"stale": self.voters, "cut": BROKERS}.get(kind, ())
        hosts = [f"n{peer}" for peer in peers if peer != n]
        self.log(f"FAULT {kind} {n} {hosts or ''}")
        self.counts[f"fault {kind}"] += 1
        self.troubled |= set() if kind == "cut" else {n}
        for host in hosts:
            network.cut(node.host, host)
        if kind in ("kill", "destroy"):
            node.crash(power=False)
        elif kind == "stop":
            # If the shutdown causes an unclean election, the log is cut before the next poll.
            self.look()
            node.stop()
        elif kind == "pause":
            node.machine.pause()
        topic = topic or (self.random.choice("ab") if kind == "fail" else None)
        failures = [fail_replica(self._patch, node, key) for key in self.states if key[0] == topic]
        if kind == "destroy":
            self.gone.add(n)
            await self._excuse_destroyed(n)
            return
        await asyncio.sleep(at_least_s + self.random.uniform(0, 10))
        for host in hosts:
            network.heal(node.host, host)
        for failure in failures:
            failure.end()
        if kind == "fail":  # The next retry can be 30 s away.
            await self.until(lambda: not self._has_failed_replica(n), 40)
        elif kind == "pause":
            node.machine.resume()
        elif kind in ("kill", "stop"):
            await node.down.wait()
            node.start()
        self.log(f"END of {kind} {n}")
        await asyncio.sleep(2)
        self.troubled -= set() if kind == "cut" else {n}

    def _has_failed_replica(self, n):
        return any(state.directory_of(n) == FAILED for state in self.states.values())

    async def _excuse_destroyed(self, n):
        """Until all nodes know of a broker's loss, a change can still leave it the only copy."""
        excuse = partial(self.ledger.excuse_only_copies, self.states, n)
        await self.until(lambda: excuse() or n in self._unavailable(), 30)
        await self.until(excuse, 2 * _MAX_LAG_S if "lag" in self.parts else 0)

    def _unavailable(self):
        return {*BROKERS} - {n for n, each in self.image.brokers.items() if not each.fenced}

    async def while_stopped(self, n, work):
        """Stop a broker for the operator, await `work()`, and start the broker again."""
        node = self.nodes[n]
        if n in self.troubled or not node.is_serving:
            return
        self.troubled.add(n)
        node.stop()
        await node.down.wait()
        await asyncio.sleep(1)
        await work()
        node.start()
        await self.until(lambda: node.is_serving, 30)
        self.troubled.remove(n)
