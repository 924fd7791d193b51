"""Copies a partition from its leader into a future log, with a follower's usual requests.

The copy comes from one leader in one epoch, because replicas compact independently and their logs
must not be spliced. It ends where the damaged log ends. A fetch acknowledges all earlier records,
so the copy never acknowledges more than the log that it may yet fail to replace.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, cast

from minikafka.channel.identity import REPAIR_CLIENT
from minikafka.protocol.errors import ErrorCode, KafkaError, error_code
from minikafka.records.batch import in_groups
from minikafka.records.errors import CorruptRecordError
from minikafka.runtime.tasks import let_loop_poll
from minikafka.server.disk_reserve import Writer
from minikafka.server.log.directories.future_log import append_copied
from minikafka.server.replication.follower.leader_endpoint import LeaderEndpoint
from minikafka.server.replication.follower.partition_fetch_state import PartitionFetchState
from minikafka.server.replication.follower.truncation import EARLIEST_TIMESTAMP, LATEST_TIMESTAMP
from minikafka.server.replication.loop_time import loop_time_ms
from minikafka.server.replication.partition import Partition

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.protocol.messages.fetch import PartitionData
    from minikafka.protocol.types import Buffer
    from minikafka.server.log.partition_log import PartitionLog
    from minikafka.server.replication.follower.fetcher_context import FetcherContext

_INVALID_RESPONSES_MAX = 4


class LeaderCopy:
    """One attempt to fill the empty log `future` with the records of `partition`."""

    def __init__(self, context: FetcherContext, partition: Partition, future: PartitionLog) -> None:
        self._context = context
        self._partition = partition
        self._future = future
        client_id = REPAIR_CLIENT.format(partition.node_id)
        self._leader = LeaderEndpoint(partition.leader, client_id, context)
        copy = Partition(
            partition.node_id, partition.topic, partition.topic_id, partition.index, future
        )
        copy.leader_epoch = partition.leader_epoch
        self._fetch_state = PartitionFetchState(copy)

    async def run(self, on_progress: Callable[[], None]) -> None:
        """Fetch, verify and flush the copy.

        Raises `CORRUPT_MESSAGE` if the leader's log is damaged too, another `KafkaError` or
        `ChannelError` if the leader is unavailable, and `OSError` if the disk fails or is full.

        Raises `TimeoutError` if the leader sends no records for `replica.socket.timeout.ms`.
        Waiting for this broker's disk or throttle does not count, because a retry would be as slow.
        """
        future, patience_ms = self._future, self._context.settings.replica_socket_timeout_ms
        try:
            if not await self._leader.connect():
                raise KafkaError(ErrorCode.LEADER_NOT_AVAILABLE)
            leader_end = await self._offset(LATEST_TIMESTAMP)
            future.truncate_fully_and_start_at(await self._offset(EARLIEST_TIMESTAMP))
            progress_ms = loop_time_ms()
            while future.log_end_offset < min(leader_end, self._partition.log.log_end_offset):
                before = future.log_end_offset
                await self._fetch()
                if future.log_end_offset != before:
                    progress_ms = loop_time_ms()
                    on_progress()
                elif loop_time_ms() - progress_ms >= patience_ms:
                    raise TimeoutError
        finally:
            self._leader.disconnect()
        await future.flush()

    async def _offset(self, timestamp: int) -> int:
        offset = await self._leader.list_offset(self._fetch_state, timestamp)
        if offset is None:
            raise KafkaError(ErrorCode.LEADER_NOT_AVAILABLE)
        return offset

    async def _fetch(self) -> None:
        self._leader.session.add(self._fetch_state)
        response = await self._leader.fetch(self._context.settings.replica_fetch_wait_max_ms)
        if response.error_code:
            raise KafkaError(error_code(response.error_code))
        for data in (each for topic in response.responses for each in topic.partitions):
            if data.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
                # The leader's retention has overtaken the copy.
                self._future.truncate_fully_and_start_at(await self._offset(EARLIEST_TIMESTAMP))
            elif data.error_code:
                raise KafkaError(error_code(data.error_code))
            elif data.diverging_epoch is not None and data.diverging_epoch.end_offset >= 0:
                raise KafkaError(ErrorCode.FENCED_LEADER_EPOCH, "the leader's log has changed")
            elif data.records:
                try:
                    await self._append(data)
                except CorruptRecordError:
                    # The leader notices its damage when the same batch is fetched repeatedly.
                    self._fetch_state.failures += 1
                    if self._fetch_state.failures > _INVALID_RESPONSES_MAX:
                        raise

    async def _append(self, data: PartitionData) -> None:
        context, partition, future = self._context, self._partition, self._future
        records = cast("Buffer", data.records)
        partition.space.claim(len(records), Writer.BACKGROUND)
        for batches in in_groups(records, self._fetch_state.batches_per_append):
            append_copied(future, batches, context.wall_clock.now_ms())
            await let_loop_poll()
        future.advance_log_start(min(data.log_start_offset, future.log_end_offset))
        future.producers.transactions.forget_ended_below(data.high_watermark)
        if wait := future.write_delay(self, len(records)):
            await wait()
        if partition.throttled_as_follower:
            context.quota.record(len(records), now_ms := loop_time_ms())
            await asyncio.sleep(context.quota.throttle_time_ms(now_ms) / 1000)
