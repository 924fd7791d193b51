"""Compare the latency of a light load while another client is heavy or the disk is slow."""

import sys
from collections.abc import Sequence

from bench.cluster.comparison import ClusterComparison
from bench.command_line import run_main, suite_parser
from bench.contestants import contestants
from bench.neighbours import slow_disk
from bench.neighbours.comparison import SlowDiskComparison
from bench.neighbours.scenarios import Crowd, Flood, Import, LightLoad, ReadCrowd, Replay, Stall
from bench.running import reported_run

_SCENARIOS = (LightLoad, Replay, Import, Flood, Stall, Crowd, ReadCrowd)


def scenario_names() -> list[str]:
    return [each.name for each in _SCENARIOS]


def main(words: Sequence[str]) -> int:
    parser = suite_parser("bench.neighbours", __doc__, scenario_names(), rounds=3)
    parser.add_argument(
        "--seconds",
        type=int,
        choices=range(1, 31),
        default=8,
        metavar="1..30",
        help="the length of a round, which also scales the replay and the stall (default: 8)",
    )
    options = parser.parse_args(words)
    chosen = []
    for scenario in (kind(options.seconds) for kind in _SCENARIOS):
        if options.only and scenario.name not in options.only:
            continue
        if reason := scenario.why_skipped():
            print(f"Skipping {scenario.name} because {reason}.", flush=True)
        else:
            chosen.append(scenario)
    if not chosen:
        sys.exit("None of the selected scenarios can run.")
    if reason := chosen[0].client.install():
        sys.exit(f"The light load cannot run because {reason}.")
    if without_disk := slow_disk.why_unavailable():
        print(f"The brokers use the ordinary disk because {without_disk}.", flush=True)
    competing = contestants(
        options.subject, options.reference, options.baseline, options.interpreter
    )
    with reported_run(competing, options, "neighbours-") as run:
        run.measure(ClusterComparison if without_disk else SlowDiskComparison, chosen)
    return run.exit_status()


if __name__ == "__main__":
    run_main(main)
