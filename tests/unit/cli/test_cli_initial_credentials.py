"""Tests the credentials and the error messages of `minikafka storage format --add-scram`."""

from random import Random

import pytest

from minikafka.server.node.formatting.errors import FormatError
from minikafka.server.node.formatting.initial_credentials import initial_credentials

NEWEST = 30


def test_derived_keys_match_kafka() -> None:
    """The inputs are the example from Kafka's tool, and a password with a fixed salt."""
    words = [
        'SCRAM-SHA-512=[name=alice,iterations=8192,salt="N3E=",saltedpassword="YCE="]',
        "SCRAM-SHA-256=[name=bob,password=a,salt=N3E]",
    ]
    alice, bob = initial_credentials(words, NEWEST, Random(1))
    assert (alice.name, alice.mechanism, alice.salt, alice.iterations) == ("alice", 2, b"7q", 8192)
    assert alice.stored_key.hex().startswith("7176a349f91eb2e11d99e957308135")
    assert alice.server_key.hex().startswith("4c617c0eddee5ac6585f2fbf501b7c")
    assert (bob.name, bob.mechanism, bob.salt, bob.iterations) == ("bob", 1, b"7q", 4096)
    assert bob.stored_key.hex().startswith("71189c4e038f8920ad2eb635f4cff0d3")
    assert bob.server_key.hex().startswith("24102b8a5ed7dc0f087789a0566edd15")


def test_generated_salts_are_random() -> None:
    word = "SCRAM-SHA-256=[name=alice,password=a]"
    first, second = initial_credentials([word, word], NEWEST, Random(1))
    assert first.salt != second.salt
    assert first.stored_key != second.stored_key
    assert len(first.salt) > 16


@pytest.mark.parametrize(
    ("word", "message"),
    [
        ("x", "Failed to find equals sign in SCRAM argument 'x'"),
        ("SCRAM-SHA-1=[name=a,password=a]", "The add-scram mechanism SCRAM-SHA-1 is not supported"),
        ("SCRAM-SHA-256=name=a", "Expected configuration string to start with ["),
        ("SCRAM-SHA-256=[name=a", "Expected configuration string to end with ]"),
        ("SCRAM-SHA-256=[]", "No equals sign found in SCRAM component: "),
        ('SCRAM-SHA-256=[name=a,password="a,b"]', "SCRAM component: [hidden]"),
        ("SCRAM-SHA-256=[password=a]", "You must supply 'name' to add-scram"),
        ("SCRAM-SHA-256=[name=a]", "You must supply one of 'password' or 'saltedpassword'"),
        ("SCRAM-SHA-256=[name=a,saltedpassword=YCE=]", "You must supply 'salt' with"),
        ("SCRAM-SHA-256=[name=a,password=a,salt=!!]", "Failed to decode given salt: !!"),
        ("SCRAM-SHA-256=[name=a,password=a,iterations=x]", "Failed to parse iterations count: x"),
        ("SCRAM-SHA-256=[name=a,password=a,iterations=9]", "must be >= 4096 for add-scram using"),
        ("SCRAM-SHA-512=[name=a,password=a,iterations=16385]", "<= 16384 for add-scram using"),
        ("SCRAM-SHA-256=[name=a,password=a,c=d,b=c]", "Unknown SCRAM configurations: b, c"),
        ("SCRAM-SHA-256=[name=a,password=]", "must not be empty"),
    ],
)
def test_invalid_credentials_are_rejected_with_kafkas_messages(word: str, message: str) -> None:
    with pytest.raises(FormatError) as refused:
        initial_credentials([word], NEWEST, Random(1))
    assert message in str(refused.value)


def test_old_metadata_version_rejects_scram() -> None:
    word = "SCRAM-SHA-256=[name=a,password=a]"
    assert len(initial_credentials([word], 11, Random(1))) == 1
    with pytest.raises(FormatError, match=r"only supported in metadata\.version 3\.5-IV2 or later"):
        initial_credentials([word], 10, Random(1))
