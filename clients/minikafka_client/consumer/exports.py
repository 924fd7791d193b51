"""The consumer's rules, for `minikafka consume`. This module is not part of the public API.

The command looks up its own bounds, because it continues without unavailable partitions. It also
chooses the offsets to commit, because a record is finished only once it has been written.
"""

from typing import Final

from minikafka_client.consumer.consumer import Consumer
from minikafka_client.consumer.settings import Until as Until
from minikafka_client.fetched import TopicPartition

_RENEWAL_TIMEOUT_MS: Final = 5_000


def has_reached_end(consumer: Consumer, topic_partition: TopicPartition) -> bool:
    """Return whether a bounded read has returned everything from an assigned partition."""
    return consumer._open.subscriptions.get(topic_partition).is_exhausted


async def renew_offsets(consumer: Consumer, *, is_closing: bool) -> None:
    """Keep unchanged offsets from expiring. Call this after each commit interval and at the end."""
    committer = consumer._open.committer
    if is_closing or committer.count_interval():
        await committer.renew(consumer._deadline(_RENEWAL_TIMEOUT_MS))
