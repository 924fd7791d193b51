"""A share fetch from its first try until it has records, or its time is up.

It acquires only what it answers with at once: below `min_bytes` it merely measures, and for a
client that has hung up it takes nothing.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.replication.delayed_fetch import UNRESOLVED
from minikafka.server.replication.share.log_batches import LogBatches
from minikafka.server.replication.share.sessions import TopicIdPartition
from minikafka.server.security.authorizer.rights import Right

if TYPE_CHECKING:
    from minikafka.runtime.disk import FileRegion
    from minikafka.server.broker_services.share.led_partition import LedSharePartition
    from minikafka.server.broker_services.share.partition_manager import SharePartitionManager
    from minikafka.server.network.exchange import Exchange
    from minikafka.server.replication.share.sessions import ShareSession
    from minikafka.server.replication.share.share_partition import Acquired, Demand
    from minikafka.server.security.authorizer.caller import Caller
    from minikafka.server.settings.group_configs import DeliveryConfig

_MAX_UNKNOWN_PARTITIONS: Final = 1000
"""A session that names more ends with their errors: it would have to remember them all."""


class AcquiredRecords(NamedTuple):
    """Whole batches, and the offsets in them that are the member's; the receiver releases them."""

    records: FileRegion
    ranges: list[Acquired]


ShareFetchResults = dict[TopicIdPartition, AcquiredRecords | KafkaError]


@dataclass(slots=True)
class ShareFetchParams:
    """What a share fetch says besides its partitions, and who sends it."""

    demand: Demand
    min_bytes: int
    max_bytes: int
    caller: Caller
    exchange: Exchange


class DelayedShareFetch:
    """One fetch of a session. `complete` is called once, with the partitions that have records or
    an error, or with the error of the whole request.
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
        """Acquire and complete, or else wait so long."""
        session, params, parts = self._session, self._params, self._manager.parts
        if session.waiting is not None:  # on another connection, which its client has given up
            session.waiting.give_up()
        session.look_at_all_if_due(int(parts.loop.time() * 1000))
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
        """A partition has changed: complete if there is enough by now."""
        if self._try():
            self.give_up()

    def expire(self) -> None:
        """The time is up: complete with what there is."""
        self._acquire(self._config())
        self.give_up()

    def give_up(self) -> None:
        """Complete without acquiring any more."""
        self._leave()
        self._complete(self._results)

    def fail(self, error: KafkaError) -> None:
        """Trying again has failed: a fault of ours."""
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
        """Look up the partitions that are new, or were not served the last time."""
        session, unknown_count = self._session, 0
        for place in list(session.candidates):
            led = session.partitions[place]
            if led is None or led.error is not None:
                try:
                    self._manager.resolve(session, place, self._params.caller)
                except KafkaError as error:
                    self._results[place] = error
                    unknown_count += error.code in UNRESOLVED
        if unknown_count > _MAX_UNKNOWN_PARTITIONS:
            self._manager.close_session(session)

    def _try(self) -> bool:
        """Acquire if there is enough; whether to answer. Unknown partitions wait, too."""
        config, results = self._config(), self._results
        if self._params.min_bytes <= 1 or self._has_min_bytes(config):
            self._acquire(config)
        return len(results) >= len(self._session.partitions) or any(
            not isinstance(each, KafkaError) or each.code not in UNRESOLVED
            for each in results.values()
        )

    def _has_min_bytes(self, config: DeliveryConfig) -> bool:
        size_bytes, params = 0, self._params
        for place in list(self._session.candidates):
            region = self._read(place, config, size_bytes)
            if region is not None:
                region.release()
                size_bytes += region.size
                if size_bytes >= params.min_bytes:
                    return True
        return False

    def _acquire(self, config: DeliveryConfig) -> None:
        session, params = self._session, self._params
        demand, size_bytes = params.demand, 0
        for place in () if params.exchange.closed else list(session.candidates):
            region = self._read(place, config, size_bytes)
            if region is None:
                continue
            ranges = self._acquire_in(place, region, demand, config)
            if not ranges:
                region.release()
                continue
            self._results[place] = AcquiredRecords(region, ranges)
            session.move_to_end(place)
            size_bytes += region.size
            count = sum(last - first + 1 for first, last, _ in ranges)
            if count >= demand.max_records or size_bytes >= params.max_bytes:
                return
            demand = demand._replace(max_records=demand.max_records - count)

    def _read(
        self, place: TopicIdPartition, config: DeliveryConfig, answer_bytes: int
    ) -> FileRegion | None:
        """The batches from a partition's next available record on, if there is one."""
        led: LedSharePartition | None = self._session.partitions.get(place)
        if led is None or place in self._results:
            return None
        replica, params = led.replica, self._params
        try:
            params.caller.require(Right.READ_TOPIC, replica.topic)
            state = led.prepare()
            offset = None if state is None else state.next_fetch_offset(config)
            if offset is None:
                return None
            if offset >= replica.high_watermark:
                self._session.candidates.pop(place, None)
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
            self._failed(place, led, error)
            return None

    def _acquire_in(
        self, place: TopicIdPartition, region: FileRegion, demand: Demand, config: DeliveryConfig
    ) -> list[Acquired]:
        """Acquire among the batches of `region`, and narrow it to those that are needed."""
        led: LedSharePartition = self._session.partitions[place]
        assert led.state is not None, "it has been read"
        now_ms = self._manager.parts.age_clock.now_ms()
        try:
            batches = LogBatches(region, led.replica.log if config.read_committed else None)
            ranges = led.state.acquire(demand, batches, config, now_ms)
        except (KafkaError, OSError) as error:
            led.acquired(self._session, True, config)  # perhaps, before it failed
            self._failed(place, led, error)
            return []
        if ranges:
            batches.narrow_region(ranges[0][0], ranges[-1][1])
            if led.replica.traffic is not None:
                led.replica.traffic.fetched(region.size, True)
        led.acquired(self._session, bool(ranges), config)
        return ranges

    def _failed(
        self, place: TopicIdPartition, led: LedSharePartition, error: KafkaError | OSError
    ) -> None:
        if isinstance(error, OSError):
            self._manager.parts.replicas.storage_failed(led.replica, error)
            error = KafkaError(ErrorCode.KAFKA_STORAGE_ERROR)
        self._results[place] = error
