"""Compare three-node clusters, print a table with ratios, and save all rounds as JSON.

The partitions-* scenarios run only if --only selects them.
"""

from collections.abc import Sequence

from bench.cluster.comparison import ClusterComparison
from bench.cluster.failover import KillController, KillFollower, KillLeader, SilentLeader
from bench.cluster.partitions import ReplicatedPartitions
from bench.cluster.scenario import ClusterScenario
from bench.cluster.start import StartUp
from bench.cluster.traffic import EndToEnd, OneAtATime, ProduceReplicated
from bench.command_line import run_main, suite_parser
from bench.contestants import contestants
from bench.machine_awake import machine_awake
from bench.running import reported_run


def usual_scenarios() -> list[ClusterScenario]:
    return [
        StartUp(),
        ProduceReplicated("produce-16k", 200_000_000, 16 << 10),
        ProduceReplicated("produce-1m", 600_000_000, 1_000_000),
        OneAtATime(),
        EndToEnd(),
        KillLeader(),
        KillFollower(),
        KillController(),
        SilentLeader(),
    ]


def all_scenarios() -> list[ClusterScenario]:
    return [*usual_scenarios(), ReplicatedPartitions(1_000), ReplicatedPartitions(10_000)]


def scenario_names() -> list[str]:
    return [each.name for each in all_scenarios()]


def main(words: Sequence[str]) -> int:
    parser = suite_parser("bench.cluster", __doc__, scenario_names(), rounds=5)
    parser.add_argument("--list", action="store_true", help="list the scenarios and exit")
    options = parser.parse_args(words)
    if options.list:
        print("\n".join(scenario_names()))
        return 0
    named = [each for each in all_scenarios() if each.name in (options.only or ())]
    competing = contestants(
        options.subject, options.reference, options.baseline, options.interpreter
    )
    with reported_run(competing, options, "cluster-") as run, machine_awake():
        run.measure(ClusterComparison, named or usual_scenarios())
    return run.exit_status()


if __name__ == "__main__":
    run_main(main)
