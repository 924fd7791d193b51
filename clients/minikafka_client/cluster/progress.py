"""Distinguishes a slow connection from a dead one.

A fixed time limit would abandon a large transfer on a slow link, and then every retry. A request's
timeout therefore restarts whenever bytes move. A buffering proxy still hides an upload, so Produce
requests are small, and their timeout can grow. Connections between brokers keep fixed timeouts, on
which failure detection relies.
"""

import asyncio

from minikafka.runtime.system import unacknowledged_bytes


class Progress:
    """Tracks `at`, the event loop time at which a connection last transferred data.

    The connection sets `at` when bytes arrive. No event reports that bytes have left, so the
    connection calls `sample` regularly while it waits for a response.
    """

    def __init__(self) -> None:
        self.at = 0.0
        self._unsent_bytes = 0

    def postponed(self, deadline: float, sent_at: float) -> float:
        """Return a request's deadline as if its timeout had started at the latest progress."""
        return deadline + max(0, self.at - sent_at)

    def sample(self, transport: asyncio.Transport, now: float) -> None:
        """Note progress if fewer bytes are waiting to be sent than at the previous call."""
        if transport.is_closing():
            return
        unsent_bytes = transport.get_write_buffer_size()
        # The kernel can hold megabytes, and a TLS transport does not report all of its buffers.
        if (sock := transport.get_extra_info("socket")) is not None:
            unsent_bytes += unacknowledged_bytes(sock)
        if unsent_bytes < self._unsent_bytes:
            self.at = now
        self._unsent_bytes = unsent_bytes
