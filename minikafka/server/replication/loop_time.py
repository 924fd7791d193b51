"""The clock that replication uses to measure follower lag and backoff times."""

import asyncio


def loop_time_ms() -> int:
    """Return the running event loop's monotonic time in milliseconds."""
    return int(asyncio.get_running_loop().time() * 1000)
