"""`Cluster`: real brokers for a test, each a process of its own."""

from __future__ import annotations

import os
from base64 import urlsafe_b64encode
from collections.abc import Collection, Iterable, Mapping
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING, Any, Self

from minikafka.runtime.entropy import random_source, random_uuid
from minikafka.server.metadata.topic_names import (
    INTERNAL_TOPICS,
)
from minikafka.testing.active_faults import ActiveFaults
from minikafka.testing.awaitable import awaitable, in_thread
from minikafka.testing.defaults import DEFAULTS
from minikafka.testing.errors import ClusterError, NotReadyError
from minikafka.testing.faults import AsyncFaults, Faults
from minikafka.testing.inspection import Group, Inspector, Record
from minikafka.testing.ipc.shared_files import Event, EventLog
from minikafka.testing.ipc.specs import NodeSpec, PartitionInfo
from minikafka.testing.other_tools import real_import, real_os
from minikafka.testing.processes.launcher import Launcher
from minikafka.testing.processes.layout import HOST, METRICS_PORT, Ports, node_config, reserve_ports
from minikafka.testing.processes.nodes import Nodes
from minikafka.testing.processes.options import (
    ClusterOptions,
    Topics,
    as_properties,
    node_configs,
    require_host,
    topic_arguments,
    versions_by_key,
)
from minikafka.testing.running import hold, leave_events
from minikafka.testing.security.access import Access
from minikafka.testing.security.options import ADMIN, Security, security_options
from minikafka.testing.state import Snapshot, StateKeeper
from minikafka.testing.time_machine import TimeMachine
from minikafka.testing.timing import Duration, expect, keep_checking, retry, seconds

if TYPE_CHECKING:
    from minikafka.testing.security.keys import Keys


