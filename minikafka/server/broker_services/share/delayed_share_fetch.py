"""A share fetch that waits until records are available or its maximum wait time has passed.

The fetch acquires records only when it can respond with them immediately. While less than
`min_bytes` is available it only measures the data, and it acquires nothing for a client that has
disconnected. Unlike an ordinary fetch, it measures all its partitions with records again at each
retry, because other members' acquisitions change their sizes.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.broker_services.share.log_batches import LogBatches
from minikafka.server.broker_services.share.sessions import TopicIdPartition
from minikafka.server.log.reading.pending_read import PendingRead
from minikafka.server.log.reading.requests import BatchRange, NoBatches, ReadRequest
from minikafka.server.replication.fetch.delayed_fetch import UNRESOLVED
from minikafka.server.security.authorizer.permissions import Permission

if TYPE_CHECKING:
    from minikafka.runtime.disk import FileRegion
    from minikafka.server.broker_services.share.led_partition import LedSharePartition
    from minikafka.server.broker_services.share.partition_manager import SharePartitionManager
    from minikafka.server.broker_services.share.sessions import ShareSession
    from minikafka.server.broker_services.share.share_partition import Acquired, AcquireRequest
    from minikafka.server.network.exchange import Exchange
    from minikafka.server.replication.partition import Partition
    from minikafka.server.security.authorizer.caller import Caller
    from minikafka.server.settings.group_configs import DeliveryConfig

_MAX_UNKNOWN_PARTITIONS: Final = 1000
"""The maximum number of unknown partitions in a share session. A session that exceeds this limit is
closed, so that it cannot use up memory.
"""


class AcquiredRecords(NamedTuple):
    """Whole record batches, and the offset ranges in them that a share group member has acquired.

    `records` refers to a byte range of an open segment file. The code that receives this object
    must call `records.release()`.
    """

    records: FileRegion
    ranges: list[Acquired]


ShareFetchResults = dict[TopicIdPartition, AcquiredRecords | KafkaError]


@dataclass(slots=True)
class ShareFetchParams:
    """The size and record limits of a ShareFetch request, and the client that sent the request."""

    demand: AcquireRequest
    min_bytes: int
    max_bytes: int
    caller: Caller
    exchange: Exchange


class DelayedShareFetch:
    """A ShareFetch request that may have to wait for records.

    The callback `complete` is called once. It receives either the records or error of each
    partition that has a result, or an error for the whole request.
    """

    __slots__ = ("_complete", "_manager", "_params", "_results", "_session")

    def __init__(
        self,
        manager: SharePartitionManager,
        session: ShareSession,
        params: ShareFetchParams,
        complete: Callable[[ShareFetchResults | KafkaError], None],
    ) -> None:
        self._manager = manager
        self._session = session
        self._params = params
        self._complete = complete
        self._results: ShareFetchResults = {}

    def start(self, wait_ms: int) -> None:
        """Respond to the ShareFetch request now if possible, and otherwise wait up to `wait_ms` for
        records.
        """
        session, params, parts = self._session, self._params, self._manager.parts
        if session.waiting is not None:  # The client has abandoned that earlier fetch.
            session.waiting.give_up()
        session.recheck_all_if_due(int(parts.loop.time() * 1000))
        self._resolve()
        if params.max_bytes <= 0 or params.demand.max_records <= 0:
            self._complete(self._results)
        elif wait_ms <= 0:
            self.expire()
        elif self._try():
            self._complete(self._results)
        else:
            session.waiting = self
            parts.purgatory.park(self, wait_ms)
            params.exchange.when_closed(self._leave)

    def try_complete(self) -> None:
        """Respond to the waiting ShareFetch request if enough records are available or a partition
        has failed. The purgatory calls this method when one of the request's partitions changes.
        """
        if self._try():
            self.give_up()

    def expire(self) -> None:
        """Respond to the ShareFetch request with any records that are available, because its wait
        time is over.
        """
        self._acquire(self._config())
        self.give_up()

    def give_up(self) -> None:
        """Complete the share fetch now, without acquiring any more records."""
        self._leave()
        self._complete(self._results)

    def fail(self, error: KafkaError) -> None:
        """Fail the ShareFetch request with `error`, and release the record batches that were read
        for it. The purgatory calls this method if `try_complete` fails unexpectedly.
        """
        self._leave()
        for result in self._results.values():
            if isinstance(result, AcquiredRecords):
                result.records.release()
        self._complete(error)

    def _leave(self) -> None:
        self._manager.parts.purgatory.release(self)
        if self._session.waiting is self:
            self._session.waiting = None

    def _config(self) -> DeliveryConfig:
        return self._manager.parts.configs.delivery(self._session.group_id)

    def _resolve(self) -> None:
        """Look up the share partition for each entry of the share session that is new or has failed
        before.

        Close the session if it contains too many unknown partitions.
        """
        session, unknown_count = self._session, 0
        for topic_partition in list(session.candidates):
            led = session.partitions[topic_partition]
            if led is None or led.error is not None:
                try:
                    self._manager.resolve(session, topic_partition, self._params.caller)
                except KafkaError as error:
                    self._results[topic_partition] = error.detached()
                    unknown_count += error.code in UNRESOLVED
        if unknown_count > _MAX_UNKNOWN_PARTITIONS:
            self._manager.close_session(session)

    def _try(self) -> bool:
        """Acquire records for the share fetch if enough data is available, and return whether the
        broker should respond now.

        The broker responds as soon as one partition has records or an error. An error for an
        unknown partition does not count, unless every partition of the share session has a result.
        """
        config, results = self._config(), self._results
        if self._params.min_bytes <= 1 or self._has_min_bytes(config):
            self._acquire(config)
        return len(results) >= len(self._session.partitions) or any(
            not isinstance(each, KafkaError) or each.code not in UNRESOLVED
            for each in results.values()
        )

    def _has_min_bytes(self, config: DeliveryConfig) -> bool:
        size_bytes, params = 0, self._params
        for topic_partition in list(self._session.candidates):
            found = self._read(topic_partition, config, size_bytes)
            if found is not None:
                size_bytes += found.size
                replica = self._session.partitions[topic_partition].replica
                is_behind = replica.log.is_segment_behind(found, _bound(replica, config))
                if size_bytes >= params.min_bytes or is_behind:
                    return True
        return False

    def _acquire(self, config: DeliveryConfig) -> None:
        session, params = self._session, self._params
        demand, size_bytes = params.demand, 0
        for topic_partition in () if params.exchange.closed else list(session.candidates):
            found = self._read(topic_partition, config, size_bytes)
            if found is None or not self._acquire_in(topic_partition, found, demand, config):
                continue
            acquired = self._results[topic_partition]
            assert isinstance(acquired, AcquiredRecords), "acquired records must be in the result"
            region, ranges = acquired
            session.move_to_end(topic_partition)
            size_bytes += region.size
            count = sum(last - first + 1 for first, last, _ in ranges)
            if count >= demand.max_records or size_bytes >= params.max_bytes:
                return
            demand = demand._replace(max_records=demand.max_records - count)

    def _read(
        self, topic_partition: TopicIdPartition, config: DeliveryConfig, answer_bytes: int
    ) -> BatchRange | None:
        """Read record batches for a share fetch, starting at the partition's next record that can
        be acquired.

        Return None if there is nothing to read, or if the read is pending or fails. A failure is
        stored as the partition's result.
        """
        led: LedSharePartition | None = self._session.partitions.get(topic_partition)
        if led is None or topic_partition in self._results:
            return None
        replica, params = led.replica, self._params
        led.workers.join(self._session)
        try:
            params.caller.require(Permission.READ_TOPIC, replica.topic)
            state = led.prepare()
            offset = None if state is None else state.next_fetch_offset(config)
            if state is None or offset is None or offset >= replica.high_watermark:
                led.workers.end_pass()
                if offset is not None:
                    self._session.candidates.pop(topic_partition, None)
                return None
            new_count = min(params.demand.max_records, config.partition_max_record_locks)
            request = ReadRequest(
                offset,
                params.max_bytes - answer_bytes,
                max_offset=_bound(replica, config),
                min_one_batch=not answer_bytes,
                min_bytes=params.min_bytes,
                with_aborted=config.read_committed,
                offset_count=state.in_flight.end_offset - offset + new_count,
            )
            found = replica.log.read_or_pause(request, led.pending_read)
        except (KafkaError, OSError) as error:
            self._failed(topic_partition, led, error)
            return None
        if isinstance(found, BatchRange):
            return found
        if found is not NoBatches.TOO_LARGE:  # Another member may have room for that batch.
            led.workers.end_pass()
        if isinstance(found, PendingRead):
            led.pending_read = found
            found.proceed(self._manager.parts.purgatory.reads, led.workers.wake)
        return None

    def _acquire_in(
        self,
        topic_partition: TopicIdPartition,
        found: BatchRange,
        demand: AcquireRequest,
        config: DeliveryConfig,
    ) -> list[Acquired]:
        """Acquire records for a share group member, and return their offset ranges.

        The batches in `found` that contain these records become the partition's result.
        """
        led: LedSharePartition = self._session.partitions[topic_partition]
        assert led.state is not None, (
            "a share partition must be loaded before its records are acquired"
        )
        now_ms = self._manager.parts.age_clock.now_ms()
        led.pending_read = region = None
        try:
            region = found.region()
            batches = LogBatches(region, found.aborted or ())
            ranges = led.state.acquire(demand, batches, config, now_ms)
        except (KafkaError, OSError) as error:
            if region is not None:
                region.release()
            led.acquired(self._session, True, config)  # Some records may have been acquired.
            self._failed(topic_partition, led, error)
            return []
        if ranges:
            self._results[topic_partition] = AcquiredRecords(region, ranges)
            batches.narrow_region(ranges[0][0], ranges[-1][1])
            if led.replica.traffic is not None:
                led.replica.traffic.fetched(region.size, True)
        else:
            region.release()
        led.acquired(self._session, bool(ranges), config)
        return ranges

    def _failed(
        self, topic_partition: TopicIdPartition, led: LedSharePartition, error: KafkaError | OSError
    ) -> None:
        led.pending_read = None
        replicas = self._manager.parts.replicas
        if isinstance(error, OSError):
            replicas.storage_failed(led.replica, error)
            error = KafkaError(ErrorCode.KAFKA_STORAGE_ERROR)
        self._results[topic_partition] = replicas.repairs.error_for_client(
            led.replica, error
        ).detached()


def _bound(replica: Partition, config: DeliveryConfig) -> int:
    """Return the offset below which a share group may read."""
    return replica.last_stable_offset() if config.read_committed else replica.high_watermark
