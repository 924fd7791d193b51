"""Tests the move of a topic whose records have a message format from before Kafka 0.11."""

import pytest
from harness.brokers.broker import BrokerDied, RunningBroker, Software
from harness.promises import shows
from harness.third_party.java import tool
from harness.tools.advice import old_message

from minikafka_client import NewTopic
from minikafka_client.blocking import Admin, Consumer


def stored(bootstrap: str, topic: str) -> list[bytes]:
    with Consumer(bootstrap, topic, start="earliest", until="end") as consumer:
        return [record.value for record in consumer]


def restart_as(node: RunningBroker, software: Software) -> None:
    if node.process is not None:
        node.stop()
    node.software = software
    node.start(timeout_s=180)


@shows("A cluster that comes from Kafka", "Copy those topics first, and delete the originals.")
def test_old_records_keep_a_node_from_starting_until_they_are_copied_and_deleted(tmp_path) -> None:
    values = {f"v{magic}": b"a record that an old client wrote in v%d" % magic for magic in (0, 1)}
    with RunningBroker(tmp_path, software=Software.MINIKAFKA) as node:
        with Admin(node.bootstrap) as admin:
            for name in *values, "copy":
                admin.create_topic(NewTopic(name))
                assert stored(node.bootstrap, name) == []
        node.stop()
        for magic, (name, value) in enumerate(values.items()):
            (node.log_dir / f"{name}-0/{0:020}.log").write_bytes(old_message(magic, value))
        (node.log_dir / ".kafka_cleanshutdown").unlink()

        restart_as(node, Software.APACHE)
        server = "--bootstrap-server", node.bootstrap
        options = "--include", "v.", "--from-beginning", "--max-messages", "2"
        lines = tool("kafka-console-consumer", *server, *options).encode()
        tool("kafka-console-producer", *server, "--topic", "copy", stdin=lines)
        with pytest.raises(BrokerDied, match=r"message format v\d is not supported"):
            restart_as(node, Software.MINIKAFKA)
        node.kill()

        restart_as(node, Software.APACHE)
        with Admin(node.bootstrap) as admin:
            for name in values:
                admin.delete_topic(name)
        restart_as(node, Software.MINIKAFKA)
        assert sorted(stored(node.bootstrap, "copy")) == list(values.values())