class Cluster:
    """A cluster on the loopback interface, started by `with`, `async with` or `start()`.

    Nodes are numbered from `first_node_id`, by default 1. Methods block and may be called from any
    thread; `aio` has them as coroutines. They raise ValueError for wrong arguments, and
    ClusterError if a node that they need stays unavailable for 30 seconds.
    """

    bootstrap: str
    """The value for `bootstrap.servers`."""
    addresses: dict[int, str]
    """`host:port` by node."""
    metrics_addresses: dict[int, str]
    """`host:port` of /metrics, /livez and /readyz, by node with `minikafka.metrics.port`."""
    pids: Mapping[int, int]
    """Process ids of the nodes that are up."""
    faults: Faults

    def __init__(
        self,
        brokers: int = 1,
        *,
        config: Mapping[str, object] | None = None,
        broker_config: Mapping[int, Mapping[str, object]] | None = None,
        features: Mapping[str, int] | None = None,
        api_versions: Mapping[str, int | None] | None = None,
        topics: Topics | None = None,
        port: int = 0,
        first_node_id: int | None = None,
        advertised_host: str = HOST,
        fsync: bool = False,
        security: Security | None = None,
        launcher: Launcher | None = None,
    ) -> None:
        """`config` has the settings of all brokers, `broker_config` those of single ones by node
        id, `features` finalized levels (KIP-584), `api_versions` the highest version to advertise
        by API. `topics` exist at the start and after each reset. `port` is the first node's, 0 for
        free ones. `advertised_host` must lead clients to 127.0.0.1. With `fsync` the brokers flush
        as in production. `security` is "tls", "mtls", "plain", "scram" or "oauthbearer", or a dict
        with users and rights too. Clusters that share a `launcher` start faster.
        """
        self.options = ClusterOptions(
            configs=node_configs(brokers, first_node_id, config, broker_config),
            features=dict(features or {}),
            api_versions=versions_by_key(api_versions),
            topics=topic_arguments(topics),
            advertised_host=require_host(advertised_host),
            port=port,
            fsync=fsync,
            security=security_options(security),
        )
        self._launcher = launcher
        self._resources: ExitStack | None = None
        self.aio = AsyncCluster(self)

    def start(self) -> Self:
        """Start the nodes, and return when all of them serve. They run until `close`, or until
        this process ends.
        """
        if self._resources is not None:
            raise ClusterError("the cluster is running already")
        with ExitStack() as resources:
            ports, metrics = reserve_ports(self.options.configs, self.options.port, resources)
            nodes, self.keys = _launch(self.options, ports, metrics, self._launcher, resources)
            host = self.options.advertised_host
            self.addresses = {node: f"{host}:{own.client}" for node, own in ports.items()}
            self.metrics_addresses = {node: f"{HOST}:{port}" for node, port in metrics.items()}
            access = Access(nodes, self.keys)
            access.set_up()
            self.bootstrap = ",".join(self.addresses.values())
            self.pids = nodes.pids
            self.event_log = nodes.events
            self._nodes = nodes
            self._inspector = Inspector(nodes)
            self._active_faults = ActiveFaults(nodes)
            self._time_machine = TimeMachine(nodes)
            self._state = StateKeeper(nodes, self._time_machine)
            self.faults = Faults(nodes, self._active_faults, self._inspector, access)
            for name, keywords in self.options.topics.items():
                self.create_topic(name, **keywords)
            self._initial = self._state.snapshot() if self.options.topics else self._state.empty
            nodes.events.begin()
            hold(self, self.bootstrap, nodes.events, resources)
            self._resources = resources.pop_all()
        return self

    def close(self) -> None:
        """Kill the nodes and remove their files. Idempotent."""
        resources, self._resources = self._resources, None
        if resources is not None:
            resources.close()

    __enter__ = start

    def __exit__(self, kind: object = None, error: object = None, trace: object = None) -> None:
        if self._resources is not None:
            leave_events(self.event_log, error)
        self.close()

    async def __aenter__(self) -> Self:
        return await in_thread(self.start)

    async def __aexit__(self, *error: object) -> None:
        self.__exit__(*error)  # takes milliseconds, and a cancelled task must not skip it

    def client_settings(
        self, client: str, user: str = ADMIN, *, password: str | None = None
    ) -> dict[str, Any]:
        """What "confluent-kafka", "aiokafka", "kafka-python" or "java" needs to connect as a user
        of `security`; for "sdk", all but the address.
        """
        make = real_import("minikafka.testing.security.client_settings").client_settings
        return dict(make(client, self.bootstrap, self.keys, user, password))

    # -- topics, groups, roles --------------------------------------------------------------------

    def create_topic(
        self,
        name: str,
        partitions: int = -1,
        *,
        replication_factor: int = -1,
        config: Mapping[str, object] | None = None,
    ) -> str:
        """Create a topic, and return its name once every broker serves it. -1 is the default.

        A topic of that name to which nothing was written is replaced: a client that lives on may
        have had it created automatically.
        """
        is_unused = not any(self._nodes.call_all("agent.has_written", name).values())
        arguments = (name, partitions, replication_factor, as_properties(config), is_unused)
        self._nodes.spread(self._nodes.call_controller("metadata.create_topic", *arguments))
        return name

    def topics(self) -> dict[str, list[PartitionInfo]]:
        """The partitions of all topics but the internal ones."""
        topics = self._nodes.view().topics
        return {name: topics[name] for name in sorted(topics) if name not in INTERNAL_TOPICS}

    def records(
        self, topic: str, partition: int | None = None, *, committed: bool = True
    ) -> list[Record]:
        """What a consumer would read from the beginning, by partition and offset. Records of open
        and aborted transactions are included only with `committed=False`.
        """
        return retry(lambda: self._inspector.records(topic, partition, committed=committed))

    def group(self, group: str) -> Group:
        """The state, members and committed offsets of a group."""
        return retry(lambda: self._inspector.group(group))

    def clients(self) -> list[str]:
        """The ids of the clients that are connected."""
        return sorted(set().union(*self._nodes.call_all("network.client_ids").values()))

    def leader(self, topic: str, partition: int = 0) -> int:
        """The node that leads a partition; waits for the election if the leader is down."""
        return self._inspector.leader(topic, partition)

    def coordinator(self, group: str | None = None, *, transactional_id: str | None = None) -> int:
        """The node that coordinates a group or a transactional id."""
        return self.leader(*self._inspector.coordinator_partition(group, transactional_id))

    def controller(self) -> int:
        """The node that is the active controller."""
        return retry(self._nodes.controller)

    def events(self) -> list[Event]:
        """What has happened since the last reset, oldest first."""
        return self._nodes.events.read()

    # -- waiting: all raise WaitTimeout, an AssertionError, by default after 30 s -----------------

    def wait_for_records(
        self, topic: str, count: int = 1, *, timeout: Duration | None = None
    ) -> list[Record]:
        """Wait until the topic exists and has at least `count` records; returns all of them."""
        __tracebackhide__ = True

        def attempt() -> list[Record]:
            if topic not in self._nodes.view().topics:
                raise NotReadyError(f"there is no topic {topic}")
            records = self._inspector.records(topic, None, committed=True)
            if len(records) < count:
                raise NotReadyError(f"{topic} has {len(records)} of {count} records")
            return records

        return expect(attempt, timeout)

    def wait_for_group(
        self, group: str, members: int = 1, *, timeout: Duration | None = None
    ) -> Group:
        """Wait until the group is stable with so many members, and none can miss a new record."""
        __tracebackhide__ = True
        return expect(lambda: self._inspector.require_stable(group, members), timeout)

    def wait_until_consumed(
        self, group: str, topic: str | None = None, *, timeout: Duration | None = None
    ) -> None:
        """Wait until the group has committed every record of `topic`, or of all its topics; a
        share group, until each is accepted, rejected or given up.
        """
        __tracebackhide__ = True
        expect(lambda: self._inspector.require_consumed(group, topic), timeout)

    def assert_values(
        self,
        topic: str,
        values: Iterable[bytes | str | None],
        *,
        ordered: bool = True,
        timeout: Duration | None = None,
    ) -> None:
        """Wait for so many records, then assert that the topic has exactly these values.

        With no values it does not wait, and the topic need not exist.
        """
        __tracebackhide__ = True
        wanted = [value.encode() if isinstance(value, str) else value for value in values]
        if wanted:
            records = self.wait_for_records(topic, len(wanted), timeout=timeout)
        else:
            records = expect(lambda: self._inspector.records_if_any(topic, committed=True), timeout)
        found = [each.value for each in records]
        if found != wanted and (ordered or sorted(found, key=repr) != sorted(wanted, key=repr)):
            raise AssertionError(f"{topic} has {found}, expected {wanted}")

    def assert_no_records(
        self, topic: str, *, during: Duration = "1s", committed: bool = True
    ) -> None:
        """Watch a topic, which need not exist, for so long; fail as soon as it has a record."""
        __tracebackhide__ = True

        def check() -> None:
            __tracebackhide__ = True
            if records := retry(lambda: self._inspector.records_if_any(topic, committed=committed)):
                values = [each.value for each in records]
                raise AssertionError(f"{topic} has {values}, expected no record")

        keep_checking(check, seconds(during))

    # -- time and state ---------------------------------------------------------------------------

    def advance(self, duration: Duration, *, silent: str | Collection[str] = ()) -> None:
        """Let time pass for the brokers: retention, compaction, expiry and timeouts happen now.

        Group members and transactions time out only if their client has disconnected, or if
        `silent` has their client id, member id, group instance id or transactional id. The
        locks of queues that run out meanwhile end, whoever holds them.
        """
        by_ms = round(seconds(duration) * 1000)
        self._nodes.events.add("time", f"advance by {duration}")
        self._time_machine.advance(by_ms, _as_collection(silent))

    def snapshot(self) -> Snapshot:
        """Save topics, records, the progress of groups, dynamic configs and the time.

        Raises ClusterError while a transaction is open or a fault harms a node.
        """
        if self._active_faults.harms_nodes:
            raise ClusterError("a snapshot needs all nodes: end the faults first")
        return self._state.snapshot()

    def restore(
        self, snapshot: Snapshot, *, keep: str | Collection[str] = (), spare_producers: bool = False
    ) -> list[str]:
        """End all faults and go back to a snapshot; returns the client ids that were disconnected.

        Clients whose ids are in `keep` stay connected and in their groups, and topics that they
        are reading are emptied instead of deleted. With `spare_producers`, the idle producers of
        a single broker are among the ids but stay connected, and do not ask for their topics again.
        """
        if os.path.dirname(snapshot.directory) != self._nodes.directory:
            raise ValueError("this is a snapshot of another cluster")
        self._active_faults.end_all()
        return self._state.restore(snapshot, _as_collection(keep), spare_producers=spare_producers)

    def reset(
        self, *, keep: str | Collection[str] = (), spare_producers: bool = False
    ) -> list[str]:
        """Go back to the start, with no topics but `topics`, as `restore` does to a snapshot."""
        return self.restore(self._initial, keep=keep, spare_producers=spare_producers)


