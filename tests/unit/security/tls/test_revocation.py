"""Tests certificate revocation lists, and the stores that JVM options supply."""

import ssl
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding
from harness.security.certificates import Identity, client_context, jks, pkcs12_trust_store
from unit.network import rig
from unit.security.tls.listeners import BROKER, MUTUAL, OWN, ROOT, TlsClient, listening, settings_of

from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.node import NodeSecurity
from minikafka.server.security.tls.expiry import list_expiries
from minikafka.server.security.tls.factory import SslFactory
from minikafka.server.settings.broker import BrokerSettings

CRL = "minikafka.ssl.crl.location"
MIDDLE = Identity("CN=middle", ROOT, is_authority=True)
ALICE, BOB, CAROL = Identity("CN=alice", ROOT), Identity("CN=bob", ROOT), Identity("CN=c", MIDDLE)


def crl(issuer, *revoked, days=1, others=0, encoding=Encoding.PEM) -> bytes:
    now = datetime.now(UTC)
    serials = [*(each.certificate.serial_number for each in revoked), *range(1, others + 1)]
    entries = [x509.RevokedCertificateBuilder(serial, now).build() for serial in serials]
    builder = x509.CertificateRevocationListBuilder(
        issuer.name, now - timedelta(2), now + timedelta(days), [], entries
    )
    return builder.sign(issuer.key, hashes.SHA256()).public_bytes(encoding)


async def accepted(server, tmp_path, *clients) -> list[Identity]:
    found = []
    for each in clients:
        try:
            await server.principal(client_context(ROOT, each.write_pem(tmp_path / "client.pem")))
        except ssl.SSLError, ConnectionError, EOFError:
            continue
        found.append(each)
    return found


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        (crl(ROOT, BOB) + crl(MIDDLE), [ALICE, CAROL]),
        (crl(ROOT) + crl(MIDDLE, CAROL), [ALICE, BOB]),
        (crl(ROOT, MIDDLE) + crl(MIDDLE), [ALICE, BOB]),
        (crl(ROOT, BOB, encoding=Encoding.DER), [ALICE]),
        (crl(ROOT, BOB, others=5000), [ALICE]),
        (crl(ROOT, days=-1), []),
        (crl(Identity("CN=root")), []),
    ],
    ids=["leaf", "deep leaf", "intermediate", "DER", "large", "expired", "forged"],
)
@pytest.mark.parametrize("trusted", [ROOT.pem, MIDDLE.chain_pem], ids=["root", "chain"])
async def test_only_unrevoked_chains_with_current_lists_pass(tmp_path, trusted, content, expected):
    (tmp_path / "crl").write_bytes(content)
    values = MUTUAL | {CRL: f"{tmp_path}/crl", "ssl.truststore.certificates": trusted}
    async with listening(values) as server:
        assert await accepted(server, tmp_path, ALICE, BOB, CAROL) == expected


async def test_a_list_in_a_pem_trust_store_takes_effect(tmp_path):
    values = MUTUAL | {"ssl.truststore.certificates": ROOT.pem + crl(ROOT, BOB).decode()}
    async with listening(values) as server:
        assert await accepted(server, tmp_path, ALICE, BOB) == [ALICE]


async def test_certificates_in_the_list_file_are_not_trusted(tmp_path):
    other = Identity("CN=other")
    (tmp_path / "crl").write_bytes(crl(ROOT) + crl(other) + other.pem.encode())
    async with listening(MUTUAL | {CRL: f"{tmp_path}/crl"}) as server:
        assert await accepted(server, tmp_path, ALICE, Identity("CN=alice", other)) == [ALICE]


@pytest.mark.parametrize("key", [CRL, OWN + CRL])
async def test_setting_the_same_path_again_reloads_the_lists(tmp_path, key):
    (tmp_path / "crl").write_bytes(crl(ROOT))
    values = MUTUAL | {key: f"{tmp_path}/crl", "inter.broker.listener.name": "CLIENT"}
    async with listening(values) as server:
        assert await accepted(server, tmp_path, ALICE, BOB) == [ALICE, BOB]
        (tmp_path / "crl").write_bytes(crl(ROOT, BROKER))
        with pytest.raises(SecurityConfigError, match="certificate revoked"):
            server.security.validate(settings_of(values), [key])
        (tmp_path / "crl").write_bytes(crl(ROOT, BOB))
        server.security.validate(settings_of(values), [key])
        factory = server.security.of_listener(settings_of(values).listeners[0]).tls
        factory.reconfigure(settings_of(values), [key])
        assert await accepted(server, tmp_path, ALICE, BOB) == [ALICE]


