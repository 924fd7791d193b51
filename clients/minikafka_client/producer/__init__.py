"""The producer and its parts.

    Producer.send ──> RecordAccumulator ──> PartitionQueue ──> Sender ──> broker
          │                  ^                     ^                        │
          └─> PendingRecords ┘                     └─ retry ─ ResponseHandler

`send` validates a record before accepting it. From then on, `IncompleteBatches` tracks the record.
Only that class completes records, so every record is either acknowledged or reported as failed. The
producer id comes from `Idempotence` or from the `TransactionManager`.
"""

from minikafka_client.producer.delivery import Delivery
from minikafka_client.producer.incomplete_batches import FailureHook
from minikafka_client.producer.partitioner import Partitioner
from minikafka_client.producer.producer import Producer
from minikafka_client.producer.record import HeadersLike, RecordMetadata, SentBatch
from minikafka_client.producer.transaction import Transaction
from minikafka_client.producer.transaction_handle import TransactionHandle

__all__ = [
    "Delivery",
    "FailureHook",
    "HeadersLike",
    "Partitioner",
    "Producer",
    "RecordMetadata",
    "SentBatch",
    "Transaction",
    "TransactionHandle",
]
