"""Diagnoses problems on a node's machine: its directories, file permissions and open file limit."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Final

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.connection import obstacle_text
from minikafka.doctor.judging.disks import judge_local_disk
from minikafka.doctor.judging.wording import named, some
from minikafka.doctor.observations import Directory, Host, Obstacle, Probe
from minikafka.server.node.formatting.creation import HOW_TO_CREATE
from minikafka.server.node.formatting.lost_identity import identity_remedy
from minikafka.server.raft_runtime.storage import empty_directory_remedy, is_sole_voter
from minikafka.text.cluster_ids import BACKSLASH_ADVICE, differ_only_in_backslashes, names_cluster
from minikafka.text.wording import counted, size_text

if TYPE_CHECKING:
    from minikafka.server.settings.broker import BrokerSettings

_USUAL_FILE_LIMIT: Final = 1024
_CROWDED: Final = 0.8
_CROWDED_BY_CONNECTIONS: Final = 0.5
"""The fraction of a node's open file limit that connections may use before the doctor reports a
problem. minikafka reserves the other file descriptors for log files, and starts rejecting clients
soon after this fraction is exceeded.
"""
_ALLOW_A_START: Final = (
    "controller-address-elsewhere",
    "controller-address-unreachable",
    "no-majority",
    "open-files",
    "stray-directories",
    "voter-unreachable",
)
"""The problems that do not explain why a node has no process."""
ANOTHER_CLUSTER: Final = (
    "Mount the volume that belongs to this node, or start the node with the cluster id that is "
    "stored on the volume. If you do not need the data, move the whole directory away. Never "
    "edit or delete only meta.properties."
)


def cluster_id_of(host: Host) -> str | None:
    """Return the cluster id from a node's first formatted log directory, or None if none is
    formatted. The metadata directory is checked first.
    """
    return next((each.meta.cluster_id for each in host.directories if each.meta), None)


def judge_host(settings: BrokerSettings, host: Host, cluster_id: str | None) -> Iterator[Finding]:
    """Yield a diagnosis for each problem with a node's log directories, disk space and open file
    limit.

    `cluster_id` is the cluster id with which the node is started, if any.
    """
    yield from judge_directories(settings, host, cluster_id)
    for directory in host.directories:
        yield from _strays(directory)
        yield from _temporary(directory)
        yield from judge_local_disk(directory, settings.minikafka_disk_reserve_bytes)
    yield from _open_files(host)


def judge_directories(
    settings: BrokerSettings, host: Host, cluster_id: str | None
) -> Iterator[Finding]:
    """Yield the reasons why a node cannot use its directories, or must not."""
    first = cluster_id_of(host)
    if cluster_id and first and names_cluster(cluster_id, first):
        cluster_id = first
    for directory in host.directories:
        yield from _access(host, directory)
        yield from _identity(settings, directory, cluster_id, first)
    yield from _missing_metadata(settings, host, first or cluster_id)
    yield from _history(settings, host)


def is_closed_port_explained(host: Host, findings: Iterable[Finding]) -> bool:
    """Return whether one of the findings says why the node accepts no connections."""
    return any(host.process is not None or each.code not in _ALLOW_A_START for each in findings)


def judge_closed_port(host: Host, probe: Probe) -> Finding:
    """Return a diagnosis for a node whose listener accepts no connections: the node is either not
    ready yet or not running.
    """
    problem, at = f"at {probe.address} {obstacle_text(probe)}.", (str(probe.address),)
    if host.process is not None:
        remedy = (
            "The node is still starting or is waiting for a majority of the voters. Check its "
            "log for the cause."
        )
        return Finding("not-ready", f"The node is running, but {problem}", remedy, at)
    remedy = (
        f"User {host.user} can write the node's data. If a different user starts the node, check "
        "that user's permissions with --user NAME. If the node exited unexpectedly, the last "
        "lines of its log give the reason."
    )
    return Finding("not-running", f"The node is not running: {problem}", remedy, at)


def judge_journals(host: Host) -> Iterator[Finding]:
    """Yield a note that explains the journals which a stopped node has left."""
    if paths := tuple(each.journal for each in host.directories if each.journal):
        yield Finding(
            "journal-left",
            "The node did not stop cleanly, so these journals may hold the only copy of its last "
            f"acknowledged records: {', '.join(paths)}.",
            "Leave them in place and start the node, which restores the records and removes the "
            "journals. Until then, Apache Kafka and releases before 0.15 refuse the directories.",
            paths,
            is_note=True,
        )


def judge_own_port(host: Host, probe: Probe) -> Iterator[Finding]:
    """Yield a diagnosis if a node is stopped and a program other than Kafka is using the port of
    its listener.
    """
    if host.process is None and probe.obstacle in (Obstacle.WEB_SERVER, Obstacle.NOT_KAFKA):
        yield Finding(
            "port-taken",
            f"The node cannot listen at {probe.address}, where {obstacle_text(probe)}.",
            "Stop that program (find it with `ss -ltnp`), or give the listener a different port.",
            (str(probe.address),),
        )


def _access(host: Host, directory: Directory) -> Iterator[Finding]:
    path = directory.path
    if directory.is_read_only:
        yield Finding(
            "read-only",
            f"{path} is on a file system that is mounted read-only.",
            "Mount the file system as writable: remove `:ro` from the container's volume, or add "
            "the path to ReadWritePaths= in the systemd unit. If the kernel remounted it "
            "read-only, `dmesg` shows the disk error.",
            (path,),
        )
    elif directory.forbidden:
        first, owner = directory.forbidden[0]
        user, quoted = shlex.quote(host.user), shlex.quote(path)
        if not first.startswith(path):
            remedy = (
                f"Create the directory with `install -d -o {user} {quoted}`, and give that user "
            )
            remedy += "execute permission on its parent directories."
        elif owner == host.user:
            remedy = f"Restore the permissions with `chmod -R u+rwX {quoted}`."
        else:
            remedy = (
                f"Run the node as {owner}, or change the owner with `chown -R {user} {quoted}`."
            )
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
            "Check log.dirs and that the disk is mounted, or restore the directory from a backup.",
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
            f"{path}/meta.properties belongs to node {meta.node_id}, but node.id is "
            f"{settings.node_id}.",
            f"Set node.id={meta.node_id}, or give this node a separate directory in log.dirs.",
            (path,),
        )
    if differ_only_in_backslashes(meta.cluster_id, given or first):
        problem = (
            f"The cluster id in {path}/meta.properties ({meta.cluster_id}) and the one that the "
            f"node expects ({given or first}) differ only in backslashes."
        )
        yield Finding("another-cluster", problem, BACKSLASH_ADVICE, (path,))
    elif meta.cluster_id != (given or first):
        other = (
            f"the node is started with cluster id {given}"
            if given
            else f"the node's other directories belong to cluster {first}"
        )
        problem = f"{path}/meta.properties belongs to another cluster ({meta.cluster_id}): {other}."
        yield Finding("another-cluster", problem, ANOTHER_CLUSTER, (path,))


def _missing_metadata(
    settings: BrokerSettings, host: Host, cluster_id: str | None
) -> Iterator[Finding]:
    first, stored = host.directories[0], host.orphaned_metadata
    is_unformatted = first.meta is None and not first.forbidden and first.damage is None
    if is_unformatted and (stored or cluster_id_of(host) is not None or first.partition_count):
        yield Finding(
            "metadata-missing",
            f"{first.path} has no meta.properties, although this node has data.",
            identity_remedy(first.path, settings.node_id, stored, cluster_id)
            if stored
            else empty_directory_remedy(settings),
            (first.path,),
        )
    elif (
        is_unformatted
        and is_sole_voter(settings)
        and not settings.minikafka_cluster_creation_enable
    ):
        yield Finding(
            "metadata-missing",
            f"The node cannot start: {first.path} has no meta.properties, and "
            "minikafka.cluster.creation.enable=false forbids creating a cluster.",
            f"Check that the disk is mounted, and that log.dirs names it. {HOW_TO_CREATE}",
            (first.path,),
        )


def _history(settings: BrokerSettings, host: Host) -> Iterator[Finding]:
    path = host.directories[0].path
    configured = {voter.id for voter in settings.controller_quorum_voters}
    if host.refusal is not None:
        yield Finding(
            "metadata-conflict",
            "This node stopped in order to protect its topics. After nodes were added or "
            "replaced, voters with empty logs formed a majority and elected a leader among "
            "themselves.",
            " ".join(host.refusal.split()),
            (path,),
        )
    elif host.known_voters and len(configured - host.known_voters) > len(configured) / 2:
        yield Finding(
            "voters-changed",
            f"controller.quorum.voters lists {named('voter', sorted(configured))}, but the data "
            f"belongs to a quorum of {named('voter', sorted(host.known_voters))}. The new voters "
            "form a majority. If their logs are empty, they will elect a leader that does not "
            "know this node's topics.",
            "Restore the previous value of controller.quorum.voters and add voters one at a "
            'time, as described under "From one node to three" in docs/operating/growing.md.',
            (path,),
        )


def _strays(directory: Directory) -> Iterator[Finding]:
    path = directory.path
    if directory.strays:
        names = [name for name, _ in directory.strays]
        cause = (
            "All partitions were marked as stray. This happens when nodes are added or replaced "
            "and voters with empty logs form a majority. These directories may hold the only "
            "copy of your topics, so keep them."
            if not directory.partition_count
            else "Other folders hold partitions that the metadata does not assign to this node. If "
            "the metadata was lost or rolled back, they may be the only copy of a topic. They can "
            "also have been moved or deleted while the node was down. A repair also keeps a "
            "damaged log here if its new copy may lack records, and a power failure can leave a "
            "new log here whose records the journal has restored, or the original of a log that "
            "had just moved to another disk."
        )
        yield Finding(
            "stray-directories",
            f"{path} holds {size_text(sum(count for _, count in directory.strays))} in "
            f"{counted(len(names), '-stray folder')}, which retention never deletes: "
            f"{some(names)}.",
            "A folder with .cut files can hold the saved records of a replica that has moved away. "
            f"{cause} Inspect their contents with `minikafka dump-log`, and move them out of the "
            "log directory instead of deleting them.",
            tuple(f"{path}/{name}" for name in names),
        )


def _temporary(directory: Directory) -> Iterator[Finding]:
    if directory.temporary_folder is not None and directory.damage is None:
        yield Finding(
            "temporary-directory",
            f"{directory.path} is in the temporary folder {directory.temporary_folder}, where the "
            "system can delete old files, or all files at a reboot.",
            "To keep the data, stop the node, move the directory to a place such as "
            "/var/lib/minikafka, and put its new path into log.dirs or metadata.log.dir.",
            (directory.path,),
            is_note=True,
        )


def _open_files(host: Host) -> Iterator[Finding]:
    process = host.process
    cause = "A larger segment.bytes or segment.ms results in fewer segments."
    if process is None:
        limit, count = host.file_limit, sum(each.segment_count for each in host.directories)
        is_crowded = 0 < _CROWDED * limit < count
        use = (
            "Each connection needs a file descriptor, and the node may need one for each of its "
            f"{counted(count, 'segment')}"
        )
    else:
        limit = process.file_limit
        is_crowded = process.file_count > _CROWDED * limit
        use = (
            f"The node has {process.file_count:,} open file descriptors, and "
            f"{process.socket_count:,} of them are connections"
        )
        if process.socket_count > _CROWDED_BY_CONNECTIONS * limit:
            is_crowded = True
            cause = (
                "Find the client that leaks connections (`ss -tn`), and set max.connections.per.ip."
            )
    if is_crowded or 0 < limit <= _USUAL_FILE_LIMIT:
        yield Finding(
            "open-files",
            f"The node's limit of open files is {limit}. {use}. At the limit, a node rejects "
            'clients or exits with "Too many open files".',
            "Raise the hard limit with LimitNOFILE=100000 in the systemd unit, `--ulimit "
            f"nofile=100000` for a container, or `ulimit -n 100000` in a shell. {cause}",
        )
