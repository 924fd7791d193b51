"""Follows the manual's answers on retention and on large records, and checks their effects."""

import sys
import time
from contextlib import closing

import confluent_kafka
import pytest
from harness.guides import Reader
from kafka import KafkaProducer
from kafka.errors import MessageSizeTooLargeError

from minikafka.testing import Cluster
from minikafka_client.blocking import Producer

pytestmark = [
    pytest.mark.skipif(sys.platform == "win32", reason="needs bash"),
    pytest.mark.own_broker,
]


def test_records_are_kept_for_30_days(tmp_path):
    with Cluster() as kafka, Reader(tmp_path, kafka.bootstrap) as reader:
        describe = "minikafka configs describe topic {} --key retention.ms"
        kafka.create_topic("unchanged")
        assert any("604800000" in line for line in reader.run(describe.format("unchanged")))
        reader.follow("operating/retention.md")
        assert any("2592000000" in line for line in reader.run(describe.format("audit")))
        kafka.create_topic("with-the-default")
        kafka.create_topic("forever", config={"retention.ms": -1})

        def send(value):
            with Producer(kafka.bootstrap) as producer:
                for topic in kafka.topics():
                    producer.send(topic, value)

        send(b"first")
        kafka.advance("2d")
        send(b"second")
        kafka.advance("27d")
        kafka.assert_values("audit", ["first", "second"])
        kafka.advance("2d")
        kafka.assert_values("audit", ["second"])
        # Without daily segments, the newer record keeps the older one.
        kafka.assert_values("with-the-default", ["first", "second"])
        kafka.advance("2d")
        kafka.assert_values("with-the-default", [])
        kafka.assert_values("forever", ["first", "second"])


def test_only_the_time_of_arrival_keeps_records_with_old_timestamps():
    with Cluster() as kafka:
        kafka.create_topic("imported")
        kafka.create_topic("by-arrival", config={"message.timestamp.type": "LogAppendTime"})
        with Producer(kafka.bootstrap) as producer:
            for topic in kafka.topics():
                producer.send(topic, b"in seconds", timestamp_ms=int(time.time()))
        kafka.advance("10m")
        kafka.assert_values("imported", [])
        kafka.assert_values("by-arrival", ["in seconds"])


def test_large_records_are_replicated_and_read(tmp_path):
    value, config = bytes(5_000_000), {"default.replication.factor": 2, "min.insync.replicas": 2}
    with Cluster(2, config=config) as kafka, Reader(tmp_path, kafka.bootstrap) as reader:
        reader.follow("client/producing.md", "Send large records, above 1 MB")

        settings = {"bootstrap.servers": kafka.bootstrap}
        with pytest.raises(confluent_kafka.KafkaException, match="MSG_SIZE_TOO_LARGE"):
            confluent_kafka.Producer(settings).produce("scans", value)
        confluent = confluent_kafka.Producer(settings | {"message.max.bytes": 6_000_000})
        confluent.produce("scans", value)
        confluent.flush()

        def send(**options):
            with closing(KafkaProducer(bootstrap_servers=kafka.bootstrap, **options)) as producer:
                producer.send("scans", value).get()

        with pytest.raises(MessageSizeTooLargeError):
            send()
        send(max_request_size=6_000_000, acks="all")

        (tmp_path / "scan.pdf").write_bytes(b"line\n" * 1_000_000)
        reader.run("minikafka produce scans scan.pdf")
        assert [len(each.value) for each in kafka.records("scans")] == [len(value)] * 4


def test_the_topic_counts_compressed_bytes_but_confluent_kafka_does_not():
    with Cluster() as kafka:
        value = bytes(5_000_000)
        settings = {"bootstrap.servers": kafka.bootstrap, "compression.type": "gzip"}
        with pytest.raises(confluent_kafka.KafkaException, match="MSG_SIZE_TOO_LARGE"):
            confluent_kafka.Producer(settings).produce("scans", value)
        producer = confluent_kafka.Producer(settings | {"message.max.bytes": 6_000_000})
        producer.produce("scans", value)
        producer.flush()
        assert [len(each.value) for each in kafka.records("scans")] == [len(value)]
