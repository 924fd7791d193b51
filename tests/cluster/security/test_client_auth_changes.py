"""`ssl.client.auth` cannot be changed dynamically on a listener that nodes use."""

from pathlib import Path

import pytest
from harness.brokers.broker import Listener, RunningBroker, Software, free_port, listener_settings
from harness.protocol.peer import Peer
from harness.security.certificates import Identity, client_context

from minikafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.tls.client_auth import require_same_client_auth
from minikafka.server.settings.broker import BrokerSettings
from minikafka_client import Admin, BrokerError, ResourceType

pytestmark = pytest.mark.own_broker

KEY = "ssl.client.auth"
CLIENT, INTERNAL, CONTROLLER = (
    f"listener.name.{name}.{KEY}" for name in ("client", "internal", "controller")
)
COMBINED = {
    "listeners": "CLIENT://:1,INTERNAL://:2,CONTROLLER://:3",
    "listener.security.protocol.map": "CLIENT:SSL,INTERNAL:SSL,CONTROLLER:SSL",
    "inter.broker.listener.name": "INTERNAL",
    KEY: "required",
}
BROKER_WITH_SASL = COMBINED | {
    "process.roles": "broker",
    "node.id": "1",
    "controller.listener.names": "CONTROLLER",
    "controller.quorum.voters": "2@controller:3",
    "listeners": "CLIENT://:1,INTERNAL://:2",
    "listener.security.protocol.map": "CLIENT:SSL,INTERNAL:SASL_SSL,CONTROLLER:SSL",
}


@pytest.mark.parametrize(
    ("file", "before", "after", "refused_on"),
    [
        (COMBINED, {}, {KEY: "none"}, "INTERNAL"),
        (COMBINED, {}, {CONTROLLER: "requested"}, "CONTROLLER"),
        (COMBINED, {INTERNAL: "none"}, {INTERNAL: "requested"}, "INTERNAL"),
        (COMBINED | {KEY: "none"}, {}, {INTERNAL: "required"}, "INTERNAL"),
        (COMBINED, {}, {CLIENT: "none"}, None),
        (COMBINED, {KEY: "none"}, {}, None),
        (COMBINED, {KEY: "none"}, {KEY: "required"}, None),
        (COMBINED, {KEY: "none"}, {KEY: "none", "log.retention.ms": "5"}, None),
        (BROKER_WITH_SASL, {}, {KEY: "none"}, None),
        (BROKER_WITH_SASL, {}, {INTERNAL: "required"}, "INTERNAL"),
    ],
)
def test_only_the_static_value_can_be_restored(file, before, after, refused_on) -> None:
    own = BrokerSettings.parse(file)
    change = own, own.with_dynamic({}, before), own.with_dynamic({}, after)
    if refused_on is None:
        require_same_client_auth(*change)
    else:
        with pytest.raises(SecurityConfigError, match=f"listener {refused_on},"):
            require_same_client_auth(*change)


async def test_brokers_and_controllers_refuse_the_change(tmp_path: Path) -> None:
    broker, root = RunningBroker(tmp_path, software=Software.MINIKAFKA), Identity("CN=root")
    key = Identity("CN=node", root).write_pem(tmp_path / "node.pem")
    (tmp_path / "root.pem").write_text(root.pem)
    broker.configure(
        listener_settings(broker, Listener("CLIENT", free_port(), "SSL"), controller_protocol="SSL")
        | {"ssl.keystore.location": key, "ssl.truststore.location": str(tmp_path / "root.pem")}
        | {KEY: "required"}
    )
    controller = f"127.0.0.1:{broker.controller_port}"

    def refusal_for_another_node() -> str:
        """Ask only the active controller, as Kafka's tools do."""
        change = [AlterableConfig(name=KEY, value="none")]
        resource = AlterConfigsResource(
            resource_type=ResourceType.BROKER, resource_name="7", configs=change
        )
        with Peer(broker.host, broker.controller_port) as peer:
            context = client_context(root, key)
            peer.socket = context.wrap_socket(peer.socket, server_hostname="localhost")
            answer = peer.call(IncrementalAlterConfigsRequest(resources=[resource]), 1)
        return answer.responses[0].error_message

    with broker:
        async with (
            Admin(broker.bootstrap) as admin,
            Admin(controller, to_controllers=True, ssl=client_context(root, key)) as direct,
        ):
            for client in (admin, direct):
                with pytest.raises(BrokerError, match=r"INVALID_REQUEST.*listener CONTROLLER"):
                    await client.alter_configs(ResourceType.BROKER, 0, {KEY: "none"})
            assert "listener CONTROLLER" in refusal_for_another_node()
            with pytest.raises(BrokerError, match=f"{KEY}=required away from CLIENT"):
                await admin.alter_configs(ResourceType.BROKER, 0, {CLIENT: "none"})
            await admin.alter_configs(ResourceType.BROKER, 0, {CLIENT: "required"})
            await direct.alter_configs(ResourceType.BROKER, 0, {CONTROLLER: "required"})
