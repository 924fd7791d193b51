"""Fault injection for test clusters, available as `kafka.faults`."""

import errno
import itertools
from collections.abc import Sequence
from functools import partial
from typing import Any, Literal, TypedDict, Unpack

from minikafka.protocol.apis import ApiKey
from minikafka.testing.active_faults import ActiveFaults, Fault, Outage, Undo
from minikafka.testing.awaitable import awaitable
from minikafka.testing.inspection import Inspector
from minikafka.testing.ipc.specs import CLIENTS, DiskFault, LinkFault, Peer, RequestFault
from minikafka.testing.ipc.topic_fields import require_selectable
from minikafka.testing.names import api_named, error_named
from minikafka.testing.processes.nodes import Nodes
from minikafka.testing.security.access import Access
from minikafka.testing.timing import retry
from minikafka.text.durations import Duration, seconds


class Connections(TypedDict, total=False):
    """Keyword arguments that select the connections that an injected network fault affects. By
    default, all connections are selected.

    Attributes:
        peers: The other end of the connections: a node id, "clients", or a list of these.
        client: Select only the client connections that use this client id. With TLS, the fault
            misses a connection's first request, from which the test kit learns the id.
        direction: "in" for the data that the node receives, "out" for the data that it sends, or
            "both".
    """

    peers: Peer | Sequence[Peer]
    client: str
    direction: Literal["in", "out", "both"]


class Requests(TypedDict, total=False):
    """Keyword arguments that select the client requests of a fault.

    By default all requests of the API are selected. Requests between brokers are never selected.

    Attributes:
        client: Select only requests with this client id.
        topic: Select only requests for this topic.
        partition: Select only requests for this partition index.
        node: Select only requests to this node.
        count: The number of matching requests to affect, summed over all nodes.
        skip: The number of matching requests to let through before the fault applies.
    """

    client: str
    topic: str
    partition: int
    node: int
    count: int
    skip: int


