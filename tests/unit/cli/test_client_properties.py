"""Tests how the commands read client properties files."""

import ssl
from argparse import Namespace
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from harness.security.certificates import Identity, jks, pkcs12_trust_store

from minikafka.cli.commands.configs import arguments as configs_arguments
from minikafka.cli.commands.schemas import arguments as schemas_arguments
from minikafka.cli.commands.topics.arguments import parser
from minikafka.cli.connecting.client_configs import (
    ADMIN,
    PARTITIONER,
    PRODUCER,
    REGISTRY,
    SHARE_CONSUMER,
    client_arguments,
    configured_arguments,
    pop_registry_arguments,
    with_option_names,
)
from minikafka.cli.connecting.schema_registry import new_registry
from minikafka.cli.exits import UsageError
from minikafka.text.wording import SETTING_OF_ARGUMENT
from minikafka_client.security.settings import Security


def arguments(directory: Path, text: str, *words: str) -> dict[str, Any]:
    path = directory / "client.properties"
    path.write_text(text)
    return configured_arguments(parser().parse_args(["list", "-F", str(path), *words]), ADMIN)


def test_the_command_line_overrides_the_file(tmp_path: Path) -> None:
    text = "bootstrap.servers=a:1\nclient.id=file"
    assert arguments(tmp_path, text) == {"bootstrap": "a:1", "client_id": "file"}
    assert arguments(tmp_path, text, "-b", "b:2", "-X", "client.id=x") == {"client_id": "x"}


def test_the_environment_names_the_default_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    default = tmp_path / "default.properties"
    default.write_text("client.id=default\nrequest.timeout.ms=5")
    monkeypatch.setenv("MINIKAFKA_COMMAND_CONFIG", str(default))
    assert configured_arguments(parser().parse_args(["list"]), ADMIN)["client_id"] == "default"
    assert arguments(tmp_path, "client.id=file") == {"client_id": "file"}
    monkeypatch.setenv("MINIKAFKA_COMMAND_CONFIG", "")
    assert configured_arguments(parser().parse_args(["list"]), ADMIN) == {}


@pytest.fixture
def default_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    path = tmp_path / "production.properties"
    path.write_text(
        "bootstrap.servers=a:1, b:1\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
        "sasl.username=alice\nsasl.password=hush\n"
        "schema.registry.url=http://registry\nbasic.auth.user.info=alice:hush"
    )
    monkeypatch.setenv("MINIKAFKA_COMMAND_CONFIG", str(path))
    return path


@pytest.mark.parametrize(
    ("words", "is_used"),
    [
        ("", True),
        ("-b b:1", True),
        ("-b other:1 -F {}", True),
        ("-b other:1", False),
        ("-b a:1,a:2", False),
        ("-X bootstrap.servers=other:1", False),
        ("--bootstrap-controller other:1", False),
    ],
)
def test_the_default_file_is_not_used_for_other_brokers(
    default_file: Path, capsys: pytest.CaptureFixture[str], words: str, *, is_used: bool
) -> None:
    given = [word.format(default_file) for word in words.split()]
    options = configs_arguments.parser().parse_args(["describe", "broker", "1", *given])
    assert ("sasl_password" in configured_arguments(options, ADMIN)) == is_used
    assert ("is ignored" not in capsys.readouterr().err) == is_used


@pytest.mark.usefixtures("default_file")
@pytest.mark.parametrize(
    ("words", "is_used"),
    [
        ("", True),
        ("--schema-registry http://registry/", True),
        ("--schema-registry http://other", False),
        ("-X schema.registry.url=http://other", False),
    ],
)
def test_the_default_file_is_not_used_for_another_registry(words: str, *, is_used: bool) -> None:
    options = schemas_arguments.parser().parse_args(["list", *words.split()])
    assert ("registry.basic_auth" in configured_arguments(options, REGISTRY)) == is_used


