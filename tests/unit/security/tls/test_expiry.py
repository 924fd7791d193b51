"""The expiry of a listener's certificate, for each kind of key store."""

import pytest
from harness.security.certificates import Identity, jks
from unit.security.tls.listeners import settings_of

from minikafka.server.security.tls.certificate import read_certificate
from minikafka.server.security.tls.expiry import chain_expiries
from minikafka.server.security.tls.factory import SslFactory

ROOT = Identity("CN=root", days=(-1, 20_000))
ISSUER = Identity("CN=issuer", ROOT, is_authority=True, days=(-1, 40))


def expiry_of(identity):
    certificate = identity.certificate
    return certificate.not_valid_after_utc.timestamp() * 1000, certificate.subject.rfc4514_string()


def first(expiries):
    return min((each.wall_ms, each.subject) for each in expiries)


def of_listener(values):
    return first(SslFactory(settings_of(values), "CLIENT", "SSL").contexts.expiries)


def loaded(tmp_path, content):
    (tmp_path / "store").write_bytes(content)
    values = {"ssl.keystore.location": str(tmp_path / "store"), "ssl.keystore.password": "secret"}
    return of_listener(values)


@pytest.mark.parametrize("days", [-1, 10, 90])
def test_first_certificate_of_the_chain_to_expire_counts_in_every_format(tmp_path, days):
    own = Identity("CN=node", ISSUER, days=(-5, days))
    expected = expiry_of(own if days < 40 else ISSUER)
    for store in (jks("secret", [own]), own.pkcs12("secret"), own.key_pem() + own.chain_pem):
        assert loaded(tmp_path, store.encode() if isinstance(store, str) else store) == expected
    assert of_listener(own.inline()) == expected


def test_only_the_keys_that_the_listener_presents_count(tmp_path):
    used, unused = Identity("CN=used", ROOT), Identity("CN=unused", ROOT, days=(-9, -1))
    assert loaded(tmp_path, jks("secret", [used, unused])) == expiry_of(used)
    rsa = Identity("CN=rsa", ROOT, days=(-1, 3), rsa_bits=2048)
    assert loaded(tmp_path, jks("secret", [used, unused, rsa])) == expiry_of(rsa)


def test_year_after_2049_is_read_and_a_malformed_time_is_skipped():
    assert first(chain_expiries([read_certificate(ROOT.der)])) == expiry_of(ROOT)
    time = f"{ISSUER.certificate.not_valid_after_utc:%y%m%d%H%M%S}Z".encode()
    for wrong in (b"991332000000Z", b"x" * 13):
        assert chain_expiries([read_certificate(ISSUER.der.replace(time, wrong))]) == []


def trusting(chain, *trusted):
    return of_listener(
        chain[0].inline()
        | {
            "ssl.keystore.certificate.chain": "".join(each.pem for each in chain),
            "ssl.truststore.certificates": "".join(each.pem for each in trusted),
            "ssl.client.auth": "required",
        }
    )


def test_only_the_trusted_authorities_that_issued_the_chain_count():
    root, other = Identity("CN=root", days=(-1, 5)), Identity("CN=other", days=(-1, 2))
    issuer = Identity("CN=issuer", root, is_authority=True)
    own = Identity("CN=node", issuer)
    assert trusting([own, issuer], other, root) == expiry_of(root)
    assert trusting([own], other, root, issuer) == expiry_of(root)


def test_root_that_was_renewed_with_its_key_replaces_the_old_one():
    old = Identity("CN=root", days=(-1, 5))
    new, own = Identity("CN=root", days=(-1, 20), key=old.key), Identity("CN=node", old)
    assert trusting([own], old, new) == trusting([own, old], new, old) == expiry_of(new)


@pytest.mark.parametrize("has_key_ids", [True, False])
def test_root_with_the_same_name_and_another_key_hides_nothing(has_key_ids):
    old, new = (Identity("CN=root", days=(-1, end), has_key_ids=has_key_ids) for end in (5, 20))
    for issuer, expected in ((old, old), (new, new if has_key_ids else old)):
        own = Identity("CN=node", issuer, has_key_ids=has_key_ids)
        assert trusting([own], old, new) == expiry_of(expected)


def test_short_lived_certificate_is_due_in_its_last_quarter_but_its_root_is_due_earlier():
    def notice_hours(own):
        chain = chain_expiries([read_certificate(each.der) for each in own.chain])
        return [(each.wall_ms - each.due_ms) / 3_600_000 for each in chain]

    root = Identity("CN=root", days=(0, 8))
    issuer = Identity("CN=issuer", root, is_authority=True, days=(0, 4))
    assert notice_hours(Identity("CN=node", issuer, days=(0, 1))) == [6, 24, 14 * 24]
    assert notice_hours(Identity("CN=node", days=(0, 1))) == [6]
    assert notice_hours(Identity("CN=node", days=(0, 90))) == [14 * 24]
