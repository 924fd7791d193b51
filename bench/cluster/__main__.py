"""Compare three-node clusters, print a table with ratios, and save all rounds as JSON."""

import argparse
import resource
import signal
import sys
import tempfile
from pathlib import Path

from bench import report
from bench.__main__ import (
    BASELINE_HELP,
    DIRECTORY_HELP,
    ONLY_HELP,
    ROUNDS_HELP,
    STRICT_HELP,
    contestants,
)
from bench.cluster.comparison import ClusterComparison
from bench.cluster.failover import KillController, KillFollower, KillLeader
from bench.cluster.partitions import ReplicatedPartitions
from bench.cluster.scenario import ClusterScenario
from bench.cluster.start import StartUp
from bench.cluster.traffic import EndToEnd, OneAtATime, ProduceReplicated
from bench.machine_awake import machine_awake


def all_scenarios() -> list[ClusterScenario]:
    return [
        StartUp(),
        ProduceReplicated("produce-16k", 200_000_000, 16 << 10),
        ProduceReplicated("produce-1m", 600_000_000, 1_000_000),
        OneAtATime(),
        EndToEnd(),
        KillLeader(),
        KillFollower(),
        KillController(),
    ]


def main() -> int:
    usual: list[ClusterScenario] = all_scenarios()
    scenarios = [*usual, ReplicatedPartitions(1_000), ReplicatedPartitions(10_000)]
    names = [each.name for each in scenarios]
    parser = argparse.ArgumentParser(prog="python -m bench.cluster", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5, help=ROUNDS_HELP)
    parser.add_argument(
        "--only",
        action="append",
        choices=names,
        help=f"{ONLY_HELP} (default: all except the partitions-* scenarios)",
    )
    parser.add_argument(
        "--subject",
        choices=["minikafka", "kafka"],
        default="minikafka",
        help="the Kafka implementation to measure",
    )
    parser.add_argument(
        "--reference",
        choices=["kafka", "none"],
        help="the Kafka implementation to compare with (default: kafka)",
    )
    parser.add_argument("--directory", type=Path, help=DIRECTORY_HELP)
    parser.add_argument("--strict", action="store_true", help=STRICT_HELP)
    parser.add_argument("--baseline", type=Path, help=BASELINE_HELP)
    parser.add_argument("--list", action="store_true", help="list the scenarios and exit")
    options = parser.parse_args()
    if options.list:
        print("\n".join(names))
        return 0
    chosen = [each for each in scenarios if each.name in options.only] if options.only else usual
    # Apache Kafka keeps a file open for each replica.
    _soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    # Exit through SystemExit on a signal, so that the nodes are stopped and their data is removed.
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, lambda ended_by, _frame: sys.exit(128 + ended_by))
    competing = contestants(options.subject, options.reference, options.baseline)
    with tempfile.TemporaryDirectory(prefix="minikafka-bench-", dir=options.directory) as scratch:
        contest = ClusterComparison(competing, options.rounds, Path(scratch), options.baseline)
        with machine_awake():
            contest.run(chosen)
    shown = list(competing)
    report.print_and_save(chosen, contest.results, shown, prefix="cluster-")
    return 1 if options.strict and report.missed(chosen, contest.results, shown) else 0


if __name__ == "__main__":
    sys.exit(main())
