"""Everything that a test can do to a cluster: `kafka.faults`."""

from __future__ import annotations

import errno
import itertools
from collections.abc import Sequence
from functools import partial
from typing import Any, Literal, TypedDict, Unpack

from minikafka.testing.active_faults import ActiveFaults, Fault, Outage, Undo
from minikafka.testing.awaitable import awaitable
from minikafka.testing.inspection import Inspector
from minikafka.testing.ipc.specs import CLIENTS, DiskFault, LinkFault, Peer, RequestFault
from minikafka.testing.ipc.topic_fields import require_selectable
from minikafka.testing.names import api_named, error_named
from minikafka.testing.processes.nodes import Nodes
from minikafka.testing.security.access import Access
from minikafka.testing.timing import Duration, retry, seconds


class Connections(TypedDict, total=False):
    """Selects connections of a node; all of them by default.

    `peers`: other nodes' ids and "clients". `client`: only this client id. `direction`: only what
    the node receives ("in") or sends ("out").
    """

    peers: Peer | Sequence[Peer]
    client: str
    direction: Literal["in", "out", "both"]


class Requests(TypedDict, total=False):
    """Selects requests of clients; all of an API by default.

    Of those that match, on all nodes together, the first `skip` are spared and `count` are hit.
    """

    client: str
    topic: str
    partition: int
    node: int
    count: int
    skip: int