async def test_a_handshake_that_spans_a_revocation_is_dropped(tmp_path):
    (tmp_path / "crl").write_bytes(crl(ROOT))
    values = MUTUAL | {CRL: f"{tmp_path}/crl"}
    async with listening(values) as server, rig.client(server.port) as raw:
        bob = TlsClient(raw, client_context(ROOT, BOB.write_pem(tmp_path / "bob.pem")))
        await raw.send(bob.hello())
        greeting = await bob.loop.sock_recv(bob.sock, 1 << 18)
        (tmp_path / "crl").write_bytes(crl(ROOT, BOB))
        factory = server.security.of_listener(settings_of(values).listeners[0]).tls
        factory.reconfigure(settings_of(values), [CRL])

        async def finish_and_ask():
            bob._incoming.write(greeting)
            await bob.shake_hands()
            await bob.ask(rig.OTHER)

        with pytest.raises((ssl.SSLError, ConnectionError, EOFError)):
            await finish_and_ask()
        assert await accepted(server, tmp_path, ALICE) == [ALICE]


@pytest.mark.parametrize(
    ("content", "trusted", "expected"),
    [
        (None, ROOT, "No such file"),
        (b"", ROOT, "not a valid certificate revocation list"),
        (ROOT.der, ROOT, "not a valid certificate revocation list"),
        (ROOT.pem.encode(), ROOT, "missing or incomplete"),
        (crl(ROOT) + crl(MIDDLE)[:-40], ROOT, "missing or incomplete"),
        (crl(MIDDLE), MIDDLE, "must also contain CN=root"),
    ],
    ids=["absent", "empty", "DER certificate", "PEM certificate", "truncated", "no root"],
)
def test_unusable_lists_fail_startup(tmp_path, content, trusted, expected):
    if content is not None:
        (tmp_path / "crl").write_bytes(content)
    values = MUTUAL | {CRL: f"{tmp_path}/crl", "ssl.truststore.certificates": trusted.pem}
    with pytest.raises(SecurityConfigError, match=expected):
        NodeSecurity(settings_of(values))


def test_jvm_options_supply_only_the_stores_that_the_settings_lack(tmp_path, caplog):
    other = Identity("CN=other")
    (tmp_path / "keys").write_bytes(jks("hush", [ALICE]))
    (tmp_path / "trust").write_bytes(pkcs12_trust_store("hush", other))
    properties = {
        "javax.net.ssl.keyStore": f"{tmp_path}/keys",
        "javax.net.ssl.keyStorePassword": "hush",
        "javax.net.ssl.trustStore": f"{tmp_path}/trust",
        "javax.net.ssl.trustStorePassword": "hush",
    }

    def subjects(values):
        settings = BrokerSettings.parse(settings_of(values).originals, properties)
        stores = NodeSecurity(settings).of_listener(settings.listeners[0]).tls.contexts.stores
        return stores.keys[0].chain[0].subject, stores.trusted[0].subject

    assert subjects({"ssl.client.auth": "required"}) == ("CN=alice", "CN=other")
    assert caplog.text == ""
    assert subjects(MUTUAL) == ("CN=broker", "CN=root")
    assert "-Djavax.net.ssl.trustStore," in caplog.text
    assert "hush" not in caplog.text


def test_the_longest_lasting_list_of_each_issuer_gives_its_expiry(tmp_path):
    (tmp_path / "crl").write_bytes(crl(ROOT, days=38) + crl(MIDDLE, CAROL, days=6))
    trusted = ROOT.pem + crl(ROOT, days=-1).decode()
    values = MUTUAL | {CRL: f"{tmp_path}/crl", "ssl.truststore.certificates": trusted}
    contexts = SslFactory(settings_of(values), "CLIENT", "SSL").contexts
    now_ms = datetime.now(UTC).timestamp() * 1000
    assert [
        (issuer, round((wall_ms - now_ms) / 86_400_000), round((due_ms - now_ms) / 86_400_000))
        for wall_ms, due_ms, issuer in contexts.list_expiries
    ] == [("CN=middle", 6, 4), ("CN=root", 38, 28)]


def test_each_key_of_an_issuer_needs_its_own_list():
    start = datetime(2030, 1, 1, tzinfo=UTC)

    def signed_by(issuer, days):
        key_id = x509.AuthorityKeyIdentifier.from_issuer_public_key(issuer.key.public_key())
        builder = x509.CertificateRevocationListBuilder(issuer.name, start, start + timedelta(days))
        signed = builder.add_extension(key_id, critical=False).sign(issuer.key, hashes.SHA256())
        return signed.public_bytes(Encoding.DER)

    lists = [signed_by(ROOT, 4), signed_by(Identity("CN=root"), 90), b"malformed"]
    (expiry,) = list_expiries(lists)
    assert expiry.due_ms == (start + timedelta(3)).timestamp() * 1000
    (expiry,) = list_expiries([signed_by(ROOT, -12)])  # It ends before it begins.
    assert expiry.due_ms == expiry.wall_ms
