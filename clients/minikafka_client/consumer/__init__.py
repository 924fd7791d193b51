"""The consumer. Each question is decided in one module:

partition_state, subscription_state   where is each partition, and what is buffered?
leases                                which records is the application still working on?
error_queue                           who hears of a failure in the background?
topics                                which topics and partitions are there now?
positions, fetcher, completed_fetch   where does reading begin, and what comes next?
stalls                                which partitions stand still, and why?
reader                                what does the application get?
committer, hooks, handover            what is committed, and how do partitions change hands?
group_member, runtime                 how does all this start and end?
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
