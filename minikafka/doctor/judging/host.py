"""Diagnoses problems on a node's machine: its directories, file permissions and open file limit."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.retention import is_nearly_full
from minikafka.doctor.judging.way import obstacle_text
from minikafka.doctor.judging.wording import named, size, some
from minikafka.doctor.observations import Directory, Host, Obstacle, Visit
from minikafka.wording import counted

if TYPE_CHECKING:
    from minikafka.server.settings.broker import BrokerSettings

_USUAL_FILE_LIMIT: Final = 1024
_CROWDED: Final = 0.8
_CROWDED_BY_CONNECTIONS: Final = 0.5
"""The share of the file limit that connections may use. minikafka reserves the other descriptors
for log files, and starts rejecting clients soon after this point.
"""
ANOTHER_CLUSTER: Final = (
    "Mount the volume that belongs to this node, or give it the cluster id that the volume has. "
    "If its data are not needed, move the whole directory aside; never edit or delete "
    "meta.properties alone."
)


def cluster_id_of(host: Host) -> str | None:
    """Return the cluster id of the first formatted directory, starting with the metadata
    directory.
    """
    return next((each.meta.cluster_id for each in host.directories if each.meta), None)


def judge_host(settings: BrokerSettings, host: Host, cluster_id: str | None) -> Iterator[Finding]:
    """Yield the findings for a node's machine. `cluster_id` is the id given at startup, if any."""
    for directory in host.directories:
        yield from _access(host, directory)
        yield from _identity(settings, directory, cluster_id, cluster_id_of(host))
    yield from _missing_metadata(host)
    yield from _history(settings, host)
    for directory in host.directories:
        yield from _space(directory)
    yield from _open_files(host)


def judge_closed_port(host: Host, visit: Visit) -> Finding:
    """Return the finding for a node whose listener accepts no connections for no known reason."""
    problem, at = f"at {visit.address} {obstacle_text(visit)}.", (str(visit.address),)
    if host.process is not None:
        remedy = "It is starting, or waits for a majority of the voters: its log says which."
        return Finding("not-ready", f"The node runs, but {problem}", remedy, at)
    remedy = (
        f"User {host.user} may write its data; if another user starts it, check that one's "
        "permissions by --user NAME. If it has ended by itself, the last line of its log says why."
    )
    return Finding("not-running", f"The node does not run: {problem}", remedy, at)


def judge_own_port(host: Host, visit: Visit) -> Iterator[Finding]:
    """Yield a finding if another program is using the port of one of the node's listeners."""
    if host.process is None and visit.obstacle in (Obstacle.WEB_SERVER, Obstacle.NOT_KAFKA):
        yield Finding(
            "port-taken",
            f"The node cannot listen at {visit.address}, where {obstacle_text(visit)}.",
            "Stop that program (`ss -ltnp` names it), or give the listener another port.",
            (str(visit.address),),
        )


def _access(host: Host, directory: Directory) -> Iterator[Finding]:
    path = directory.path
    if directory.is_read_only:
        yield Finding(
            "read-only",
            f"{path} is on a file system that is mounted read-only.",
            "Mount it writable: drop `:ro` from a container's volume, or name it in the unit's "
            "ReadWritePaths=. If the kernel has made it read-only, `dmesg` shows the disk's error.",
            (path,),
        )
    elif directory.forbidden:
        first, owner = directory.forbidden[0]
        user, quoted = shlex.quote(host.user), shlex.quote(path)
        if not first.startswith(path):
            remedy = f"Make the directory, `install -d -o {user} {quoted}`, and let that user "
            remedy += "pass through those above it."
        elif owner == host.user:
            remedy = f"Give the permissions back: `chmod -R u+rwX {quoted}`."
        else:
            remedy = f"Run the node as {owner}, or hand the data over: `chown -R {user} {quoted}`."
        yield Finding(
            "not-writable",
            f"User {host.user} has no permission to write the node's data: {first} belongs to "
            f"user {owner}{', and is read-only' if owner == host.user else ''}.",
            remedy,
            tuple(name for name, _ in directory.forbidden),
        )
    if directory.damage is not None:
        yield Finding(
            "directory-damaged",
            f"The log directory {path} cannot be used: {directory.damage}.",
            "Check log.dirs and that its disk is mounted, or put the directory back from a backup.",
            (path,),
        )


