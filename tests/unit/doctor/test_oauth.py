"""The doctor reports OAuth listeners that verify no issuer or no audience."""

import pytest

from minikafka.doctor.judging.oauth import judge_oauth
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.keys.sasl import JWT_VALIDATOR

HANDLER = "listener.name.{}.oauthbearer.sasl.server.callback.handler.class"
SETTINGS = {
    "listeners": "PLAINTEXT://:1,A://:2,B://:3",
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,A:SASL_PLAINTEXT,B:SASL_SSL",
    "sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER",
    **{HANDLER.format(name): JWT_VALIDATOR for name in ("plaintext", "a", "b")},
}


def reported(more, claim):
    findings = judge_oauth([BrokerSettings.parse(SETTINGS | more)])
    of_claim = [each for each in findings if f"verify the {claim}" in each.problem]
    assert all(each.is_note == (claim == "audience") for each in of_claim)
    return [name for each in of_claim for name in each.subjects]


@pytest.mark.parametrize("claim", ["issuer", "audience"])
@pytest.mark.parametrize("key", ["expected", "allow.unverified"])
@pytest.mark.parametrize(
    ("prefix", "left"),
    [
        ("", []),
        ("listener.name.a.", ["B"]),
        ("listener.name.b.oauthbearer.", ["A"]),
        ("listener.name.b.plain.", ["A", "B"]),
    ],
)
def test_expected_value_or_explicit_consent_silences_the_doctor(claim, key, prefix, left):
    more = {f"{prefix}sasl.oauthbearer.{key}.{claim}": "true"}
    assert reported(more, claim) == left
    assert reported(more, "audience" if claim == "issuer" else "issuer") == ["A", "B"]


def test_only_listeners_that_validate_signed_tokens_count():
    assert reported({"listener.name.a.sasl.enabled.mechanisms": "PLAIN"}, "issuer") == ["B"]
    assert reported({HANDLER.format("b"): ""}, "issuer") == ["A"]


def test_blank_issuer_of_a_listener_overrides_the_general_one():
    key = "sasl.oauthbearer.expected.issuer"
    assert reported({key: "shop", f"listener.name.a.{key}": ""}, "issuer") == ["A"]
