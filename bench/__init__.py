"""Benchmarks that run the same workloads on minikafka and Apache Kafka, in alternating rounds."""

import sys
from pathlib import Path

RESULTS = Path(__file__).with_name("results")

# The benchmarks start brokers with the test harness, which is not an installed package.
sys.path.insert(0, str(Path(__file__).parents[1] / "tests"))
