"""The topics of the workload, and the contents of their records."""

import hashlib

from long_runs.power_cuts.ledger import Partition

LONG = Partition("long")
PADDED = Partition("padded")
TRIMMED = Partition("trimmed")
TABLE = Partition("table")
PURGED = [Partition("purged", number) for number in range(6)]
TRANSACTIONAL = [Partition("orders"), Partition("invoices")]
PERMANENT = [LONG, PADDED, *TRANSACTIONAL]
"""Nothing deletes the records of these partitions."""
PARTITIONS = [*PERMANENT, TRIMMED, TABLE, *PURGED]
BRIEF_TOPICS = ("brief-a", "brief-b")
"""These are created and deleted again and again. `retention.bytes` numbers their incarnations."""

CONFIGS = {
    "long": {"internal.segment.bytes": "500000", "index.interval.bytes": "0"},
    "padded": {"internal.segment.bytes": "6000", "preallocate": "true"},
    "trimmed": {"internal.segment.bytes": "4000", "index.interval.bytes": "200"},
    "table": {
        "internal.segment.bytes": "3000",
        "cleanup.policy": "compact",
        "min.cleanable.dirty.ratio": "0.01",
    },
    "purged": {"internal.segment.bytes": "20000", "retention.ms": "100"},
    "orders": {"internal.segment.bytes": "6000"},
    "invoices": {"internal.segment.bytes": "300000"},
}

TRANSACTIONAL_ID = TRANSACTIONAL_GROUP = "shop"
PLAIN_GROUP = "reader"
RECORDS_PER_TRANSACTION = 4
"""Their names are TRANSACTION.0, TRANSACTION.1, and so on."""


def value_of(name: str) -> bytes:
    """Return the value of the record with this name. It has up to about 600 bytes."""
    digest = hashlib.sha256(name.encode()).digest()
    return f"{name}|".encode() + digest.hex().encode() * (1 + digest[0] % 9)


def name_of(value: bytes) -> str:
    return value.partition(b"|")[0].decode(errors="replace")
