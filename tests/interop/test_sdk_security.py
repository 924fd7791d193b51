"""Tests the SDK and the CLI against an Apache Kafka broker with every kind of secured listener."""

import asyncio
import json
import subprocess
import sys
import time
from base64 import urlsafe_b64encode
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest
import trustme
import uvloop
from cryptography.hazmat.primitives import serialization
from harness.brokers.broker import (
    Listener,
    RunningBroker,
    Software,
    free_port,
    listener_settings,
    new_id,
)
from harness.documents import load_examples
from harness.guides import Reader

from minikafka_client import (
    Admin,
    AuthorizationError,
    Consumer,
    NewTopic,
    OAuthToken,
    Producer,
    SaslError,
    Timeout,
    TlsError,
)

LISTENERS = {"TLS": "SSL", "MTLS": "SSL", "SASL": "SASL_SSL", "BRIEF": "SASL_PLAINTEXT"}
LOGIN = "org.apache.kafka.common.security"
PASSWORD = "sécret"


class Secured(NamedTuple):
    addresses: dict[str, str]
    directory: Path

    def options(self, **options: Any) -> dict[str, Any]:
        """Return the options with file names expanded to full paths."""
        return {k: self.directory / v if k.endswith("file") else v for k, v in options.items()}


def minikafka(*words: object, stdin: str = "") -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "minikafka", *map(str, words)]
    return subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=60)


def write_certificates(directory: Path) -> None:
    ours, other = trustme.CA(), trustme.CA()
    ours.cert_pem.write_to_path(directory / "ca.pem")
    other.cert_pem.write_to_path(directory / "other-ca.pem")
    for name, issuer, encryption in (
        ("broker", ours, serialization.NoEncryption()),
        ("alice", ours, serialization.BestAvailableEncryption(b"key-password")),
        ("stranger", other, serialization.NoEncryption()),
    ):
        issued = issuer.issue_cert("127.0.0.1", common_name=name)
        key = serialization.load_pem_private_key(issued.private_key_pem.bytes(), None)
        pem = key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption
        )
        (directory / f"{name}.pem").write_bytes(pem + issued.cert_chain_pems[0].bytes())


def secured_settings(broker: RunningBroker, listeners: list[Listener]) -> dict[str, str]:
    settings = {
        **listener_settings(broker, *listeners),
        "num.network.threads": "1",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": str(broker.directory / "broker.pem"),
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": str(broker.directory / "ca.pem"),
        "ssl.principal.mapping.rules": "RULE:.*CN=([a-z]+).*/$1/",
        "listener.name.mtls.ssl.client.auth": "required",
        "listener.name.brief.oauthbearer.connections.max.reauth.ms": "1500",
        "connection.failed.authentication.delay.ms": "0",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ANONYMOUS;User:alice",
    }
    modules = {
        "PLAIN": 'plain.PlainLoginModule required user_alice="s\\u00e9cret" user_guest="guest"',
        "SCRAM-SHA-256": "scram.ScramLoginModule required",
        "SCRAM-SHA-512": "scram.ScramLoginModule required",
        "OAUTHBEARER": "oauthbearer.OAuthBearerLoginModule required",
    }
    for listener, mechanisms in (("sasl", list(modules)), ("brief", ["OAUTHBEARER", "PLAIN"])):
        prefix = f"listener.name.{listener}"
        settings[f"{prefix}.sasl.enabled.mechanisms"] = ",".join(mechanisms)
        for each in mechanisms:
            settings[f"{prefix}.{each.lower()}.sasl.jaas.config"] = f"{LOGIN}.{modules[each]};"
    return settings


@pytest.fixture(scope="module")
def kafka(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Secured]:
    directory = tmp_path_factory.mktemp("secured")
    write_certificates(directory)
    broker = RunningBroker(directory, software=Software.APACHE)
    users = [f"-SSCRAM-SHA-{bits}=[name=alice,password={PASSWORD}]" for bits in (256, 512)]
    done = minikafka("storage", "format", "-c", broker.properties_file, "-t", new_id(), *users)
    assert done.returncode == 0, done.stderr
    listeners = [Listener(name, free_port(), protocol) for name, protocol in LISTENERS.items()]
    addresses = {each.name: f"{broker.host}:{each.port}" for each in listeners}
    addresses["PLAINTEXT"] = broker.bootstrap
    broker.configure(secured_settings(broker, listeners))
    with broker:
        yield Secured(addresses, directory)


