"""ApiVersions lists the same APIs, versions and features as a default Apache Kafka 4.4."""

from harness.advertised import RECORDING, advertised_by_new_node
from harness.brokers.broker import Software


def test_new_node_advertises_the_same_as_kafka(tmp_path):
    ours = advertised_by_new_node(Software.MINIKAFKA, tmp_path)
    assert ours == RECORDING.read_text().splitlines()
