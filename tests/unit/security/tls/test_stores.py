"""Tests key stores and trust stores in every format, and the errors for invalid stores."""

import os
import ssl
import subprocess
import sys
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import NoEncryption, PrivateFormat, pkcs12
from cryptography.x509.name import _ASN1Type
from harness.security.certificates import Identity, client_context, jks, pkcs12_trust_store
from unit.security.tls.listeners import BROKER, MUTUAL, OWN, ROOT, listening, settings_of

from minikafka.server.node.configuration import load
from minikafka.server.node.image_secrets import image_secrets
from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.node import NodeSecurity
from minikafka.server.security.tls.config import ssl_config
from minikafka.server.security.tls.stores import read_stores
from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.properties import parse_properties

MIDDLE = Identity("CN=middle", ROOT, is_authority=True)
LEAF = Identity("CN=broker", MIDDLE)
UNRELATED = Identity("CN=stranger")
OLD_FORM = PrivateFormat.TraditionalOpenSSL
STORE, KEY = {"ssl.keystore.password": "hush-störe"}, {"ssl.key.password": "hush-key"}


def stored(tmp_path: Path, content: bytes | str, kind: str = "keystore") -> dict[str, str]:
    path = tmp_path / f"{kind}.jks"
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    return {f"ssl.{kind}.location": str(path)}


KEY_STORES = {
    "JKS": (jks("hush-störe", [LEAF]), STORE),
    "JKS with more in it": (jks("hush-störe", [LEAF, BROKER], [ROOT], "hush-key"), STORE | KEY),
    "PKCS12 with more in it": (LEAF.pkcs12("hush-störe", [UNRELATED]), STORE),
    "PEM, the key last": (f"Bag Attributes\n{LEAF.chain_pem}text\n{LEAF.key_pem()}", {}),
    "PEM from Windows": ((LEAF.key_pem() + LEAF.chain_pem).replace("\n", "\r\n"), {}),
    "PEM, encrypted": (LEAF.key_pem("hush-key") + LEAF.chain_pem, KEY),
    "PEM, OpenSSL's old form": (LEAF.key_pem("hush-key", OLD_FORM) + LEAF.chain_pem, KEY),
}


@pytest.mark.parametrize("name", KEY_STORES)
async def test_a_client_that_knows_only_the_root_gets_the_chain(tmp_path: Path, name: str) -> None:
    content, passwords = KEY_STORES[name]
    values = stored(tmp_path, content) | passwords | {"ssl.keystore.type": "PKCS12"}
    async with listening(values) as listener:
        assert await listener.server_certificate() == LEAF.der


@pytest.mark.parametrize("joint", [" ", ""])
async def test_inline_pem_needs_no_line_breaks(joint: str) -> None:
    values = {key: text.replace("\n", joint) for key, text in LEAF.inline(OWN).items()}
    async with listening(values) as listener:
        assert await listener.server_certificate() == LEAF.der


async def test_listener_store_overrides_the_general_store() -> None:
    async with listening(BROKER.inline() | LEAF.inline(OWN)) as listener:
        assert await listener.server_certificate() == LEAF.der


async def test_rsa_1024_keys_are_accepted_as_in_java() -> None:
    old, context = Identity("CN=broker", ROOT, rsa_bits=1024), client_context(ROOT)
    context.set_ciphers("DEFAULT:@SECLEVEL=1")
    async with listening(old.inline()) as listener:
        assert await listener.principal(context) == "User:ANONYMOUS"


