"""Keeps the only voter from starting with metadata that is older than its partitions.

A broker's epoch is the offset of its registration, which the only voter has flushed before it
learns of it. That node stores the epoch in each log directory, outside the folder of the metadata
log, as a decimal number in the file `broker-epoch`. A log that lacks this offset is from before the
node's last start. An older copy from the same run of the node is not recognized.

The file is only evidence, so it is not flushed, and no error of it stops a node. Kafka and earlier
releases leave it as it is, which is harmless because the metadata log only grows.
"""

from __future__ import annotations

import logging
import shlex
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from minikafka.server.log.directories.partition_directories import is_journal
from minikafka.server.node.formatting.lost_metadata import partition_names
from minikafka.server.raft_runtime.storage import METADATA_REMEDY, is_sole_voter

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from minikafka.runtime.disk import Disk
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.raft_runtime.inspection import StoredMetadata
    from minikafka.server.settings.broker import BrokerSettings

_LOG = logging.getLogger("minikafka.storage")

BROKER_EPOCH_FILE: Final = "broker-epoch"


def store_broker_epoch(
    settings: BrokerSettings, disk: Disk, paths: Iterable[str], image: MetadataImage
) -> None:
    """Write the only voter's epoch into the log directories `paths`, once it has registered."""
    if is_sole_voter(settings) and (broker := image.brokers.get(settings.node_id)):
        for path in paths:
            try:
                disk.replace(f"{path}/{BROKER_EPOCH_FILE}", b"%d\n" % broker.epoch)
            except OSError as error:
                _LOG.warning("%s: the broker's epoch was not stored: %s", path, error)


def outdated_metadata(
    settings: BrokerSettings, disk: Disk, stored: StoredMetadata
) -> tuple[str, str] | None:
    """Return the problem and its remedy if the node must not start with the `stored` metadata.

    A node with other voters fetches what it lacks, and the settings of a quorum's first node may
    not name them. A damaged log is left to recovery, which repairs or reports it.
    """
    if not is_sole_voter(settings) or len(stored.voters) > 1 or stored.is_damaged:
        return None
    newer = dict(_newer_directories(settings, disk, stored.end_offset))
    if not newer:
        return None
    override = shlex.join(["rm", *(f"{path}/{BROKER_EPOCH_FILE}" for path in newer)])
    return (
        f"the metadata log in {settings.metadata_directory} ends before this node's last start at "
        f"offset {max(newer.values())}, so it is older than the data in {', '.join(newer)}. With "
        "it, the node would apply an outdated retention, and drop new records as duplicates",
        f"{METADATA_REMEDY} Only if you accept those losses, run `{override}` and start the node.",
    )


def _newer_directories(settings: BrokerSettings, disk: Disk, end: int) -> Iterator[tuple[str, int]]:
    """Yield each log directory that has data and an epoch of at least `end`, with that epoch."""
    for path in settings.log_dirs:
        with suppress(OSError, ValueError):  # Opening the directory finds a disk that has failed.
            epoch = int(disk.read_bytes(f"{path}/{BROKER_EPOCH_FILE}"))
            # After a power failure, a journal may hold the only trace of a partition.
            if epoch >= end and (
                any(map(is_journal, disk.listdir(path))) or partition_names(disk, path, settings)
            ):
                yield path, epoch
