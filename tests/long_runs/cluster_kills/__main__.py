"""Kills, pauses or isolates the nodes of a cluster under load, and then verifies every record.

    PYTHONPATH=tests python -m long_runs.cluster_kills --faults kills --cycles 50 --records 1000000

`kills` sends SIGKILL to a leader, the controller, a follower and all nodes in turn. `pauses`
suspends a node with SIGSTOP for 15 s. `cuts` creates one-way and two-way network partitions, which
needs root and iproute2. The exit status is 1 if a record is lost, duplicated or out of order, or
was stored without being acknowledged.

`--overload 60 --cycles 1` kills the leader while 300 more producers overload the nodes for a
minute. Their acknowledged records are verified too.

`make cluster-kills` runs all four on three nodes, with 50 kills and a million records. It takes 17
minutes, and `cuts` uses network namespaces.
"""

import argparse
import sys
import tempfile
from contextlib import ExitStack
from itertools import cycle, islice
from pathlib import Path

from harness.brokers.broker import Software
from harness.brokers.cluster import RunningCluster
from harness.hosts import namespaces
from harness.third_party import apache

from long_runs.cluster_kills.faults import CUTS, KILLS, PAUSES
from long_runs.cluster_kills.run import WRITERS, run

FAULTS = {"kills": KILLS, "pauses": PAUSES, "cuts": CUTS}


def say(text: str) -> None:
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m long_runs.cluster_kills", description=__doc__)
    parser.add_argument("--faults", choices=FAULTS, default="kills")
    parser.add_argument(
        "--cycles", type=int, help="the number of faults to inject (default: each once)"
    )
    parser.add_argument(
        "--records", type=int, default=0, help="the minimum number of records to write"
    )
    parser.add_argument("--rate", type=int, default=2000, help="records per second for each writer")
    parser.add_argument(
        "--overload", type=float, default=0, metavar="SECONDS", help="add a crowd of producers"
    )
    parser.add_argument("--software", choices=[each.value for each in Software])
    parser.add_argument("--dynamic", action="store_true", help="use a dynamic quorum (KIP-853)")
    parser.add_argument("--keep", type=Path, help="keep the nodes' data and logs in this directory")
    options = parser.parse_args()
    software = Software(options.software or "minikafka")
    if software is Software.APACHE:
        apache.install()
    faults = FAULTS[options.faults]
    with ExitStack() as stack:
        network = None
        if options.faults == "cuts":
            if not namespaces.available():
                say("--faults cuts needs root and iproute2")
                return 1
            network = stack.enter_context(namespaces.Network(3))
        directory = options.keep or Path(stack.enter_context(tempfile.TemporaryDirectory()))
        hosts_and_launchers = None if network is None else network.hosts_and_launchers
        cluster = RunningCluster(
            directory,
            software=software,
            first_id=1,
            dynamic=options.dynamic,
            hosts_and_launchers=hosts_and_launchers,
        )
        stack.enter_context(cluster)
        chosen = list(islice(cycle(faults), options.cycles or len(faults)))
        verdict, results = run(
            cluster,
            chosen,
            rate=options.rate,
            records=options.records,
            say=say,
            network=network,
            overload_s=options.overload,
        )
    for fault in faults:
        of_fault = [each for each in results if each.fault == fault.name]
        for writer in WRITERS:
            gaps = sorted(each.gaps_ms[writer] for each in of_fault)
            if gaps:
                middle = gaps[len(gaps) // 2]
                say(
                    f"{fault.name}, {writer}: median write stall {middle} ms, longest {gaps[-1]} ms"
                )
    say(f"{software.value}: {len(results)} faults; {verdict}")
    return 0 if verdict.clean else 1


if __name__ == "__main__":
    sys.exit(main())
