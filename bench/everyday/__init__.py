"""The loads that people run, made by real clients: the first table of the benchmark."""

from functools import partial

from bench.everyday.clients import FranzGo, Librdkafka, PerfTest
from bench.everyday.load import Load

GROUP = "everyday"
"""What `--only` takes for all of them."""
TLS = "tls"
"""How the names of the loads with TLS begin, which run only when `--only` names them."""

_ORDERS = FranzGo(4, 3, records_per_s=10_000)
_SERVICES = FranzGo(120, 80, records_per_s=2_000, time_first_records=True)
_BULK = FranzGo(1, 0, records=1_200_000)


def all_loads() -> list[Load]:
    """A new object of each, in the order of the table."""
    return [
        Load("orders-plain", _ORDERS, 0.5),
        Load(
            "orders-lz4", FranzGo(4, 3, records_per_s=10_000, lz4=True), 0.5, warm_up_at_most_s=10
        ),
        Load("services", _SERVICES, 0.5, topic_count=40, partition_count=6),
        Load(
            "orders-rf3",
            FranzGo(4, 3, records_per_s=5_000),
            0.5,
            node_count=3,
            warm_up_at_most_s=40,
        ),
        Load("bulk-franz-go", _BULK, 1.5),
        Load("bulk-lz4", FranzGo(1, 0, records=1_200_000, lz4=True), 0.47),
        Load("bulk-librdkafka", Librdkafka(records=750_000), 1.0),
        Load("perf-test", PerfTest(records=200_000, record_bytes=1024), cpu_ratio_below=1.0),
        Load("perf-test-100b", PerfTest(records=1_000_000, record_bytes=100), cpu_ratio_below=1.0),
    ]


def secured_loads(prefix: str, cpu_ratio_at_most: float) -> list[Load]:
    """Those that also run through a secured listener, where only their CPU has a goal."""
    load = partial(Load, cpu_ratio_at_most=cpu_ratio_at_most, latency_ratio_at_most=None)
    return [
        load(f"{prefix}-orders", _ORDERS),
        load(f"{prefix}-services", _SERVICES, topic_count=40, partition_count=6),
        load(f"{prefix}-bulk", _BULK),
    ]