class Faults:
    """Each method begins a fault and returns it. Where `node` is optional, None means all nodes.

    All raise ValueError for a node, API, error code, member or producer that does not exist.
    """

    def __init__(
        self, nodes: Nodes, active: ActiveFaults, inspector: Inspector, access: Access
    ) -> None:
        self._access = access
        self._nodes = nodes
        self._active = active
        self._inspector = inspector
        self._numbers = itertools.count()

    def end_all(self) -> None:
        """End all faults, and wait until all replicas are in sync. Moved leaders stay."""
        if self._active.end_all():
            self._nodes.settle()

    # -- processes --------------------------------------------------------------------------------

    def kill(self, node: int) -> Fault:
        """SIGKILL. When the fault ends, the node starts again with its data and its port."""
        return self._active.begin(f"kill node {node}", Outage(self._nodes.require(node)))

    def stop(self, node: int) -> Fault:
        """A controlled shutdown, which moves the leaderships away first. Ends like `kill`."""

        def shut_down() -> None:
            if node in self._nodes.running:
                self._nodes.call(node, "agent.stop")

        outage = Outage(self._nodes.require(node))
        return self._active.begin(f"stop node {node}", outage, first=shut_down)

    def pause(self, node: int) -> Fault:
        """SIGSTOP: connections stay open and nothing is answered, as in a long GC pause."""
        outage = Outage(self._nodes.require(node), is_pause=True)
        return self._active.begin(f"pause node {node}", outage)

    def restart(self, node: int) -> Fault:
        """Stop the node unless it is down, start it, and wait until it is back."""
        if not self._active.end_outages(node):
            self.stop(node).end()
        return self._active.begin(f"node {node} was restarted")

    # -- the network ------------------------------------------------------------------------------

    def cut(self, node: int | None = None, **which: Unpack[Connections]) -> Fault:
        """Nothing gets through and nobody is told. What was sent arrives when the fault ends."""
        links = _links(self._nodes, node, which, is_cut=True)
        return self._active.begin(_text("cut", node=node, **which), *links)

    def slow(
        self,
        node: int | None = None,
        *,
        latency: Duration = 0,
        bytes_per_second: float | None = None,
        **which: Unpack[Connections],
    ) -> Fault:
        """Add latency and limit the bandwidth, for each connection and direction."""
        rate, latency_s = bytes_per_second, seconds(latency)
        if not (latency_s if rate is None else rate) > 0:
            raise ValueError("slow() needs a latency, or a bytes_per_second above 0")
        links = _links(
            self._nodes, node, which, latency_s=latency_s, bytes_per_s=rate and float(rate)
        )
        text = _text("slow", node=node, latency=latency, bytes_per_second=rate, **which)
        return self._active.begin(text, *links)

    def drop_connections(self, node: int | None = None, **which: Unpack[Connections]) -> Fault:
        """Close the connections once; new ones are accepted."""
        drop = partial(self._nodes.call_all, "network.drop", _links(self._nodes, node, which))
        return self._active.begin(_text("drop connections", node=node, **which), first=drop)

    # -- the disk of the partitions' logs ---------------------------------------------------------

    def disk_full(self, node: int | None = None) -> Fault:
        """Writes fail with ENOSPC: producers get KAFKA_STORAGE_ERROR, consumers go on."""
        effect = DiskFault(_chosen(self._nodes, node), errno.ENOSPC)
        return self._active.begin(_text("disk full", node=node), effect)

    def disk_slow(self, node: int | None = None, *, latency: Duration) -> Fault:
        """Every append to a segment blocks the broker for this long."""
        effect = DiskFault(_chosen(self._nodes, node), latency_s=seconds(latency))
        return self._active.begin(_text("disk slow", node=node, latency=latency), effect)

    def disk_failure(self, node: int | None = None) -> Fault:
        """Reads and writes fail with EIO, and the broker exits at the first, as Kafka's does.

        It starts again when the fault ends.
        """
        effect = DiskFault(_chosen(self._nodes, node), errno.EIO)
        return self._active.begin(_text("disk failure", node=node), effect)

    # -- requests ---------------------------------------------------------------------------------

    def error(self, api: str | int, code: str | int, **which: Unpack[Requests]) -> Fault:
        """Answer with an error code instead of serving. Other topics and partitions of the same
        request are served.
        """
        error = error_named(code)
        return self._on_requests(error.name, "error", api, which, error_code=error.value)

    def delay_response(self, api: str | int, delay: Duration, **which: Unpack[Requests]) -> Fault:
        """Serve the request, and answer after the delay, or when the fault ends."""
        return self._on_requests(f"delay of {delay}", "delay", api, which, delay_s=seconds(delay))

    def drop_response(
        self, api: str | int, *, disconnect: bool = False, **which: Unpack[Requests]
    ) -> Fault:
        """Serve the request and never answer. Responses keep their order, so the connection is
        stuck: it is closed when the fault ends, or at once with `disconnect`.
        """
        return self._on_requests("no response", "disconnect" if disconnect else "drop", api, which)

    def observe(self, api: str | int, **which: Unpack[Requests]) -> Fault:
        """Only count the requests, for `hits` and `wait`."""
        return self._on_requests("a counter", "observe", api, which)

    def _on_requests(
        self, text: str, action: str, api: str | int, which: Requests, **effect: Any
    ) -> Fault:
        key = api_named(api)
        _check(which, Requests)
        _chosen(self._nodes, which.get("node"))
        require_selectable(key, which.get("topic"), which.get("partition"))
        counter = f"{self._nodes.directory}/fault-{next(self._numbers)}"
        effect |= {"limit" if name == "count" else name: value for name, value in which.items()}
        fault = RequestFault(counter, action, key.value, **effect)
        return self._active.begin(_text(f"{text} for {api}", **which), fault)

    # -- roles ------------------------------------------------------------------------------------

    def move_leader(self, topic: str, partition: int = 0, *, to: int | None = None) -> Fault:
        """Elect the in-sync replica `to`, or the next one. When the fault ends, the former leader
        is elected again if it is in sync.
        """
        nodes, before = self._nodes, self._inspector.leader(topic, partition)

        def elect(node: int | None) -> None:
            nodes.spread(nodes.call_controller("metadata.elect", topic, partition, node))

        def move_back() -> None:
            found = nodes.view().topics.get(topic, ()) if before in nodes.running else ()
            if partition < len(found) and before in found[partition].isr:
                elect(before)

        text = _text(f"move the leader of {topic}-{partition}", to=to)
        return self._active.begin(text, Undo(move_back), first=partial(elect, to))

    def move_coordinator(
        self,
        group: str | None = None,
        *,
        transactional_id: str | None = None,
        to: int | None = None,
    ) -> Fault:
        """Move the coordinator of a group or of a transactional id, as `move_leader` does."""
        topic, partition = self._inspector.coordinator_partition(group, transactional_id)
        return self.move_leader(topic, partition, to=to)

    def expel(self, group: str, member: str | None = None) -> Fault:
        """Remove members from a group, as a session timeout does; they may join again.

        `member` is a client id, member id or group instance id; None means all members.
        """

        def attempt() -> None:
            self._nodes.call(self._inspector.coordinator(group), "groups.expel", group, member)

        text = f"expel {member or 'all members'} from group {group}"
        return self._active.begin(text, first=partial(retry, attempt))

    def fence_producer(self, transactional_id: str) -> Fault:
        """Abort the producer's transaction and fence it for good, as a second instance does."""

        def attempt() -> None:
            coordinator = self._inspector.coordinator(None, transactional_id)
            self._nodes.call(coordinator, "transactions.fence", transactional_id)

        text = f"fence producer {transactional_id}"
        return self._active.begin(text, first=partial(retry, attempt))

    # -- security ---------------------------------------------------------------------------------

    def revoke(self, user: str, right: str | None = None) -> Fault:
        """Take away a right that `security` has given to a user, or all of them."""
        begin, undo = self._access.revoked(user, [] if right is None else [right])
        return self._active.begin(f"{user} loses {right or 'all rights'}", undo, first=begin)

    def change_password(self, user: str, password: str = "changed") -> Fault:
        """The former one is refused from the next login on; open connections stay."""
        begin, undo = self._access.changed_password(user, password)
        return self._active.begin(f"change the password of {user}", undo, first=begin)

    def expire_certificate(self, user: str | None = None) -> Fault:
        """The brokers show an expired certificate to new connections; or a user's file has one."""
        begin, undo = self._access.expired_certificate(user)
        return self._active.begin(_text("expire the certificate", user=user), undo, first=begin)

    def expire_tokens(self) -> Fault:
        """Every token that is shown has expired; open connections stay."""
        begin, undo = self._access.expired_tokens()
        return self._active.begin("expire all tokens", undo, first=begin)


