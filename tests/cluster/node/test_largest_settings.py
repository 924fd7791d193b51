"""A cluster works if every numeric setting has the largest value that it accepts.

Operators write such values to mean "never" or "unlimited". Each is added to a time, passed to a
timer or the operating system, or encoded in a request, and none of that may overflow.
"""

import re
import sys

import pytest
from harness.waiting import wait_until

from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.kinds import INT_MAX, LONG_MAX
from minikafka.testing import Cluster
from minikafka_client.blocking import Consumer, Producer

LARGEST = {"int": INT_MAX, "long": LONG_MAX, "double": sys.float_info.max}
WOULD_STOP_THE_TEST = re.compile(
    # These are identities, and amounts of things that must exist.
    r"\.id$|\.port$|partitions$|replication\.factor|min\.isr|min\.insync|gzip|reserve"
    # These delay what the test waits for.
    r"|\.min\.|initial\.(rebalance|task)|heartbeat\.interval|assignment\.interval"
    r"|cleaner\.backoff|quorum\.(election|retry)|txn\.retry|replica\.fetch\.(wait|backoff)"
)


def largest_settings() -> dict[str, object]:
    return {
        key: declared.at_most or LARGEST[declared.kind.name]
        for key, declared in BrokerSettings.declarations.items()
        if declared.acted_upon
        and declared.kind.name in LARGEST
        and not WOULD_STOP_THE_TEST.search(key)
    }


@pytest.mark.slow
def test_cluster_works_with_the_largest_settings() -> None:
    config = largest_settings() | {"log.cleaner.backoff.ms": 100, "log.initial.task.delay.ms": 0}
    with Cluster(brokers=2, config=config) as kafka:
        eager = {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
        kafka.create_topic("t", replication_factor=2, config=eager)
        with Producer(kafka.bootstrap, transactional_id="writer") as producer:
            for key, value in ((b"a", b"1"), (b"a", None), (b"b", b"2"), (b"c", b"3")):
                with producer.transaction():
                    producer.send("t", value, key=key)
        wait_until(lambda: [each.value for each in kafka.records("t")] == [None, b"2", b"3"])
        for protocol in ("classic", "consumer"):
            with Consumer(
                kafka.bootstrap, "t", group=protocol, group_protocol=protocol, start="earliest"
            ) as consumer:
                assert next(iter(consumer)).key == b"a"
                consumer.commit()
        assert not [each for each in kafka.events() if re.search("ERROR|Traceback", str(each))]
