"""Lets the kernel retransmit an EndTxn request of a closed connection during the next transaction.

confluent-kafka uses version 1 of the transaction protocol, so only the connection shows that the
request is late (KAFKA-17754).
"""

import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from random import Random

from confluent_kafka import KafkaException, Producer
from harness.brokers.broker import Software
from harness.brokers.cluster import RunningCluster
from harness.hosts.namespaces import Network
from harness.waiting import wait_until

from minikafka_client.blocking import Consumer

_TIMEOUT_S = 90
_LOSS_S = 14
"""The duration of the packet loss. Linux retransmits after about 13 seconds, and again after 26."""
_REACTION_S = 2


def run(
    cluster: RunningCluster,
    network: Network,
    random: Random,
    count: int,
    say: Callable[[str], None],
) -> str:
    """Delay an abort and a commit in turn. The next transaction has the other outcome."""
    intact_count = 0
    for number in range(count):
        name, is_commit = f"late-{number}-{random.randrange(10**6)}", number % 2 == 1
        cluster.create_topic(name, 2)
        _transact_twice(cluster, network, name, is_commit)
        options = {"start": "earliest", "until": "end", "isolation_level": "read_committed"}
        with Consumer(cluster.bootstrap, name, **options) as consumer:
            stored = sorted(record.value for record in consumer)
        expected = [b"first"] if is_commit else [b"credit", b"debit"]
        say(f"late {'commit' if is_commit else 'abort'}: stored {stored}, expected {expected}")
        intact_count += stored == expected
    verdict = f"{intact_count} of {count} next transactions are intact"
    assert intact_count == count or cluster.nodes[0].software is Software.APACHE, verdict
    return verdict


def _transact_twice(cluster: RunningCluster, network: Network, name: str, is_commit: bool) -> None:
    settings = {"socket.timeout.ms": 3000, "socket.connection.setup.timeout.ms": 1000}
    settings |= {"reconnect.backoff.max.ms": 500, "log_level": 0}
    producer = Producer(
        {"bootstrap.servers": cluster.bootstrap, "transactional.id": name, **settings}
    )
    ends = {True: producer.commit_transaction, False: producer.abort_transaction}

    def write(value: str, partition: int) -> None:
        producer.produce(name, value, partition=partition)
        assert not producer.flush(_TIMEOUT_S)

    producer.init_transactions(_TIMEOUT_S)
    host = cluster.coordinator(name, of_transaction=True).host
    producer.begin_transaction()
    write("first", 0)
    network.drop(network.outside, host)
    with ThreadPoolExecutor() as pool:
        ending = pool.submit(ends[is_commit], _TIMEOUT_S)
        time.sleep(_LOSS_S)
        network.heal()
        ending.result()
    producer.begin_transaction()
    write("debit", 0)
    assert _is_retransmitting(host), "the first request has arrived too early"
    wait_until(lambda: not _is_retransmitting(host), what="the late request", timeout_s=_TIMEOUT_S)
    time.sleep(_REACTION_S)
    with suppress(KafkaException):  # The stored records show what a torn transaction has done.
        write("credit", 1)
        ends[not is_commit](_TIMEOUT_S)
    time.sleep(_REACTION_S)


def _is_retransmitting(host: str) -> bool:
    """Return whether the kernel still has data for `host` from a connection that was closed."""
    command = ["ss", "--no-header", "--tcp", "--numeric", "state", "fin-wait-1", "dst", host]
    return bool(subprocess.run(command, capture_output=True, check=True).stdout)