class AsyncFaults:
    """The methods of `Faults` as coroutines: `kafka.aio.faults`."""

    def __init__(self, faults: Faults) -> None:
        self.blocking = faults

    kill = awaitable(Faults.kill)
    stop = awaitable(Faults.stop)
    pause = awaitable(Faults.pause)
    restart = awaitable(Faults.restart)
    cut = awaitable(Faults.cut)
    slow = awaitable(Faults.slow)
    drop_connections = awaitable(Faults.drop_connections)
    disk_full = awaitable(Faults.disk_full)
    disk_slow = awaitable(Faults.disk_slow)
    disk_failure = awaitable(Faults.disk_failure)
    error = awaitable(Faults.error)
    delay_response = awaitable(Faults.delay_response)
    drop_response = awaitable(Faults.drop_response)
    observe = awaitable(Faults.observe)
    move_leader = awaitable(Faults.move_leader)
    move_coordinator = awaitable(Faults.move_coordinator)
    expel = awaitable(Faults.expel)
    fence_producer = awaitable(Faults.fence_producer)
    revoke = awaitable(Faults.revoke)
    change_password = awaitable(Faults.change_password)
    expire_certificate = awaitable(Faults.expire_certificate)
    expire_tokens = awaitable(Faults.expire_tokens)
    end_all = awaitable(Faults.end_all)


def _chosen(nodes: Nodes, node: int | None) -> tuple[int, ...]:
    return nodes.ids if node is None else (nodes.require(node),)


def _links(nodes: Nodes, node: int | None, which: Connections, **effect: Any) -> list[LinkFault]:
    _check(which, Connections)
    own, client = _chosen(nodes, node), which.get("client")
    peers = which.get("peers", (*nodes.ids, CLIENTS) if client is None else CLIENTS)
    named = [peers] if isinstance(peers, int | str) else peers
    others = tuple(peer if peer == CLIENTS else nodes.require(peer) for peer in named)
    inward = LinkFault(others, own, client, **effect)
    outward = LinkFault(own, others, client, **effect)
    directions = {"in": [inward], "out": [outward], "both": [inward, outward]}
    if which.get("direction", "both") not in directions:
        raise ValueError(f'direction is "in", "out" or "both", not {which["direction"]!r}')
    return directions[which.get("direction", "both")]


def _check(which: Connections | Requests, kind: type) -> None:
    """A misspelt selector must not widen a fault, nor a wrong type make it miss."""
    for name, value in which.items():
        if name not in kind.__annotations__:
            raise TypeError(f"unknown selector {name!r}; there are {list(kind.__annotations__)}")
        if name in ("client", "topic") and not isinstance(value, str):
            raise TypeError(f"{name} must be a string, not {value!r}")
        if name in ("partition", "count", "skip") and not (
            isinstance(value, int) and 0 <= value < 1 << 31
        ):
            raise ValueError(f"{name} must be an integer from 0 to 2^31 - 1, not {value!r}")


def _text(what: str, **details: object) -> str:
    given = ", ".join(f"{name}={value}" for name, value in details.items() if value is not None)
    return f"{what} ({given})" if given else what
