"""The share consumer (KIP-932), which reads topics as queues. See docs/client/queues.md.

    membership ──> partitions ──> one session per leader <──> holdings <──> the application

`holdings`, `locks`, `turns` and `batches` do no I/O. `runtime` connects the parts, and `consumer`
is the public interface.
"""

from minikafka_client.share.consumer import ShareConsumer
from minikafka_client.share.record import ShareRecord

__all__ = ["ShareConsumer", "ShareRecord"]
