"""The parsers for JKS, PEM and certificate subjects accept valid input and reject damaged input."""

from contextlib import suppress

import pytest
from cryptography import x509
from harness.security.certificates import Identity, der
from harness.security.certificates import jks as write_jks
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.tls import jks, pem
from minikafka.server.security.tls.certificate import distinguished_name, read_certificate
from minikafka.server.security.tls.der import DerError, read_element
from minikafka.server.security.tls.entries import StoreError
from minikafka.server.security.tls.principal_mapper import SslPrincipalMapper

ROOT = Identity("CN=root")
IDENTITIES = [ROOT, Identity("CN=a", ROOT), Identity("CN=b", Identity("CN=middle", ROOT))]
STORE = write_jks("secret", IDENTITIES[1:2], [ROOT])

seeded = seed(2253)
thorough = settings(database=None, max_examples=150)
passwords = st.text(st.characters(exclude_categories=("Cs",)), max_size=12)
identities = st.lists(st.sampled_from(IDENTITIES), max_size=3)
damages = st.lists(
    st.tuples(st.integers(0, 999), st.integers(0, 3), st.binary(max_size=3)), min_size=1, max_size=3
)


def damaged(content: bytes, changes: list[tuple[int, int, bytes]]) -> bytes:
    for thousandths, size, instead in changes:
        start = len(content) * thousandths // 1000
        content = content[:start] + instead + content[start + size :]
    return content


@seeded
@thorough
@given(identities, identities, passwords, passwords)
def test_a_jks_reads_back(keys, trusted, password: str, key_password: str) -> None:
    store = write_jks(password, keys, trusted, key_password)
    entries = jks.read_keys(store, password, key_password)
    assert [each.key_pem.decode() for each in entries] == [each.key_pem() for each in keys]
    assert [[c.der for c in each.chain] for each in entries] == [
        [c.der for c in each.chain] for each in keys
    ]
    assert [each.der for each in jks.read_trusted(store, None)] == [c.der for c in trusted + keys]
    with pytest.raises(StoreError, match="password"):
        jks.read_keys(store, password + "x", key_password)


@seeded
@thorough
@given(damages)
def test_a_damaged_jks_is_refused(changes) -> None:
    store = damaged(STORE, changes)
    if store != STORE:
        with pytest.raises((StoreError, DerError)):
            jks.read_keys(store, "secret", "secret")
    with suppress(StoreError, DerError):  # Without the checksum, all of the parser is reached.
        assert [e.key_pem.decode() for e in jks.read_keys(store, None, "secret")] in (
            [],
            [IDENTITIES[1].key_pem()],
        )


def test_a_jks_that_ends_early_is_refused() -> None:
    for size in range(len(STORE)):
        with pytest.raises(StoreError):
            jks.read_trusted(STORE[:size], None)


@seeded
@thorough
@given(damages)
def test_damaged_certificates_and_pem_raise_nothing_else(changes) -> None:
    with suppress(DerError):
        read_certificate(damaged(IDENTITIES[1].der, changes))
    with suppress(StoreError, DerError):
        pem.read_keys(damaged((ROOT.key_pem() + ROOT.pem).encode(), changes))


OIDS = {"2.5.4.10": b"\x55\x04\x0a", "2.5.4.11": b"\x55\x04\x0b", "2.5.4.7": b"\x55\x04\x07"}
values = st.text(st.sampled_from('aOU ,=+<>#;"\\\0/ü€'), min_size=1, max_size=6)
parts = st.dictionaries(st.sampled_from(list(OIDS)), values, min_size=1, max_size=2)


@seeded
@thorough
@given(st.lists(parts, max_size=4))
def test_subject_round_trips_and_cannot_be_forged(name: list[dict[str, str]]) -> None:
    """Another library parses the text, which shows that no value can forge a part of the name."""

    def attribute(oid: str, value: str) -> bytes:
        return der(0x30, der(6, OIDS[oid]), der(0x0C, value.encode()))

    encoded = der(0x30, *(der(0x31, *(attribute(*a) for a in part.items())) for part in name))
    read = x509.Name.from_rfc4514_string(distinguished_name(read_element(encoded)))
    assert [{a.oid.dotted_string: a.value for a in part} for part in read.rdns] == name


TOKENS = [*"()[]^$.*+?|-&,ab1", "(?i)", "(?:", "(?<n>", r"\p{Alpha}", r"\Q", r"\E", r"\w", "&&"]


@seeded
@thorough
@given(st.lists(st.sampled_from(TOKENS), max_size=8), st.text("$01{n}\\a", max_size=5))
def test_any_mapping_rule_is_accepted_or_rejected_cleanly(
    pattern: list[str], replacement: str
) -> None:
    with suppress(SecurityConfigError):
        mapper = SslPrincipalMapper(f"RULE:{''.join(pattern)}/{replacement}/,DEFAULT")
        assert all(mapper.name_of(subject) is not None for subject in ("", "a", "ab1"))
