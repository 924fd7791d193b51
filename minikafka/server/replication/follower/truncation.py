"""A follower truncates its log where it differs from its leader's.

Records that the leader does not have were never committed, unless the leader was elected without
having been in sync. The response to a fetch has the epoch and offset from which the two logs differ
(KIP-595). When the follower's log ends outside of the leader's, the leader is first asked for its
start and end.
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from minikafka.protocol.messages.fetch import EpochEndOffset
    from minikafka.server.log.directory import LogDirectory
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
    """Truncate to where the leader's log begins to differ; False if that changed nothing."""
    before = _end_of(fetch_state.partition.log)
    offset = fetch_state.truncation_offset(diverging.epoch, diverging.end_offset)
    await truncate(context, fetch_state, offset)
    return _end_of(fetch_state.partition.log) != before


async def truncate(context: FetcherContext, fetch_state: PartitionFetchState, offset: int) -> None:
    """Let the log end at `offset`, and the high watermark not lie behind it. OSError."""
    partition = fetch_state.partition
    before = partition.log.log_end_offset
    await _directory_of(context, partition).truncate_log(
        partition.topic, partition.index, offset, lambda: fetch_state.is_current
    )
    if fetch_state.is_current:
        end_offset = partition.log.log_end_offset
        partition.high_watermark = min(partition.high_watermark, end_offset)
        logger.info("%r: truncated from offset %d to %d", partition, before, end_offset)


async def truncate_fully_and_start_at(
    context: FetcherContext, fetch_state: PartitionFetchState, offset: int
) -> None:
    """Empty the log and let it start at `offset`. OSError."""
    partition = fetch_state.partition
    await _directory_of(context, partition).truncate_log_fully(
        partition.topic, partition.index, offset, lambda: fetch_state.is_current
    )
    if fetch_state.is_current:
        partition.high_watermark = offset
        logger.info("%r: emptied, starts at the leader's offset %d", partition, offset)


async def allow_gaps(context: FetcherContext, partition: Partition) -> None:
    """The leader's log is compacted: note on disk, before the first of its gaps is copied, that
    recovery must not take missing offsets for damage. OSError.
    """
    await _directory_of(context, partition).cleaner_offsets.record_gaps(partition.log)


async def handle_offset_out_of_range(
    context: FetcherContext, fetch_state: PartitionFetchState, leader: LeaderEndpoint
) -> bool:
    """Go on at the end of the leader's log if ours is longer, at its start if ours ends before.

    False if neither is so, or not any more. ChannelError, OSError.
    """
    end_offset = fetch_state.partition.log.log_end_offset
    leader_end = await leader.list_offset(fetch_state, LATEST_TIMESTAMP)
    leader_start = await leader.list_offset(fetch_state, EARLIEST_TIMESTAMP)
    if leader_end is None or leader_start is None or not fetch_state.is_current:
        return False
    if leader_end < end_offset:
        # The leader was elected without having been in sync.
        await truncate(context, fetch_state, leader_end)
        return True
    if leader_start > end_offset:
        await truncate_fully_and_start_at(context, fetch_state, leader_start)
        return True
    return False


def _directory_of(context: FetcherContext, partition: Partition) -> LogDirectory:
    directory = context.log_manager.directory_of(partition.topic, partition.index)
    assert directory is not None, "it is served, so it has a log"
    return directory


def _end_of(log: PartitionLog) -> tuple[int, int, int]:
    """What a fetch says of its log."""
    return log.log_end_offset, log.leader_epochs.latest, log.log_start_offset
