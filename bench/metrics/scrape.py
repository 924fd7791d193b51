"""Measures how long a metrics scrape of 10,000 partitions and 100,000 groups delays clients."""

from collections.abc import Sequence
from functools import partial

from harness.brokers.broker import RunningBroker, Software, free_port
from harness.brokers.metrics import get
from harness.waiting import wait_until

from bench.command_line import run_main, suite_parser
from bench.coordinators.traffic import GROUP, find_coordinator
from bench.running import measuring
from bench.storage.bystander import bystander
from bench.storage.traffic import TIMEOUT_S, connect
from minikafka.experiments.lab.meters import OtherLoad, Stopwatch, is_busy
from minikafka.protocol.messages import offset_commit

TOPICS = 100
PARTITIONS = 100
GROUPS = 100_000
BOUND_MS = 20
_SCRAPES = 3
_PIPELINED = 500


def main(words: Sequence[str]) -> int:
    """Scrape the metrics of a broker with many partitions and groups three times, and print how
    long another client had to wait.

    Return exit status 1 if one of that client's requests took more than 20 ms although the machine
    was not busy, or else 0.
    """
    options = suite_parser("bench.metrics.scrape", __doc__).parse_args(words)
    port = free_port()
    settings = {"minikafka.metrics.port": str(port), "offsets.topic.num.partitions": "50"}
    other_load = OtherLoad()
    with (
        measuring(options.directory) as scratch,
        RunningBroker(scratch, settings, Software.MINIKAFKA) as broker,
    ):
        _fill(broker)
        longest_ms = [_scrape(broker, f"{broker.host}:{port}") for _ in range(_SCRAPES)]
    print(f"The longest response time was {max(longest_ms):.1f} ms.")
    if is_busy(other_load.cores()):
        print(f"The bound of {BOUND_MS} ms was not checked, because the machine was busy.")
    elif max(longest_ms) > BOUND_MS:
        print(f"The bound of {BOUND_MS} ms was exceeded.")
        return 1
    return 0


def _fill(broker: RunningBroker) -> None:
    with connect(broker) as peer:
        for number in range(TOPICS):
            peer.create_topic(f"topic-{number}", PARTITIONS)
        find_coordinator(peer, GROUP)

        def are_committed(first: int) -> bool:
            for number in range(first, first + _PIPELINED):
                peer.send(_commit(number), 8)
            responses = [peer.receive() for _ in range(_PIPELINED)]
            return not any(each.topics[0].partitions[0].error_code for each in responses)

        for first in range(0, GROUPS, _PIPELINED):
            wait_until(partial(are_committed, first))


def _commit(number: int) -> offset_commit.OffsetCommitRequest:
    topic, index = divmod(number % (TOPICS * PARTITIONS), PARTITIONS)
    partition = offset_commit.OffsetCommitRequestPartition(
        partition_index=index, committed_offset=0
    )
    topics = [offset_commit.OffsetCommitRequestTopic(name=f"topic-{topic}", partitions=[partition])]
    return offset_commit.OffsetCommitRequest(group_id=f"group-{number}", topics=topics)


def _scrape(broker: RunningBroker, address: str) -> float:
    with connect(broker) as other, bystander(other.api_versions) as waits_ms:
        watch = Stopwatch([broker.pid])
        _, text = get(address, "/metrics", TIMEOUT_S)
        usage = watch.read()
    assert text.count("\nkafka_consumergroup_lag{") == GROUPS
    print(
        f"Scraped {len(text) / 1e6:.0f} MB in {usage.elapsed_s:.2f} s, using "
        f"{usage.broker_cpu_s:.2f} s of broker CPU. The slowest of {len(waits_ms)} concurrent "
        f"requests took {max(waits_ms):.1f} ms."
    )
    return max(waits_ms)


if __name__ == "__main__":
    run_main(main)
