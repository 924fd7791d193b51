"""Finds the files and mounts that keep a stopped node from starting, with the node's own code.

Opening the metadata log recovers it, so the doctor opens a temporary copy.
"""

import shlex
import shutil
from collections.abc import Iterator
from contextlib import closing, contextmanager
from tempfile import TemporaryDirectory

from minikafka.doctor.findings import Finding, Report
from minikafka.doctor.observations import Host
from minikafka.protocol.errors import ProtocolError
from minikafka.runtime.clock import WallClock
from minikafka.runtime.disk import Disk
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.log.directories.partition_directories import is_journal, scan_partitions
from minikafka.server.log.errors import CorruptLogError, LogDirectoryError
from minikafka.server.log.formats.checkpoints import CLEAN_SHUTDOWN, encode_partition_metadata
from minikafka.server.metadata.image import MetadataImage
from minikafka.server.node.formatting.broker_epoch import outdated_metadata
from minikafka.server.node.formatting.lost_metadata import require_metadata
from minikafka.server.node.formatting.missing_mount import (
    describe_missing_mount,
    missing_mount_point,
)
from minikafka.server.raft_core.election_state import FILE_NAME as QUORUM_STATE
from minikafka.server.raft_runtime.inspection import inspect_stored
from minikafka.server.raft_runtime.loading import replay_log
from minikafka.server.raft_runtime.log import RaftLog
from minikafka.server.raft_runtime.replay import MetadataReplay
from minikafka.server.raft_runtime.storage import METADATA_LOG, METADATA_REMEDY, StorageError
from minikafka.server.replication.storage.log_manager import checked_topic_id
from minikafka.server.settings.broker import BrokerSettings
from minikafka.text.shell import write_command


def try_start(settings: BrokerSettings, host: Host) -> Report:
    """Read a stopped node's metadata and partition directories as its next start would."""
    return Report.of(_missing_mount(settings, host)) + _try_files(settings, host)


def _missing_mount(settings: BrokerSettings, host: Host) -> Iterator[Finding]:
    path = host.directories[0].path
    if host.directories[0].meta or settings.minikafka_cluster_creation_enable:
        return
    if settings.is_controller and (point := missing_mount_point(path)):
        problem, remedy = describe_missing_mount(point)
        problem = f"The node does not create a cluster in {path}: {problem}."
        yield Finding("mount-missing", problem, remedy, (point,))


def _try_files(settings: BrokerSettings, host: Host) -> Report:
    path = host.directories[0].path
    original = f"{path}/{METADATA_LOG}"
    try:
        with closing(LocalDisk()) as disk:
            try:
                if host.directories[0].meta:  # Otherwise `metadata-missing` reports the loss.
                    require_metadata(settings, disk, [each.path for each in host.directories])
                    if outdated := outdated_metadata(settings, disk, inspect_stored(disk, path)):
                        return Report.of([_outdated(*outdated, original)])
                if not disk.exists(original):
                    return Report()
                with replayed_copy(settings, disk, original) as (image, _):
                    return Report.of(_unusable_partitions(settings, host, disk, image))
            except StorageError as error:
                return Report.of([_unusable_metadata(str(error), original)])
    except (OSError, ProtocolError) as error:  # A newer version may have written the metadata.
        return Report(unseen=(f"the files that the node reads at startup: {error}.",))


@contextmanager
def replayed_copy(
    settings: BrokerSettings, disk: Disk, path: str
) -> Iterator[tuple[MetadataImage, RaftLog]]:
    """Replay a copy of a metadata log, and provide its image together with the open copy."""
    with TemporaryDirectory() as temporary:
        copy = shutil.copytree(path, f"{temporary}/{METADATA_LOG}")
        try:
            with closing(RaftLog(settings, disk, copy, WallClock())) as log:
                replay_log(settings, log, replay := MetadataReplay(None))
                replay.commit(log.log_end_offset)
                log.read_election_state()
                yield replay.image, log
        except (StorageError, CorruptLogError) as error:
            raise StorageError(str(error).replace(copy, path)) from error


def _cannot_start(reason: str) -> str:
    return f"The node cannot start: {reason.rstrip('.')}."


def _refusal(reason: str, remedy: str, path: str) -> Finding:
    return Finding("file-damaged", _cannot_start(reason), remedy, (path,))


def _outdated(reason: str, remedy: str, path: str) -> Finding:
    return Finding("metadata-outdated", _cannot_start(reason), remedy, (path,))


def _unusable_metadata(reason: str, directory: str) -> Finding:
    if reason.startswith(path := f"{directory}/{QUORUM_STATE}"):
        remedy = (
            "The file holds the node's last vote. If the node is the only voter, or the other "
            f"voters have a leader, run `rm {shlex.quote(path)}` and start the node."
        )
        return _refusal(reason, remedy, path)
    return _refusal(reason.removesuffix(f" {METADATA_REMEDY}"), METADATA_REMEDY, directory)


def _remedy_for_folder(path: str) -> str:
    if is_journal(path.rpartition("/")[2]):
        return "Do not move it, but start that release."
    return "Move it away, and start the node."


def _unusable_partitions(
    settings: BrokerSettings, host: Host, disk: Disk, image: MetadataImage
) -> Iterator[Finding]:
    for path in (each.path for each in host.directories if each.meta and settings.is_broker):
        was_clean = disk.exists(f"{path}/{CLEAN_SHUTDOWN}")
        try:
            partitions = scan_partitions(disk, path)[0]
        except LogDirectoryError as error:
            yield _refusal(str(error), _remedy_for_folder(error.path), error.path)
            continue
        for found in partitions:
            try:
                checked_topic_id(image, found, settings.node_id, was_clean=was_clean)
            except LogDirectoryError as error:
                content = encode_partition_metadata(image.topics[found.topic].topic_id)
                remedy = f"Rewrite the file with `{write_command(error.path, content)}`."
                yield _refusal(str(error), remedy, error.path)
