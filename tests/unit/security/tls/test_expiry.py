"""The expiry of a listener's certificate, for each kind of key store."""

import sys

import pytest
from harness.security.certificates import Identity, jks
from unit.security.tls.listeners import settings_of

from minikafka.server.security.tls.certificate import read_certificate
from minikafka.server.security.tls.expiry import first_expiry
from minikafka.server.security.tls.factory import SslFactory

ROOT = Identity("CN=root", days=(-1, 20_000))
ISSUER = Identity("CN=issuer", ROOT, is_authority=True, days=(-1, 40))


def expiry_of(identity):
    certificate = identity.certificate
    return certificate.not_valid_after_utc.timestamp() * 1000, certificate.subject.rfc4514_string()


def loaded(tmp_path, content):
    (tmp_path / "store").write_bytes(content)
    values = {"ssl.keystore.location": str(tmp_path / "store"), "ssl.keystore.password": "secret"}
    return SslFactory(settings_of(values), "CLIENT", "SSL").contexts.expiry


@pytest.mark.parametrize("days", [-1, 10, 90])
def test_first_certificate_of_the_chain_to_expire_counts_in_every_format(tmp_path, days):
    own = Identity("CN=node", ISSUER, days=(-5, days))
    expected = expiry_of(own if days < 40 else ISSUER)
    for store in (jks("secret", [own]), own.pkcs12("secret"), own.key_pem() + own.chain_pem):
        assert loaded(tmp_path, store.encode() if isinstance(store, str) else store) == expected
    assert SslFactory(settings_of(own.inline()), "CLIENT", "SSL").contexts.expiry == expected


def test_only_the_keys_that_the_listener_presents_count(tmp_path):
    used, unused = Identity("CN=used", ROOT), Identity("CN=unused", ROOT, days=(-9, -1))
    assert loaded(tmp_path, jks("secret", [used, unused])) == expiry_of(used)
    rsa = Identity("CN=rsa", ROOT, days=(-1, 3), rsa_bits=2048)
    assert loaded(tmp_path, jks("secret", [used, unused, rsa])) == expiry_of(rsa)


def test_year_after_2049_is_read_and_a_malformed_time_is_skipped():
    assert first_expiry([read_certificate(ROOT.der)]) == expiry_of(ROOT)
    time = f"{ISSUER.certificate.not_valid_after_utc:%y%m%d%H%M%S}Z".encode()
    for wrong in (b"991332000000Z", b"x" * 13):
        assert first_expiry([read_certificate(ISSUER.der.replace(time, wrong))]) is None


@pytest.mark.skipif(sys.implementation.name == "pypy", reason="PyPy reveals only one certificate")
@pytest.mark.parametrize("protocol", ["TLSv1.2", "TLSv1.3"])
def test_issuer_that_the_listener_adds_from_its_trust_store_counts(protocol):
    authority = Identity("CN=authority", days=(-1, 5))
    own = Identity("CN=node", authority, days=(-1, 300))
    values = own.inline() | {
        "ssl.keystore.certificate.chain": own.pem,
        "ssl.truststore.certificates": Identity("CN=other", days=(-1, 2)).pem + authority.pem,
        "ssl.enabled.protocols": protocol,
    }
    for client_auth, first in (("required", authority), ("none", own)):
        settings = settings_of(values | {"ssl.client.auth": client_auth})
        assert SslFactory(settings, "CLIENT", "SSL").contexts.expiry == expiry_of(first)
