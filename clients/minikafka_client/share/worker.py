"""The state that the sessions and the readers of a running share consumer have in common."""

from __future__ import annotations

import asyncio
import logging

from minikafka_client.cluster import Cluster
from minikafka_client.consumer.error_queue import ErrorQueue
from minikafka_client.errors import ClientError
from minikafka_client.fetched import describe
from minikafka_client.share.holdings import Holdings, SharePartition
from minikafka_client.share.membership import ShareMembership
from minikafka_client.share.settings import ShareSettings
from minikafka_client.share.trouble import FailureTracker
from minikafka_client.wakeup import Wakeup

logger = logging.getLogger(__name__)


class Worker:
    """The state that a share consumer's sessions and reading tasks have in common.

    It holds the acquired records, the number of records that the tasks are waiting for, and the
    errors that have occurred.
    """

    def __init__(self, cluster: Cluster, settings: ShareSettings) -> None:
        self.cluster = cluster
        self.settings = settings
        self.now = asyncio.get_running_loop().time
        self.holdings = Holdings(settings.max_hold_ms / 1000)
        self.readable = asyncio.Event()
        self.answered = asyncio.Event()
        """An event that is set whenever a broker has responded to acknowledgements."""
        self.routing_due = Wakeup()
        self.errors = ErrorQueue(self.readable.set)
        self.trouble = FailureTracker(settings.group, self.now)
        self.membership = ShareMembership(cluster, settings, self.trouble, self.routing_due.set)
        self.member_id = self.membership.member_id
        self.asked_count = 0
        """The total number of records that the tasks that are waiting on the share consumer have
        asked for.
        """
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
        return min(self.asked_count, self.settings.max_records)

    def failed(self, what: str, error: ClientError) -> None:
        """Record that a share consumer's operation has failed, and schedule a metadata refresh.

        `what` names the operation. An error that is not retriable is also queued to be raised to
        the application.
        """
        self.trouble.note(what, error)
        if not error.retriable:
            self.errors.report(what, error)
        self.cluster.refresh_soon()
        self.routing_due.set()

    def back_off(self, partition: SharePartition, error: ClientError) -> None:
        """Exclude a failing partition from fetches until its backoff has passed."""
        config = self.cluster.config
        delay_ms = config.retry_backoff_ms if error.retriable else config.retry_backoff_max_ms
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
