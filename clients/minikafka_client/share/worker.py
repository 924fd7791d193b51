"""The state that the sessions and the readers of a running share consumer have in common."""

import asyncio
import logging
from collections.abc import Callable
from itertools import count
from math import inf

from minikafka_client.cluster import Cluster
from minikafka_client.consumer.error_queue import ErrorQueue
from minikafka_client.consumer.settings import MAX_BUFFERED_BYTES
from minikafka_client.errors import ClientError, is_transient
from minikafka_client.fetched import describe
from minikafka_client.share.batches import BatchReader
from minikafka_client.share.group_configs import GroupConfigs
from minikafka_client.share.holdings import Holdings
from minikafka_client.share.membership import ShareMembership
from minikafka_client.share.record import SharePartition
from minikafka_client.share.settings import ACQUIRE_MODES, ShareSettings
from minikafka_client.share.trouble import FailureTracker
from minikafka_client.share.turns import FetchTurns
from minikafka_client.share.unread import warn_of_last_deliveries
from minikafka_client.wakeup import Wakeup

logger = logging.getLogger(__name__)


class Worker:
    """The state that a share consumer's sessions and reading tasks have in common.

    It holds the acquired records, the number of records that the tasks are waiting for, and the
    errors that have occurred. `wake_sessions` makes every session check what it can send.
    """

    def __init__(
        self, cluster: Cluster, settings: ShareSettings, wake_sessions: Callable[[], None]
    ) -> None:
        self.cluster = cluster
        self.settings = settings
        self.now = asyncio.get_running_loop().time
        self.wake_sessions = wake_sessions
        self.configs = GroupConfigs(cluster, settings)
        # A service acquires only as many records as it can handle immediately.
        limit_bytes = MAX_BUFFERED_BYTES if settings.policy is None else inf
        self.batches = BatchReader(
            settings.batch_limits, check_crcs=settings.check_crcs, limit_bytes=limit_bytes
        )
        self.fetch_numbers = count()
        is_strict = settings.acquire_mode == ACQUIRE_MODES["record_limit"]
        self.turns = FetchTurns(wake_sessions, is_exclusive=is_strict)
        self.readable = asyncio.Event()
        self.answered = asyncio.Event()
        """An event that is set whenever a broker has responded to acknowledgements."""
        self.routing_due = Wakeup()
        self.errors = ErrorQueue(self.readable.set)
        self.trouble = FailureTracker(settings.group, self.now)
        self.membership = ShareMembership(cluster, settings, self.trouble, self.routing_due.set)
        self.member_id = self.membership.member_id
        self.holdings = Holdings(self.member_id, settings.max_hold_ms / 1000)
        self.reads: list[tuple[int, float]] = []
        """The number of records that each waiting read has asked for, and the read's deadline."""
        self.is_attended = True
        """False after a read has timed out or was cancelled, until the next read begins."""
        self.empty_at: dict[SharePartition, float] = {}
        """When each partition last had nothing to deliver, if it has delivered nothing since."""
        self.is_acquiring = True
        self.retry_at: dict[SharePartition, float] = {}
        """The loop time at which to retry each partition whose last fetch failed."""
        self.refusal: ClientError | None = None
        """The error of the first acknowledgement that has failed since the last commit."""
        self.received = cluster.metrics.counter("records-consumed-total")
        self._refused = cluster.metrics.counter("acknowledgements-error-total")

    @property
    def demand(self) -> int:
        """The number of records that the next ShareFetch request should acquire, or 0 for no
        request.
        """
        if not self.is_acquiring or self.holdings.has_waiting:
            return 0
        policy = self.settings.policy
        is_single = policy is not None and (policy.fetches_singly or self.turns.is_idle)
        asked_count = sum(wanted for wanted, _ in self.reads)
        return min(asked_count, 1 if is_single else self.settings.max_records)

    def longest_wait_s(self, now: float) -> float:
        """Return how long the next fetch may wait for records on the broker. The wait ends no later
        than the last timeout of the application's pending reads.
        """
        deadline = max((deadline for _, deadline in self.reads), default=inf)
        return min(
            self.settings.fetch_max_wait_ms / 1000,
            self.turns.longest_wait_s(),
            max(0.0, deadline - now),
        )

    def release_unsubscribed(self) -> None:
        """Release the unread records of topics to which the consumer no longer subscribes."""
        topics = self.settings.topics
        warn_of_last_deliveries(each for each in self.holdings.unread if each.topic not in topics)
        self.holdings.release_unsubscribed(topics, self.now())

    def failed(self, what: str, error: ClientError) -> None:
        """Record that a share consumer's operation has failed, and schedule a metadata refresh.

        `what` names the operation. An error that is not transient is also queued to be raised to
        the application.
        """
        self.trouble.note(what, error)
        if not is_transient(error):
            self.errors.report(what, error)
        self.cluster.refresh_soon()
        self.routing_due.set()

    def back_off(self, partition: SharePartition, error: ClientError) -> None:
        """Exclude a failing partition from fetches until its backoff has passed."""
        config = self.cluster.config
        delay_ms = config.retry_backoff_ms if is_transient(error) else config.retry_backoff_max_ms
        self.retry_at[partition] = self.now() + delay_ms / 1000
        self.failed(_fetches(partition), error)

    def recovered(self, partition: SharePartition) -> None:
        """End the backoff of a partition that was fetched successfully or is no longer assigned."""
        if self.retry_at.pop(partition, None) is not None:
            self.trouble.clear(_fetches(partition))

    def not_acknowledged(self, error: ClientError) -> None:
        """Record that the acknowledgement of a share group record has failed.

        The next call of `ShareConsumer.commit` raises the first such error.
        """
        self._refused.value += 1
        count = self._refused.value
        if count & (count - 1) == 0:  # Log only when the count is a power of two.
            logger.warning(
                "acknowledgements have failed, so records may be delivered again: %s", error
            )
        self.refusal = self.refusal or error


def _fetches(partition: SharePartition) -> str:
    return f"fetches of {describe([partition.topic_partition])}"
