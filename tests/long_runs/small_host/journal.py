"""Prepares the journal that a crash leaves at worst: two full files of the smallest entries."""

import os
from itertools import count
from uuid import UUID

from long_runs.small_host.logs import old_batch
from long_runs.small_host.node import Node
from long_runs.small_host.states import PARTITIONS
from minikafka.server.log.directories.journal import FILE_BYTES, JOURNAL_FOLDER
from minikafka.server.log.formats.journal import Header, encode_entry, encode_header, encode_round


def write_full_files(node: Node, topic_id: UUID) -> int:
    """Give a killed node entries for the empty logs of a topic. Return the records for each log."""
    folder, offsets = node.log_dir / JOURNAL_FOLDER, count()
    folder.mkdir()
    for generation in (0, 1):
        header = Header(generation, salt=generation + 1)
        with (folder / str(generation)).open("wb") as file:
            file.write(encode_header(header))
            while file.tell() < FILE_BYTES:
                offset = next(offsets)
                epoch, batch = 0 if offset else -1, old_batch(offset)
                entries = (
                    encode_entry((topic_id.bytes, index), offset, offset + 1, epoch, batch)
                    for index in range(PARTITIONS)
                )
                file.write(encode_round(header.salt, offset, entries))
            file.flush()
            # Only the pages that the node reads from the disk count towards its limit.
            os.fsync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return next(offsets)
