"""Validates and formats a node's log directories at startup.

Each directory's meta.properties must name this node, and all must have the same cluster id. Empty
directories are formatted automatically, whereas Kafka requires `kafka-storage format`. If no
cluster id is given, a sole voter generates one and other nodes discover it (`cluster_id.py`).

An empty directory next to formatted ones may be the mount point of a missing disk. A broker formats
it only once the metadata shows that no directory is missing (`Storage.unformatted`).

Formatting writes the files of Kafka 4.3's tool, which Kafka 4.4 also reads:

    bootstrap.checkpoint                       the first metadata records of the cluster (features)
    __cluster_metadata-0/000…-000….checkpoint  the voter set, for dynamic voters only (KIP-853)
    meta.properties                            the node, cluster and directory ids, written last

Directories that Apache Kafka has formatted or used are accepted unchanged. Since Kafka 4.4, its
tool puts the first metadata records into the snapshot instead (KIP-1170). Metadata from a newer
version is refused before any file is changed.
"""

from __future__ import annotations

import logging
import socket
from typing import TYPE_CHECKING, NamedTuple

from minikafka.protocol.errors import ProtocolError
from minikafka.protocol.hosts import WILDCARD_HOSTS
from minikafka.protocol.metadata_records import decode_record, encode_record
from minikafka.protocol.topic_names import METADATA_TOPIC
from minikafka.runtime.entropy import random_uuid
from minikafka.runtime.host_name import own_host_name
from minikafka.server.controller_core.activation import bootstrap_feature_records
from minikafka.server.log.directories.directory import LOCK_FILE, LogDirectory
from minikafka.server.log.errors import LogDirectoryError
from minikafka.server.log.formats.checkpoints import MetaProperties, uuid_text
from minikafka.server.metadata.features import METADATA_VERSION
from minikafka.server.network.listeners import reachable_host
from minikafka.server.raft_core.snapshots import BOOTSTRAP_FILE, Snapshot, snapshot_name
from minikafka.server.raft_core.voters import Voter, VoterSet
from minikafka.server.raft_runtime.inspection import inspect_stored
from minikafka.server.settings.keys.listeners import parse_host_and_port

if TYPE_CHECKING:
    from collections.abc import Sequence
    from random import Random
    from uuid import UUID

    from minikafka.protocol.types import Buffer
    from minikafka.runtime.disk import Disk, Lock
    from minikafka.server.metadata.record_types import MetadataRecord
    from minikafka.server.settings.broker import BrokerSettings

_LOG = logging.getLogger("minikafka.storage")

METADATA_LOG = f"{METADATA_TOPIC}-0"
DYNAMIC_KRAFT_VERSION = 1


class StorageError(Exception):
    """Raised when the node cannot safely use its directories. The message explains why."""


class FirstMetadata:
    """The first records of a new metadata log, and the initial voter set if the quorum has dynamic
    voters.
    """

    __slots__ = ("records", "voters", "wall_ms")

    def __init__(
        self, records: Sequence[MetadataRecord], voters: VoterSet | None, wall_ms: int
    ) -> None:
        self.records = records
        self.voters = voters
        self.wall_ms = wall_ms


class Storage(NamedTuple):
    """The validated directories of a node.

    Attributes:
        directory_ids: The id of each readable log directory by path, in the order of `log.dirs`.
        metadata_directory: The directory that holds the metadata log. It need not be in `log.dirs`.
        unformatted: The log directories that are still empty, with the properties to format them
            with.
    """

    cluster_id: str
    directory_ids: dict[str, UUID]
    metadata_directory: str
    metadata_directory_id: UUID
    unformatted: dict[str, MetaProperties]

    @property
    def metadata_log(self) -> str:
        """The directory of `__cluster_metadata-0`."""
        return f"{self.metadata_directory}/{METADATA_LOG}"


