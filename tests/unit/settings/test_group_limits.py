"""Combinations of individually valid group settings are accepted or rejected as by Kafka 4.3."""

import pytest

from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.declare import SettingError


@pytest.mark.parametrize(
    "given",
    [
        "group.consumer.min.session.timeout.ms=5000 group.consumer.session.timeout.ms=5001",
        "group.min.session.timeout.ms=7 group.max.session.timeout.ms=5",
        "group.share.max.size=1000 group.share.max.share.sessions=1000",
        "group.consumer.assignors=org.apache.kafka.coordinator.group.assignor.RangeAssignor",
    ],
)
def test_consistent_settings_are_accepted(given: str) -> None:
    assert BrokerSettings.parse(dict(each.split("=") for each in given.split()))


@pytest.mark.parametrize(
    "given",
    [
        "group.consumer.min.session.timeout.ms=5000 group.consumer.session.timeout.ms=5000",
        "group.share.session.timeout.ms=45000 group.share.max.heartbeat.interval.ms=50000 "
        "group.share.heartbeat.interval.ms=45000",
        "group.share.max.size=1000 group.share.max.share.sessions=10",
        "group.share.max.delivery.count.limit=5 group.share.delivery.count.limit=6",
        "group.streams.max.standby.replicas=1 group.streams.num.standby.replicas=2",
    ],
)
def test_inconsistent_settings_are_rejected(given: str) -> None:
    with pytest.raises(SettingError, match=r"must be (at most|less than) group\."):
        BrokerSettings.parse(dict(each.split("=") for each in given.split()))


def test_an_assignor_may_be_named_by_its_java_class() -> None:
    package = "org.apache.kafka.coordinator.group.assignor"
    given = {"group.consumer.assignors": f"{package}.RangeAssignor,range,{package}.UniformAssignor"}
    assert BrokerSettings.parse(given).group_consumer_assignors == ("range", "uniform")