def _identity(
    settings: BrokerSettings, directory: Directory, given: str | None, first: str | None
) -> Iterator[Finding]:
    meta, path = directory.meta, directory.path
    if meta is None:
        return
    if meta.node_id != settings.node_id:
        yield Finding(
            "another-node",
            f"{path}/meta.properties is of node {meta.node_id}, and node.id is {settings.node_id}.",
            f"Set node.id={meta.node_id}, or give this node its own directory in log.dirs.",
            (path,),
        )
    if meta.cluster_id != (given or first):
        other = f"the node is started for {given}" if given else f"its other data are of {first}"
        problem = f"{path}/meta.properties is of another cluster, {meta.cluster_id}: {other}."
        yield Finding("another-cluster", problem, ANOTHER_CLUSTER, (path,))


def _missing_metadata(host: Host) -> Iterator[Finding]:
    first = host.directories[0]
    is_unformatted = first.meta is None and not first.forbidden and first.damage is None
    if is_unformatted and (cluster_id_of(host) is not None or first.partition_count):
        yield Finding(
            "metadata-missing",
            f"{first.path} has no meta.properties, although this node has data.",
            "Check that its disk is mounted and that log.dirs has its old order, or put the "
            "directory back from a backup.",
            (first.path,),
        )


def _history(settings: BrokerSettings, host: Host) -> Iterator[Finding]:
    path = host.directories[0].path
    configured = {voter.id for voter in settings.controller_quorum_voters}
    if host.refusal is not None:
        yield Finding(
            "metadata-conflict",
            "This node has stopped to keep its topics: empty voters were a majority and elected "
            "each other, after nodes were added or replaced.",
            " ".join(host.refusal.split()),
            (path,),
        )
    elif host.known_voters and len(configured - host.known_voters) > len(configured) / 2:
        yield Finding(
            "voters-changed",
            f"controller.quorum.voters has {named('voter', sorted(configured))}, and the data are "
            f"of a quorum of {some(sorted(host.known_voters))}: the new voters are a majority, and "
            "if they are empty they elect each other, without this node's topics.",
            "Put controller.quorum.voters back, and add voters one by one: see "
            '"From one node to three" in docs/operating.md.',
            (path,),
        )


def _space(directory: Directory) -> Iterator[Finding]:
    path = directory.path
    if directory.strays:
        names = [name for name, _ in directory.strays]
        cause = (
            "All partitions were set aside, as when empty voters were a majority and elected each "
            "other after nodes were added or replaced: these may be the only copy of your topics, "
            "so keep them."
            if not directory.partition_count
            else "They are partitions that the cluster's metadata did not know: deleted while the "
            "node was down, or lost when empty voters elected each other."
        )
        yield Finding(
            "stray-directories",
            f"{path} holds {size(sum(count for _, count in directory.strays))} in "
            f"{counted(len(names), '-stray folder')}, which retention never deletes: "
            f"{some(names)}.",
            f"{cause} `minikafka dump-log` shows what is in them; remove what you do not need.",
            tuple(f"{path}/{name}" for name in names),
        )
    if is_nearly_full(directory.total_bytes, directory.usable_bytes):
        yield Finding(
            "disk-full",
            f"The disk of {path} has {size(directory.usable_bytes)} left of "
            f"{size(directory.total_bytes)}.",
            "Make room, or add a directory on another disk to log.dirs. Delete no segment by hand: "
            "lower retention.ms or retention.bytes, which is per partition.",
            (path,),
        )


def _open_files(host: Host) -> Iterator[Finding]:
    process = host.process
    cause = "A larger segment.bytes or segment.ms makes fewer segments."
    if process is None:
        limit, count = host.file_limit, sum(each.segment_count for each in host.directories)
        is_crowded = 0 < _CROWDED * limit < count
        use = f"each connection takes one, and so may each of {counted(count, 'segment')}"
    else:
        limit = process.file_limit
        is_crowded = process.file_count > _CROWDED * limit
        use = f"{process.file_count:,} are open, {process.socket_count:,} of them connections"
        if process.socket_count > _CROWDED_BY_CONNECTIONS * limit:
            is_crowded = True
            cause = "Find who leaks connections (`ss -tn`), and set max.connections.per.ip."
    if is_crowded or 0 < limit <= _USUAL_FILE_LIMIT:
        yield Finding(
            "open-files",
            f"The node's limit of open files is {limit}, and {use}: beyond it a node refuses "
            'clients, or ends with "Too many open files".',
            "Raise the hard limit: LimitNOFILE=100000 in its unit, `--ulimit nofile=100000` for a "
            f"container, `ulimit -n 100000` in a shell. {cause}",
        )
