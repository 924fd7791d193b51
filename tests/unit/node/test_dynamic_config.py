"""The warning about a `min.insync.replicas` that the cluster's stored value overrides."""

import asyncio

from unit.metadata.test_image import batch, record

from minikafka.server.metadata.image import BROKER_RESOURCE, MetadataImage
from minikafka.server.metadata.loader import MetadataLoader
from minikafka.server.node.dynamic_config import DynamicBrokerConfig
from minikafka.server.settings.broker import BrokerSettings


def test_node_warns_once_for_each_lower_value_after_it_has_caught_up(caplog):
    loader, caught_up = MetadataLoader(MetadataImage()), asyncio.Event()
    own = BrokerSettings.parse({"min.insync.replicas": "3"})
    config = DynamicBrokerConfig(own, loader.image, caught_up.is_set)

    def warnings_after(value):
        caplog.clear()
        resource = {"resource_type": BROKER_RESOURCE, "resource_name": ""}
        change = record("ConfigRecord", **resource, name="min.insync.replicas", value=value)
        config.publish(loader.image, batch(loader, change))
        return sum("--set min.insync.replicas=3`" in text for text in caplog.messages)

    assert warnings_after("1") == 0
    caught_up.set()
    values = ("1", "1", "3", "4", "2", "garbage", None)
    assert [warnings_after(value) for value in values] == [1, 0, 0, 0, 1, 0, 0]
