"""Checks that three nodes in network namespaces recover from every outage.

    PYTHONPATH=tests python -m long_runs.network_outages --seed 1 --faults 25

The seed chooses the faults. With `--failover`, the run instead measures the write outage after a
node is killed together with its address. With `--late-ends`, it checks that an EndTxn request which
TCP delivers late leaves the next transaction alone. It needs root and iproute2. The run has a
network of its own, so several can run at once. The exit status is 1 if a check fails.

`make network-outages` takes 28 minutes, and `SEED` fixes its faults. It injects 100 of them into
four clusters at once: packets are dropped for 2 to 30 s, or a node is killed together with its
address. After each fault and an idle period, every ISR must be full, and long-lived clients must
work. It then runs `--failover` on minikafka and on Apache Kafka, which needs Java, and
`--late-ends` with four of confluent-kafka's requests.
"""

import argparse
import secrets
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from random import Random

from harness.brokers.broker import Software
from harness.brokers.cluster import RunningCluster
from harness.hosts import namespaces
from harness.third_party import apache

from long_runs.network_outages import failover, late_ends, outages


def main() -> int:
    parser = argparse.ArgumentParser("python -m long_runs.network_outages", description=__doc__)
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**6))
    parser.add_argument("--faults", type=int, default=25, help="the number of faults to inject")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--failover", action="store_true", help="measure with default timeouts")
    mode.add_argument("--late-ends", action="store_true", help="lose packets at each EndTxn")
    parser.add_argument("--software", type=Software, default="minikafka", help="or kafka")
    parser.add_argument("--keep", type=Path, help="keep the nodes' data and logs in this directory")
    options = parser.parse_args()

    def say(text: str) -> None:
        sys.stdout.write(f"{time.strftime('%X')} seed {options.seed}: {text}\n")
        sys.stdout.flush()

    if not namespaces.available():
        say("This run needs root and iproute2.")
        return 1
    if options.software is Software.APACHE:
        apache.install()
    namespaces.isolate_this_process()
    say(f"{options.faults} faults on {options.software.value}")
    run = failover.run if options.failover else late_ends.run if options.late_ends else outages.run
    with ExitStack() as stack:
        network = stack.enter_context(namespaces.Network(3))
        cluster = RunningCluster(
            options.keep or Path(stack.enter_context(tempfile.TemporaryDirectory())),
            settings=outages.SETTINGS if run is outages.run else {},
            software=options.software,
            first_id=1,
            dynamic=options.seed % 2 == 1,
            hosts_and_launchers=network.hosts_and_launchers,
        )
        stack.enter_context(cluster)
        verdict = run(cluster, network, Random(options.seed), options.faults, say)
    say(f"{options.faults} faults passed; {verdict}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