class Faults:
    """The methods that inject faults into a cluster, available as `cluster.faults`.

    Each method starts a fault and returns it as a `Fault`. The fault lasts until its `with` block
    exits, `end()` is called, or the cluster is reset. Faults can overlap.

    Do not create instances yourself. The constructor's arguments `nodes`, `active`, `inspector` and
    `access` are internal parts of the cluster.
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
        """End all injected faults. If any fault was active, wait until all replicas
        are in sync.

        Leaders and coordinators that were moved are not moved back.

        Raises:
            ClusterError: The cluster did not recover in time.
        """
        if self._active.end_all():
            self._nodes.wait_until_in_sync()

    # -- processes --------------------------------------------------------------------------------

    def kill(self, node: int) -> Fault:
        """Kill a node's process with SIGKILL.

        Args:
            node: The node id.

        Returns:
            The fault. When it ends, the node restarts with the same data and port.

        Raises:
            ValueError: The node does not exist.
        """
        return self._active.begin(f"kill node {node}", Outage(self._nodes.require(node)))

    def stop(self, node: int) -> Fault:
        """Shut a node down gracefully, which first moves its partition leaderships to other nodes.

        Args:
            node: The node id.

        Returns:
            The fault. When it ends, the node restarts with the same data and port.

        Raises:
            ValueError: The node does not exist.
        """

        def shut_down() -> None:
            if node in self._nodes.running:
                self._nodes.call(node, "agent.stop")

        outage = Outage(self._nodes.require(node))
        return self._active.begin(f"stop node {node}", outage, first=shut_down)

    def pause(self, node: int) -> Fault:
        """Freeze a node's process, like a long garbage collection pause.

        The node's connections stay open, but it does not respond.

        Args:
            node: The node id.

        Returns:
            The fault. When it ends, the process resumes.

        Raises:
            ValueError: The node does not exist.
        """
        outage = Outage(self._nodes.require(node), is_pause=True)
        return self._active.begin(f"pause node {node}", outage)

    def restart(self, node: int) -> Fault:
        """Restart a node and wait until it serves requests again.

        A running node is shut down gracefully first. If `kill` or `stop` is keeping the node down,
        that fault ends.

        Args:
            node: The node id.

        Returns:
            A fault that has no lasting effect and does not need to be ended.

        Raises:
            ValueError: The node does not exist.
        """
        if not self._active.end_outages(node):
            self.stop(node).end()
        return self._active.begin(f"node {node} was restarted")

    # -- the network ------------------------------------------------------------------------------

    def cut(self, node: int | None = None, **which: Unpack[Connections]) -> Fault:
        """Simulate a network partition: stop all traffic on a node's connections without closing
        them.

        A client can still complete a TCP handshake with the node.

        Args:
            node: The node id, or None for all nodes.
            **which: Selects the connections. `peers` is a node id, "clients" or a list of these,
                `client` is a client id, and `direction` is "in", "out" or "both" as seen from the
                node.

        Returns:
            The fault. When it ends, the data that was sent in the meantime is delivered.

        Raises:
            ValueError: A node does not exist, or `direction` is invalid.
            TypeError: A selector is unknown or has the wrong type.
        """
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
        """Add latency to a node's connections, limit their bandwidth, or both.

        Args:
            node: The node id, or None for all nodes.
            latency: The delay to add in each direction, as seconds, a `timedelta` or a string such
                as "50ms".
            bytes_per_second: The bandwidth of each connection in each direction, or None for no
                limit.
            **which: Selects the connections by `peers`, `client` and `direction`, as for `cut`.

        Returns:
            The fault.

        Raises:
            ValueError: Neither a latency nor a positive bandwidth was given, a node does not exist,
                or `direction` is invalid.
            TypeError: A selector is unknown or has the wrong type.
        """
        rate, latency_s = bytes_per_second, seconds(latency)
        if not (latency_s if rate is None else rate) > 0:
            raise ValueError("slow() needs a latency or a bytes_per_second that is greater than 0")
        links = _links(
            self._nodes, node, which, latency_s=latency_s, bytes_per_s=rate and float(rate)
        )
        text = _text("slow", node=node, latency=latency, bytes_per_second=rate, **which)
        return self._active.begin(text, *links)

    def drop_connections(self, node: int | None = None, **which: Unpack[Connections]) -> Fault:
        """Close a node's current connections. The node still accepts new connections.

        Args:
            node: The node id, or None for all nodes.
            **which: Selects the connections by `peers`, `client` and `direction`, as for `cut`.

        Returns:
            A fault that has no lasting effect and does not need to be ended.

        Raises:
            ValueError: A node does not exist, or `direction` is invalid.
            TypeError: A selector is unknown or has the wrong type.
        """
        drop = partial(self._nodes.call_all, "network.drop", _links(self._nodes, node, which))
        return self._active.begin(_text("drop connections", node=node, **which), first=drop)

    # -- the disk of the partitions' logs ---------------------------------------------------------

    def disk_full(self, node: int | None = None) -> Fault:
        """Make writes to a node's partition logs fail with ENOSPC.

        Producers receive KAFKA_STORAGE_ERROR, and consumers can still read. The metadata log is not
        affected. The node keeps its leaderships, unlike one whose disk is really full.

        Args:
            node: The node id, or None for all nodes.

        Returns:
            The fault.

        Raises:
            ValueError: The node does not exist.
        """
        effect = DiskFault(_chosen(self._nodes, node), errno.ENOSPC)
        return self._active.begin(_text("disk full", node=node), effect)

    def disk_slow(self, node: int | None = None, *, latency: Duration) -> Fault:
        """Make every append to a node's partition logs block the broker for a while.

        The node sends its clients away only if `config` sets `minikafka.disk.stall.timeout.ms`, and
        the latency exceeds both that time and the broker session timeout.

        Args:
            node: The node id, or None for all nodes.
            latency: How long each append blocks, as seconds, a `timedelta` or a string such as
                "50ms".

        Returns:
            The fault.

        Raises:
            ValueError: The node does not exist, or `latency` is not a valid duration.
        """
        effect = DiskFault(_chosen(self._nodes, node), latency_s=seconds(latency))
        return self._active.begin(_text("disk slow", node=node, latency=latency), effect)

    def disk_failure(self, node: int | None = None) -> Fault:
        """Make reads and writes of a node's partition logs fail with EIO.

        As in Apache Kafka, the broker exits at the first such error.

        Args:
            node: The node id, or None for all nodes.

        Returns:
            The fault. When it ends, a broker that has exited restarts.

        Raises:
            ValueError: The node does not exist.
        """
        effect = DiskFault(_chosen(self._nodes, node), errno.EIO)
        return self._active.begin(_text("disk failure", node=node), effect)

    # -- requests ---------------------------------------------------------------------------------

    def error(self, api: str | int, code: str | int, **which: Unpack[Requests]) -> Fault:
        """Make the brokers answer client requests with an error instead of processing them.

        If the fault selects a topic or partition, the rest of the same request is processed
        normally. A refused write stores nothing, even with REQUEST_TIMED_OUT or
        NOT_ENOUGH_REPLICAS_AFTER_APPEND. To test a retry that can make a duplicate, use
        `drop_response`.

        Args:
            api: The name of the API, such as "OffsetCommit" or "OFFSET_COMMIT", or its numeric key.
            code: The name of the error, such as "NOT_COORDINATOR", or its numeric code.
            **which: Selects requests by `client` (a client id), `topic`, `partition` and `node`. Of
                the matching requests in the whole cluster, the first `skip` are let through and the
                next `count` are affected. By default every request of the API is affected.

        Returns:
            The fault, whose `hits` attribute counts the affected requests.

        Raises:
            ValueError: The API, error or node does not exist, a selector is out of range, or the
                API cannot be selected by topic or partition.
            TypeError: A selector is unknown or has the wrong type.
        """
        error = error_named(code)
        return self._on_requests(error.name, "error", api, which, error_code=error.value)

    def delay_response(self, api: str | int, delay: Duration, **which: Unpack[Requests]) -> Fault:
        """Make the brokers process client requests normally but delay the responses.

        Args:
            api: The name of the API, such as "Produce", or its numeric key.
            delay: How long to hold each response, as seconds, a `timedelta` or a string such as
                "2s".
            **which: Selects requests by `client`, `topic`, `partition`, `node`, `skip` and `count`,
                as for `error`.

        Returns:
            The fault. When it ends, the responses that are still held are sent immediately.

        Raises:
            ValueError: The API or node does not exist, or `delay` or a selector is invalid.
            TypeError: A selector is unknown or has the wrong type.
        """
        return self._on_requests(f"delay of {delay}", "delay", api, which, delay_s=seconds(delay))

    def drop_response(
        self, api: str | int, *, disconnect: bool = False, **which: Unpack[Requests]
    ) -> Fault:
        """Make the brokers process client requests normally but never send the responses.

        Responses are sent in request order, so a dropped response blocks all later ones on its
        connection.

        Args:
            api: The name of the API, such as "Produce", or its numeric key.
            disconnect: Whether to close the connection immediately, instead of leaving the client
                waiting.
            **which: Selects requests by `client`, `topic`, `partition`, `node`, `skip` and `count`,
                as for `error`.

        Returns:
            The fault. When it ends, the blocked connections are closed.

        Raises:
            ValueError: The API or node does not exist, or a selector is invalid.
            TypeError: A selector is unknown or has the wrong type.
        """
        return self._on_requests("no response", "disconnect" if disconnect else "drop", api, which)

    def observe(
        self, api: str | int, *, keep_batches: bool = False, **which: Unpack[Requests]
    ) -> Fault:
        """Count client requests without affecting them.

        Args:
            api: The name of the API, such as "Heartbeat", or its numeric key.
            keep_batches: Whether to keep the first 8 MiB of batches with their responses in
                `Fault.batches`. Requests with `acks=0` have no response, and are only counted.
            **which: Selects requests by `client`, `topic`, `partition`, `node`, `skip` and `count`,
                as for `error`.

        Returns:
            A fault whose `hits` attribute is the count, and whose `wait` method waits for a count.

        Raises:
            ValueError: The API or node does not exist, a selector is invalid, or `keep_batches` is
                set for another API than Produce.
            TypeError: A selector is unknown or has the wrong type.
        """
        if keep_batches and api_named(api) is not ApiKey.PRODUCE:
            raise ValueError(f"keep_batches needs the API Produce, not {api}")
        return self._on_requests(
            "a counter", "observe", api, which, keeps_batches=bool(keep_batches)
        )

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
        """Move the leadership of a partition to another in-sync replica.

        Args:
            topic: The name of the topic.
            partition: The partition index.
            to: The node id of the new leader. The default is the first other replica in the ISR.

        Returns:
            The fault. When it ends, the previous leader is elected again if it is running and in
            sync.

        Raises:
            ValueError: The partition does not exist, or there is no suitable in-sync replica.
        """
        nodes, before = self._nodes, self._inspector.leader(topic, partition)

        def elect(node: int | None) -> None:
            nodes.wait_for_metadata(nodes.call_controller("metadata.elect", topic, partition, node))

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
        """Move the coordinator of a group or of a transactional id to another node.

        Args:
            group: The group id.
            transactional_id: The transactional id, as an alternative to `group`.
            to: The node id of the new coordinator. The default is the first other in-sync replica
                of the coordinator's partition.

        Returns:
            The fault. When it ends, the coordinator moves back if its previous node is running and
            in sync.

        Raises:
            ValueError: Both or neither of `group` and `transactional_id` were given, or there is no
                suitable in-sync replica.
        """
        topic, partition = self._inspector.coordinator_partition(group, transactional_id)
        return self.move_leader(topic, partition, to=to)

    def expel(self, group: str, member: str | None = None) -> Fault:
        """Remove members from a group as if their sessions had timed out. They can rejoin
        immediately.

        Args:
            group: The group id.
            member: A client id, member id or group instance id, or None for all members.

        Returns:
            A fault that has no lasting effect and does not need to be ended.

        Raises:
            ValueError: The group has no matching member.
        """

        def attempt() -> None:
            self._nodes.call(self._inspector.coordinator(group), "groups.expel", group, member)

        text = f"expel {member or 'all members'} from group {group}"
        return self._active.begin(text, first=partial(retry, attempt))

    def fence_producer(self, transactional_id: str) -> Fault:
        """Fence a transactional producer as if a second instance with the same id had started.

        The coordinator aborts the producer's open transaction.

        Args:
            transactional_id: The producer's transactional id.

        Returns:
            The fault. The producer stays fenced after the fault ends.

        Raises:
            ValueError: No producer has used this transactional id.
        """

        def attempt() -> None:
            coordinator = self._inspector.coordinator(None, transactional_id)
            self._nodes.call(coordinator, "transactions.fence", transactional_id)

        text = f"fence producer {transactional_id}"
        return self._active.begin(text, first=partial(retry, attempt))

    # -- security ---------------------------------------------------------------------------------

    def revoke(self, user: str, right: str | None = None) -> Fault:
        """Remove ACLs that the cluster's `security` argument granted to a user.

        Args:
            user: The name of the user.
            right: The permission to remove, such as "write topic orders", or None for all of the
                user's permissions.

        Returns:
            The fault. When it ends, the ACLs are restored.

        Raises:
            ValueError: `security` has no "rights", the user does not exist, or the user was not
                granted this permission.
        """
        begin, undo = self._access.revoked(user, [] if right is None else [right])
        return self._active.begin(
            f"revoke {right or 'all permissions'} from {user}", undo, first=begin
        )

    def change_password(self, user: str, password: str = "changed") -> Fault:
        """Change a user's PLAIN or SCRAM password, so that new connections with the old one fail.

        Connections that have already authenticated stay open.

        Args:
            user: The name of the user.
            password: The new password.

        Returns:
            The fault. When it ends, the previous password is restored.

        Raises:
            ValueError: The cluster does not use passwords, the user does not exist, or the password
                is empty or not printable.
        """
        begin, undo = self._access.changed_password(user, password)
        return self._active.begin(f"change the password of {user}", undo, first=begin)

    def expire_certificate(self, user: str | None = None) -> Fault:
        """Replace a TLS certificate with an expired one. Existing connections stay open.

        Args:
            user: The user whose certificate file is replaced, in an "mtls" cluster. This affects
                clients that read the file afterwards. With None, the brokers present an expired
                certificate to new connections.

        Returns:
            The fault. When it ends, a valid certificate is issued again.

        Raises:
            ValueError: The cluster has no such certificate.
        """
        begin, undo = self._access.expired_certificate(user)
        return self._active.begin(_text("expire the certificate", user=user), undo, first=begin)

    def expire_tokens(self) -> Fault:
        """Make the brokers reject every OAUTHBEARER token as expired. Existing connections stay
        open.

        Returns:
            The fault.

        Raises:
            ValueError: The cluster's `security` is not "oauthbearer".
        """
        begin, undo = self._access.expired_tokens()
        return self._active.begin("expire all tokens", undo, first=begin)


class AsyncFaults:
    """The methods of `Faults` as coroutines, available as `cluster.aio.faults`.

    Args:
        faults: The object to wrap.
    """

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
        raise ValueError(f'direction must be "in", "out" or "both", not {which["direction"]!r}')
    return directions[which.get("direction", "both")]


def _check(which: Connections | Requests, kind: type) -> None:
    """Validate the keyword arguments that select the connections or requests of a fault.

    Without this check, a misspelled keyword would make the fault affect more than intended, and a
    value of the wrong type would match nothing.
    """
    for name, value in which.items():
        if name not in kind.__annotations__:
            raise TypeError(
                f"unknown selector {name!r}; the valid selectors are {list(kind.__annotations__)}"
            )
        if name in ("client", "topic") and not isinstance(value, str):
            raise TypeError(f"{name} must be a string, not {value!r}")
        if name in ("partition", "count", "skip") and not (
            isinstance(value, int) and 0 <= value < 1 << 31
        ):
            raise ValueError(f"{name} must be an integer from 0 to 2^31 - 1, not {value!r}")


def _text(what: str, **details: object) -> str:
    given = ", ".join(f"{name}={value}" for name, value in details.items() if value is not None)
    return f"{what} ({given})" if given else what