def prepare_storage(
    settings: BrokerSettings,
    disk: Disk,
    random: Random,
    *,
    wall_ms: int,
    cluster_id: str | None = None,
) -> Storage:
    """Validate this node's directories, and format them if they are empty.

    `cluster_id` is the id that the user specified, if any. An unreadable log directory is treated
    as offline, but an unreadable metadata directory raises `OSError`. Raises `StorageError` if the
    directories belong to another node or cluster, are inconsistent, or are from a newer version.
    This function blocks on disk I/O, so use it only at startup.
    """
    metadata_directory = settings.metadata_directory
    found: dict[str, MetaProperties | None] = {}
    for path in settings.directories:
        try:
            found[path] = _read_meta(disk, path)
        except OSError as error:
            if path == metadata_directory:
                raise
            _LOG.error("log directory %s is offline: %s", path, error)
    paths = list(found)
    if not found.keys() & set(settings.log_dirs):
        raise StorageError("none of the log directories can be read")
    cluster_id = _agreed_cluster_id(settings.node_id, found, cluster_id)
    _require_supported(settings, disk, metadata_directory)
    fresh = [path for path, meta in found.items() if meta is None]
    if fresh:
        if metadata_directory in fresh and len(fresh) < len(paths):
            raise StorageError(
                f"{metadata_directory}: the directory of the metadata log is empty, but other "
                "directories of this node are not; starting here would begin a new, empty cluster. "
                "Check that the disk is mounted."
            )
        if cluster_id is None and not is_sole_voter(settings):
            raise StorageError(
                f"{settings.log_dirs[0]}: the directory is empty and this node is not the only "
                "voter, so the cluster id must be specified with --cluster-id."
            )
    if disk.exists(metadata_directory):
        _require_metadata_log(disk, metadata_directory)
    cluster_id = cluster_id or uuid_text(random_uuid(random))
    metas, unformatted = {}, {}
    for path in paths:
        meta = found[path]
        if meta is None or meta.directory_id is None:
            meta = MetaProperties(settings.node_id, cluster_id, random_uuid(random))
            is_metadata = path == metadata_directory and found[path] is None
            if settings.is_broker and path in fresh and len(fresh) < len(paths):
                unformatted[path] = meta
            else:
                first = _first_metadata(settings, _id_of(meta), wall_ms) if is_metadata else None
                format_directory(disk, path, meta, first)
        metas[path] = meta
    # If two paths lead to one directory, it was formatted twice and has kept only the later id.
    ids = {path: _id_of(_read_meta(disk, path) or metas[path]) for path in paths}
    return Storage(
        cluster_id,
        {path: ids[path] for path in settings.log_dirs if path in ids},
        metadata_directory,
        ids[metadata_directory],
        unformatted,
    )


def read_bootstrap(disk: Disk, metadata_directory: str) -> list[MetadataRecord]:
    """Return the bootstrap metadata records that were stored when the metadata directory was
    formatted, or an empty list if there are none.
    """
    try:
        return [decode_record(value)[0] for value in _bootstrap_values(disk, metadata_directory)]
    except ProtocolError as error:
        raise StorageError(f"{metadata_directory}: invalid bootstrap record: {error}") from error


def _bootstrap_values(disk: Disk, metadata_directory: str) -> Sequence[Buffer]:
    for name in (f"{METADATA_LOG}/{snapshot_name(0, 0)}", BOOTSTRAP_FILE):
        path = f"{metadata_directory}/{name}"
        try:
            if values := Snapshot.decode(disk.read_bytes(path)).values:
                return values
        except FileNotFoundError:
            continue
        except ValueError as error:
            raise StorageError(f"{path}: {error}") from error
    return []


def _require_supported(settings: BrokerSettings, disk: Disk, metadata_directory: str) -> None:
    """Raise `StorageError` if this version of minikafka cannot use the stored metadata.

    The bootstrap records are checked only on a controller whose log has no metadata.version yet,
    because only such a node might still write them to the log.
    """
    check = inspect_stored(disk, f"{metadata_directory}/{METADATA_LOG}")
    if settings.is_controller and METADATA_VERSION not in check.levels:
        check.add(_bootstrap_values(disk, metadata_directory))
    if refusal := check.refusal():
        raise StorageError(f"{metadata_directory}: {refusal}")


def _read_meta(disk: Disk, path: str) -> MetaProperties | None:
    try:
        return LogDirectory.read_meta(disk, path)
    except LogDirectoryError as error:
        raise StorageError(str(error)) from error


def _agreed_cluster_id(
    node_id: int, found: dict[str, MetaProperties | None], given: str | None
) -> str | None:
    """Return the cluster id that all formatted log directories share, or `given` (from
    `--cluster-id`) if none is formatted.

    Raises `StorageError` if the ids disagree or a directory belongs to another node.
    """
    agreed, source = given, "--cluster-id"
    for path, meta in found.items():
        if meta is None:
            continue
        if meta.node_id != node_id:
            raise StorageError(
                f"{path}: this directory belongs to node {meta.node_id}, and this is node "
                f"{node_id}. Set log.dirs to a separate directory, or correct node.id."
            )
        if agreed is not None and meta.cluster_id != agreed:
            raise StorageError(
                f"{path}: this directory belongs to cluster {meta.cluster_id}, but {source} says "
                f"{agreed}."
            )
        agreed, source = meta.cluster_id, path
    return agreed


def lacks_cluster_id(settings: BrokerSettings, disk: Disk) -> bool:
    """Return whether this node must ask the controllers for the cluster id. That is the case if
    none of its directories is formatted and it is not the only voter.
    """
    return not is_sole_voter(settings) and stored_cluster_id(settings, disk) is None


def stored_cluster_id(settings: BrokerSettings, disk: Disk) -> str | None:
    """Return the cluster id of the first formatted directory, or None if none is formatted."""
    for path in settings.directories:
        try:
            if (meta := _read_meta(disk, path)) is not None:
                return meta.cluster_id
        except OSError:
            continue  # `prepare_storage` reports the error.
    return None


def is_sole_voter(settings: BrokerSettings) -> bool:
    """Return whether this node is the only configured voter, and so may create a new cluster."""
    if not settings.is_controller:
        return False
    voters = settings.controller_quorum_voters
    if voters:
        return [voter.id for voter in voters] == [settings.node_id]
    return all(
        map(OwnControllerAddresses(settings).matches, settings.controller_quorum_bootstrap_servers)
    )


