"""Derives the budgets for requests, compaction and fetch sessions from a node's memory limit.

Every budget has its full size from `FULL_BYTES` up. Below that, all shrink in proportion to the
memory that the idle process leaves. Together they then take about half of that memory, and the rest
is for stored state and the page cache.

See docs/design/requests.md#the-memory-limit.
"""

from typing import Final, NamedTuple

from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.keys.listeners import QUEUED_REQUEST_BYTES

FULL_BYTES: Final = 1 << 30
_IDLE_PROCESS_BYTES: Final = 40 << 20
_SMALLEST_SHARE: Final = 1 / 64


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


def _share(limit_bytes: int | None) -> float:
    if limit_bytes is None or limit_bytes >= FULL_BYTES:
        return 1.0
    share = (limit_bytes - _IDLE_PROCESS_BYTES) / (FULL_BYTES - _IDLE_PROCESS_BYTES)
    return max(share, _SMALLEST_SHARE)
