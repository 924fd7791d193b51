"""The consumer's public interface. See docs/client/consuming.md for what it promises.

async with Consumer("localhost:9092", "orders", group="billing") as consumer:
    async for record in consumer:
        ...
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Mapping, Sequence
from typing import Any, Generic, Literal, Self, Unpack

from minikafka_client.assignors import Assignor
from minikafka_client.cluster import Cluster
from minikafka_client.config import CallOptions, ClientConfig, at_least
from minikafka_client.consumer.hooks import RebalanceHook
from minikafka_client.consumer.runtime import ConsumerRuntime
from minikafka_client.consumer.settings import (
    ISOLATION_LEVELS,
    RESETS,
    STARTS,
    ConsumerSettings,
    FetchSettings,
    one_of,
    topic_names,
    topic_pattern,
)
from minikafka_client.consumer.stalls import Stall
from minikafka_client.consumer.subscription_state import topic_partition
from minikafka_client.errors import Closed, DeserializationError
from minikafka_client.fetched import ConsumerRecord, FetchedBatch, TopicPartition
from minikafka_client.group.settings import GroupProtocol, group_settings
from minikafka_client.group_coordinator import GroupMetadata, OffsetAndEpoch
from minikafka_client.observability.metrics import Metrics
from minikafka_client.offsets import EARLIEST, LATEST, FoundOffset, list_offsets
from minikafka_client.options import accepts_aliases
from minikafka_client.serialization.records import DeserializerLike, K, RecordDeserializer, V


class Consumer(Generic[K, V]):
    """A consumer, in a group or without; use it as an async context manager. Durations are in ms.

    It reads `topics` and the topics that match `pattern`, or the partitions given to `assign`.
    With `group` the members share the partitions, and what is finished is committed every
    `auto_commit_ms`, before partitions are revoked, and at close. A record is finished when the
    task that got it reads again. `on_assigned` is awaited before the first record of its
    partitions, `on_revoked` before another member gets them, `on_lost` if it is too late for that.

    `start` says where to begin in partitions without a committed offset. `on_out_of_range` says
    what to do when the log lacks an offset: go where `start` says (None), `earliest`, `latest`, or
    raise OffsetOutOfRange (`error`). All options: docs/client/consuming.md.
    """

    @accepts_aliases("consumer")
    def __init__(
        self,
        bootstrap: str | Iterable[str],
        *topics: str | Iterable[str],
        pattern: str | re.Pattern[str] | None = None,
        start: Literal["earliest", "latest"] = "latest",
        on_out_of_range: Literal["earliest", "latest", "error"] | None = None,
        isolation_level: Literal["read_uncommitted", "read_committed"] = "read_uncommitted",
        key_deserializer: DeserializerLike[K] | None = None,
        value_deserializer: DeserializerLike[V] | None = None,
        on_deserialization_error: Callable[[DeserializationError], object] | None = None,
        fetch_max_wait_ms: int = 500,
        fetch_min_bytes: int = 1,
        fetch_max_bytes: int = 50 << 20,
        partition_max_bytes: int = 1 << 20,
        check_crcs: bool = True,
        client_rack: str | None = None,
        group: str | None = None,
        group_protocol: GroupProtocol = "classic",
        group_instance_id: str | None = None,
        assignors: Sequence[str | Assignor] | None = None,
        server_assignor: str | None = None,
        session_timeout_ms: int | None = None,
        heartbeat_interval_ms: int | None = None,
        rebalance_timeout_ms: int = 60_000,
        drain_timeout_ms: float | None = None,
        auto_commit_ms: float | None = 5_000,
        on_assigned: RebalanceHook | None = None,
        on_revoked: RebalanceHook | None = None,
        on_lost: RebalanceHook | None = None,
        **options: Unpack[CallOptions],
    ) -> None:
        self._config = ClientConfig.of(bootstrap, {"client_id": "minikafka-consumer", **options})
        self._settings = ConsumerSettings(
            topics=topic_names(topics),
            pattern=topic_pattern(pattern),
            start=one_of("start", start, STARTS),
            fetch=FetchSettings(
                max_wait_ms=fetch_max_wait_ms,
                min_bytes=fetch_min_bytes,
                max_bytes=fetch_max_bytes,
                partition_max_bytes=partition_max_bytes,
                isolation_level=one_of("isolation_level", isolation_level, ISOLATION_LEVELS),
                check_crcs=check_crcs,
                reset_to=one_of("on_out_of_range", on_out_of_range or start, RESETS),
                rack=client_rack or "",
            ),
            group_id=group,
            group=group_settings(
                group_protocol,
                instance_id=group_instance_id,
                rack=client_rack or None,
                rebalance_timeout_ms=rebalance_timeout_ms,
                session_timeout_ms=session_timeout_ms,
                heartbeat_interval_ms=heartbeat_interval_ms,
                assignors=assignors,
                server_assignor=server_assignor,
            ),
            auto_commit_ms=auto_commit_ms,
            drain_timeout_ms=drain_timeout_ms,
            on_assigned=on_assigned,
            on_revoked=on_revoked,
            on_lost=on_lost,
            deserializer=RecordDeserializer.of(key_deserializer, value_deserializer),
            on_deserialization_error=on_deserialization_error,
        )
        self._settings.check()
        self._metrics = Metrics()
        self._runtime: ConsumerRuntime | None = None

    # --- start and end

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def start(self) -> None:
        """Connect and find the topics; a group is joined in the background. Raises ClientError.

        Takes at most `connect_timeout_ms`, with topics and no group at most `api_timeout_ms`.
        """
        if self._runtime is None or self._runtime.cluster.closed:
            self._runtime = ConsumerRuntime(Cluster(self._config, self._metrics), self._settings)
            await self._runtime.start()

    def stop(self) -> None:
        """End every `async for` once its current record is finished. Any thread may call it."""
        if self._runtime is not None:
            self._runtime.reader.stop()

    async def close(self, timeout_ms: float | None = None) -> None:
        """End all loops, call `on_revoked`, commit (if automatic), leave the group, disconnect.

        Takes at most `timeout_ms`, by default `close_timeout_ms`. A ClientError on the way is
        logged; any other exception of `on_revoked` is raised at the end. Called from a hook, it
        returns at once and the consumer closes in the background.
        """
        if self._runtime is not None:
            limit_ms = self._config.close_timeout_ms if timeout_ms is None else timeout_ms
            await self._runtime.close(limit_ms / 1000)

    # --- records

    def __aiter__(self) -> AsyncIterator[ConsumerRecord[K, V]]:
        """The records, until `stop` or `close`."""
        return self.records()

    def records(self, timeout_ms: float | None = None) -> AsyncIterator[ConsumerRecord[K, V]]:
        """The records, until `stop` or `close`, or until none comes for `timeout_ms`.

        Raises what has failed in the background or in a hook. Unless `failure` is set, a new loop
        goes on with the next record.
        """
        return self._open.reader.records(timeout_ms)

    def batches(self, timeout_ms: float | None = None) -> AsyncIterator[FetchedBatch[K, V]]:
        """As `records`, but in batches, which is cheaper."""
        return self._open.reader.batches(timeout_ms)

    async def next_batch(self, timeout_ms: float | None = None) -> FetchedBatch[K, V] | None:
        """One batch; None after `timeout_ms` or `stop`. Raises as `records`, and Closed."""
        return await self._open.reader.next_batch(timeout_ms)

    # --- assignment and position

    @property
    def assignment(self) -> list[TopicPartition]:
        """The partitions that are consumed."""
        return [] if self._runtime is None else list(self._runtime.subscriptions.assigned)

    def assign(self, places: Iterable[tuple[str, int]] | Mapping[TopicPartition, int]) -> None:
        """Consume exactly these partitions, from the offsets of a mapping or where `start` says.

        With a group, but without topics, the group's committed offsets come before `start`.
        """
        offsets = places if isinstance(places, Mapping) else {}
        self._open.assign({place: offsets.get(place) for place in map(topic_partition, places)})

    async def position(self, place: tuple[str, int], timeout_ms: float | None = None) -> int:
        """The offset of the next record to be returned. Raises Timeout, BrokerError."""
        state = self._open.subscriptions.get(place)
        await self._open.positions.resolve([state], self._deadline(timeout_ms))
        return state.position

    def seek(self, place: tuple[str, int], offset: int) -> None:
        """Go on at an offset."""
        at_least("offset", offset, 0)
        subscriptions = self._open.subscriptions
        subscriptions.seek(subscriptions.get(place), int(offset))

    def seek_to_start(self, *places: tuple[str, int]) -> None:
        """Go to the start of the log, in all partitions unless some are given."""
        subscriptions = self._open.subscriptions
        subscriptions.reset(subscriptions.select(places), EARLIEST)

    def seek_to_end(self, *places: tuple[str, int]) -> None:
        """Go to the end of the log, in all partitions unless some are given."""
        subscriptions = self._open.subscriptions
        subscriptions.reset(subscriptions.select(places), LATEST)

    def seek_to_committed(self) -> None:
        """Go back to the group's offsets, or where it has none, to where this consumer began."""
        self._open.committer.seek_to_committed()

    def pause(self, *places: tuple[str, int]) -> None:
        """Return no records of these partitions (by default all) until resumed or revoked."""
        subscriptions = self._open.subscriptions
        subscriptions.set_paused(subscriptions.select(places), True)

    def resume(self, *places: tuple[str, int]) -> None:
        """Take back `pause`."""
        subscriptions = self._open.subscriptions
        subscriptions.set_paused(subscriptions.select(places), False)

    # --- the group

    def commit(
        self,
        offsets: Mapping[TopicPartition, int] | None = None,
        *,
        timeout_ms: float | None = None,
    ) -> Coroutine[Any, Any, None]:
        """Store offsets for the group: of the next record that each partition's consumer shall get.

        By default of everything returned so far, but for records that other tasks are working on.
        The offsets are chosen by the call, so the result may be awaited in any task. That raises
        Timeout, or BrokerError (not `.retriable` if a rebalance has taken a partition).
        """
        committer = self._open.committer
        if offsets is not None:
            pending = committer.explicit(offsets)
        else:
            # There is no loop in a thread that passes the result to `run_coroutine_threadsafe`.
            in_task = asyncio._get_running_loop() is not None and not self._open.in_hook
            pending = committer.finished(asyncio.current_task() if in_task else None)
        return committer.commit(pending, self._deadline(timeout_ms))

    async def committed(
        self, places: Iterable[tuple[str, int]], timeout_ms: float | None = None
    ) -> dict[TopicPartition, int]:
        """The group's offsets; partitions without are left out."""
        wanted = [topic_partition(place) for place in places]
        return await self._open.committer.coordinator.committed(wanted, self._deadline(timeout_ms))

    def group_metadata(self) -> GroupMetadata:
        """This member's current identity. Raises ConfigError without a group."""
        return self._open.committer.coordinator.member

    def consumed_offsets(self) -> dict[TopicPartition, OffsetAndEpoch]:
        """The offsets after everything returned so far, for a transaction. Ends auto commit.

        Raises BrokerError if a rebalance has taken a partition whose records were returned since
        the last call: abort the transaction then, and call `seek_to_committed`.
        """
        return self._open.committer.for_transaction()

    # --- offsets and partitions

    async def offsets_for_times(
        self, times_ms: Mapping[TopicPartition, int], timeout_ms: float | None = None
    ) -> dict[TopicPartition, FoundOffset]:
        """The first record at or after a time in each partition; offset -1 where there is none."""
        asked = {topic_partition(place): time_ms for place, time_ms in times_ms.items()}
        deadline, isolation_level = self._deadline(timeout_ms), self._settings.fetch.isolation_level
        return await list_offsets(self._open.cluster, asked, deadline, isolation_level)

    async def beginning_offsets(
        self, places: Iterable[tuple[str, int]], timeout_ms: float | None = None
    ) -> dict[TopicPartition, int]:
        """The first offset of each partition."""
        return await self._offsets_at(places, EARLIEST, timeout_ms)

    async def end_offsets(
        self, places: Iterable[tuple[str, int]], timeout_ms: float | None = None
    ) -> dict[TopicPartition, int]:
        """The offset after the last record of each partition that this consumer may see."""
        return await self._offsets_at(places, LATEST, timeout_ms)

    async def partitions(self, topic: str, timeout_ms: float | None = None) -> list[int]:
        """The partitions of a topic. Raises Timeout, BrokerError."""
        return list((await self._open.cluster.topic(topic, self._deadline(timeout_ms))).partitions)

    # --- monitoring

    @property
    def failure(self) -> BaseException | None:
        """The error that has stopped the consumer for good, if any. Every read raises it."""
        return None if self._runtime is None else self._runtime.errors.fatal

    def lag(self, place: tuple[str, int] | None = None) -> int | None:
        """Offsets between the position and the end that the last fetch told, or None.

        Without an argument, the sum over the partitions that have been fetched.
        """
        states = self._open.subscriptions.select([] if place is None else [place])
        lags = [lag for state in states if (lag := state.lag) is not None]
        return sum(lags) if lags else None

    def stalls(self) -> dict[TopicPartition, Stall]:
        """The partitions that bring no records although they are not paused and may have some.

        They are looked at once a second. Any thread may ask.
        """
        if self._runtime is None or self._runtime.cluster.closed:
            return {}
        return dict(self._runtime.stall_watch.stalls)

    def metrics(self) -> dict[str, float]:
        """The current counters, gauges and latencies (ms), by name."""
        return self._metrics.snapshot()

    @property
    def _open(self) -> ConsumerRuntime:
        if self._runtime is None or self._runtime.cluster.closed:
            raise Closed("the consumer is closed, or not started")
        return self._runtime

    def _deadline(self, timeout_ms: float | None) -> float:
        return self._open.cluster.deadline(None if timeout_ms is None else timeout_ms / 1000)

    async def _offsets_at(
        self, places: Iterable[tuple[str, int]], edge: int, timeout_ms: float | None
    ) -> dict[TopicPartition, int]:
        asked = dict.fromkeys(map(topic_partition, places), edge)
        found = await self.offsets_for_times(asked, timeout_ms)
        return {place: each.offset for place, each in found.items()}
