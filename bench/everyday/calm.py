"""Loads that leave the machine at least half idle, so that no queue hides a request's cost.

The rates suit two cores of a 2 GHz Xeon, which also run the clients and the idle implementation.
"""

from dataclasses import replace

from harness.brokers.cluster import RunningCluster

from bench.everyday.clients import FranzGo, PythonClients
from bench.everyday.load import Load, main_load
from bench.everyday.rounds import EndOffsets, Outcome, batch_sizes
from bench.scenario import Figure

# Linux counts the time of the machine and of a JVM's compiler threads in ticks of 10 ms.
_ROUND_S = 5.0
_FASTER_ROUND_S = 8.0


class Pipeline(Load):
    """A transactional loop copies the records of one topic to another, whose consumers read only
    committed records.
    """

    def __init__(
        self, name: str, client: FranzGo, faster: FranzGo | None, warm_up_at_most_s: float
    ) -> None:
        super().__init__(
            name,
            client,
            faster=faster,
            topic_count=2,
            partition_count=3,
            node_count=3,
            warm_up_at_most_s=warm_up_at_most_s,
        )
        # A broker that commits late gets fewer transactions, which lowers its CPU time per record.
        self.figures = (*self.figures, Figure("transactions_per_s", "commits", "transactions/s"))

    def _verify(self, cluster: RunningCluster, before: EndOffsets, outcome: Outcome) -> None:
        # The end offsets would also count the transaction markers.
        for topic, offsets in before.items():
            outcome.verify(sum(batch_sizes(cluster.nodes[0].log_dir, {topic: offsets})))


def _faster(client: FranzGo) -> FranzGo:
    """Return a client that sends the same kinds of requests up to ten times as often."""
    return replace(
        client,
        records_per_s=client.records_per_s * 10,
        seconds=_FASTER_ROUND_S,
        linger_ms=0,
        transaction_ms=client.transaction_ms // 10,
    )


def calm_loads() -> list[Load]:
    plain = FranzGo(4, 3, records_per_s=500, seconds=_ROUND_S)
    lz4 = PythonClients("confluent_kafka", 4, 3, records_per_s=300, seconds=_ROUND_S, lz4=True)
    faster_lz4 = replace(lz4, records_per_s=3_000, seconds=_FASTER_ROUND_S)
    replicated = replace(plain, records_per_s=200)
    loop = FranzGo(1, 1, records_per_s=50, seconds=_ROUND_S, warm_up_s=0.5, transaction_ms=100)
    return [
        *main_load(
            "calm-plain", "calm-flushed-plain", plain, faster=_faster(plain), warm_up_at_most_s=30
        ),
        Load("calm-lz4", lz4, faster=faster_lz4, warm_up_at_most_s=40),
        *main_load(
            "calm-rf3",
            "calm-flushed-rf3",
            replicated,
            faster=_faster(replicated),
            node_count=3,
            warm_up_at_most_s=70,
        ),
        Pipeline("calm-transactions", loop, _faster(loop), warm_up_at_most_s=180),
    ]
