"""The bounds that minikafka meets today, so that exceeding one signals a regression.

A bound lies about a third above the typical ratio to Apache Kafka, which leaves room for the noise
of a shared machine. Latencies vary too much to have bounds. Lower a bound when its ratio improves.
A bound lies higher if Kafka's JVM was still compiling, because a warm one raises the ratio. The
ratio of a flushed load depends on the disk, and approaches that of its unflushed form on a very
fast one, so its bound is never the lower of the two.
"""

from collections.abc import Mapping

RATIO_BOUNDS: Mapping[tuple[str, str], float] = {
    ("orders-plain", "cpu_us"): 1.1,
    ("orders-lz4", "cpu_us"): 1.25,
    ("services", "cpu_us"): 0.95,
    ("flushed-orders", "cpu_us"): 1.4,
    ("flushed-services", "cpu_us"): 1.4,
    ("flushed-rf3", "cpu_us"): 1.5,
    ("flushed-bulk", "cpu_us"): 2.2,
    ("confluent-orders", "cpu_us"): 1.0,
    ("trickle-confluent", "cpu_us"): 0.5,
    ("trickle-aiokafka", "cpu_us"): 0.75,
    ("idle-consumers", "cores"): 0.65,
    ("orders-rf3", "cpu_us"): 1.5,
    ("bulk-franz-go", "cpu_us"): 2.2,
    ("bulk-lz4", "cpu_us"): 4.2,
    ("trusted-bulk-lz4", "cpu_us"): 0.65,
    ("bulk-librdkafka", "cpu_us"): 2.15,
    ("perf-test", "cpu_us"): 1.25,
    ("perf-test-100b", "cpu_us"): 1.25,
    ("calm-plain", "cpu_us"): 1.15,
    ("calm-lz4", "cpu_us"): 1.3,
    ("calm-rf3", "cpu_us"): 1.25,
    ("calm-flushed-plain", "cpu_us"): 1.4,
    ("calm-flushed-rf3", "cpu_us"): 1.4,
    ("calm-transactions", "cpu_us"): 1.0,
    ("min-bytes-default", "cpu_us"): 0.95,
    ("min-bytes-100k", "cpu_us"): 1.0,
    ("timestamps-new", "cpu_us"): 2.2,
    ("timestamps-old", "cpu_us"): 2.6,
    ("timestamps-old-lz4", "cpu_us"): 5.0,
    ("workers-2", "cpu_us"): 1.05,
    ("workers-200", "cpu_us"): 1.1,
    ("workers-200-busy", "cpu_us"): 1.1,
    ("compaction-small", "cpu_us"): 7.0,
    ("tls-orders", "cpu_us"): 1.1,
    ("tls-services", "cpu_us"): 1.05,
    ("tls-bulk", "cpu_us"): 2.0,
    ("start", "first_answer_ms"): 0.12,
    ("start", "idle_rss_mb"): 0.16,
}
"""The highest acceptable ratio to Apache Kafka, by scenario name and figure key."""

SDK_BOUNDS: Mapping[tuple[str, str], float] = {
    ("small batches", "asyncio SDK"): 1.4,
    ("small batches", "blocking SDK"): 1.5,
    ("rebalance", "500 topics"): 1.3,
}
"""The highest acceptable ratio of a row of `bench.sdk` to its baseline."""
