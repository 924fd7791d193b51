"""Applies a consumer's subscription or manual assignment, and changes it while the consumer runs.

A consumer with a group is a member of that group for as long as it has a subscription.
"""

import asyncio
import re
from collections.abc import Callable, Collection, Mapping
from itertools import chain

from minikafka.runtime.tasks import Scope
from minikafka_client.cluster import Cluster
from minikafka_client.consumer.committer import OffsetCommitter
from minikafka_client.consumer.error_queue import ErrorQueue
from minikafka_client.consumer.group_member import GroupMember
from minikafka_client.consumer.handover import DRAIN_SHARE, PartitionHandover
from minikafka_client.consumer.iteration import JoinWatch
from minikafka_client.consumer.settings import ConsumerSettings
from minikafka_client.consumer.subscription_state import SubscriptionState
from minikafka_client.consumer.topics import TopicTracker
from minikafka_client.errors import Closed, ConfigError
from minikafka_client.fetched import TopicPartition


class Subscriber:
    """Decides where a consumer's partitions come from, and joins and leaves its group."""

    def __init__(
        self,
        cluster: Cluster,
        subscriptions: SubscriptionState,
        committer: OffsetCommitter | None,
        settings: ConsumerSettings,
        errors: ErrorQueue,
        scope: Scope,
    ) -> None:
        self.topics = TopicTracker(cluster, subscriptions, settings)
        self.member: GroupMember | None = None
        self.joining = JoinWatch(
            settings.group_id, self._is_joining, self._lacks_partitions, cluster.deadline()
        )
        self._cluster = cluster
        self._subscriptions = subscriptions
        self._committer = committer
        self._errors = errors
        self._scope = scope
        self._change_lock = asyncio.Lock()
        self._unsubscribing: asyncio.Task[None] | None = None
        self._changed_in_generation: int | None = None
        self._is_closing = False
        self.on_update: Callable[[], None] = lambda: None
        """Called when the consumer's topics or their metadata may have changed."""

    @property
    def in_hook(self) -> bool:
        """Whether the calling code runs inside a rebalance hook."""
        return self.member is not None and self.member.handover.hooks.is_caller

    def watched_topics(self) -> Collection[str] | None:
        if self.topics.needs_all_topics:
            return None
        return self.topics.subscribed() if self.member is None else self.member.watched_topics

    def update(self) -> None:
        """Apply the current subscription and metadata, and join the group if necessary."""
        cluster, subscriptions, committer = self._cluster, self._subscriptions, self._committer
        topics, settings = self.topics, self.topics.settings
        topics.update()
        self.on_update()
        if committer is None or not settings.is_member:
            return
        if self.member is None:
            committer.set_membership(is_member=True)
            handover = PartitionHandover(
                cluster, subscriptions, topics, committer, settings, self._errors
            )
            self.member = GroupMember(
                cluster, committer.coordinator, subscriptions, handover, settings.group, self._scope
            )
        self.member.subscribe(topics.subscribed())

    def assign(self, offsets: Mapping[TopicPartition, int | None]) -> None:
        if self.topics.settings.is_member:
            raise ConfigError(
                "the group assigns partitions to this consumer: either pass topics or call "
                "assign(), not both"
            )
        for topic_partition, state in list(self._subscriptions.assigned.items()):
            if topic_partition not in offsets:
                if self._committer is not None:
                    self._committer.release(state)
                self._subscriptions.remove(state)
        self.topics.assign_manually(offsets)
        self.on_update()

    async def subscribe(
        self, names: tuple[str, ...], pattern: re.Pattern[str] | None, deadline: float
    ) -> None:
        """Replace the subscription. A call that fails or is cancelled changes nothing."""
        self._check_changeable()
        async with self._change_lock:
            await self._until_unsubscribed()
            wanted = self._tracker_of(names, pattern)
            await wanted.start(deadline)
            if self._committer is not None and self.member is None:
                await self._committer.auto_commit(deadline)  # For formerly assigned partitions.
            self._check_changeable()
            if self.topics.is_manual and self._subscriptions.assigned:
                raise ConfigError("partitions were chosen with assign(): call unsubscribe() first")
            if self._committer is not None and wanted.subscribed() != self.topics.subscribed():
                self._changed_in_generation = self._committer.coordinator.generation
                self.joining.extend(self._cluster.deadline())
            self.topics.switch_to(wanted)
            self.update()
            self._cluster.refresh_soon()

    async def unsubscribe(self, timeout_s: float) -> None:
        """Give up all partitions. A separate task does so, in case the caller is cancelled."""
        self._check_changeable()
        async with self._change_lock:
            await self._until_unsubscribed()
            self._check_changeable()
            self._subscriptions.leases.stop_waiting_for_caller()
            self._unsubscribing = self._scope.spawn(self._unsubscribe(timeout_s), "unsubscribing")
            await self._until_unsubscribed()

    async def close(self, timeout_s: float, *, was_stopped: bool) -> None:
        """Commit and leave the group for good."""
        self._is_closing = True
        await self._until_unsubscribed()
        await self._hand_over(timeout_s, was_stopped=was_stopped)

    async def _unsubscribe(self, timeout_s: float) -> None:
        subscriptions = self._subscriptions
        subscriptions.set_held(subscriptions.assigned.values(), True)
        await self._hand_over(timeout_s)  # The next read raises the exception of a hook.
        self.member = self._changed_in_generation = None
        if self._committer is not None:
            self._committer.set_membership(is_member=False)
        self.topics.switch_to(self._tracker_of((), None))
        self.update()

    async def _until_unsubscribed(self) -> None:
        # `wait` pauses even for a finished task, and a cancellation would then skip the change.
        if self._unsubscribing is not None and not self._unsubscribing.done():
            await asyncio.wait([self._unsubscribing])

    async def _hand_over(self, timeout_s: float, *, was_stopped: bool = False) -> None:
        if self._committer is None:
            return
        deadline, drain_s = self._cluster.deadline(timeout_s), DRAIN_SHARE * timeout_s
        if (wanted_ms := self.topics.settings.drain_timeout_ms) is not None:
            drain_s = min(drain_s, wanted_ms / 1000)
        leases, states = self._subscriptions.leases, self._subscriptions.assigned.values()
        await leases.drain(list(states), drain_s)
        unfinished = list(chain.from_iterable(map(leases.on, states)))
        # A rebalance in progress must not wait for another read.
        for lease in unfinished:
            leases.leave_loop(lease)
        if leases.thread_is_idle is not None:
            leases.thread_is_idle.set()
        if self.member is not None:
            await self.member.leave(deadline)
        else:
            await self._committer.auto_commit(deadline)
        if was_stopped and self._committer.is_automatic:
            leases.log_repeated(unfinished)  # Only now, because `on_revoked` may commit them.

    def _tracker_of(self, names: tuple[str, ...], pattern: re.Pattern[str] | None) -> TopicTracker:
        settings = self.topics.settings._replace(topics=names, pattern=pattern)
        return TopicTracker(self._cluster, self._subscriptions, settings)

    def _check_changeable(self) -> None:
        if self.in_hook:
            raise ConfigError("a rebalance hook cannot change the subscription")
        if self._is_closing:
            raise self._errors.fatal or Closed("the consumer is closed")

    def _lacks_partitions(self) -> bool:
        return self.member is not None and not self._subscriptions.assigned

    def _is_joining(self) -> bool:
        """Return whether the group has yet to assign partitions for the current subscription."""
        if self.member is None or self._committer is None or not self.topics.subscribed():
            return False
        if self.member.is_away:
            return True
        coordinator, changed_in = self._committer.coordinator, self._changed_in_generation
        is_pending = coordinator.generation <= 0 or coordinator.is_joining
        if changed_in is None:
            return is_pending and self._lacks_partitions()
        is_revoking = self.member.handover.is_giving_up
        return is_pending or is_revoking or coordinator.generation == changed_in
