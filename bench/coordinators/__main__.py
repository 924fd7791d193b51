"""Compare transactions, consumer groups, committed offsets and queues with Apache Kafka."""

import sys

from bench.coordinators.groups import Heartbeats, Rebalances
from bench.coordinators.offsets import OffsetsLoad
from bench.coordinators.queues import Queue
from bench.coordinators.transactions import Transactions
from bench.suite import run_suite

if __name__ == "__main__":
    scenarios = [*map(Transactions, (1, 10, 1_000)), Heartbeats(), Rebalances(), OffsetsLoad()]
    scenarios.append(Queue())
    sys.exit(run_suite("bench.coordinators", __doc__, scenarios))
