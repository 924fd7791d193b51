"""Find the highest rate, and the most partitions and clients, with which one node keeps up."""

import sys
from collections.abc import Sequence

from bench.cluster.comparison import ClusterComparison
from bench.command_line import run_main, suite_parser
from bench.contestants import contestants
from bench.everyday.clients import FranzGo, PythonClients
from bench.everyday.load import Load
from bench.limits.search import DEFAULT_STEPS, Limit
from bench.running import reported_run

_STEP_S = 2.0
_WARM_UP_S = 2.0


def _orders(rate: int) -> Load:
    return Load(
        f"rate-{rate}", FranzGo(4, 3, records_per_s=rate, seconds=_STEP_S, warm_up_s=_WARM_UP_S)
    )


def _spread(partitions: int) -> Load:
    rate = 1_000
    # A partition's first record costs more, because it creates files. The keys are random, so five
    # records for each partition reach 99% of them.
    warm_up_s = max(_WARM_UP_S, 5 * partitions / rate)
    client = FranzGo(4, 4, records_per_s=rate, seconds=_STEP_S, warm_up_s=warm_up_s)
    return Load(f"spread-{partitions}", client, topic_count=4, partition_count=partitions // 4)


def _trickle(partitions: int) -> Load:
    client = PythonClients(
        "confluent_kafka", 1, 2, groups=2, records_per_s=200, seconds=_STEP_S, warm_up_s=_WARM_UP_S
    )
    return Load(f"trickle-{partitions}", client, topic_count=25, partition_count=partitions // 25)


def _services(clients: int) -> Load:
    topics = clients // 5
    client = FranzGo(
        3 * topics, 2 * topics, records_per_s=10 * clients, seconds=_STEP_S, warm_up_s=_WARM_UP_S
    )
    return Load(f"services-{clients}", client, topic_count=topics, partition_count=6)


def all_limits() -> list[Limit]:
    return [
        Limit("rate", "records/s", _orders, first=80_000, most=640_000),
        Limit("clients", "clients", _services, first=400, most=3_200),
        Limit("partitions-confluent", "partitions", _trickle, first=2_500, most=20_000),
        Limit("partitions", "partitions", _spread, first=5_000, most=20_000),
    ]


def scenario_names() -> list[str]:
    return [each.name for each in all_limits()]


def main(words: Sequence[str]) -> int:
    parser = suite_parser("bench.limits", __doc__, scenario_names())
    parser.add_argument(
        "--first",
        type=int,
        metavar="SIZE",
        help="the first size (a rate, or a number of partitions or clients) to try for each limit",
    )
    parser.add_argument(
        "--steps",
        type=int,
        default=DEFAULT_STEPS,
        help="the maximum number of load sizes that each search tries (default: %(default)s)",
    )
    options = parser.parse_args(words)
    chosen = [each for each in all_limits() if not options.only or each.name in options.only]
    for each in chosen:
        each.first, each.steps = options.first or each.first, options.steps
        if (problem := each.load_of(each.first).client.install()) is not None:
            sys.exit(f"Cannot run {each.name} because {problem}.")
    competing = contestants("minikafka", "none", options.baseline, options.interpreter)
    with reported_run(competing, options, "limits-") as run:
        for each in chosen:
            run.measure(ClusterComparison, [each])  # Each search starts with a new node.
    return run.exit_status()


if __name__ == "__main__":
    run_main(main)
