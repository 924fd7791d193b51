"""Compare the SDK with other Python clients."""

from collections.abc import Sequence
from contextlib import ExitStack

import uvloop
from harness.brokers.broker import RunningBroker, Software
from harness.third_party import apache

from bench.command_line import run_main, suite_parser
from bench.machine_awake import machine_awake
from bench.running import measuring


def scenario_names() -> list[str]:
    return [
        "produce",
        "unique-keys",
        "uuid-keys",
        "consume",
        "latency",
        "blocking",
        "poll",
        "share",
        "small-batches",
        "rebalance",
    ]


def main(words: Sequence[str]) -> int:
    parser = suite_parser("bench.sdk", __doc__, scenario_names(), rounds=5)
    parser.add_argument(
        "bootstrap",
        nargs="?",
        help="the broker's HOST:PORT (default: start Apache Kafka, or minikafka if Java is missing "
        "or --reference is not kafka)",
    )
    options = parser.parse_args(words)
    # Import late, so that --help and --list work without the other clients.
    from bench.sdk.comparison import compare

    bootstrap = name = options.bootstrap
    with measuring(options.directory) as scratch, ExitStack() as stack:
        if bootstrap is None:
            with_kafka = options.reference in (None, "kafka") and apache.available()
            software = Software.APACHE if with_kafka else Software.MINIKAFKA
            bootstrap = stack.enter_context(RunningBroker(scratch, software=software)).bootstrap
            name = software.value
            stack.enter_context(machine_awake())
        print(f"broker: {name}")
        parts = options.only or scenario_names()
        is_within_bounds = uvloop.run(compare(bootstrap, name, parts, options.rounds))
    return 1 if options.check and not is_within_bounds else 0


if __name__ == "__main__":
    run_main(main)
