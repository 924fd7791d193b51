"""The consumers' rules, for `minikafka consume`. This module is not part of the public API.

The command looks up its own bounds, because it continues without unavailable partitions. It also
chooses the offsets to commit, because a record is finished only once it has been written.
"""

from typing import Final

from minikafka_client.consumer.consumer import Consumer
from minikafka_client.consumer.open_transactions import WaitTimer as WaitTimer
from minikafka_client.consumer.open_transactions import (
    describe_blocked_read as describe_blocked_read,
)
from minikafka_client.consumer.settings import Until as Until
from minikafka_client.consumer.stalls import OPEN_TRANSACTION as OPEN_TRANSACTION
from minikafka_client.errors import AuthorizationError
from minikafka_client.fetched import FetchedBatch, TopicPartition
from minikafka_client.share.consumer import ShareConsumer
from minikafka_client.share.group_configs import ISOLATION
from minikafka_client.share.unread import LOWEST_DELIVERY_LIMIT as LOWEST_DELIVERY_LIMIT
from minikafka_client.share.unread import describe_last_deliveries as describe_last_deliveries
from minikafka_client.value_decoder import decode_keys, has_no_negative_delta

_RENEWAL_TIMEOUT_MS: Final = 5_000


def has_reached_end(consumer: Consumer, topic_partition: TopicPartition) -> bool:
    """Return whether a bounded read has returned everything from an assigned partition."""
    return consumer._open.subscriptions.get(topic_partition).is_exhausted


def keys_of(batch: FetchedBatch) -> list[bytes | None]:
    """Return the keys of a batch's records, which is faster than decoding whole records."""
    keys = batch._decode_field(decode_keys)
    return [each.key for each in batch] if keys is None else keys


def earliest_time_ms(batch: FetchedBatch) -> int:
    """Return a time that no record of a batch precedes, or -1 if only decoding them can tell."""
    if batch.has_log_append_time:
        return batch.max_timestamp_ms
    return batch._header.base_timestamp if batch._decode_field(has_no_negative_delta) else -1


async def renew_offsets(consumer: Consumer, *, at_once: bool) -> None:
    """Keep unchanged offsets from expiring. Call this after each commit interval, or `at_once`."""
    committer = consumer._open.committer
    if at_once or committer.count_interval():
        await committer.renew(consumer._deadline(_RENEWAL_TIMEOUT_MS))


def has_joined(consumer: ShareConsumer[bytes, bytes]) -> bool:
    """Return whether a share group has ever admitted the consumer, with or without partitions."""
    return consumer._open.worker.membership.has_joined


async def reads_uncommitted(consumer: ShareConsumer[bytes, bytes]) -> bool | None:
    """Return whether a share group receives open transactions, or None if the broker refuses."""
    runtime = consumer._open
    try:
        configs = await runtime.worker.configs.read([ISOLATION], runtime.cluster.deadline(None))
    except AuthorizationError:
        return None
    return configs.get(ISOLATION) == "read_uncommitted"


def transaction_wait_s(consumer: ShareConsumer[bytes, bytes]) -> float:
    """Return for how long an open transaction may block a read to the end."""
    return consumer._open.cluster.config.transaction_wait_s
