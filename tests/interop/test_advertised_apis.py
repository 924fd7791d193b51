"""Compares a running Apache Kafka's ApiVersions with minikafka's and with the recording."""

from harness.advertised import RECORDING, advertised, advertised_by_new_node
from harness.brokers.broker import Software


def test_both_advertise_the_same(broker, tmp_path):
    kafkas = advertised_by_new_node(Software.APACHE, tmp_path)
    assert advertised(broker.host, broker.port, broker.controller_port) == kafkas
    assert RECORDING.read_text().splitlines() == kafkas