def test_keys_of_other_tools_are_skipped(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert arguments(tmp_path, "acks=all\nschema.registry.url=x\nkey.serializer=y") == {}
    (warning,) = capsys.readouterr().err.splitlines()
    assert warning.endswith("key.serializer is ignored")


@pytest.mark.parametrize("table", [ADMIN, PRODUCER, SHARE_CONSUMER])
@pytest.mark.parametrize("name", ["murmur2_random", "consistent_random", "murmur2"])
def test_only_another_partitioner_draws_a_remark(tmp_path, capsys, table, name) -> None:
    (path := tmp_path / "shared").write_text(f"partitioner={name} \nisolation.level=read_committed")
    assert configured_arguments(parser().parse_args(["list", "-F", str(path)]), table) == {}
    remark = f"minikafka: {path}: partitioner is ignored\n"
    assert capsys.readouterr().err == ("" if name == "murmur2_random" else remark)


@pytest.mark.parametrize("name", ["consistent_random", "fnv1a"])
def test_a_files_partitioner_needs_a_choice(tmp_path: Path, name: str) -> None:
    def read(*words: str):
        options = parser().parse_args(["list", "-F", str(path), *words])
        return configured_arguments(options, PRODUCER | PARTITIONER)

    (path := tmp_path / "shared").write_text(f"partitioner={name}")
    with pytest.raises(UsageError, match=r"-X partitioner=consistent_r.* -X partitioner=murmur2_r"):
        read()
    assert read("-X", "partitioner=murmur2_random") == {"partitioner": "murmur2_random"}
    path.write_text("partitioner=murmur2_random")
    assert read() == {}


def test_a_brokers_jaas_line_is_accepted(tmp_path: Path) -> None:
    text = 'sasl.jaas.config=a.Plain required username=me \\\n password="pw" user_a@b="x"; // own'
    assert arguments(tmp_path, text) == {"sasl_username": "me", "sasl_password": "pw"}


def test_a_jaas_password_may_hold_any_character(tmp_path: Path) -> None:
    text = r"""sasl.jaas.config=a.PlainLoginModule required username=me password="a=b; \\"c'";"""
    assert arguments(tmp_path, text) == {"sasl_username": "me", "sasl_password": "a=b; \"c'"}


@pytest.mark.parametrize("text", ["ssl.nonsense=1", "ssl.ca.pen=x", "sasl.user=x", "ssl.key.pem=x"])
def test_advice_names_settings_instead_of_sdk_arguments(tmp_path: Path, text: str) -> None:
    with pytest.raises(UsageError) as raised:
        arguments(tmp_path, text)
    assert "_" not in str(raised.value).rpartition("client.properties")[2]


@pytest.mark.parametrize("text", ["ssl.cipher.suites=x", "sasl.login.callback.handler.class=x"])
def test_advice_does_not_ask_for_python_objects(tmp_path: Path, text: str) -> None:
    with pytest.raises(UsageError) as raised:
        arguments(tmp_path, text)
    assert "SSLContext" not in str(raised.value)
    assert "function" not in str(raised.value)


@pytest.mark.parametrize(("argument", "setting"), SETTING_OF_ARGUMENT.items())
def test_every_setting_named_in_advice_is_accepted(
    tmp_path: Path, argument: str, setting: str
) -> None:
    assert argument in arguments(tmp_path, "", "-X", f"{setting}=file:///x")


def test_a_password_without_its_store_is_refused_without_its_value(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"without ssl\.keystore\.location") as raised:
        arguments(tmp_path, "ssl.keystore.password=hunter2")
    assert "hunter2" not in str(raised.value)


def test_sdk_arguments_in_errors_become_settings() -> None:
    message = "raise max_request_bytes or delivery_timeout_ms for the topic user_events"
    assert with_option_names(message) == (
        "raise max.request.size or delivery.timeout.ms for the topic user_events"
    )
    assert with_option_names("max_request_bytes (max.request.size)") == "max.request.size"


def test_quotes_are_removed_but_a_password_may_have_its_own(tmp_path: Path) -> None:
    text = """metadata.broker.list="a:1,b:2"\nrequest.timeout.ms='50' \nsasl.password="x\""""
    assert arguments(tmp_path, text) == {
        "bootstrap": "a:1,b:2",
        "request_timeout_ms": 50,
        "sasl_password": "x",
    }
    assert arguments(tmp_path, 'sasl.password="x"') == {"sasl_password": '"x"'}


def test_unused_java_settings_are_accepted(tmp_path: Path) -> None:
    text = (
        "ssl.keystore.location=\nssl.keystore.password=\nssl.keystore.type=JKS\n"
        "ssl.protocol=TLSv1.3\nsasl.kerberos.service.name=kafka\nsasl.jaas.config=a.Plain required "
        '\\\n  serviceName="kafka" \\\n  username="me" \\\n  password="pw";'
    )
    assert arguments(tmp_path, text) == {"sasl_username": "me", "sasl_password": "pw"}


AUTHORITY, STRANGER = Identity("CN=ca"), Identity("CN=other")
SERVER, CLIENT = Identity("CN=server", AUTHORITY), Identity("CN=client", AUTHORITY)
STORES = {
    "JKS": lambda ca: (jks("trust", trusted=[ca]), jks("store", [CLIENT], key_password="key")),
    "PKCS12": lambda ca: (pkcs12_trust_store("trust", ca), CLIENT.pkcs12("store")),
    "PEM": lambda ca: (ca.pem.encode(), (CLIENT.key_pem("key") + CLIENT.chain_pem).encode()),
}


def with_stores(directory: Path, kind: str, trusted: Identity, more: str = "") -> str:
    for name, content in zip(("trust", "keys"), STORES[kind](trusted), strict=True):
        (directory / name).write_bytes(content)
    return (
        f"security.protocol=SSL\nssl.truststore.location={directory.as_posix()}/trust\n"
        f"ssl.truststore.type={kind}\nssl.truststore.password=trust\n"
        f"ssl.keystore.location={directory.as_posix()}/keys\nssl.keystore.password=store\n"
        f"ssl.key.password=key\n{more}"
    )


def handshake(directory: Path, found: Any, host: str = "localhost") -> ssl.SSLObject:
    """Connect in memory to a server that requires a certificate, and return the server's end."""
    server, client = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), Security.of(found).tls
    server.load_cert_chain(SERVER.write_pem(directory / "server.pem"))
    server.load_verify_locations(cadata=AUTHORITY.der)
    server.verify_mode = ssl.CERT_REQUIRED
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    assert client is not None
    ends = client.wrap_bio(back, there, False, host), server.wrap_bio(there, back, True)
    for end in ends * 4:
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
    return ends[1]