class AsyncCluster:
    """The methods of `Cluster` as coroutines, during which the caller's event loop goes on."""

    def __init__(self, cluster: Cluster) -> None:
        self.blocking = cluster

    @property
    def faults(self) -> AsyncFaults:
        """The methods of `Cluster.faults` as coroutines."""
        return AsyncFaults(self.blocking.faults)

    start = awaitable(Cluster.start)
    close = awaitable(Cluster.close)
    client_settings = awaitable(Cluster.client_settings)
    create_topic = awaitable(Cluster.create_topic)
    topics = awaitable(Cluster.topics)
    records = awaitable(Cluster.records)
    group = awaitable(Cluster.group)
    clients = awaitable(Cluster.clients)
    leader = awaitable(Cluster.leader)
    coordinator = awaitable(Cluster.coordinator)
    controller = awaitable(Cluster.controller)
    events = awaitable(Cluster.events)
    wait_for_records = awaitable(Cluster.wait_for_records)
    wait_for_group = awaitable(Cluster.wait_for_group)
    wait_until_consumed = awaitable(Cluster.wait_until_consumed)
    assert_values = awaitable(Cluster.assert_values)
    assert_no_records = awaitable(Cluster.assert_no_records)
    advance = awaitable(Cluster.advance)
    snapshot = awaitable(Cluster.snapshot)
    restore = awaitable(Cluster.restore)
    reset = awaitable(Cluster.reset)


