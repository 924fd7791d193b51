"""Tests certificate subjects and principal mapping rules against Java and Kafka 4.3."""

from pathlib import Path

import pytest
from harness.security.certificates import Identity, client_context, der
from unit.security.tls.listeners import MUTUAL, ROOT, listening

from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.tls.certificate import distinguished_name, read_certificate
from minikafka.server.security.tls.der import read_element
from minikafka.server.security.tls.principal_mapper import SslPrincipalMapper


@pytest.mark.parametrize(
    ("written", "javas"),
    [
        ("CN=billing,OU=Services,O=Shop,L=Bonn,ST=NRW,C=DE", None),
        ("UID=jo,DC=example,DC=com,STREET=Main 1", None),
        (r"CN=Doe\, Jo\+\"\\\<\>\;,O=Müller", None),
        ("CN=jo+OU=sales", None),
        (r"CN=\ a b\ ", None),
        ("CN=a=b#c", r"CN=a\=b\#c"),
        (
            "1.2.840.113549.1.9.1=a@b,2.5.4.5=42",
            "1.2.840.113549.1.9.1=#1603614062,2.5.4.5=#13023432",
        ),
    ],
)
def test_subject_is_formatted_as_in_java(written: str, javas: str | None) -> None:
    assert read_certificate(Identity(written).der).subject == (javas or written)


@pytest.mark.parametrize(
    ("value", "spelled"),
    [
        (der(0x1E, "Jö".encode("utf-16-be")), "CN=Jö"),
        (der(0x14, "Jö".encode("latin-1")), "CN=Jö"),
        (der(0x16, "Jö".encode()), "CN=Jö"),
        (der(0x0C, b"admin\0x"), r"CN=admin\00x"),
        (der(0x04, b"a"), "CN=#040161"),
    ],
)
def test_asn1_string_types_are_decoded(value: bytes, spelled: str) -> None:
    name = der(0x30, der(0x31, der(0x30, der(6, b"\x55\x04\x03"), value)))
    assert distinguished_name(read_element(name)) == spelled


ALICE, JURGEN = "CN=alice,OU=Services,O=Shop", "CN=Jürgen M,O=Shop"


@pytest.mark.parametrize(
    ("rules", "subject", "name"),
    [
        (",,DEFAULT,", ALICE, ALICE),
        ("", ALICE, None),
        ("RULE:^CN=(.*?),OU=Services.*$/$1/", ALICE, "alice"),
        ("RULE:^CN=(.*?),OU=Services.*$/$1/", JURGEN, None),
        ("RULE:CN=alice/x/", ALICE, None),
        ("RULE:^cn=(.*)$/$1/ , DEFAULT", ALICE, ALICE),
        ("RULE:.*/x/", ALICE, "xx"),
        (r"RULE:^CN=(\p{Alnum}+),.*$/$1/U", ALICE, "ALICE"),
        (r"RULE:^CN=(\p{Alnum}+),.*$/$1/U", JURGEN, None),
        (r"RULE:^CN=([\p{L}\s]+).*$/$1/L", JURGEN, "jürgen m"),
        (r"RULE:^CN=(\P{Punct}+).*$/$1/", JURGEN, "Jürgen M"),
        (r"RULE:^CN=([\w-.]+).*$/$1/", JURGEN, "J"),
        ("RULE:^CN=([a-z&&[^b]]+).*$/$1/", "CN=bob", None),
        ("RULE:^CN=([a-z&&[^b]]+).*$/$1/", ALICE, "alice"),
        ("RULE:^CN=(?<who>[^,]+).*$/${who}/", ALICE, "alice"),
        ("RULE:^CN=([^,]+).*$/$1@$4/", ALICE, "alice@$4"),
        ("RULE:^CN=([^,]+).*$/$12/", ALICE, "alice2"),
        ("RULE:^CN=(x)?(.*)$/$1$2/", "CN=bob", "bob"),
        (r"RULE:^CN=team\/(.*)$/a\/$1/", "CN=team/red", "a/red"),
        (r"RULE:^CN=(.*)$/\$1/", ALICE, "$1"),
        (r"RULE:(?iu)^CN=(\w+)$/$1/L", "CN=\u212aafka", None),
        (r"RULE:^CN=(?iu:([\w.]+|\p{Alpha}+))$/$1/L", "CN=\u212aafka", None),
        (r"RULE:(?u)^CN=(a)\d$/$1/", "CN=a\u0661", None),
        (r"RULE:(?u)^CN=(a)\s$/$1/", "CN=a\xa0", None),
        (r"RULE:(?u)^CN=(\S+).*$/$1/", "CN=a\xa0b", "a\xa0b"),
        (r"RULE:(?iu)^cn=(JÜ\w+).*$/$1/", JURGEN, "Jürgen"),
        ("RULE:^(?i)cn=(.*)$/$1/", "CN=bob", "bob"),
        (r"RULE:^\QCN=\E(.*)\z/$1/", "CN=bob", "bob"),
    ],
)
def test_first_matching_rule_determines_the_name(rules: str, subject: str, name: str) -> None:
    assert SslPrincipalMapper(rules).name_of(subject) == name


@pytest.mark.parametrize(
    "rule",
    [
        *("RULE:(?U)a/x/", "RULE:(?d)a/x/", r"RULE:\p{IsLatin}/x/"),
        *("default", "RULE:^CN=(.*)$/$1", "RULE:^CN=(.*)$/$1/LU", "RULE:^CN=(.*)$/$1/L DEFAULT"),
        *("RULE:^CN=(.*$/$1/", "RULE:a)/x/", "RULE:[a/x/", r"RULE:\p{Nonsense}/x/"),
        *("RULE:^CN=(.*)$/$/", "RULE:^CN=.*$/$1/", "RULE:(.*)/${who}/", "RULE:a{99999999999}/x/"),
    ],
)
def test_invalid_rule_is_quoted_in_the_error(rule: str) -> None:
    with pytest.raises(SecurityConfigError) as refusal:
        SslPrincipalMapper(f"RULE:x/y/,{rule}")
    assert rule in str(refusal.value)


@pytest.mark.parametrize(
    ("pattern", "rest", "principal"),
    [
        (r"^CN=(\w+)\b.*$", "", "User:admin"),
        (r"^CN=(\w+)$", "", "User:CN=adminé"),
        (r"^CN=(\w+),.*$", ",O=Shop", "User:CN=adminé,O=Shop"),
    ],
)
async def test_word_boundary_maps_a_longer_name_to_a_shorter_one(
    tmp_path: Path, pattern: str, rest: str, principal: str
) -> None:
    rules = {"ssl.principal.mapping.rules": f"RULE:{pattern}/$1/,DEFAULT"}
    async with listening(MUTUAL | rules) as listener:
        for name, expected in (("admin", "User:admin"), ("adminé", principal)):
            own = Identity(f"CN={name}{rest}", ROOT).write_pem(tmp_path / "own.pem")
            assert await listener.principal(client_context(ROOT, own)) == expected