@pytest.mark.parametrize(
    ("content", "password", "trusted"),
    [
        (jks("secret", trusted=[ROOT, UNRELATED]), "", [ROOT, UNRELATED]),
        (jks("secret", [LEAF], [UNRELATED]), "secret", [UNRELATED, LEAF]),
        (pkcs12_trust_store("secret", ROOT, UNRELATED), "secret", [ROOT, UNRELATED]),
        (LEAF.pkcs12("secret"), "secret", [LEAF]),
        (LEAF.pkcs12("secret", root=ROOT), "secret", [LEAF, ROOT]),
        (ROOT.pem + UNRELATED.pem, "", [ROOT, UNRELATED]),
    ],
    ids=["JKS", "JKS with a key", "PKCS12", "PKCS12 with a key", "and with its root", "PEM"],
)
def test_trusted_certificates_of_each_store_format(
    tmp_path: Path, content: bytes, password: str, trusted: list
) -> None:
    values = stored(tmp_path, content, "truststore") | {"ssl.truststore.password": password}
    stores = read_stores(ssl_config(settings_of(values), "CLIENT", "SSL"))
    assert {each.der for each in stores.trusted} == {each.der for each in trusted}


RENEWED = Identity("CN=middle", ROOT, is_authority=True)
ALIASES = {
    "no alias": ([(MIDDLE, None), (UNRELATED, None)], [], [UNRELATED]),
    "an alias": ([(MIDDLE, None), (UNRELATED, b"clients")], [UNRELATED], []),
    "a link twice": ([(MIDDLE, None)] * 2, [], [MIDDLE]),
    "two chains from Java": ([(MIDDLE, b"CN=middle")] * 2, [], [MIDDLE]),
    "another key's chain": ([(UNRELATED, b"CN=stranger")], [], [UNRELATED]),
    "Java 17's T61String": ([(UNRELATED, "CN=str\ufffdnger".encode())], [], [UNRELATED]),
    "Java 17's BMPString": ([(UNRELATED, rb"CN=\00s\00t")], [], [UNRELATED]),
    "an alias like a subject": ([(UNRELATED, b"CN=clients")], [], [UNRELATED]),
    "links and an entry": ([(MIDDLE, b"CN=middle")] * 2 + [(MIDDLE, b"ca")], [MIDDLE], []),
    "links with -caname": ([(MIDDLE, b"middle"), (ROOT, b"root")], [], []),
    "-caname and an entry": ([(MIDDLE, b"middle"), (MIDDLE, b"ca")], [MIDDLE], []),
    "an entry with a link's subject": ([(MIDDLE, None), (RENEWED, b"ca")], [RENEWED], [MIDDLE]),
}
"""The certificates beside a key, those that are trusted, and those that a warning names."""


@pytest.mark.parametrize("case", ALIASES)
def test_certificate_beside_a_pkcs12_key_needs_its_own_alias(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, case: str
) -> None:
    others, trusted, warned = ALIASES[case]
    bags = [pkcs12.PKCS12Certificate(each.certificate, alias) for each, alias in others]
    content = pkcs12.serialize_key_and_certificates(
        b"kafka", LEAF.key, LEAF.certificate, bags, NoEncryption()
    )
    values = stored(tmp_path, content, "truststore")
    stores = read_stores(ssl_config(settings_of(values), "CLIENT", "SSL"))
    assert {each.der for each in stores.trusted} == {each.der for each in (LEAF, *trusted)}
    for each, message in zip(warned, caplog.messages, strict=True):
        assert f"truststore.jks: the certificate {each.name.rfc4514_string()} is not" in message


async def test_issuer_of_a_second_key_with_a_bmp_subject_is_not_trusted(tmp_path: Path) -> None:
    """The alias is the one that Java 17's keytool gives to this issuer of a second key."""
    name = x509.NameAttribute(x509.NameOID.COMMON_NAME, "Центр", _ASN1Type.BMPString)
    issuer = Identity(x509.Name([name]))
    entries = {"CN=\x04&\x045\x04\\=\x04B\x04@": issuer, "second": Identity("CN=second", issuer)}
    stranger = client_context(ROOT, Identity("CN=stranger", issuer).write_pem(tmp_path / "own.pem"))
    values = BROKER.inline() | {"ssl.client.auth": "required", "ssl.truststore.password": "hush"}
    with_keys = stored(tmp_path, BROKER.pkcs12("hush", **entries), "truststore")
    async with listening(values | with_keys) as listener:
        with pytest.raises((ssl.SSLError, ConnectionError)):
            await listener.principal(stranger)

    separate = stored(tmp_path, pkcs12_trust_store("hush", ROOT), "truststore")
    async with listening(values | separate) as listener:
        member = client_context(ROOT, LEAF.write_pem(tmp_path / "member.pem"))
        assert await listener.principal(member) == "User:CN=broker"
        with pytest.raises((ssl.SSLError, ConnectionError)):
            await listener.principal(stranger)


