"""The clock by which replication measures lag and pauses."""

import asyncio


def loop_time_ms() -> int:
    """Milliseconds on the running loop's clock, which never goes back."""
    return int(asyncio.get_running_loop().time() * 1000)
