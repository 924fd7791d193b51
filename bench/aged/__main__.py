"""Compare reads, restarts and failovers on old logs of one-record batches."""

import sys
from collections.abc import Sequence

from bench.aged.old_logs import OldLogs
from bench.aged.reads import CatchUp, Compacted, LostIndexes, OldAbort, TimeSearch
from bench.aged.replicas import Follower, Groups, Truncation
from bench.aged.scenario import AgedScenario
from bench.aged.starts import IdleWeek, Restart
from bench.cluster.comparison import ClusterComparison
from bench.command_line import run_main, suite_parser
from bench.contestants import contestants
from bench.running import reported_run

SCENARIOS: tuple[type[AgedScenario], ...] = (
    OldAbort,
    Compacted,
    CatchUp,
    TimeSearch,
    LostIndexes,
    Restart,
    IdleWeek,
    Follower,
    Truncation,
    Groups,
)


def scenario_names() -> list[str]:
    return [each.name for each in SCENARIOS]


def main(words: Sequence[str]) -> int:
    parser = suite_parser("bench.aged", __doc__, scenario_names())
    parser.add_argument(
        "--megabytes",
        type=int,
        default=100,
        help="the size of the old data, up to 1000; internal logs stop at 100 (default: 100)",
    )
    options = parser.parse_args(words)
    if not 1 <= options.megabytes <= 1000:
        parser.error("--megabytes must be between 1 and 1000, so that the data fits one segment")
    if sys.platform != "linux":
        sys.exit("This suite reads the CPU time of other processes, which needs Linux.")
    chosen = [each for each in SCENARIOS if not options.only or each.name in options.only]
    competing = contestants(
        options.subject, options.reference, options.baseline, options.interpreter
    )
    with reported_run(competing, options, f"aged-{options.megabytes}mb-") as run:
        logs = OldLogs(run.scratch)
        run.measure(ClusterComparison, [kind(logs, options.megabytes * 10**6) for kind in chosen])
    return run.exit_status()


if __name__ == "__main__":
    run_main(main)
