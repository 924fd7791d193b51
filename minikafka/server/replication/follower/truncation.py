"""Truncates a follower's log to the point where it diverges from the leader's log.

Records that the leader lacks were never committed, except after an unclean leader election. The
leader's fetch response reports the epoch and offset at which the logs diverge (KIP-595). If the
follower's log end is outside the leader's log, the follower first asks for the leader's start and
end offsets.
"""

from __future__ import annotations

import logging
from functools import partial
from typing import TYPE_CHECKING

from minikafka.runtime.jobs import while_valid
from minikafka.runtime.slices import in_slices
from minikafka.server.disk_reserve import Writer
from minikafka.server.log.damage.saved_tail import save_tail
from minikafka.server.log.errors import CorruptLogError, is_shortage
from minikafka.server.log.recovery.cut_files import removed_on_failure

if TYPE_CHECKING:
    from minikafka.protocol.messages.fetch import EpochEndOffset
    from minikafka.server.log.directories.directory import LogDirectory
    from minikafka.server.log.partition_log import PartitionLog
    from minikafka.server.replication.follower.fetcher_context import FetcherContext
    from minikafka.server.replication.follower.leader_endpoint import LeaderEndpoint
    from minikafka.server.replication.follower.partition_fetch_state import PartitionFetchState
    from minikafka.server.replication.partition import Partition

logger = logging.getLogger("minikafka.replicas")

LATEST_TIMESTAMP, EARLIEST_TIMESTAMP = -1, -2


async def truncate_to_divergence(
    context: FetcherContext, fetch_state: PartitionFetchState, diverging: EpochEndOffset
) -> bool:
    """Truncate the follower's log to the point where it diverges from the leader's log.

    Return whether the log changed.
    """
    before = _end_of(fetch_state.partition.log)
    offset = fetch_state.truncation_offset(diverging.epoch, diverging.end_offset)
    await truncate(context, fetch_state, offset)
    return _end_of(fetch_state.partition.log) != before


async def truncate(context: FetcherContext, fetch_state: PartitionFetchState, offset: int) -> None:
    """Truncate a follower's log to `offset`, and lower its high watermark to at most the new log
    end offset.

    The log is left unchanged if the partition's leader epoch or this broker's role changes in the
    meantime. Raises `OSError` if the disk fails.
    """
    partition = fetch_state.partition
    before = partition.log.log_end_offset
    if offset < partition.high_watermark:
        await _save_committed(context, fetch_state, offset)
    if not fetch_state.is_current:
        return
    await _directory_of(context, partition).truncate_log(
        partition.topic, partition.index, offset, lambda: fetch_state.is_current
    )
    if fetch_state.is_current:
        end_offset = partition.log.log_end_offset
        partition.high_watermark = min(partition.high_watermark, end_offset)
        logger.info("%r: truncated from offset %d to %d", partition, before, end_offset)
    context.purgatory.changed(partition)  # Consumers may be fetching from this follower.


async def _save_committed(
    context: FetcherContext, fetch_state: PartitionFetchState, offset: int
) -> None:
    """Log an error and save the records from `offset` on, which the leader has lost."""
    partition = fetch_state.partition
    log, disk = partition.log, _directory_of(context, partition).disk
    claim_space = partial(partition.space.claim, writer=Writer.BACKGROUND)
    copying = save_tail(log, offset, context.wall_clock.now_ms(), claim_space)
    try:
        paths = await in_slices(while_valid(copying, lambda: fetch_state.is_current))
        if paths is None:
            return
        with removed_on_failure(disk, paths):
            await disk.sync_paths(paths)
        outcome = f"they are saved in {', '.join(paths)}" if paths else "none of them was left"
    except (OSError, CorruptLogError) as error:
        if isinstance(error, OSError) and not is_shortage(error):
            raise
        outcome = f"they could not all be saved: {error}"
    if log.gaps.are_expected(log.settings):
        outcome += "; nothing is lost if the leader has removed them by compaction"
    logger.error(
        "%s: leader %d lacks the committed records at offsets %d to %d, so this replica removes "
        "them too; %s",
        partition.name,
        partition.leader,
        offset,
        partition.high_watermark - 1,
        outcome,
    )


async def truncate_fully_and_start_at(
    context: FetcherContext, fetch_state: PartitionFetchState, offset: int
) -> None:
    """Delete all data in a follower's log, and restart the log and its high watermark at `offset`.

    The log is left unchanged if the partition's leader epoch or this broker's role changes in the
    meantime. Raises `OSError` if the disk fails.
    """
    partition = fetch_state.partition
    await _directory_of(context, partition).truncate_log_fully(
        partition.topic, partition.index, offset, lambda: fetch_state.is_current
    )
    if fetch_state.is_current:
        partition.high_watermark = offset
        logger.info(
            "%r: deleted all records; the log restarts at the leader's offset %d", partition, offset
        )
    context.purgatory.changed(partition)


async def allow_gaps(context: FetcherContext, partition: Partition) -> None:
    """Record durably that the log may have offset gaps, because the leader's log is compacted.

    Call this before appending the first gap, so that recovery does not treat the gap as damage.
    Raises `OSError` if the disk fails.
    """
    await _directory_of(context, partition).checkpoints.record_gaps(partition.log)


async def handle_offset_out_of_range(
    context: FetcherContext, fetch_state: PartitionFetchState, leader: LeaderEndpoint
) -> bool:
    """Handle `OFFSET_OUT_OF_RANGE` by moving the follower's log end offset into the range of the
    leader's log.

    If the follower is ahead, truncate to the leader's end offset. If it is behind the leader's
    start offset, restart the log there. Return True in these two cases. Return False if neither
    applies, the leader returns an error, or the leader has changed. Raises `ChannelError` or
    `OSError`.
    """
    end_offset = fetch_state.partition.log.log_end_offset
    leader_end = await leader.list_offset(fetch_state, LATEST_TIMESTAMP)
    leader_start = await leader.list_offset(fetch_state, EARLIEST_TIMESTAMP)
    if leader_end is None or leader_start is None or not fetch_state.is_current:
        return False
    if leader_end < end_offset:
        # This happens after an unclean leader election.
        await truncate(context, fetch_state, leader_end)
        return True
    if leader_start > end_offset:
        if _may_be_last_copy(context, fetch_state):
            await _save_committed(context, fetch_state, fetch_state.partition.log.log_start_offset)
        await truncate_fully_and_start_at(context, fetch_state, leader_start)
        return True
    return False


def _may_be_last_copy(context: FetcherContext, fetch_state: PartitionFetchState) -> bool:
    """Return whether a replica that is being added has copied records up to its leader's damage.

    Such a leader skips its lost start, although this replica has a part of it.
    """
    partition, log = fetch_state.partition, fetch_state.partition.log
    if not log.log_start_offset < log.log_end_offset == fetch_state.blocked_offset:
        return False
    found = context.image.partition(partition.topic, partition.index)
    return found is not None and partition.node_id in found.adding_replicas


def _directory_of(context: FetcherContext, partition: Partition) -> LogDirectory:
    directory = context.log_manager.directory_of(partition.topic, partition.index)
    assert directory is not None, "a replica that is being served must have a log directory"
    return directory


def _end_of(log: PartitionLog) -> tuple[int, int, int]:
    return log.log_end_offset, log.leader_epochs.latest, log.log_start_offset
