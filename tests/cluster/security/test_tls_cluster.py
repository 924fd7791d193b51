"""Tests nodes that use mutual TLS for clients, between brokers and in the quorum."""

import asyncio
import ssl
import sys
from contextlib import suppress
from pathlib import Path

import pytest
from harness.brokers.broker import Listener, RunningBroker, Software, free_port, listener_settings
from harness.brokers.cluster import RunningCluster
from harness.protocol.peer import Peer
from harness.security.certificates import Identity, client_context, jks
from harness.tools.examinations import codes, examine_at_home, found
from harness.waiting import eventually

from minikafka_client import Admin, BrokerError, Consumer, Producer, ResourceType

pytestmark = pytest.mark.own_broker

ROOT = Identity("CN=root")
COMMITTED = {"isolation_level": "read_committed", "start": "earliest"}
LOCATION = "listener.name.ssl.ssl.keystore.location"


def secure(cluster: RunningCluster, directory: Path) -> list[int]:
    """Give each node an inter-broker listener named SSL, and return the ports of
    those listeners.
    """
    (directory / "trust.jks").write_bytes(jks("hush-trust", trusted=[ROOT]))
    ports = [free_port() for _ in cluster.nodes]
    for node, port in zip(cluster.nodes, ports, strict=True):
        store = node.directory / "node.jks"
        store.write_bytes(jks("hush-store", [Identity(f"CN=node-{node.node_id}", ROOT)]))
        secured = {
            **listener_settings(node, Listener("SSL", port, "SSL"), controller_protocol="SSL"),
            "inter.broker.listener.name": "SSL",
            "ssl.keystore.location": str(store),
            "ssl.keystore.password": "hush-store",
            "ssl.truststore.location": str(directory / "trust.jks"),
            "ssl.client.auth": "required",
            "transaction.state.log.num.partitions": "1",
        }
        node.configure(cluster.node_settings | secured)
    return ports


@pytest.mark.slow
async def test_replication_transactions_and_key_renewal_over_mutual_tls(tmp_path: Path) -> None:
    cluster = RunningCluster(tmp_path, software=Software.MINIKAFKA)
    port = secure(cluster, tmp_path)[0]
    context = client_context(ROOT, Identity("CN=alice", ROOT).write_pem(tmp_path / "alice.pem"))
    bootstrap, values = f"127.0.0.1:{port}", [bytes([number]) * 400_000 for number in range(3)]

    async def shown() -> bytes:
        _, writer = await asyncio.open_connection("127.0.0.1", port, ssl=context)
        certificate = writer.get_extra_info("ssl_object").getpeercert(True)
        writer.close()
        await writer.wait_closed()
        return certificate

    with cluster:
        cluster.create_topic("orders", partitions=3)
        renewed, store = Identity("CN=node-0", ROOT), cluster[0].directory / "node.jks"
        async with Admin(bootstrap, ssl=context) as admin:
            store.write_bytes(jks("hush-other", [renewed]))
            with pytest.raises(BrokerError, match=r"INVALID_REQUEST.*password is wrong"):
                await admin.alter_configs(ResourceType.BROKER, 0, {LOCATION: str(store)})
            store.write_bytes(jks("hush-store", [renewed]))
            await admin.alter_configs(ResourceType.BROKER, 0, {LOCATION: str(store)})
            await eventually(shown, lambda certificate: certificate == renewed.der)
            described = await admin.describe_configs(ResourceType.BROKER, 0)
            assert "hush" not in repr(described)
            assert described["ssl.keystore.password"].value is None
        async with (
            Producer(bootstrap, ssl=context, transactional_id="alice") as producer,
            producer.transaction(),
        ):
            for partition, value in enumerate(values):
                producer.post("orders", value, partition=partition)
        async with (
            Consumer(bootstrap, "orders", ssl=context, **COMMITTED) as consumer,
            asyncio.timeout(60),
        ):
            records = aiter(consumer)
            assert sorted([(await anext(records)).value for _ in values]) == values
        cluster.wait_in_sync("orders")
    for node in cluster.nodes:
        log = node.output_file.read_text()
        assert ("hush" in log, "Traceback" in log, "without authentication" in log) == (False,) * 3


async def test_readded_listener_requires_client_certificates_after_a_restart(
    tmp_path: Path,
) -> None:
    broker, port = RunningBroker(tmp_path, software=Software.MINIKAFKA), free_port()
    with_tls = listener_settings(broker, Listener("SSL", port, "SSL"))
    others, listeners = (
        listener_settings(broker)["listeners"],
        {"listeners": with_tls["listeners"]},
    )
    protocols = {"listener.security.protocol.map": with_tls["listener.security.protocol.map"]}
    key = {"ssl.keystore.location": Identity("CN=node", ROOT).write_pem(tmp_path / "node.pem")}
    broker.configure(listeners | protocols | key)
    (trusted := tmp_path / "trusted.pem").write_text(ROOT.pem)
    mutual = {
        "listener.name.ssl.ssl.truststore.location": str(trusted),
        "listener.name.ssl.ssl.client.auth": "required",
    }
    alice = Identity("CN=alice", ROOT).write_pem(tmp_path / "alice.pem")

    def is_served(own_file: str | None) -> bool:
        with Peer(broker.host, port) as peer, suppress(ssl.SSLError, ConnectionError):
            context = client_context(ROOT, own_file)
            peer.socket = context.wrap_socket(peer.socket, server_hostname="localhost")
            return bool(peer.api_versions())
        return False

    with broker:
        async with Admin(broker.bootstrap) as admin:
            await admin.alter_configs(ResourceType.BROKER, 0, {"listeners": others})
            await admin.alter_configs(ResourceType.BROKER, 0, listeners | mutual)
        broker.stop()
        broker.start()
        assert (is_served(alice), is_served(None)) == (True, False)

        trusted.unlink()
        broker.stop()
        broker.start()
        assert (is_served(alice), is_served(None)) == (False, False), "the listener fell back"


