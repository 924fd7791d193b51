"""Looks up where to start in a partition: at the committed offset, or at an end of the log."""

import asyncio
from collections.abc import Collection

from minikafka_client.cluster import Cluster
from minikafka_client.consumer.error_queue import ErrorQueue
from minikafka_client.consumer.partition_state import UNKNOWN, PartitionState
from minikafka_client.consumer.settings import READ_UNCOMMITTED
from minikafka_client.consumer.subscription_state import SubscriptionState
from minikafka_client.errors import ClientError, NoOffsetForPartition
from minikafka_client.fetched import TopicPartition, describe
from minikafka_client.group_coordinator import Failures, GroupCoordinator
from minikafka_client.offsets import FoundOffset, NoMatch, ask_leaders, raise_worst


class PositionResolver:
    """Looks up the offset at which to start consuming each assigned partition that has no
    position.
    """

    def __init__(
        self,
        cluster: Cluster,
        subscriptions: SubscriptionState,
        coordinator: GroupCoordinator | None,
        isolation_level: int,
    ) -> None:
        self._cluster = cluster
        self._subscriptions = subscriptions
        self._coordinator = coordinator
        self._isolation_level = isolation_level

    async def run(self, errors: ErrorQueue) -> None:
        """Keep looking up start offsets for assigned partitions that have no position, until
        cancelled.
        """
        cluster, subscriptions = self._cluster, self._subscriptions
        backoff = cluster.backoff()
        while True:
            deadline = cluster.deadline(cluster.config.request_timeout_s)
            try:
                await self._attempt(_unresolved(subscriptions.assigned.values()), deadline)
            except NoOffsetForPartition as error:
                # As the error of its partitions, it is withdrawn if the application seeks in time.
                for state in subscriptions.select(error.partitions):
                    state.error = error
                    subscriptions.enqueue(state)
                await subscriptions.lookup_due.wait(cluster.config.retry_backoff_ms / 1000)
            except ClientError as error:
                if not error.retriable:
                    errors.report("looking up offsets", error)
                await asyncio.sleep(backoff.next_delay_s())
            else:
                backoff.reset()
                await subscriptions.lookup_due.wait()

    async def resolve(self, states: Collection[PartitionState], deadline: float) -> None:
        """Look up the start offsets of those of the given partitions that have no position yet.

        Raise BrokerError, NoOffsetForPartition or Timeout on failure.
        """
        while _unresolved(states):  # A seek during the lookup can make a position unknown again.
            await self._cluster.retry(
                lambda: self._attempt(_unresolved(states), deadline), deadline
            )

    async def _attempt(self, states: list[PartitionState], deadline: float) -> None:
        """Try once to look up the start offset of each given partition.

        The offsets that were found are applied even if another lookup fails and raises ClientError.
        """
        if not states:
            return
        cluster = self._cluster
        versions = {state: state.version for state in states}
        found: dict[TopicPartition, FoundOffset] = {}

        def apply_found() -> None:
            for state in _still_wanted(versions):
                if state.topic_partition in found and state.start_time_ms is None:
                    state.begin_at(found[state.topic_partition].offset)
            # Wake the fetcher only now, so that all partitions of a leader join its first fetch,
            # which may be a long poll.
            self._subscriptions.fetch_due.set()
            if any(state.is_fully_fetched for state in states):
                self._subscriptions.readable.set()

        try:
            if unseen := {state.topic_partition.topic for state in states} - cluster.topics.keys():
                await cluster.refresh(unseen, cluster.remaining(deadline))
            failures = await self._apply_committed(versions, deadline)
            asked = {
                state.topic_partition: state.reset_to
                for state in _still_wanted(versions)
                if not state.awaits_committed and state.reset_to is not None
            }
            try:
                for level, share in self._by_isolation_level(asked).items():
                    await ask_leaders(cluster, share, found, deadline, level, apply_found)
            except ClientError as error:
                failures |= dict.fromkeys(asked, error)
            await self._apply_start_times(versions, found, deadline)
            raise_worst(failures.values())
        except ClientError:
            cluster.refresh_soon()
            raise
        finally:
            apply_found()
        if missing := [
            state.topic_partition for state in _still_wanted(versions) if state.reset_to is None
        ]:
            text = "there is no committed offset and start is 'none'; seek() to an offset"
            raise NoOffsetForPartition(f"{describe(missing)}: {text}", missing)

    def _by_isolation_level(
        self, asked: dict[TopicPartition, int]
    ) -> dict[int, dict[TopicPartition, int]]:
        """Divide the lookups, so that a time without a match means the high watermark.

        The records behind an open transaction were searched too, and are older than that time.
        """
        shares: dict[int, dict[TopicPartition, int]] = {}
        for each, edge in asked.items():
            level = READ_UNCOMMITTED if isinstance(edge, NoMatch) else self._isolation_level
            shares.setdefault(level, {})[each] = edge
        return shares

    async def _apply_start_times(
        self,
        versions: dict[PartitionState, int],
        ends: dict[TopicPartition, FoundOffset],
        deadline: float,
    ) -> None:
        """Move partitions that were unreachable at startup to the first record written since then.

        A partition without such a record starts at its offset in `ends`.
        """
        asked = {
            state.topic_partition: state.start_time_ms
            for state in _still_wanted(versions)
            if state.start_time_ms is not None and state.topic_partition in ends
        }
        found: dict[TopicPartition, FoundOffset] = {}
        await ask_leaders(self._cluster, asked, found, deadline, self._isolation_level)
        for state in _still_wanted(versions):
            if (first := found.get(state.topic_partition)) is not None:
                end = ends[state.topic_partition].offset
                state.begin_at(first.offset if 0 <= first.offset < end else end)

    async def _apply_committed(
        self, versions: dict[PartitionState, int], deadline: float
    ) -> Failures:
        """Move partitions to the group's committed offsets, and return the lookup errors by
        partition.

        A partition whose offset is pending in an open transaction does not delay the others.
        """
        partitions = [
            state.topic_partition for state in _still_wanted(versions) if state.awaits_committed
        ]
        if self._coordinator is None or not partitions:
            return {}
        committed, failures = await self._coordinator.fetch_offsets(partitions, deadline)
        for state in _still_wanted(versions):
            if state.awaits_committed and state.topic_partition not in failures:
                state.awaits_committed, state.unconfirmed_start = False, "lookup"
                offset, epoch = committed.get(state.topic_partition, (UNKNOWN, UNKNOWN))
                state.committed, state.began_at_committed = offset, offset != UNKNOWN
                state.begin_at(state.initial_offset if offset == UNKNOWN else offset, epoch)
        return failures


def _unresolved(states: Collection[PartitionState]) -> list[PartitionState]:
    return [state for state in states if state.fetch_offset < 0]


def _still_wanted(versions: dict[PartitionState, int]) -> list[PartitionState]:
    """Return the partitions that still have no position and have had no seek since the lookup
    began.
    """
    return [state for state in _unresolved(versions) if state.version == versions[state]]
