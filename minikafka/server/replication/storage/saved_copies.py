"""Keeps the `.cut` files of a log that is deleted while its topic still exists.

The broker has told the operator about these files, and they may be the only copy of acknowledged
records. They go into a `-stray` directory, because Kafka and earlier releases start with one of
those, and the doctor lists them. Deleting the topic deletes that directory, unless the
broker is down. The whole log stays there if the broker is down when the move ends, or its disk is
full.

See docs/reference/failures.md#saved-copies-of-removed-data.
"""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from minikafka.runtime.entropy import random_uuid
from minikafka.server.log.directories.partition_directories import (
    DELETE_SUFFIX,
    STRAY_SUFFIX,
    create_partition_directory,
    read_topic_id,
    renamed_directory_name,
    renamed_partition,
    scan_strays,
)
from minikafka.server.log.errors import UnusableNameError
from minikafka.server.log.recovery.cut_files import may_hold_records

if TYPE_CHECKING:
    from random import Random
    from uuid import UUID

    from minikafka.protocol.types import TopicPartition
    from minikafka.runtime.clock import WallClock
    from minikafka.runtime.slices import Steps
    from minikafka.server.log.directories.directory import LogDirectory
    from minikafka.server.metadata.image import MetadataImage, TopicImage

_LOG = logging.getLogger("minikafka.log")


class _Kept(NamedTuple):
    topic_id: UUID
    directory: LogDirectory
    path: str


class SavedCopies:
    """The stray directories of one broker that hold saved records of existing topics."""

    def __init__(self, wall_clock: WallClock, random: Random) -> None:
        self._wall_clock = wall_clock
        self._random = random
        self._by_topic: dict[str, list[_Kept]] = {}

    def find(self, directory: LogDirectory, image: MetadataImage) -> Steps[None]:
        """Find the stray directories with saved records at startup."""
        disk = directory.disk
        for stray in scan_strays(disk, directory.path):
            topic = image.topics_by_id.get(stray.topic_id) if stray.topic_id else None
            # An operator's copy of a log, such as `backup-1`, has the topic's id too.
            if topic and topic.name.startswith(stray.topic):
                with suppress(OSError):  # One that the operator has made unreadable just stays.
                    if any(map(may_hold_records, disk.listdir(stray.path))):
                        self._remember(topic, directory, stray.path)
            yield

    def _remember(self, topic: TopicImage, directory: LogDirectory, path: str) -> None:
        self._by_topic.setdefault(topic.name, []).append(_Kept(topic.topic_id, directory, path))

    def delete_log(
        self,
        directory: LogDirectory,
        key: TopicPartition,
        image: MetadataImage,
        delay_ms: int,
        keep_because: str = "",
    ) -> None:
        """Delete a log, except for its saved records if its topic still exists.

        With `keep_because`, the whole log of such a topic is kept. Raises `OSError`.
        """
        unique, wall_ms = random_uuid(self._random), self._wall_clock.now_ms()

        def rescue() -> str:
            topic = image.topics.get(key[0])
            if topic and (reason := self._rescue(topic, directory, key, keep_because)):
                self._remember(topic, directory, _stray_path(directory, key, unique))
                return reason
            return ""

        directory.schedule_delete(*key, unique, wall_ms=wall_ms, delay_ms=delay_ms, rescue=rescue)

    def _rescue(
        self, topic: TopicImage, directory: LogDirectory, key: TopicPartition, keep_because: str
    ) -> str:
        """Move the saved records out of a log, or return the reason for keeping all of it."""
        disk, path = directory.disk, directory.log_path(*key)
        names = list(filter(may_hold_records, disk.listdir(path)))
        if not (names or keep_because):
            return ""
        if read_topic_id(disk, path)[0] not in (None, topic.topic_id):
            return ""  # The topic has been deleted and recreated.
        if not keep_because:
            stray = _stray_path(directory, key, random_uuid(self._random))
            self._remember(topic, directory, stray)
            try:
                _move_files(directory, path, names, stray, topic.topic_id)
            except (OSError, UnusableNameError) as error:  # A full disk can still rename the log.
                return f"its saved records could not be moved out of it: {error}"
        return keep_because

    def delete_obsolete(self, topic: str, image: MetadataImage) -> None:
        """Delete what was kept of the topics with this name that no longer exist."""
        for kept in self._by_topic.pop(topic, ()):
            if kept.topic_id in image.topics_by_id:
                self._by_topic.setdefault(topic, []).append(kept)
            elif kept.directory.failure is None:
                _delete(kept, random_uuid(self._random), self._wall_clock.now_ms())


def _stray_path(directory: LogDirectory, key: TopicPartition, unique: UUID) -> str:
    return f"{directory.path}/{renamed_directory_name(*key, unique, STRAY_SUFFIX)}"


def _move_files(
    directory: LogDirectory, source: str, names: list[str], target: str, topic_id: UUID
) -> None:
    """Move files into a new directory. This is durable before their log can be deleted."""
    disk = directory.disk
    create_partition_directory(disk, target, topic_id)
    disk.sync_paths_now([f"{target}/{name}" for name in disk.listdir(target)])
    disk.fsync_dir_now(directory.path)
    for name in names:
        disk.rename(f"{source}/{name}", f"{target}/{name}")
    disk.fsync_dir_now(target)
    _LOG.warning(
        "%s: this log is deleted, but its saved records (.cut files) are kept in %s; delete that "
        "directory when you no longer need them",
        source,
        target,
    )


def _delete(kept: _Kept, unique: UUID, wall_ms: int) -> None:
    # The new suffix is longer, so a long topic name may have to be shortened further.
    name = renamed_directory_name(*renamed_partition(kept.path), unique, DELETE_SUFFIX)
    deleted = f"{kept.directory.path}/{name}"
    try:
        kept.directory.disk.rename(kept.path, deleted)
    except FileNotFoundError:
        return  # The operator has removed it.
    except OSError as error:
        _LOG.warning("%s: could not delete these records of a deleted topic: %s", kept.path, error)
    else:
        kept.directory.deleted.add(deleted, wall_ms)
