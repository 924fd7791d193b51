"""The consumer and its parts.

partition_state, subscription_state   the position and the buffer of each partition
batch_run                             small batches that are buffered as one
leases                                the records that the application is processing
error_queue                           how background failures reach the application
topics                                the subscribed topics and their partitions
positions, fetcher, completed_fetch   looking up start offsets and fetching records
bounds                                where and when a bounded read ends
stalls, open_transactions             the partitions that make no progress, and why
reader, polling                       returning records to the application
committer, hooks, handover            commits and the handover of partitions
group_member, runtime                 starting and closing all these parts
"""

from minikafka_client.consumer.consumer import Consumer
from minikafka_client.consumer.hooks import RebalanceHook
from minikafka_client.consumer.stalls import Stall
from minikafka_client.fetched import ConsumerRecord, FetchedBatch, TopicPartition
from minikafka_client.offsets import FoundOffset

__all__ = [
    "Consumer",
    "ConsumerRecord",
    "FetchedBatch",
    "FoundOffset",
    "RebalanceHook",
    "Stall",
    "TopicPartition",
]
