"""Metrics for slow and stalled disks and for a blocked event loop."""

from minikafka.runtime.stalls import StallDetector
from minikafka.server.metrics.exposition import Exposition, label


def write_stalls(out: Exposition, detector: StallDetector) -> None:
    """Write what the watchdog has found. This function can be called from any thread."""
    stalled = out.gauge(
        "minikafka_log_directory_stalled", "1 if the directory's disk has stopped responding."
    )
    count = out.counter(
        "minikafka_log_directory_slow_operations_total",
        "Number of disk operations that took a second or longer.",
    )
    seconds = out.counter(
        "minikafka_log_directory_slow_seconds_total", "Total duration of the slow disk operations."
    )
    for directory, delays in detector.slow_calls.items():
        labels = label("directory", directory)
        stalled.add(directory in detector.stalled, labels)
        count.add(delays.count, labels)
        seconds.add(delays.total_s, labels)
    block = detector.loop_block
    out.gauge(
        "minikafka_event_loop_unresponsive_seconds",
        "How long the event loop has been blocked, or 0 if it responds.",
    ).add(0 if block is None else block.duration_s)
    out.counter(
        "minikafka_event_loop_blocks_total",
        "Number of times that the event loop was blocked for a second or longer.",
    ).add(detector.loop_blocks.count)
    out.counter(
        "minikafka_event_loop_blocked_seconds_total", "Total duration of the event loop's blocks."
    ).add(detector.loop_blocks.total_s)
