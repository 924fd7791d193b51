"""Blocking clients repeat no committed work beside a coordinator that has been cut off."""

from contextlib import suppress
from functools import partial

import pytest
from harness.waiting import TIMEOUT_S, wait_until

from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC
from minikafka.testing import Cluster, connect
from minikafka_client import Consumer, NewTopic, Producer, blocking
from minikafka_client.cluster import broker_check

SETTINGS = {"broker.session.timeout.ms": 3000, "broker.heartbeat.interval.ms": 300}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("consumer_of", "producer_of"),
    [
        (blocking.Consumer, blocking.Producer),
        (partial(connect, Consumer), partial(connect, Producer)),
    ],
    ids=["one loop thread", "a thread for each"],
)
def test_an_abort_rewinds_to_the_offsets_of_the_new_coordinator(
    launcher, monkeypatch, consumer_of, producer_of
):
    monkeypatch.setattr(broker_check, "_INTERVAL_S", 600)  # It might notice the isolation first.
    group = {"group": "g", "start": "earliest", "auto_commit_ms": None}
    with Cluster(3, config=SETTINGS, launcher=launcher) as cluster:
        old, *others = sorted({1, 2, 3}, key=cluster.controller().__eq__)
        with blocking.Admin(cluster.bootstrap) as admin:
            for topic in (CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC, "in", "out"):
                replicas = [old, *others] if topic == CONSUMER_OFFSETS_TOPIC else others
                admin.create_topic(NewTopic(topic, assignments={0: replicas}))
            nodes = {each.node_id: each for each in admin.describe_cluster().nodes}
        isolated, healthy = (f"{nodes[n].host}:{nodes[n].port}" for n in (old, others[0]))
        with blocking.Producer(healthy) as source:
            source.send_many("in", [b"0", b"1"])
        with consumer_of(isolated, "in", **group) as consumer:
            consumer.poll(max_records=1, timeout_ms=1000 * TIMEOUT_S)
            with cluster.faults.cut(old, peers=others), blocking.Admin(healthy) as admin:
                wait_until(lambda: len(admin.describe_cluster().nodes) == 2)
                with producer_of(healthy, transactional_id="x") as producer:
                    with producer.transaction(consumer) as transaction:
                        transaction.post("out", b"0")
                    with suppress(ConnectionError), producer.transaction(consumer):
                        raise ConnectionError("the database is busy")
                (record,) = consumer.poll(max_records=1, timeout_ms=1000 * TIMEOUT_S)
    assert record.value == b"1"
