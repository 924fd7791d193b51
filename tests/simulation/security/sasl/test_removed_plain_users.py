"""A config change that removes a PLAIN user closes that user's connections, and no others."""

import asyncio

import pytest
from harness.security.logins import (
    PLAIN,
    SETTINGS,
    SHA_512,
    USERS,
    Client,
    config_change,
    logged_in,
    set_password,
    until_serving,
    with_broker,
)
from harness.waiting import eventually
from simulation.replication.test_documented_losses import restart_with
from simulation.sdk_world import simulated
from simulation.security.sasl.test_deleted_users import connected, served
from simulation.tools.test_moving_replicas import image

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.api_versions import ApiVersionsRequest
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from minikafka.protocol.messages.sasl_authenticate import SaslAuthenticateRequest
from minikafka.protocol.messages.sasl_handshake import SaslHandshakeRequest
from minikafka.sim.node import PORT, BrokerNode
from minikafka_client import Producer

KEY = "listener.name.client.plain.sasl.jaas.config"
WITHOUT_BOB = f'{PLAIN} user_alice="changed" user_carol="carol-secret";'


async def change(client, key=KEY, value=WITHOUT_BOB, node="1"):
    answer = await client.call(config_change(node, key, value))
    assert answer.responses[0].error_code == ErrorCode.NONE
    await asyncio.sleep(1)


def test_only_a_removed_user_is_disconnected():
    async def check(_):
        operator = await Client.connect(PORT)
        await set_password(operator, "bob", "secret", SHA_512)
        alice, bob, carol = [await logged_in(each) for each in ("alice", "bob", "carol")]
        with_scram, newcomer = await connected("bob"), await Client.connect()
        await change(operator)
        assert bob.is_closed
        assert await newcomer.log_in("carol") == ErrorCode.NONE
        assert all(await served(operator, alice, carol, with_scram, newcomer))

        await change(operator, "sasl.enabled.mechanisms", SHA_512)
        assert await served(alice, carol, with_scram) == [False, False, True]

    with_broker({}, check)


@pytest.mark.parametrize("host", ["broker", "other"], ids=["controller", "broker"])
def test_a_client_that_removes_its_own_user_gets_the_response(host):
    async def check(node):
        of_other = {
            "node.id": "2",
            "process.roles": "broker",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": "1@broker:9093",
            "listeners": f"PLAINTEXT://other:{PORT},CLIENT://other:9094",
        }
        other = BrokerNode(node.loop, "other", SETTINGS | of_other)
        other.start()
        await until_serving(other)
        # The response and the metadata travel on different connections, so either can be first.
        for _ in range(10):
            node_id = "1" if host == "broker" else "2"
            await change(await Client.connect(PORT, host), KEY, f"{PLAIN} {USERS};", node_id)
            await change(bob := await logged_in("bob", host), node=node_id)
            assert bob.is_closed

    with_broker({}, check)


def test_a_waiting_request_does_not_keep_the_connection_open():
    async def check(_):
        operator, bob = await Client.connect(PORT), await logged_in("bob")
        join = JoinGroupRequest(
            group_id="g",
            session_timeout_ms=60_000,
            rebalance_timeout_ms=60_000,
            protocol_type="consumer",
            protocols=[JoinGroupRequestProtocol(name="range")],
        )
        await operator.call(FindCoordinatorRequest(key="g"), 2)
        await asyncio.sleep(5)
        bob.send(join, version=3)
        assert not await bob.ends()
        await change(operator)
        with pytest.raises(EOFError):
            await bob.receive()

    with_broker({"group.initial.rebalance.delay.ms": "30000"}, check)


def test_a_login_that_spans_the_removal_fails():
    async def check(_):
        bob = await Client.connect()
        await bob.call(SaslHandshakeRequest(mechanism="PLAIN"))
        await change(await Client.connect(PORT))
        answer = await bob.call(SaslAuthenticateRequest(auth_bytes=b"\0bob\0bob-secret"))
        assert answer.error_code == ErrorCode.SASL_AUTHENTICATION_FAILED

    with_broker({}, check)


def test_a_controller_listener_keeps_its_connections():
    key = KEY.replace("client", "controller")
    own = f'{PLAIN} username="carol" password="carol-secret"'
    settings = {
        "listener.security.protocol.map": SETTINGS["listener.security.protocol.map"].replace(
            "CONTROLLER:PLAINTEXT", "CONTROLLER:SASL_PLAINTEXT"
        ),
        "listener.name.controller.sasl.enabled.mechanisms": "PLAIN",
        "sasl.mechanism.controller.protocol": "PLAIN",
        key: f"{own} {USERS};",
    }

    async def check(_):
        bob = await logged_in("bob", port=9093)
        await change(await Client.connect(PORT), key, f'{own} user_carol="carol-secret";')
        assert await (await Client.connect(9093)).log_in("bob") != ErrorCode.NONE
        assert (await bob.call(ApiVersionsRequest(), 0)).error_code == ErrorCode.NONE

    with_broker(settings, check)


@pytest.mark.parametrize("is_prepared", [True, False], ids=["new user first", "by mistake"])
@simulated(3)
async def test_all_brokers_remove_the_user_with_which_they_replicate(world, is_prepared):
    key = KEY.replace("client", "login")

    def entry(own, *users):
        listed = " ".join(f'user_{each}="secret"' for each in users)
        return f'{PLAIN} username="{own}" password="secret" {listed};'

    async def change_all(value):
        for node in world.nodes:
            operator = await Client.connect(PORT, node.host)
            await change(operator, key, value, str(node.settings.node_id))

    def isr_size():
        return len(image(world).topics["t"].partitions[0].isr)

    login = {"inter.broker.listener.name": "LOGIN", "sasl.mechanism.inter.broker.protocol": "PLAIN"}
    await restart_with(world, login | {key: entry("old", "old", "new")})
    await world.create([1, 2, 3])
    async with Producer(world.bootstrap) as producer:
        await producer.send("t", b"before")
        if is_prepared:
            await change_all(entry("new", "old", "new"))
        await change_all(entry("new" if is_prepared else "old", "new"))
        await producer.send("t", b"during")
        assert isr_size() == (3 if is_prepared else 1)
        await change_all(entry("new", "new"))
        await eventually(lambda: isr_size() == 3)
        await producer.send("t", b"after")
    assert await world.stored() == [b"before", b"during", b"after"]
