"""Tests each SASL mechanism with four clients, and delegation tokens with Kafka's tools."""

import asyncio
import re
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import aiokafka
import aiokafka.abc
import confluent_kafka
import kafka
import pytest
from harness.brokers.broker import RunningBroker, free_port
from harness.protocol.peer import Peer
from harness.security.logins import (
    OAUTHBEARER,
    PLAIN,
    SCRAM,
    SHA_256,
    SHA_512,
    Client,
    on_ports,
    password_change,
)
from harness.third_party import java
from kafka.net.sasl.oauth import AbstractTokenProvider

from minikafka.protocol.errors import ErrorCode
from minikafka.server.security.sasl.unsecured_tokens import UnsecuredLogin

JAAS = {
    "PLAIN": f'{PLAIN} username="alice" password="alice-secret";',
    SHA_256: f'{SCRAM} username="alice" password="alice-secret";',
    SHA_512: f'{SCRAM} username="alice" password="alice-secret";',
    "OAUTHBEARER": f'{OAUTHBEARER} unsecuredLoginStringClaim_sub="alice";',
}


@pytest.fixture(scope="module")
def bootstrap(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    broker, port = RunningBroker(tmp_path_factory.mktemp("sasl")), free_port()
    broker.configure(on_ports(broker, port) | {"delegation.token.secret.key": "key"})
    with broker:
        with Peer(broker.host, broker.port) as operator:
            for mechanism in (SHA_256, SHA_512):
                operator.call(password_change("alice", "alice-secret", mechanism), 0)
        yield f"{broker.host}:{port}"
        broker.assert_alive()


def token() -> str:
    return UnsecuredLogin({"unsecuredLoginStringClaim_sub": "alice"}).token(int(time.time()) * 1000)


class Tokens(AbstractTokenProvider):
    def token(self) -> str:
        return token()

    def extensions(self) -> dict[str, str]:
        return {"trace": "1"}


class AsyncTokens(aiokafka.abc.AbstractTokenProvider):
    async def token(self) -> str:
        return token()


def java_options(bootstrap: str, mechanism: str, entry: str, directory: Path) -> list[str]:
    file = directory / "client.properties"
    file.write_text(
        f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.jaas.config={entry}\n"
    )
    return ["--bootstrap-server", bootstrap, "--command-config", str(file)]


@pytest.mark.parametrize("mechanism", JAAS)
def test_every_client_authenticates(bootstrap: str, mechanism: str, tmp_path: Path) -> None:
    topic = mechanism.lower()
    options = java_options(bootstrap, mechanism, JAAS[mechanism], tmp_path)
    java.tool("kafka-topics", *options, "--create", "--topic", topic)

    settings = {"bootstrap.servers": bootstrap, "security.protocol": "SASL_PLAINTEXT"}
    settings["sasl.mechanism"] = mechanism
    if mechanism == "OAUTHBEARER":
        settings["oauth_cb"] = lambda _: (token(), time.time() + 600)
    else:
        settings |= {"sasl.username": "alice", "sasl.password": "alice-secret"}
    producer = confluent_kafka.Producer(settings)
    producer.produce(topic, b"librdkafka")
    assert producer.flush(30) == 0

    login = {"bootstrap_servers": bootstrap, "security_protocol": "SASL_PLAINTEXT"}
    login |= {"sasl_mechanism": mechanism, "sasl_plain_username": "alice"}
    login |= {"sasl_plain_password": "alice-secret"}
    with closing(kafka.KafkaProducer(**login, sasl_oauth_token_provider=Tokens())) as producer:
        assert producer.send(topic, b"kafka-python").get(30).offset == 1

    async def with_aiokafka() -> int:
        provider = AsyncTokens()
        async with aiokafka.AIOKafkaProducer(**login, sasl_oauth_token_provider=provider) as each:
            return (await each.send_and_wait(topic, b"aiokafka")).offset

    assert asyncio.run(with_aiokafka()) == 2
    assert java.tool("kafka-get-offsets", *options, "--topic", topic).strip() == f"{topic}:0:3"


def test_delegation_token_from_kafkas_tool_authenticates(bootstrap: str, tmp_path: Path) -> None:
    def tokens(*arguments: str) -> str:
        options = java_options(bootstrap, "PLAIN", JAAS["PLAIN"], tmp_path)
        return java.tool("kafka-delegation-tokens", *options, *arguments)

    made = tokens("--create", "--max-life-time-period", "-1", "--renewer-principal", "User:bob")
    token_id, hmac = re.findall(r"^(\S{22}) +(\S{88}) +User:alice", made, re.MULTILINE)[0]
    entry = f'{SCRAM} username="{token_id}" password="{hmac}" tokenauth="true";'
    options = java_options(bootstrap, SHA_512, entry, tmp_path)
    assert "Created topic" in java.tool("kafka-topics", *options, "--create", "--topic", "of-token")
    assert "Completed renew" in tokens("--renew", "--renew-time-period", "-1", "--hmac", hmac)
    assert token_id in tokens("--describe", "--owner-principal", "User:alice")
    tokens("--expire", "--expiry-time-period", "-1", "--hmac", hmac)
    assert token_id not in tokens("--describe")


def test_kafka_configs_creates_and_deletes_a_user(bootstrap: str, tmp_path: Path) -> None:
    def configs(*arguments: str) -> str:
        options = java_options(bootstrap, "PLAIN", JAAS["PLAIN"], tmp_path)
        user = ["--entity-type", "users", "--entity-name", "dave"]
        return java.tool("kafka-configs", *options, *user, *arguments)

    async def login_code() -> int:
        host, _, port = bootstrap.partition(":")
        client = await Client.connect(int(port), host)
        with closing(client.transport):
            return await client.log_in("dave", "dave-secret", SHA_512)

    configs("--alter", "--add-config", f"{SHA_512}=[iterations=8192,password=dave-secret]")
    assert f"{SHA_512}=iterations=8192" in configs("--describe")
    assert asyncio.run(login_code()) == ErrorCode.NONE
    configs("--alter", "--delete-config", SHA_512)
    assert asyncio.run(login_code()) == ErrorCode.SASL_AUTHENTICATION_FAILED
