"""Every client produces with its own defaults, while three default nodes restart in turn.

`acks=1` is not protected while a follower is over a second behind, so a machine that starves the
nodes can cause a documented loss.
"""

from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

import pytest
from harness.brokers.broker import Software
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_client import CLUSTER_TIMEOUT_S, wait_for_preferred_leaders
from harness.promises import shows
from harness.third_party import copiers
from harness.third_party.client_process import wait_for_clients
from harness.third_party.default_producers import PROGRAMS, DefaultProducer

from minikafka_client.blocking import Consumer

WITHOUT_ACKS = "kafka-go"
"""Its Writer has `acks=0` by default, and reports success once it has sent a record."""
REMEDIED = "kafka-go-with-acks"
TOPICS = {name: name.removeprefix("@").replace("/", "-") for name in (*PROGRAMS, REMEDIED)}
PARTITION_COUNT = 3


class Outcome(NamedTuple):
    delivered: set[int]
    stored: Counter[int]
    failures: Counter[str]

    @property
    def lost(self) -> list[int]:
        return sorted(self.delivered - self.stored.keys())

    def __str__(self) -> str:
        return (
            f"{len(self.delivered)} delivered, {len(self.lost)} of them lost, "
            f"{self.stored.total() - len(self.stored)} duplicates, "
            f"{self.failures.total()} failed: {self.failures.most_common(3)}"
        )


def default_cluster(directory: Path) -> RunningCluster:
    """Return a cluster whose controller chooses the replication of its topics."""
    cluster = RunningCluster(directory, software=Software.MINIKAFKA)
    del cluster.node_settings["default.replication.factor"]
    del cluster.node_settings["min.insync.replicas"]
    for node in cluster.nodes:
        node.configure(cluster.node_settings)
    return cluster


def start_producer(name: str, bootstrap: str) -> DefaultProducer:
    if name != REMEDIED:
        return DefaultProducer(name, bootstrap, TOPICS[name])
    setting = copiers.advice()[WITHOUT_ACKS].producer
    return DefaultProducer(WITHOUT_ACKS, bootstrap, TOPICS[name], producer=setting)


def wait_for_progress(producers: list[DefaultProducer]) -> None:
    """Wait until each producer has delivered records that it had not been given before."""
    counts = {each: each.sent_count for each in producers}

    def has_progress() -> bool:
        return all(max(each.delivered, default=0) > count for each, count in counts.items())

    wait_for_clients(producers, has_progress, what="progress", timeout_s=CLUSTER_TIMEOUT_S)


def restart_in_turn(cluster: RunningCluster, producers: list[DefaultProducer]) -> None:
    """Take the steps of docs/operating/upgrading.md#rolling-restart."""
    for node in cluster.nodes:
        wait_for_progress(producers)
        cluster.controller()
        assert node.stop(CLUSTER_TIMEOUT_S) == 0
        cluster.start()
        cluster.wait_in_sync(*TOPICS.values())
    wait_for_progress(producers)
    for topic in TOPICS.values():
        cluster.elect_preferred(topic, PARTITION_COUNT)
        wait_for_preferred_leaders(cluster, topic)
    wait_for_progress(producers)


def outcome_of(cluster: RunningCluster, producer: DefaultProducer) -> Outcome:
    producer.wait_until(lambda: producer.pending_count == 0, CLUSTER_TIMEOUT_S)
    with Consumer(cluster.bootstrap, producer.topic, start="earliest", until="end") as consumer:
        stored = Counter(int(record.value) for record in consumer)
    return Outcome(producer.delivered, stored, Counter(producer.failures))


def produce_during_a_restart(cluster: RunningCluster) -> dict[str, Outcome]:
    for topic in TOPICS.values():
        cluster.create_topic(topic, PARTITION_COUNT, replicas=-1)
    with ExitStack() as stack:
        producers = {
            name: stack.enter_context(start_producer(name, cluster.bootstrap)) for name in TOPICS
        }
        restart_in_turn(cluster, list(producers.values()))
        for producer in producers.values():
            producer.stop_sending()
        return {name: outcome_of(cluster, each) for name, each in producers.items()}


@pytest.fixture(scope="module")
def outcomes(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Outcome]:
    with default_cluster(tmp_path_factory.mktemp("cluster")) as cluster:
        return produce_during_a_restart(cluster)


def test_every_client_of_the_manual_takes_part() -> None:
    assert PROGRAMS.keys() == copiers.advice().keys()


@pytest.mark.parametrize("library", [each for each in PROGRAMS if each != WITHOUT_ACKS])
def test_every_acknowledged_record_is_stored(outcomes: dict[str, Outcome], library: str) -> None:
    outcome = outcomes[library]
    assert outcome.lost == [], str(outcome)


@shows("kafka-go has `acks=0` by default", "Set `RequiredAcks: RequireAll`.")
def test_kafka_go_loses_records_unless_it_asks_for_acks(outcomes: dict[str, Outcome]) -> None:
    """It learns of a new leader only from its periodic request for metadata."""
    assert outcomes[WITHOUT_ACKS].lost, str(outcomes[WITHOUT_ACKS])
    assert outcomes[REMEDIED].lost == [], str(outcomes[REMEDIED])
