"""Saves the intact records that a log must remove because of a loss elsewhere.

A follower needs this if its leader has lost committed records, and the metadata log if it has lost
the snapshot that precedes it. An ordinary truncation saves nothing.
"""

from collections.abc import Callable
from functools import partial

from minikafka.runtime.slices import Steps
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.recovery.cut_files import CutFiles


def save_tail(
    log: PartitionLog,
    offset: int,
    wall_ms: int,
    claim_space: Callable[[int], None] = lambda size: None,
) -> Steps[list[str]]:
    """Copy the batches that a truncation to `offset` would remove to unflushed `.cut` files, and
    return their paths. `claim_space` raises `OSError` if the disk cannot spare the bytes.
    """
    cut_files = CutFiles(log.segments.active.files.disk, log.directory, wall_ms)
    return log.consistently(partial(cut_files.copy_tail, log.segments, offset, claim_space))
