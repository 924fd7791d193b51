"""The limits that a caller states when it decompresses or decodes a batch.

A few kilobytes can decompress to gigabytes. A limit on bytes is not enough, because a decoded
record or header needs up to 40 times as much memory as its encoded form.

See docs/design/log.md#batch-validation.
"""

from typing import Final, NamedTuple


class BatchLimits(NamedTuple):
    """The most that one batch may hold after decompression. `headers` counts all its records'."""

    bytes: int
    records: int
    headers: int


PRODUCED_LIMITS: Final = BatchLimits(bytes=100 << 20, records=100_000, headers=250_000)
"""The limits for a compressed batch that a broker examines in one step, to serve a request.

The size equals the default of `socket.request.max.bytes`, which limits uncompressed batches.
"""

ORDINARY_BYTES: Final = 8 << 20
"""How far the leader expands a batch only to validate it, unless `max.message.bytes` is larger.

The node serves nobody else meanwhile. Clients' default batches have at most about a megabyte.
"""

STORED_LIMITS: Final = PRODUCED_LIMITS._replace(records=1_000_000)
"""The limits for compaction, which works in steps, and for loading the internal logs.

They depend on no setting, so that every pass on every replica can read the same batches
(docs/design/log.md#oversized-batches).
"""

CONSUMER_LIMITS: Final = BatchLimits(bytes=1 << 30, records=5_000_000, headers=5_000_000)
"""The default limits of the SDK's consumers, and the limits of the tools that read records.

Each allows roughly a gigabyte of memory.
"""

MARKER_LIMITS: Final = BatchLimits(bytes=1 << 16, records=100, headers=100)
"""The limits for a transaction marker, which brokers write as a single small record."""