def test_authorities_with_one_subject_get_a_warning(caplog: pytest.LogCaptureFixture) -> None:
    NodeSecurity(settings_of(MUTUAL | {"ssl.truststore.certificates": ROOT.pem * 2 + MIDDLE.pem}))
    assert caplog.text == ""
    NodeSecurity(settings_of(MUTUAL | {"ssl.truststore.certificates": MIDDLE.pem + RENEWED.pem}))
    assert "CLIENT trusts several authorities with the subject CN=middle" in caplog.text


@pytest.mark.parametrize("anchor", ["intermediate", "own"])
async def test_every_trusted_certificate_is_an_anchor(tmp_path: Path, anchor: str) -> None:
    alice = Identity("CN=alice", MIDDLE)
    alone = tmp_path / "alice.pem"
    alone.write_text(alice.key_pem() + alice.pem)
    trusted = {"ssl.truststore.certificates": (alice if anchor == "own" else MIDDLE).pem}
    async with listening(MUTUAL | trusted) as listener:
        assert await listener.principal(client_context(ROOT, str(alone))) == "User:CN=alice"


BAD_STORES = {
    "password is wrong, or the file": (jks("hush-other", [LEAF]), STORE),
    "private key's password": (jks("hush-störe", [LEAF], key_password="hush-other"), STORE | KEY),
    "requires ssl.keystore.password": (jks("hush-störe", [LEAF]), {}),
    "truncated": (jks("hush-störe", [LEAF])[:-30], STORE),
    "no private key": (jks("hush-störe", trusted=[ROOT]), STORE),
    "password is wrong, the key": (LEAF.pkcs12("hush-other"), STORE),
    "wrong or missing": (LEAF.key_pem("hush-key") + LEAF.pem, {}),
    "does not match the first certificate": (LEAF.key_pem() + MIDDLE.pem + LEAF.pem, {}),
    "no certificate": (LEAF.key_pem(), {}),
    "0 private keys": (LEAF.pem, {}),
    "not in JKS, PKCS12 or PEM format": ("hush-text", STORE),
}


@pytest.mark.parametrize("said", BAD_STORES)
def test_bad_store_fails_startup_without_revealing_secrets(tmp_path: Path, said: str) -> None:
    content, passwords = BAD_STORES[said]
    with pytest.raises(SecurityConfigError, match=said) as refusal:
        NodeSecurity(settings_of(stored(tmp_path, content) | passwords))
    assert f"the listener CLIENT: ssl.keystore.location={tmp_path}" in str(refusal.value)
    assert "hush" not in str(refusal.value)
    assert LEAF.key_pem().splitlines()[1] not in str(refusal.value)


