"""`kafka-acls` adds, lists and removes ACLs, and the broker enforces them."""

from pathlib import Path

import confluent_kafka
from harness.brokers.broker import RunningBroker
from harness.third_party.java import tool

from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER

SETTINGS = {
    "authorizer.class.name": STANDARD_AUTHORIZER,
    "allow.everyone.if.no.acl.found": "true",  # The tool and the node are also ANONYMOUS.
    "auto.create.topics.enable": "true",
}


def delivery_error(bootstrap: str, topic: str) -> str | None:
    errors = []
    producer = confluent_kafka.Producer({"bootstrap.servers": bootstrap})
    producer.produce(topic, b"x", on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(30) == 0
    return None if errors[0] is None else errors[0].name()


def test_acls_are_added_listed_enforced_and_removed(tmp_path: Path) -> None:
    with RunningBroker(tmp_path, SETTINGS) as broker:
        at = ("--bootstrap-server", broker.bootstrap)
        shop = ("--topic", "shop.", "--resource-pattern-type", "prefixed")
        tool("kafka-acls", *at, "--add", "--allow-principal", "User:alice", "--producer", *shop)
        covering = ("--topic", "shop.orders", "--resource-pattern-type", "match")
        listed = tool("kafka-acls", *at, "--list", *covering)
        assert "resourceType=TOPIC, name=shop., patternType=PREFIXED" in listed
        for operation in ("WRITE", "CREATE", "DESCRIBE"):
            assert f"User:alice, host=*, operation={operation}, permissionType=ALLOW" in listed
        assert delivery_error(broker.bootstrap, "shop.orders") == "TOPIC_AUTHORIZATION_FAILED"
        tool("kafka-acls", *at, "--remove", "--force", *shop)
        assert delivery_error(broker.bootstrap, "shop.orders") is None