async def test_node_restarts_without_the_stores_that_were_replaced(tmp_path: Path) -> None:
    broker, port = RunningBroker(tmp_path, software=Software.MINIKAFKA), free_port()
    identities = {tmp_path / f"{n}.pem": Identity("CN=node", ROOT) for n in range(4)}
    for file, identity in identities.items():
        identity.write_pem(file)
    static, older, current, future = identities
    broker.configure(
        listener_settings(broker, Listener("SSL", port, "SSL")) | {LOCATION: str(static)}
    )

    def shown() -> bytes | None:
        with Peer(broker.host, port) as peer:
            peer.socket = client_context(ROOT).wrap_socket(peer.socket, server_hostname="localhost")
            return peer.socket.getpeercert(True)

    async def renew(file: Path) -> None:
        async with Admin(broker.bootstrap) as admin:
            await admin.alter_configs(ResourceType.BROKER, 0, {LOCATION: str(file)})
        await eventually(shown, identities[file].der.__eq__)

    with broker:
        await renew(older)
        await renew(current)
        broker.stop()
        static.unlink()
        older.unlink()
        assert "wrong-setting" not in codes(await examine_at_home(broker))
        moved = current.rename(tmp_path / "moved")
        assert current.name in found(await examine_at_home(broker), "wrong-setting").problem
        moved.rename(current)
        broker.start()
        assert shown() == identities[current].der
        await renew(future)
    log = broker.output_file.read_text()
    assert ("unusable static setting" in log, " ERROR " in log) == (True, False)


@pytest.mark.slow
async def test_node_that_missed_a_change_of_authority_is_brought_back(tmp_path: Path) -> None:
    cluster = RunningCluster(tmp_path, software=Software.MINIKAFKA)
    secure(cluster, tmp_path)
    late, new_root = cluster[2], Identity("CN=new root")
    trust = "listener.name.controller.ssl.truststore.location"
    (tmp_path / "old.pem").write_text(ROOT.pem)
    ignore = "minikafka.ignore.dynamic.network.configs=true"

    async def alter(value: str | None) -> None:
        async with Admin(late.bootstrap) as admin:
            await admin.alter_configs(ResourceType.BROKER, 2, {trust: value})
            await eventually(
                lambda: admin.describe_configs(ResourceType.BROKER, 2),
                lambda described: (trust in described) == bool(value),
            )

    with cluster:
        await alter(str(tmp_path / "old.pem"))
        cluster.kill()
        (tmp_path / "trust.jks").write_bytes(jks("hush-trust", trusted=[new_root]))
        for node in cluster.nodes:
            identity = Identity(f"CN=node-{node.node_id}", new_root)
            (node.directory / "node.jks").write_bytes(jks("hush-store", [identity]))
            node.spawn()
        await eventually(lambda: ignore in late.output_file.read_text(), timeout_s=60)
        settings = late.properties_file.read_text()
        late.kill()
        late.properties_file.write_text(f"{settings}{ignore}\n")
        cluster.start()
        await alter(None)
        late.kill()
        late.properties_file.write_text(settings)
        cluster.start()


@pytest.mark.skipif(sys.platform != "linux", reason="the doctor finds a running node in /proc")
async def test_doctor_connects_to_voters_with_the_dynamic_trust_store(tmp_path: Path) -> None:
    broker = RunningBroker(tmp_path, software=Software.MINIKAFKA)
    key, static, dynamic = (tmp_path / name for name in ("key.pem", "static.jks", "dynamic.jks"))
    Identity("CN=node", ROOT).write_pem(key)
    for file in (static, dynamic):
        file.write_bytes(jks("hush", trusted=[ROOT]))
    stores = {"ssl.keystore.location": str(key), "ssl.truststore.location": str(static)}
    broker.configure(listener_settings(broker, controller_protocol="SSL") | stores)
    with broker:
        async with Admin(broker.bootstrap) as admin:
            change = {"listener.name.controller.ssl.truststore.location": str(dynamic)}
            await admin.alter_configs(ResourceType.BROKER, 0, change)
        static.write_bytes(jks("hush", trusted=[Identity("CN=former root")]))
        assert codes(await examine_at_home(broker)) == []


def test_broker_warns_once_if_reachable_without_authentication(tmp_path: Path) -> None:
    broker = RunningBroker(tmp_path, software=Software.MINIKAFKA)
    controller = f"CONTROLLER://127.0.0.1:{broker.controller_port}"
    broker.configure({"listeners": f"PLAINTEXT://:{broker.port},{controller}"})
    with broker:
        broker.stop()
    (line,) = [each for each in broker.output_tail().splitlines() if "authentication" in each]
    assert "WARN listening beyond loopback without authentication" in line
    assert f"reach PLAINTEXT://:{broker.port} can connect" in line
