"""A share fetch that waits until records are available or its maximum wait time has passed.

The fetch acquires records only when it can respond with them immediately. While less than
`min_bytes` is available it only measures the data, and it acquires nothing for a client that has
disconnected.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.replication.delayed_fetch import UNRESOLVED
from minikafka.server.replication.share.log_batches import LogBatches
from minikafka.server.replication.share.sessions import TopicIdPartition
from minikafka.server.security.authorizer.permissions import Permission

if TYPE_CHECKING:
    from minikafka.runtime.disk import FileRegion
    from minikafka.server.broker_services.share.led_partition import LedSharePartition
    from minikafka.server.broker_services.share.partition_manager import SharePartitionManager
    from minikafka.server.network.exchange import Exchange
    from minikafka.server.replication.share.sessions import ShareSession
    from minikafka.server.replication.share.share_partition import Acquired, AcquireRequest
    from minikafka.server.security.authorizer.caller import Caller
    from minikafka.server.settings.group_configs import DeliveryConfig

_MAX_UNKNOWN_PARTITIONS: Final = 1000
"""The maximum number of unknown partitions in a share session. A session that exceeds this limit is
closed, so that it cannot use up memory.
"""


class AcquiredRecords(NamedTuple):
    """Whole record batches, and the offset ranges in them that a share group member has acquired.

    The code that receives this object must release the file region that holds the batches.
    """

    records: FileRegion
    ranges: list[Acquired]


ShareFetchResults = dict[TopicIdPartition, AcquiredRecords | KafkaError]


@dataclass(slots=True)
class ShareFetchParams:
    """The limits of a share fetch and the client that sent it."""

    demand: AcquireRequest
    min_bytes: int
    max_bytes: int
    caller: Caller
    exchange: Exchange


class DelayedShareFetch:
    """One ShareFetch request of a share session.

    `complete` is called once, either with the partitions that have records or an error, or with an
    error for the whole request.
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
        """Complete the fetch now if possible, and otherwise wait for at most `wait_ms`."""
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
        """Complete the fetch if enough data is available. Called when a partition changes."""
        if self._try():
            self.give_up()

    def expire(self) -> None:
        """Complete the fetch with whatever records are available, because its wait time is over."""
        self._acquire(self._config())
        self.give_up()

    def give_up(self) -> None:
        """Complete the share fetch now, without acquiring any more records."""
        self._leave()
        self._complete(self._results)

    def fail(self, error: KafkaError) -> None:
        """Complete the fetch with an error after an internal failure in `try_complete`."""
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
        """Look up those partitions of the share session that are new or failed in the previous
        fetch.
        """
        session, unknown_count = self._session, 0
        for topic_partition in list(session.candidates):
            led = session.partitions[topic_partition]
            if led is None or led.error is not None:
                try:
                    self._manager.resolve(session, topic_partition, self._params.caller)
                except KafkaError as error:
                    self._results[topic_partition] = error
                    unknown_count += error.code in UNRESOLVED
        if unknown_count > _MAX_UNKNOWN_PARTITIONS:
            self._manager.close_session(session)

    def _try(self) -> bool:
        """Acquire records if enough data is available, and return whether to respond now.

        The fetch responds as soon as one partition has records or an error. An error for an unknown
        partition does not count, unless every partition of the session has a result.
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
            region = self._read(topic_partition, config, size_bytes)
            if region is not None:
                region.release()
                size_bytes += region.size
                if size_bytes >= params.min_bytes:
                    return True
        return False

    def _acquire(self, config: DeliveryConfig) -> None:
        session, params = self._session, self._params
        demand, size_bytes = params.demand, 0
        for topic_partition in () if params.exchange.closed else list(session.candidates):
            region = self._read(topic_partition, config, size_bytes)
            if region is None:
                continue
            ranges = self._acquire_in(topic_partition, region, demand, config)
            if not ranges:
                region.release()
                continue
            self._results[topic_partition] = AcquiredRecords(region, ranges)
            session.move_to_end(topic_partition)
            size_bytes += region.size
            count = sum(last - first + 1 for first, last, _ in ranges)
            if count >= demand.max_records or size_bytes >= params.max_bytes:
                return
            demand = demand._replace(max_records=demand.max_records - count)

    def _read(
        self, topic_partition: TopicIdPartition, config: DeliveryConfig, answer_bytes: int
    ) -> FileRegion | None:
        """Read batches from a partition, starting at the next record that can be acquired.

        Return None if there is nothing to read or the read fails.
        """
        led: LedSharePartition | None = self._session.partitions.get(topic_partition)
        if led is None or topic_partition in self._results:
            return None
        replica, params = led.replica, self._params
        try:
            params.caller.require(Permission.READ_TOPIC, replica.topic)
            state = led.prepare()
            offset = None if state is None else state.next_fetch_offset(config)
            if offset is None:
                return None
            if offset >= replica.high_watermark:
                self._session.candidates.pop(topic_partition, None)
                return None
            return replica.log.read(
                offset,
                params.max_bytes - answer_bytes,
                max_offset=(
                    replica.last_stable_offset()
                    if config.read_committed
                    else replica.high_watermark
                ),
                min_one_batch=not answer_bytes,
                min_bytes=params.min_bytes,
            ).region
        except (KafkaError, OSError) as error:
            self._failed(topic_partition, led, error)
            return None

    def _acquire_in(
        self,
        topic_partition: TopicIdPartition,
        region: FileRegion,
        demand: AcquireRequest,
        config: DeliveryConfig,
    ) -> list[Acquired]:
        """Acquire records from the file region `region`.

        The region is reduced to the batches that contain the acquired records.
        """
        led: LedSharePartition = self._session.partitions[topic_partition]
        assert led.state is not None, (
            "a share partition must be loaded before its records are acquired"
        )
        now_ms = self._manager.parts.age_clock.now_ms()
        try:
            batches = LogBatches(region, led.replica.log if config.read_committed else None)
            ranges = led.state.acquire(demand, batches, config, now_ms)
        except (KafkaError, OSError) as error:
            led.acquired(self._session, True, config)  # Some records may have been acquired.
            self._failed(topic_partition, led, error)
            return []
        if ranges:
            batches.narrow_region(ranges[0][0], ranges[-1][1])
            if led.replica.traffic is not None:
                led.replica.traffic.fetched(region.size, True)
        led.acquired(self._session, bool(ranges), config)
        return ranges

    def _failed(
        self, topic_partition: TopicIdPartition, led: LedSharePartition, error: KafkaError | OSError
    ) -> None:
        if isinstance(error, OSError):
            self._manager.parts.replicas.storage_failed(led.replica, error)
            error = KafkaError(ErrorCode.KAFKA_STORAGE_ERROR)
        self._results[topic_partition] = error
