"""Finds the replicas and directory entries that Kafka would serve with losses, or refuse."""

import re
from contextlib import suppress
from pathlib import Path

from minikafka.doctor.for_kafka.risks import Risks
from minikafka.runtime.disk import Disk
from minikafka.runtime.disk.absence import is_directory, path_exists
from minikafka.server.log.directories.partition_directories import (
    FUTURE_SUFFIX,
    is_journal,
    own_suffix,
    read_topic_id,
)
from minikafka.server.log.formats import checkpoints
from minikafka.server.log.formats.segment_files import DAMAGE_SUFFIX, LOG_SUFFIX, RECOVER_SUFFIX
from minikafka.server.log.recovery.cut_files import may_hold_records
from minikafka.server.log.segments.discovery import list_files, offsets_of
from minikafka.server.log.segments.inventory import conflicting_inventories, find_listed
from minikafka.server.metadata.directory_ids import DAMAGED, FAILED, LOST
from minikafka.server.metadata.image import MetadataImage

_ACCEPTED = re.compile(r".+-\d+(\.\w+-(delete|stray))?|remote-log-index-cache")


def replica_risks(disk: Disk, log_dirs: list[Path], image: MetadataImage, node_id: int) -> Risks:
    """Compare the log directories with a broker's assignments. Raises OSError or ValueError."""
    found = set()
    for directory in filter(path_exists, log_dirs):
        is_ours = False  # Kafka drops this checksum, and does not update the inventories.
        with suppress(FileNotFoundError):
            points = (directory / checkpoints.RECOVERY_POINTS).read_bytes()
            is_ours = checkpoints.verify_checksum(points) is not None
        with suppress(FileNotFoundError):
            marker = (directory / checkpoints.FLUSHED_SHUTDOWN).read_bytes()
            for name, index in checkpoints.decode_flushed_shutdown(marker)[1]:
                yield "replica-damaged", f"{name}-{index}"
        for path in filter(is_directory, directory.iterdir()):
            topic = image.topics.get(path.name.rpartition("-")[0])
            if own_suffix(path.name) == FUTURE_SUFFIX:
                yield "unfinished-copy", str(path)
            elif not (_ACCEPTED.fullmatch(path.name) or is_journal(path.name)):
                yield "directory-entry", str(path)
            elif topic and read_topic_id(disk, str(path))[0] == topic.topic_id:
                found.add(path.name)
                # A running node may be changing the segments, so a risk must show twice.
                if risks := set(_log_risks(disk, path, is_ours)):
                    yield from risks.intersection(_log_risks(disk, path, is_ours))
    for topic, index, partition in image.partitions():
        if (name := f"{topic.name}-{index}") not in found and node_id in partition.replicas:
            yield "replica-absent", name
        elif partition.directory_of(node_id) in (DAMAGED, FAILED, LOST):
            yield "replica-damaged", name


def _log_risks(disk: Disk, path: Path, is_ours: bool) -> Risks:
    names = list_files(disk, str(path))
    logs, listed = set(offsets_of(names, LOG_SUFFIX)), find_listed(names)
    is_altered = listed.segment_count > len(logs) if listed else conflicting_inventories(names)
    marked = logs & {*offsets_of(names, DAMAGE_SUFFIX), *offsets_of(names, RECOVER_SUFFIX)}
    if marked or (is_ours and is_altered):
        yield "replica-damaged", path.name
    yield from (("cut-files", str(path / name)) for name in names if may_hold_records(name))
