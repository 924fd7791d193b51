"""Runs a handler for each consumed record, and commits the finished records.

    Consumer ──> Scheduler (order, concurrency) ──> RecordProcessor (handler, retry, dead letter)
        ^            │
        └── commit ── PartitionWindow (the offset below which all records are finished)

For a share group, `ShareService` and its `QueueWorkers` replace the scheduler and the windows. Both
services use only the public interfaces of the consumers and the producer. See
docs/client/services.md.
"""

from minikafka_client.service.health import Health
from minikafka_client.service.processor import Handler, Retry
from minikafka_client.service.service import Service, run
from minikafka_client.service.share_service import ShareService

__all__ = ["Handler", "Health", "Retry", "Service", "ShareService", "run"]
