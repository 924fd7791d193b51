"""Keeps the broker epoch in the shutdown markers current while a broker starts.

A start that ends before it uses the logs would otherwise look like a restore. See
docs/design/quorum.md#restored-brokers.
"""

import logging
from contextlib import closing

from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.formats.checkpoints import (
    FLUSHED_SHUTDOWN,
    decode_flushed_shutdown,
    encode_clean_shutdown,
    encode_flushed_shutdown,
)

_LOG = logging.getLogger("minikafka.log")


def renew_markers(directory: LogDirectory, broker_epoch: int) -> None:
    """Write a new broker epoch into the markers that still exist, and ignore errors.

    This never creates a marker, because that would void the journal.
    """
    disk = directory.disk
    for path in directory.markers:
        try:
            data = encode_clean_shutdown(broker_epoch)
            if path.endswith(FLUSHED_SHUTDOWN):
                _, ends = decode_flushed_shutdown(disk.read_bytes(path))
                data = encode_flushed_shutdown(broker_epoch, ends)
            stopped_ms = disk.stat(path).modified_ms
            disk.replace_atomically_now(path, data)
            # The background check reads the segments that were modified after this time.
            with closing(disk.open(path, create=False)) as file:
                file.set_modified(stopped_ms)
        except (OSError, ValueError) as error:
            _LOG.info("%s: could not store the new broker epoch: %s", path, error)