def test_store_path_must_be_a_regular_file(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    for name, said in (
        ("pipe", "must be a regular file"),
        ("none", "No such file"),
        ("a\0b", "null"),
    ):
        with pytest.raises(SecurityConfigError, match=said):
            NodeSecurity(settings_of({"ssl.keystore.location": f"{tmp_path}/{name}"}))


@pytest.mark.parametrize(
    ("values", "said"),
    [
        ({"ssl.keystore.key": LEAF.key_pem()}, "must be set together"),
        (LEAF.inline() | {"ssl.keystore.location": "x"}, "cannot both be set"),
        (MUTUAL | {"ssl.truststore.location": "x"}, "cannot both be set"),
        (LEAF.inline() | {"ssl.truststore.password": "x"}, "without ssl.truststore.location"),
        (STORE, "without ssl.keystore.location"),
        (MUTUAL | {"ssl.truststore.certificates": LEAF.key_pem()}, "no certificate"),
        ({"inter.broker.listener.name": "CLIENT"}, "needs a key store"),
        (
            {
                "listeners": "SSL://127.0.0.1:0",
                "listener.security.protocol.map": "SSL:SSL",
                "security.inter.broker.protocol": "SSL",
            },
            "SSL: an inter-broker listener",
        ),
        (LEAF.inline() | {"inter.broker.listener.name": "CLIENT"}, "could not connect to each"),
    ],
)
def test_inconsistent_settings_fail_startup(values: dict[str, str], said: str) -> None:
    with pytest.raises(SecurityConfigError, match=said):
        NodeSecurity(settings_of(values))


def test_a_key_pasted_without_backslashes_is_not_printed_as_unknown_keys() -> None:
    loaded = load(parse_properties(f"ssl.keystore.key={LEAF.key_pem()}"))
    with pytest.raises(SettingError, match="needs a backslash"):
        loaded.settings()


def test_only_pkcs12_needs_the_extra_and_no_key_is_written(tmp_path: Path) -> None:
    (tmp_path / "a.jks").write_bytes(jks("secret", [LEAF]))
    (tmp_path / "b.jks").write_bytes(LEAF.pkcs12("secret"))
    program = """
import os, sys
from minikafka.server.security.tls.factory import SslFactory
from minikafka.server.settings.broker import BrokerSettings
def watch(event, said):
    if event == "open" and not isinstance(said[0], int) and said[2] & (os.O_WRONLY | os.O_RDWR):
        print("writes", said[0])
sys.addaudithook(watch)
sys.modules["cryptography"] = None
for path in sys.argv[1:]:
    values = {"ssl.keystore.location": path, "ssl.keystore.password": "secret"}
    print(SslFactory(BrokerSettings.parse(values), "A", "SSL").contexts.stores.keys)
"""
    command = [sys.executable, "-B", "-c", program, tmp_path / "a.jks", tmp_path / "b.jks"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert done.stdout == "(KeyEntry(CN=broker),)\n"
    assert "b.jks: reading a PKCS12 store requires the extra minikafka[security]" in done.stderr


IMAGE = {
    "KAFKA_ADVERTISED_LISTENERS": "SSL://localhost:9093",
    "KAFKA_SSL_KEYSTORE_FILENAME": "k.jks",
    "KAFKA_SSL_KEYSTORE_CREDENTIALS": "password",
    "KAFKA_SSL_KEY_CREDENTIALS": "password",
    "KAFKA_SSL_TRUSTSTORE_FILENAME": "t.jks",
    "KAFKA_SSL_TRUSTSTORE_CREDENTIALS": "absent",
}


def test_container_image_variables_name_secret_files(tmp_path: Path) -> None:
    (tmp_path / "password").write_text("secret\n")
    (tmp_path / "t.jks").touch()
    values, missing = image_secrets(IMAGE, str(tmp_path))
    assert values == {"ssl.key.password": "secret", "ssl.truststore.location": f"{tmp_path}/t.jks"}
    assert missing == {
        "ssl.keystore.location": f"KAFKA_SSL_KEYSTORE_FILENAME={tmp_path}/k.jks",
        "ssl.truststore.password": f"KAFKA_SSL_TRUSTSTORE_CREDENTIALS={tmp_path}/[hidden]",
    }


def test_variables_that_the_images_ignore_are_only_fallbacks(tmp_path: Path) -> None:
    (tmp_path / "password").write_text("secret\n")
    environ = {
        "KAFKA_SSL_KEYSTORE_CREDENTIALS": f"{tmp_path}/password",
        "KAFKA_SSL_KEY_CREDENTIALS": f"{tmp_path}/password",
        "KAFKA_SSL_KEY_PASSWORD": "given",
    }
    loaded = load(None, environ=environ)
    assert loaded.values == {"ssl.keystore.password": "secret", "ssl.key.password": "given"}
    assert loaded.unknown == []