def jwt(lifetime_s: float) -> str:
    """Return an unsigned token, which Kafka's unsecured validator accepts."""
    claims = {"sub": "alice", "iat": time.time() - 100, "exp": time.time() + lifetime_s}
    parts = (urlsafe_b64encode(json.dumps(each).encode()) for each in ({"alg": "none"}, claims))
    return "".join(f"{part.decode().rstrip('=')}." for part in parts)


async def token() -> OAuthToken:
    return OAuthToken(jwt(600), 600, {"logicalCluster": "test"})


async def expired_token() -> str:
    return jwt(-50)


TLS = {"ssl_cafile": "ca.pem"}
ALICE = {"sasl_username": "alice", "sasl_password": PASSWORD}
CLEAR = {"security_protocol": "SASL_PLAINTEXT"}
SCRAM = {**TLS, **ALICE, "sasl_mechanism": "SCRAM-SHA-512"}
ACCEPTED = {
    "tls": ("TLS", TLS),
    "mtls": ("MTLS", {**TLS, "ssl_certfile": "alice.pem", "ssl_password": "key-password"}),
    "plain": ("SASL", TLS | ALICE),
    "plain-unencrypted": ("BRIEF", CLEAR | ALICE),
    "scram-256": ("SASL", {**SCRAM, "sasl_mechanism": "SCRAM-SHA-256"}),
    "scram-512": ("SASL", SCRAM),
    "oauth": ("SASL", {**TLS, "sasl_token_provider": token}),
}
REFUSED = {
    "password": ("SASL", {**TLS, **ALICE, "sasl_password": "x"}, SaslError, "sasl_password"),
    "scram password": ("SASL", {**SCRAM, "sasl_password": "x"}, SaslError, "sasl_password"),
    "scram user": ("SASL", {**SCRAM, "sasl_username": "a,b=c"}, SaslError, "'a,b=c' was rejected"),
    "token": ("SASL", {**TLS, "sasl_token_provider": expired_token}, SaslError, "invalid_token"),
    "mechanism": (
        "BRIEF",
        {**CLEAR, **ALICE, "sasl_mechanism": "SCRAM-SHA-256"},
        SaslError,
        "one of OAUTHBEARER, PLAIN",
    ),
    "sasl unexpected": ("PLAINTEXT", CLEAR | ALICE, SaslError, "does not use SASL"),
    "ca": ("TLS", {"ssl_cafile": "other-ca.pem"}, TlsError, "broker's certificate.*ssl_cafile"),
    "no certificate": ("MTLS", TLS, TlsError, "client certificate"),
    "foreign certificate": (
        "MTLS",
        {**TLS, "ssl_certfile": "stranger.pem"},
        TlsError,
        "client certificate",
    ),
    "tls expected": ("TLS", {}, TlsError, "this listener uses TLS"),
}
on_both_loops = pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])


@on_both_loops
@pytest.mark.parametrize("case", ACCEPTED)
def test_records_round_trip(kafka: Secured, case: str, run: Any) -> None:
    listener, given = ACCEPTED[case]
    address, options, topic = kafka.addresses[listener], kafka.options(**given), f"t{new_id()}"
    value = bytes(range(256)) * 2000  # This spans many TLS records.

    async def round_trip() -> bytes | None:
        async with Admin(address, **options) as admin, Producer(address, **options) as producer:
            await admin.create_topic(NewTopic(topic))
            await producer.send(topic, value)
        async with Consumer(address, topic, group=topic, start="earliest", **options) as consumer:
            return (await anext(consumer.records(30_000))).value

    assert run(round_trip()) == value


@on_both_loops
@pytest.mark.parametrize("case", REFUSED)
def test_the_error_says_what_is_wrong(kafka: Secured, case: str, run: Any) -> None:
    listener, options, kind, text = REFUSED[case]
    with pytest.raises(kind, match=text) as raised:
        run(Admin(kafka.addresses[listener], **kafka.options(**options)).start())
    assert kafka.addresses[listener] in str(raised.value)
    assert PASSWORD not in str(raised.value)


async def test_silent_disconnect_is_explained(kafka: Secured) -> None:
    async def expect(listener: str, text: str, **options: Any) -> None:
        with pytest.raises(Timeout, match=text):
            await Admin(kafka.addresses[listener], connect_timeout_ms=1500, **options).start()

    await asyncio.gather(
        expect("BRIEF", "requires SASL"),
        expect("PLAINTEXT", "does this listener use TLS", **kafka.options(**TLS)),
    )


