"""The steps of the Prometheus test, and the values that Prometheus must report after each."""

import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from threading import Event, Thread

from confluent_kafka import Consumer, Producer, TopicPartition
from harness.brokers.cluster import RunningCluster
from harness.brokers.metrics import get
from harness.waiting import wait_until

from long_runs.metrics.prometheus import Prometheus

PARTITIONS = 6
RECORDS = 3000
COMMITTED = 100
GROUP = 'billing "é"\\\n'
_TRAFFIC = "kafka_server_brokertopicmetrics_"
_ACTIVE = "sum(kafka_controller_kafkacontroller_activecontrollercount)"
_FIRING = 'ALERTS{alertstate="firing"}'


@contextmanager
def under_load(cluster: RunningCluster) -> Iterator[None]:
    """Produce a few hundred records per second to the topic `load`, which the group
    `live` reads.
    """
    cluster.create_topic("load", PARTITIONS)
    over = Event()

    def run() -> None:
        config = {"bootstrap.servers": cluster.bootstrap, "log_level": 0}
        producer, consumer = Producer(config), Consumer(config | {"group.id": "live"})
        consumer.subscribe(["load"])
        while not over.wait(0.02):
            for number in range(10):
                producer.produce("load", b"x" * 300, str(number))
            producer.poll(0)
            consumer.consume(100, 0)
        consumer.close()
        producer.flush(30)

    thread = Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


def counts_are_exact(cluster: RunningCluster, prometheus: Prometheus) -> None:
    """Check the record, byte and lag metrics. Bytes are compared with the segment files."""
    cluster.create_topic("orders", PARTITIONS)
    producer = Producer({"bootstrap.servers": cluster.bootstrap})
    for number in range(RECORDS):
        producer.produce("orders", b"x" * 200, partition=number % PARTITIONS)
    assert not producer.flush(60)
    consumer = Consumer(
        {"bootstrap.servers": cluster.bootstrap, "group.id": GROUP, "enable.auto.commit": False}
    )
    consumer.assign([TopicPartition("orders", index, 0) for index in range(PARTITIONS)])
    read: list[object] = []

    def has_read_all() -> bool:
        read.extend(consumer.consume(RECORDS, 0.1))
        return len(read) == RECORDS

    wait_until(has_read_all)
    offsets = [TopicPartition("orders", index, COMMITTED) for index in range(PARTITIONS)]
    consumer.commit(offsets=offsets, asynchronous=False)
    consumer.close()
    size = sum(file.stat().st_size for file in cluster.nodes[0].log_dir.glob("orders-*/*.log"))
    prometheus.expect("up", 1, 1, 1)
    prometheus.expect(_ACTIVE, 1)
    prometheus.expect(f'sum({_TRAFFIC}messagesin_total{{topic="orders"}})', RECORDS)
    prometheus.expect(f'sum({_TRAFFIC}bytesin_total{{topic="orders"}})', size)
    prometheus.expect(f'sum({_TRAFFIC}bytesout_total{{topic="orders"}})', size)
    prometheus.expect('sum by (instance) (kafka_log_log_size{topic="orders"})', *[size] * 3)
    prometheus.expect('kafka_consumergroup_members{consumergroup="live"}', 1)
    _lag_is_exact(prometheus)
    prometheus.expect(_FIRING)


def _lag_is_exact(prometheus: Prometheus) -> None:
    lags = [RECORDS // PARTITIONS - COMMITTED] * PARTITIONS
    prometheus.expect(f"kafka_consumergroup_lag{{consumergroup={json.dumps(GROUP)}}}", *lags)
    prometheus.expect('sum(kafka_topic_partition_current_offset{topic="orders"})', RECORDS)


def the_dashboard_has_data(prometheus: Prometheus) -> None:
    dashboard = json.loads((prometheus.directory / "dashboard.json").read_text())
    queries = [target["expr"] for panel in dashboard["panels"] for target in panel["targets"]]
    for query in queries:
        filled = query.replace("$cluster", "minikafka").replace("$topic", ".+")
        wait_until(partial(prometheus.query, filled.replace("$__rate_interval", "1m")), what=query)
    sys.stderr.write(f"ok  all {len(queries)} queries of the dashboard have data\n")


def a_rolling_restart_is_silent(
    cluster: RunningCluster, prometheus: Prometheus, targets: list[str]
) -> None:
    for node in cluster.nodes:
        node.stop()
        node.start()
        wait_until(lambda: all(get(each, "/readyz/in-sync")[0] == 200 for each in targets))
    prometheus.expect("changes(process_start_time_seconds[1h])", 1, 1, 1)
    prometheus.expect(f"count_over_time({_FIRING}[1h])")


def the_dashboard_shows_a_lost_quorum(cluster: RunningCluster, prometheus: Prometheus) -> None:
    """Check the figures in the top row, where the dashboard displays -1 as "Unknown"."""
    panels = json.loads((prometheus.directory / "dashboard.json").read_text())["panels"]
    queries = {
        each["title"]: each["targets"][0]["expr"].replace("$cluster", "minikafka")
        for each in panels
        if each["type"] == "stat"
    }
    for query in queries.values():
        prometheus.expect(f"({query}) >= bool 0", 1)
    for node in cluster.nodes[1:]:
        node.kill()
    for title, query in queries.items():
        prometheus.expect(query, 0 if title == "Active controllers" else -1)
    cluster.start()
    prometheus.expect(queries["Brokers"], 3)


def the_controller_dies_and_returns(cluster: RunningCluster, prometheus: Prometheus) -> None:
    dead = cluster.controller()
    dead.kill()
    under = 'kafka_topic_partition_under_replicated_partition{topic="orders"}'
    prometheus.expect(under, *[1] * PARTITIONS)
    prometheus.expect(_ACTIVE, 1)
    prometheus.expect("kafka_brokers", 2)
    _lag_is_exact(prometheus)
    alerts = 'ALERTS{alertstate="firing", alertname=~"KafkaUnderReplicated|KafkaNodeDown"}'
    prometheus.expect(alerts, 1, 1, timeout_s=150)
    prometheus.expect(f"count({_FIRING})", 2)
    cluster.start()
    prometheus.expect(under, *[0] * PARTITIONS)
    prometheus.expect(_ACTIVE, 1)
    prometheus.expect(_FIRING)
    with cluster.controller().peer(60) as peer:
        peer.delete_topic("orders")
    prometheus.expect('count({job="minikafka", topic="orders"})')
