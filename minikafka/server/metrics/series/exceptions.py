"""Metrics for the unexpected exceptions that a node has survived."""

import logging

from minikafka.runtime.clock import WallClock
from minikafka.server.metrics.exposition import Exposition


class UnexpectedExceptions(logging.Handler):
    """Counts the errors that the process logs with a traceback, until `close` is called.

    Expected errors are logged without one. Counting log records thus covers every place that
    catches an exception, including the event loop and the threads, and also the suppressed lines.
    """

    def __init__(self, wall_clock: WallClock) -> None:
        super().__init__(logging.ERROR)
        self._wall_clock = wall_clock
        self._count = self._last_ms = 0
        logging.getLogger().addHandler(self)

    def emit(self, record: logging.LogRecord) -> None:
        if record.exc_info:
            self._count += 1
            self._last_ms = self._wall_clock.now_ms()

    def write(self, out: Exposition) -> None:
        """Write the metrics. This method can be called from any thread."""
        out.counter(
            "minikafka_unexpected_exceptions_total",
            "Number of unexpected exceptions that the node has logged.",
        ).add(self._count)
        out.gauge(
            "minikafka_last_unexpected_exception_timestamp_seconds",
            "The time of the last unexpected exception in Unix seconds, or 0 if there was none.",
        ).add(self._last_ms // 1000)

    def close(self) -> None:
        logging.getLogger().removeHandler(self)
        super().close()
