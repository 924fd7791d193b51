"""Defines and runs probes.

A probe is a few settings, and a function that fails unless each of them has taken effect.
"""

import asyncio
from collections.abc import Callable
from contextlib import ExitStack
from typing import NamedTuple

from harness.brokers.broker import Software, new_id

from minikafka.server.settings.broker import find_setting, unprefixed
from minikafka.server.settings.topic import TopicSettings
from minikafka.sim.cluster.topologies import make_nodes
from minikafka.sim.loop import simulation
from setting_effects.cluster import Cluster
from setting_effects.nodes import PLANS, ProcessNode, SimulatedNode

_SMALL_CLUSTER = {
    "default.replication.factor": "1",
    "offsets.topic.num.partitions": "1",
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.num.partitions": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "group.initial.rebalance.delay.ms": "0",
}
_SNAPSHOTS = {"metadata.log.max.snapshot.interval.ms": "1000"}
_TRIMMING = {"metadata.log.segment.ms": "1000", "metadata.max.retention.bytes": "1"}


class Probe(NamedTuple):
    check: Callable
    settings: dict
    node_count: int
    given: dict
    files: dict
    keeps_topic: bool

    @property
    def is_dynamic(self):
        return all(find_setting(unprefixed(key)).dynamic for key in self.settings)

    def without(self, key):
        return self._replace(settings={k: v for k, v in self.settings.items() if k != key})


def probe(settings, nodes=1, given=None, *, files=None, keeps_topic=False):
    """Turn a check into a probe for `settings`.

    `given` are settings that it needs but does not test, or the values that altering replaces.
    `files` are texts by name, which each process finds in `$home`. With `keeps_topic`, the check
    has the same topic after each restart.
    """
    tested, needed = _merged([settings]), _merged([given or {}])
    return lambda check: Probe(check, tested, nodes, needed, files or {}, keeps_topic)


def probes_of(*modules):
    """Return the probes of these modules, keyed by name."""
    members = (member for module in modules for member in vars(module).items())
    return {name: found for name, found in members if isinstance(found, Probe)}


def _merged(many):
    merged = {}
    for settings in many:
        for key, value in settings.items():
            assert merged.setdefault(key, str(value)) == str(value), f"two values of {key}"
    return merged


class Trial:
    """Runs probes on a shared cluster, once after the start and again after killing all nodes.

    The settings are written to the nodes' files. With `altered`, the settings of dynamic probes are
    applied to the running nodes instead. Then, or if a probe keeps its topic, the probes also run
    after a graceful restart from a metadata snapshot. With `installs`, they finally run after the
    last node has lost its disk and installed the leader's snapshot. `omitted` has pairs of a start
    and a probe that does not run after it. Failures are raised together as an ExceptionGroup.
    """

    def __init__(self, *probes, altered=False, installs=False, omitted=()):
        self._probes = probes
        self._installs = installs
        self._omitted = omitted
        self._plans = PLANS[: max(each.node_count for each in probes)]
        self._tested = _merged(each.settings for each in probes)
        self._altered = _merged(each.settings for each in probes if altered and each.is_dynamic)
        at_start = {k: v for k, v in self._tested.items() if k not in self._altered}
        self._file = _SMALL_CLUSTER | _merged([*(each.given for each in probes), at_start])
        # After a kill, a log's producers are replayed. Kafka expires them as it loads a snapshot.
        self._uses_snapshot = bool(self._altered) or any(each.keeps_topic for each in probes)
        self._failures = []

    def simulate(self):
        with simulation(1) as loop:
            made = make_nodes(loop, self._plans, self._file, dynamic_voters=False)
            nodes = [SimulatedNode(node) for node in made]
            run = loop.machine("client").start(lambda: self._run(nodes, fail_fast=True))
            loop.run_until_complete(run)
        self._raise_failures()

    def run_processes(self, software, directory):
        nodes = [ProcessNode(directory / p.machine, software, p.node_id) for p in self._plans]
        cluster_id = new_id()
        if software is Software.APACHE and "listeners" in self._altered:
            # Kafka 4.4 fails to start from a snapshot with an added listener ("Unable to start
            # acceptor").
            self._uses_snapshot = False
        with ExitStack() as cleanup:
            for node in nodes:
                cleanup.callback(node.kill)
                node.prepare(nodes[0], cluster_id, self._file)
                for each in self._probes:
                    for name, text in each.files.items():
                        (node.home / name).write_text(text)
            asyncio.run(self._run(nodes, fail_fast=False))
        self._raise_failures()

    async def _run(self, nodes, fail_fast):
        lives = {"first": self._alter, "restarted": self._kill}
        if self._uses_snapshot:
            lives["snapshot"] = self._stop_after_snapshot
        if self._installs:
            lives["installed"] = self._install_snapshot
        for life, begin in lives.items():
            await begin(nodes)
            for number, each in enumerate(self._probes):
                if (life, each) in self._omitted:
                    continue
                name = f"{'kept' if each.keeps_topic else life}-{number}-{each.check.__name__}"
                try:
                    async with Cluster(nodes, name, self._topic_defaults(each)) as cluster:
                        await cluster.assert_described(each.settings)
                        await each.check(cluster)
                except Exception as failure:  # noqa: BLE001  # raised when all probes have run
                    failure.add_note(f"{life}: {each.check.__name__}")
                    self._failures.append(failure)
                    if fail_fast:
                        return
        for node in nodes:
            node.kill()

    async def _alter(self, nodes):
        if self._altered:
            async with Cluster(nodes, "setup", {}) as cluster:
                await cluster.alter(self._altered)

    async def _kill(self, nodes):
        """Kill the nodes. They find altered settings in the log, and then write snapshots."""
        for node in nodes:
            node.kill()
            if self._uses_snapshot:
                node.configure(_SNAPSHOTS | (_TRIMMING if self._installs else {}))

    async def _stop_after_snapshot(self, nodes):
        cluster = Cluster(nodes, "snapshot", {})
        await cluster.start()
        end_offset = (await cluster.quorum()).high_watermark
        await cluster.until(lambda: min(map(cluster.snapshot_offset, cluster.nodes)) >= end_offset)
        for node_id in reversed(cluster.nodes):
            await cluster.stop(node_id)

    async def _install_snapshot(self, nodes):
        cluster = Cluster(nodes, "install", {})
        # Apache Kafka trims its metadata log once a minute.
        await cluster.until(lambda: not cluster.has_first_metadata(1), 90)
        nodes[-1].kill()
        nodes[-1].replace_disk()
        await cluster.start()
        assert not cluster.has_first_metadata(len(nodes))

    def _topic_defaults(self, own):
        """Return topic configs that shield one probe's topics from the settings of the other
        probes.
        """
        foreign = self._tested.keys() - own.settings.keys()
        return {
            key: declared.text(declared.default)
            for key, declared in TopicSettings.declarations.items()
            if foreign.intersection(declared.synonyms)
        }

    def _raise_failures(self):
        if self._failures:
            raise ExceptionGroup("some settings did not take effect", self._failures)