class OwnControllerAddresses:
    """Recognizes the addresses by which a configuration file may refer to this node's controller.

    Kafka's sample configuration, for example, lists the node itself as a bootstrap server.
    """

    def __init__(self, settings: BrokerSettings) -> None:
        own = settings.controller_listeners()
        names = {listener.name for listener in own}
        advertised = [each for each in settings.advertised_listeners if each.name in names]
        self._ports = {listener.port for listener in (*own, *advertised)}
        self._hosts = {listener.host for listener in (*own, *advertised)}
        self._hosts |= {"localhost", "127.0.0.1", "::1", socket.gethostname()}

    def matches(self, server: str) -> bool:
        """Return whether `server`, given as `host:port`, refers to this node's controller."""
        address = parse_host_and_port(server)
        return address is not None and address[0] in self._hosts and address[1] in self._ports


def _first_metadata(
    settings: BrokerSettings, directory_id: UUID, wall_ms: int
) -> FirstMetadata | None:
    """Return the initial records and voters with which a sole voter formats its metadata directory.

    Return None for any other node, because it does not know which feature levels its peers support.
    """
    if not is_sole_voter(settings):
        return None
    voters = None
    if not settings.controller_quorum_voters:
        voters = VoterSet([own_voter(settings, directory_id, may_wait=False)])
    return FirstMetadata(bootstrap_feature_records(), voters, wall_ms)


def lock_directory(disk: Disk, path: str) -> Lock:
    """Lock a directory. Raises `StorageError` if another process has locked it."""
    try:
        return disk.lock(f"{path}/{LOCK_FILE}")
    except BlockingIOError:
        raise StorageError(f"{path}: another process is using this directory.") from None


def format_directory(
    disk: Disk, path: str, meta: MetaProperties, first: FirstMetadata | None = None
) -> None:
    """Format an empty directory.

    For a controller's metadata directory, `first` may hold the initial metadata of the cluster.

    Raises `StorageError` if another process has locked the directory, and `OSError` on I/O errors.
    """
    disk.mkdir(path, parents=True)
    lock = lock_directory(disk, path)
    try:
        if first is not None:
            _write_metadata_files(disk, path, first)
        # Write meta.properties last, because its presence marks the directory as formatted.
        LogDirectory.write_meta(disk, path, meta)
    finally:
        lock.release()
    _LOG.info("formatted %s for cluster %s", path, meta.cluster_id)


def _write_metadata_files(disk: Disk, path: str, first: FirstMetadata) -> None:
    bootstrap = Snapshot([encode_record(record, 0) for record in first.records])
    file = f"{path}/{BOOTSTRAP_FILE}"
    disk.replace_atomically_now(file, bootstrap.encode(epoch=0, wall_ms=first.wall_ms))
    if first.voters is None:
        return
    voters = Snapshot(
        [],
        last_contained_ms=first.wall_ms,
        kraft_version=DYNAMIC_KRAFT_VERSION,
        voters=first.voters,
    )
    log = f"{path}/{METADATA_LOG}"
    disk.mkdir(log, parents=True)
    file = f"{log}/{snapshot_name(0, 0)}"
    disk.replace_atomically_now(file, voters.encode(epoch=0, wall_ms=first.wall_ms))


def own_voter(settings: BrokerSettings, directory_id: UUID, *, may_wait: bool = True) -> Voter:
    """Return this node's entry for the initial voter set of a dynamic quorum. The entry lists the
    node's advertised controller listeners. If `may_wait`, a slow host name lookup blocks the call.
    """
    if may_wait and advertises_host_name(settings):
        own_host_name().wait()
    endpoints = [
        (listener.name, reachable_host(listener.host), max(listener.port, 0))
        for listener in settings.advertised_controller_listeners()
    ]
    return Voter(settings.node_id, directory_id, endpoints, (0, DYNAMIC_KRAFT_VERSION))


def advertises_host_name(settings: BrokerSettings) -> bool:
    """Return whether a controller listener is advertised under this machine's name."""
    return any(each.host in WILDCARD_HOSTS for each in settings.advertised_controller_listeners())


def _require_metadata_log(disk: Disk, metadata_directory: str) -> None:
    """Raise `StorageError` if there are partition directories but no metadata log.

    Starting with empty metadata would mark all of those partitions as stray.
    """
    log = f"{metadata_directory}/{METADATA_LOG}"
    if disk.exists(log) and any(
        name.endswith((".log", ".checkpoint")) for name in disk.listdir(log)
    ):
        return
    partitions = [
        status.name
        for status in disk.scan(metadata_directory)
        if status.is_directory and status.name != METADATA_LOG and "-" in status.name
    ]
    if partitions:
        raise StorageError(
            f"{log}: the metadata log is missing, but partition directories exist "
            f"({_some(partitions)}). Starting would create a new, empty cluster and lose them."
        )


def _some(names: Sequence[str]) -> str:
    return ", ".join(names[:3]) + (", …" if len(names) > 3 else "")


def _id_of(meta: MetaProperties) -> UUID:
    assert meta.directory_id is not None, "a missing directory id must be generated first"
    return meta.directory_id
