"""A loop for services: records in, a handler called for each, finished work committed.

    Consumer ──> Scheduler (order, concurrency) ──> RecordProcessor (handler, retry, dead letter)
        ^            │
        └── commit ── PartitionWindow (what is finished without a gap)

On a queue, `ShareService` and its `QueueWorkers` take the place of scheduler and windows. Both use
only the public interface of the consumers and the producer. See docs/client/services.md.
"""

from minikafka_client.service.health import Health
from minikafka_client.service.processor import Handler, Retry
from minikafka_client.service.service import Service, run
from minikafka_client.service.share_service import ShareService

__all__ = ["Handler", "Health", "Retry", "Service", "ShareService", "run"]
