"""A stored reference to a config provider locks out its own user, and changes nothing else."""

import asyncio

import pytest
from harness.security.logins import (
    PLAIN,
    SHA_256,
    Client,
    config_change,
    login_code,
    set_password,
    with_broker,
)

from minikafka.protocol.errors import ErrorCode
from minikafka.sim.node import PORT

KEY = "listener.name.client.plain.sasl.jaas.config"
REFERENCE = "${file:/etc/secrets:alice}"
ENTRY = f'{PLAIN} user_alice="x{REFERENCE}" user_bob="${{other:a}}" user_carol="${{file:";'
CONTROLLER_PORT = 9093


async def alter(name, key, value, port=PORT):
    client = await Client.connect(port)
    (answer,) = (await client.call(config_change(name, key, value))).responses
    assert REFERENCE not in (answer.error_message or "")
    await asyncio.sleep(1)
    return answer.error_code


@pytest.mark.parametrize(
    "providers",
    [
        [("1", "config.providers", "file")],
        [("", "config.providers", "file"), ("1", "config.providers", "env")],
        [("", "config.providers.file.class", "FileConfigProvider")],
    ],
)
def test_only_the_user_with_a_reference_is_refused(providers, caplog):
    async def check(node):
        await set_password(await Client.connect(PORT), "alice", "scram", SHA_256)
        for change in [("1", KEY, ENTRY), *providers]:
            assert await alter(*change) == ErrorCode.NONE
        for password in (f"x{REFERENCE}", "alice-secret"):
            assert await login_code("alice", password) == ErrorCode.SASL_AUTHENTICATION_FAILED
        assert await login_code("bob") == ErrorCode.SASL_AUTHENTICATION_FAILED
        for login in (("alice", "scram", SHA_256), ("bob", "${other:a}"), ("carol", "${file:")):
            assert await login_code(*login) == ErrorCode.NONE
        assert await alter("1", KEY, ENTRY.replace("bob", "dan")) == ErrorCode.INVALID_REQUEST
        assert await alter("1", KEY, None) == ErrorCode.NONE
        assert await login_code("alice") == ErrorCode.NONE

    with_broker({}, check)
    errors = [each.getMessage() for each in caplog.records if each.levelname == "ERROR"]
    assert any(KEY in each and "config provider: alice." in each for each in errors)
    assert REFERENCE not in caplog.text


@pytest.mark.parametrize("level", ["file", ""])
def test_controller_refuses_a_reference_for_all_nodes(level):
    async def check(node):
        if level != "file":
            assert await alter(level, "config.providers", "file", CONTROLLER_PORT) == ErrorCode.NONE
        assert await alter("", "plugin.secret", ENTRY, CONTROLLER_PORT) == ErrorCode.INVALID_REQUEST
        for value in (ENTRY.replace(REFERENCE, ""), None):
            assert await alter("", "plugin.secret", value, CONTROLLER_PORT) == ErrorCode.NONE

    with_broker({"config.providers": "file"} if level == "file" else {}, check)