@pytest.mark.parametrize("kind", STORES)
def test_java_stores_authenticate_both_sides(tmp_path: Path, kind: str) -> None:
    found = arguments(tmp_path, with_stores(tmp_path, kind, AUTHORITY))
    assert handshake(tmp_path, found).getpeercert(True) == CLIENT.der
    with pytest.raises(ssl.SSLCertVerificationError, match="mismatch"):
        handshake(tmp_path, found, "elsewhere")
    with pytest.raises(ssl.SSLCertVerificationError):
        handshake(tmp_path, arguments(tmp_path, with_stores(tmp_path, kind, STRANGER)))


def test_the_command_line_completes_the_stores_of_a_file(tmp_path: Path) -> None:
    more = "ssl.keystore.password=wrong\nssl.enabled.protocols=TLSv1.2,TLSv1.1\n"
    text = with_stores(tmp_path, "JKS", STRANGER, more + "ssl.endpoint.identification.algorithm=")
    with pytest.raises(UsageError, match="password is wrong"):
        arguments(tmp_path, text)
    (authority := tmp_path / "ca.pem").write_text(AUTHORITY.pem)
    words = ("-X", "ssl.keystore.password=store", "-X", f"ssl.ca.location={authority}")
    assert handshake(tmp_path, arguments(tmp_path, text, *words), "any").version() == "TLSv1.2"


def test_stores_without_tls_are_refused(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="no effect"):
        arguments(tmp_path, with_stores(tmp_path, "JKS", AUTHORITY, "security.protocol=PLAINTEXT"))


def test_the_stores_of_a_schema_registry_are_read(tmp_path: Path) -> None:
    lines = with_stores(tmp_path, "JKS", AUTHORITY).splitlines()[1:]
    words = [f"schema.registry.{line}" for line in lines]
    options = Namespace(schema_registry="https://localhost:1")
    assert new_registry(options, pop_registry_arguments(client_arguments(words, REGISTRY)))
    words.append("schema.registry.ssl.truststore.password=wrong")
    with pytest.raises(UsageError, match=r"^schema\.registry\.ssl\.truststore\.location.*wrong"):
        new_registry(options, pop_registry_arguments(client_arguments(words, REGISTRY)))


def test_a_command_offers_only_the_listed_tls_13_suite(tmp_path: Path) -> None:
    text = with_stores(tmp_path, "JKS", AUTHORITY, "ssl.cipher.suites=TLS_AES_128_GCM_SHA256")
    agreed = handshake(tmp_path, arguments(tmp_path, text)).cipher()
    assert agreed == ("TLS_AES_128_GCM_SHA256", "TLSv1.3", 128)
