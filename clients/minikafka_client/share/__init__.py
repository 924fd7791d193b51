"""The consumer of a share group (KIP-932): a topic read as a queue. See docs/client/queues.md.

    membership ──> which partitions ──> a session for each leader <──> holdings <──> the application

`holdings` and `batches` do no I/O. `runtime` wires the parts together, `consumer` is their face.
"""

from minikafka_client.share.consumer import ShareConsumer
from minikafka_client.share.record import ShareRecord

__all__ = ["ShareConsumer", "ShareRecord"]
