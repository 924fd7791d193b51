"""Derives the budgets for requests, compaction, fetch sessions, indexes, decompression and logins
from a node's memory limit.

Every budget has its full size from `FULL_BYTES` up. Below that, all shrink in proportion to the
memory that the idle process leaves. Those of `MemoryBudgets` then take about half of that memory.
The rest is for stored state and the page cache, and for the brief peaks of decompression and
logins.

See docs/design/requests.md#the-memory-limit.
"""

from typing import Final, NamedTuple

from minikafka.records.limits import PRODUCED_LIMITS
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.keys.listeners import QUEUED_REQUEST_BYTES

FULL_BYTES: Final = 1 << 30
_IDLE_PROCESS_BYTES: Final = 40 << 20
_SMALLEST_SHARE: Final = 1 / 64
_SMALLEST_INDEX_SHARE: Final = 1 / 8


class MemoryBudgets(NamedTuple):
    """How much memory a node may spend on work whose size its clients choose.

    Attributes:
        request_bytes: `queued.max.request.bytes`. It includes room for one request of the maximum
            size, which never shrinks, so that the budget refuses no request.
        compaction_bytes: `log.cleaner.dedupe.buffer.size`.
        session_share: The part of their full size that the caches of fetch sessions may have.
    """

    request_bytes: int
    compaction_bytes: int
    session_share: float


class LoginBudgets(NamedTuple):
    """The parts of their full size that the limits on SASL logins and TLS handshakes have."""

    sasl_share: float
    handshake_share: float


def memory_budgets(settings: BrokerSettings) -> MemoryBudgets:
    """Return a node's budgets. A value that the operator has set is used as it is."""
    share = _share(settings.memory_limit_bytes)
    request_bytes = settings.queued_max_request_bytes
    if request_bytes <= 0 or "queued.max.request.bytes" not in settings.originals:
        largest = min(settings.socket_request_max_bytes, QUEUED_REQUEST_BYTES)
        request_bytes = largest + int((QUEUED_REQUEST_BYTES - largest) * share)
    compaction_bytes = settings.log_cleaner_dedupe_buffer_size
    if "log.cleaner.dedupe.buffer.size" not in settings.originals:
        compaction_bytes = int(compaction_bytes * share)
    return MemoryBudgets(request_bytes, compaction_bytes, share)


def index_memory_bytes(settings: BrokerSettings) -> int:
    """Return `minikafka.log.index.memory.bytes`, whose default shrinks to 2 MiB on small nodes."""
    size_bytes = settings.minikafka_log_index_memory_bytes
    if "minikafka.log.index.memory.bytes" in settings.originals:
        return size_bytes
    return int(size_bytes * max(_share(settings.memory_limit_bytes), _SMALLEST_INDEX_SHARE))


def decompression_bytes(settings: BrokerSettings) -> int:
    """Return the size to which a node may decompress a batch in one step, to serve a request.

    The codecs need up to twice that size, so it is at most a quarter of the memory that the idle
    process leaves.
    """
    spare_bytes = (FULL_BYTES - _IDLE_PROCESS_BYTES) * _share(settings.memory_limit_bytes)
    return min(int(spare_bytes / 4), PRODUCED_LIMITS.bytes)


def login_budgets(settings: BrokerSettings) -> LoginBudgets:
    """Return a node's budgets for connections that have not authenticated yet."""
    share = _share(settings.memory_limit_bytes)
    # Handshakes have a tenth of the places, and an honest burst of clients should still fit.
    return LoginBudgets(sasl_share=share, handshake_share=min(2.5 * share, 1.0))


def _share(limit_bytes: int | None) -> float:
    if limit_bytes is None or limit_bytes >= FULL_BYTES:
        return 1.0
    share = (limit_bytes - _IDLE_PROCESS_BYTES) / (FULL_BYTES - _IDLE_PROCESS_BYTES)
    return max(share, _SMALLEST_SHARE)
