"""The share consumer (KIP-932), which reads topics as queues. See docs/client/queues.md.

`membership` gets the assigned partitions from the group coordinator. One `session` per partition
leader fetches records and sends acknowledgements. `holdings` tracks the acquired records until the
application acknowledges them. `runtime` connects these parts, and `consumer` is the public
interface. The modules `holdings`, `locks`, `turns` and `batches` do no I/O.
"""

from minikafka_client.share.consumer import ShareConsumer
from minikafka_client.share.record import ShareRecord

__all__ = ["ShareConsumer", "ShareRecord"]
