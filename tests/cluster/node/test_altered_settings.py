"""Dynamic broker configs take effect, are described, and survive a restart.

Every test here also passes against Apache Kafka (MINIKAFKA_INTEROP_TARGET=kafka).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Peer, Topic, batch_of
from harness.waiting import wait_until

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
)
from minikafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)

if TYPE_CHECKING:
    from pathlib import Path

BROKER, SET = 4, 0
ALTERED = {"max.connections.per.ip": "3", "message.max.bytes": "500"}


def alter(peer: Peer, configs: dict[str, str]) -> None:
    """Set cluster-wide broker configs."""
    changes = [AlterableConfig(name=k, config_operation=SET, value=v) for k, v in configs.items()]
    resource = AlterConfigsResource(resource_type=BROKER, resource_name="", configs=changes)
    request = IncrementalAlterConfigsRequest(resources=[resource], validate_only=False)
    (answer,) = peer.call(request, 1).responses
    assert answer.error_code == ErrorCode.NONE, answer.error_message


def described(peer: Peer, node_id: int) -> dict[str, str | None]:
    asked = DescribeConfigsResource(
        resource_type=BROKER, resource_name=str(node_id), configuration_keys=list(ALTERED)
    )
    (answer,) = peer.call(DescribeConfigsRequest(resources=[asked]), 4).results
    return {config.name: config.value for config in answer.configs}


def accepts_another_connection(broker: RunningBroker) -> bool:
    """Return whether the broker serves one more connection."""
    try:
        with Peer(broker.host, broker.port) as one_more:
            described(one_more, broker.node_id)
    except OSError:
        return False
    return True


def check(broker: RunningBroker, peer: Peer, topic: str) -> None:
    wait_until(lambda: described(peer, broker.node_id) == ALTERED)
    wait_until(
        lambda: (
            Topic(peer, topic).produce(batch_of(b"x" * 600)).error_code
            == ErrorCode.MESSAGE_TOO_LARGE
        )
    )
    with Peer(broker.host, broker.port) as second, Peer(broker.host, broker.port) as third:
        described(second, broker.node_id)
        described(third, broker.node_id)
        assert not accepts_another_connection(broker)
    wait_until(lambda: accepts_another_connection(broker))


def test_altered_settings_take_effect_and_survive_a_restart(tmp_path: Path) -> None:
    with RunningBroker(tmp_path) as broker:
        with Peer(broker.host, broker.port) as peer:
            topic = Topic.create(peer, "topic")
            assert topic.produce(batch_of(b"x" * 600)).error_code == ErrorCode.NONE
            alter(peer, ALTERED)
            check(broker, peer, topic.name)
        broker.kill()
        broker.start()
        with Peer(broker.host, broker.port) as peer:
            check(broker, peer, topic.name)
