"""Compare minikafka with Apache Kafka on many partitions, and on a restart after kill -9."""

import sys

from bench.storage.partitions import Partitions
from bench.storage.restart import Restart
from bench.storage.wide_requests import WideRequests
from bench.suite import run_suite

if __name__ == "__main__":
    scenarios = [Partitions(1_000), Partitions(10_000), Restart(), WideRequests()]
    sys.exit(run_suite("bench.storage", __doc__, scenarios))