def _launch(
    options: ClusterOptions,
    ports: Mapping[int, Ports],
    metrics_ports: Mapping[int, int],
    launcher: Launcher | None,
    resources: ExitStack,
) -> tuple[Nodes, Keys | None]:
    """Nodes that serve, and their keys; `resources` ends them."""
    if launcher is None:
        launcher = Launcher()
        resources.callback(launcher.close)
    cluster_id = urlsafe_b64encode(random_uuid(random_source()).bytes).decode().rstrip("=")
    directory = f"{launcher.call('directory')}/cluster-{cluster_id}"
    real_os.mkdir(directory)
    resources.callback(_remove, launcher, directory)
    events = EventLog(directory)
    resources.callback(events.close)
    keys: Keys | None = None
    if options.security is not None:  # other clusters do not pay for the imports
        new_keys = real_import("minikafka.testing.security.keys").Keys
        keys = new_keys(options.security, directory, options.advertised_host)
    specs = {
        node: NodeSpec(
            node_id=node,
            cluster_id=cluster_id,
            directory=directory,
            config=node_config(node, ports, directory, options, keys)
            | ({METRICS_PORT: str(metrics_ports[node])} if node in metrics_ports else {}),
            features=options.features,
            api_versions=options.api_versions,
            node_by_port={port: owner for owner, own in ports.items() for port in own},
            fsync=options.fsync,
        )
        for node in ports
    }
    nodes = Nodes(launcher, specs, events)
    resources.callback(nodes.close)
    if DEFAULTS.whole_log:
        nodes.impose("log.show_all")
    for node in nodes.ids:
        nodes.start(node)
    nodes.settle()
    return nodes, keys


def _remove(launcher: Launcher, directory: str) -> None:
    with suppress(ClusterError):  # the files of a fork server that is gone are removed by the next
        launcher.call("remove", directory)


def _as_collection(names: str | Collection[str]) -> Collection[str]:
    return [names] if isinstance(names, str) else names
