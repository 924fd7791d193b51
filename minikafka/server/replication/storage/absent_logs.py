"""Replicas whose log must exist, but is in none of the directories that are here.

The directory that the metadata name may not be mounted, may have been left out of `log.dirs`, may
have been formatted anew or replaced; or it is here, and the log has vanished from it. An empty log
in its place would be taken for all that there is: acknowledged records would be gone, and their
offsets given out again. So such a replica stays offline, at every start, until

- its log is back,
- another broker leads the partition, from which it can be copied, and no directory is offline, or
- somebody gives up what it held, by an unclean election that he asks for (ElectLeaders): then the
  metadata name no directory any more.

A replica that could still be elected, but has nothing, is reported as LOST before it is copied.
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

from minikafka.protocol.types import TopicPartition
from minikafka.server.metadata.directory_ids import LOST, UNASSIGNED, names_a_directory

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator
    from uuid import UUID

    from minikafka.server.log.directory import LogDirectory
    from minikafka.server.metadata.image import MetadataImage, PartitionImage

_LOG = logging.getLogger("minikafka.log")

_SHOWN_COUNT = 5


class AbsentLogs:
    """The absent logs of one broker. `is_complete` says whether all of `log.dirs` are online,
    `online` by id which are.
    """

    def __init__(
        self, node_id: int, online: Callable[[], dict[UUID, LogDirectory]], log_dirs_count: int
    ) -> None:
        self._node_id = node_id
        self._online = online
        self._log_dirs_count = log_dirs_count
        # With the directory in which the metadata had the log when it was missed.
        self._missed: dict[TopicPartition, UUID | None] = {}

    def __contains__(self, key: TopicPartition) -> bool:
        return key in self._missed

    def __iter__(self) -> Iterator[TopicPartition]:
        return iter(list(self._missed))

    @property
    def is_complete(self) -> bool:
        """Whether every directory of `log.dirs` is online."""
        return len(self._online()) == self._log_dirs_count

    def find(
        self,
        image: MetadataImage,
        found: Collection[TopicPartition],
        being_moved: Collection[TopicPartition] = (),
    ) -> None:
        """At the start, `found` being the logs that are here: miss those that must exist besides,
        as those do of which a copy had been begun.

        A replica without a log may also be one that the last process had no time to create.
        """
        online = self._online()
        for topic, index, partition in image.partitions():
            key = (topic.name, index)
            if self._node_id not in partition.replicas or key in found:
                continue
            assigned = partition.directory_of(self._node_id)
            if key in being_moved:
                must_exist = True
            elif assigned in online:
                must_exist = online[assigned].checkpoints.had_records(*key)
            elif names_a_directory(assigned) or assigned == LOST:
                must_exist = True
            else:
                must_exist = not self.is_complete
            if must_exist:
                self._missed[key] = assigned
        offline = [key for key in self if not self._may_be_copied(image, key)]
        if offline:
            _LOG.error(
                "the logs of %d partitions are in none of the log directories, and they stay "
                "offline: %s%s. Is a disk not mounted, or missing in log.dirs? What is lost for "
                "good can be given up by an unclean election.",
                len(offline),
                ", ".join(f"{topic}-{index}" for topic, index in offline[:_SHOWN_COUNT]),
                ", …" if len(offline) > _SHOWN_COUNT else "",
            )

    def may_create(self, key: TopicPartition, partition: PartitionImage) -> bool:
        """Whether the metadata allow an empty log in the place of the one that is missed; then it
        is missed no more.
        """
        assigned = partition.directory_of(self._node_id)
        is_given_up = assigned == UNASSIGNED != self._missed[key]
        if is_given_up:
            _LOG.error("%s-%d begins anew, without what it held", *key)
        elif not self._is_led_elsewhere(partition) or self._is_electable(partition):
            return False
        del self._missed[key]
        return True

    def is_lost(self, key: TopicPartition, partition: PartitionImage) -> bool:
        """Whether the controller must know that nothing is left, since it counts on this replica:
        to elect others, or to let it be copied.
        """
        if key not in self._missed:
            return False
        assigned = partition.directory_of(self._node_id)
        if assigned in self._online():
            return True
        return (
            names_a_directory(assigned)
            and self.is_complete
            and self._is_led_elsewhere(partition)
            and self._is_electable(partition)
        )

    def miss(self, key: TopicPartition, image: MetadataImage) -> None:
        """The directory of this log has failed."""
        partition = image.partition(*key)
        self._missed[key] = None if partition is None else partition.directory_of(self._node_id)

    def forget(self, key: TopicPartition) -> None:
        """The replica is this broker's no more."""
        self._missed.pop(key, None)

    def _may_be_copied(self, image: MetadataImage, key: TopicPartition) -> bool:
        partition = image.partition(*key)
        return partition is not None and self._is_led_elsewhere(partition)

    def _is_led_elsewhere(self, partition: PartitionImage) -> bool:
        return self.is_complete and partition.leader not in (-1, self._node_id)

    def _is_electable(self, partition: PartitionImage) -> bool:
        return self._node_id in partition.isr or self._node_id in partition.elr
