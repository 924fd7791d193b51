"""A listener that was added to a running broker still exists after a restart."""

from harness.brokers.broker import Listener, RunningBroker, free_port, listener_settings

from minikafka_client import Admin, ResourceType


async def test_added_listener_survives_a_restart(own_broker: RunningBroker) -> None:
    port, moved = free_port(), free_port()
    async with Admin(own_broker.bootstrap) as admin:
        for new in (port, moved):
            settings = listener_settings(own_broker, Listener("NEW", new))
            changes = {
                key: settings[key] for key in ("listeners", "listener.security.protocol.map")
            }
            await admin.alter_configs(ResourceType.BROKER, "0", changes)
    own_broker.stop()
    own_broker.start()
    async with Admin(f"{own_broker.host}:{moved}") as admin:
        (node,) = (await admin.describe_cluster()).nodes
        assert (node.host, node.port) == (own_broker.host, moved)
    with own_broker.connect() as wire:
        assert wire.broker_ids() == [0]