async def test_the_host_name_is_verified_unless_that_is_turned_off(kafka: Secured) -> None:
    address, options = (
        kafka.addresses["TLS"].replace("127.0.0.1", "localhost"),
        kafka.options(**TLS),
    )
    with pytest.raises(TlsError, match="not valid for 'localhost'"):
        await Admin(address, **options).start()
    async with Admin(address, ssl_check_hostname=False, **options) as admin:
        assert (await admin.describe_cluster()).nodes


async def test_missing_acl_is_an_authorization_error(kafka: Secured) -> None:
    address = kafka.addresses["BRIEF"]
    guest = {**CLEAR, "sasl_username": "guest", "sasl_password": "guest"}
    async with Admin(address, **guest) as admin:
        for call in (admin.create_topic(NewTopic("t")), admin.list_offsets({("t", 0): -1})):
            with pytest.raises(AuthorizationError, match="TOPIC_AUTHORIZATION_FAILED"):
                await call
    for idempotent in (True, False):
        with pytest.raises(AuthorizationError):
            async with Producer(address, enable_idempotence=idempotent, **guest) as producer:
                await producer.send("t", b"x")
    for group in ({}, {"group": "g"}, {"group": "g", "group_protocol": "consumer"}):
        with pytest.raises(AuthorizationError):
            async with Consumer(address, "t", **group, **guest) as consumer:
                await consumer.next_batch(30_000)


async def test_sessions_are_renewed_under_load_until_the_token_is_refused(kafka: Secured) -> None:
    lifetime_s = 600

    async def provider() -> str:
        return jwt(lifetime_s)

    address = kafka.addresses["BRIEF"]
    options = {**CLEAR, "sasl_token_provider": provider}
    async with (
        asyncio.timeout(60),
        Producer(address, batch_bytes=1, **options) as producer,
        Consumer(address, "renewed", start="earliest", **options) as consumer,
    ):
        records, count = aiter(consumer), 0
        while (
            min(
                each.metrics()["successful-reauthentication-total"] for each in (producer, consumer)
            )
            < 2
        ):
            values = [b"%d" % number for number in range(count, count + 20)]
            count += len(values)
            for value in values:
                producer.post("renewed", value)
            assert [(await anext(records)).value for _ in values] == values
        lifetime_s = -50

        async def send_for_ever() -> None:
            while True:
                await producer.send("elsewhere", b"x")

        failures = await asyncio.gather(send_for_ever(), anext(records), return_exceptions=True)
        assert [type(each) for each in failures] == [SaslError, SaslError]


def test_the_command_reads_a_client_properties_file(kafka: Secured, tmp_path: Path) -> None:
    java, librdkafka = tmp_path / "client.properties", tmp_path / "kcat.conf"
    common = f"bootstrap.servers={kafka.addresses['SASL']}\nsecurity.protocol=SASL_SSL\nacks=all\n"
    java.write_text(
        f"{common}sasl.mechanism=SCRAM-SHA-512\n"
        f"sasl.jaas.config={LOGIN}.scram.ScramLoginModule required \\\n"
        f"  username='alice' password=\"{PASSWORD}\";\n"
        f"ssl.truststore.type=PEM\nssl.truststore.location={kafka.directory}/ca.pem\n"
    )
    (tmp_path / "token").write_text(jwt(600) + "\n")
    librdkafka.write_text(
        f"{common}sasl.mechanisms=OAUTHBEARER\nssl.ca.location={kafka.directory}/ca.pem\n"
        f"sasl.oauthbearer.token.endpoint.url=file://{tmp_path}/token\n"
    )
    broker = ("-b", kafka.addresses["SASL"])
    assert (
        minikafka("produce", "cli", *broker, "--command-config", java, stdin="a\n").returncode == 0
    )
    read = minikafka("-F", librdkafka, "consume", "cli", *broker, "-o", "beginning", "-c", "1")
    assert read.stdout == "a\n", read.stderr
    refused = minikafka("cluster", "api-versions", *broker, "-F", java, "-X", "sasl.password=x")
    assert refused.returncode == 1
    assert "user 'alice' was rejected" in refused.stderr


async def test_examples_from_the_documentation(kafka: Secured, tmp_path: Path) -> None:
    page, ca = load_examples("reference/api/security.md"), kafka.directory / "ca.pem"
    (tmp_path / "token").write_text(jwt(600))
    (tmp_path / "ca.pem").write_bytes(ca.read_bytes())
    with Reader(tmp_path, kafka.addresses["SASL"], env={"KAFKA_PASSWORD": PASSWORD}) as reader:
        reader.write_files("client/security.md")
        reader.run("python secured.py")
    assert "orders" in await page.with_token(kafka.addresses["SASL"], ca, tmp_path / "token")
