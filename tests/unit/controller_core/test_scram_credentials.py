"""AlterUserScramCredentials: credentials are stored as the keys that RFC 5802 derives."""

import base64
import hashlib
from typing import Any

import pytest

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
)

SHA_256, SHA_512 = 1, 2


def setting(user: str, mechanism: int = SHA_256, **fields: Any) -> ScramCredentialUpsertion:
    values: dict[str, Any] = {"iterations": 4096, "salt": b"salt", "salted_password": b"p" * 32}
    return ScramCredentialUpsertion(name=user, mechanism=mechanism, **values | fields)


def deleting(user: str, mechanism: int = SHA_256) -> ScramCredentialDeletion:
    return ScramCredentialDeletion(name=user, mechanism=mechanism)


def alter(bench: Any, *changes: Any) -> dict[str, tuple[int, str | None]]:
    request = AlterUserScramCredentialsRequest(
        deletions=[change for change in changes if isinstance(change, ScramCredentialDeletion)],
        upsertions=[change for change in changes if isinstance(change, ScramCredentialUpsertion)],
    )
    response = bench.take(bench.decide(request, 0))
    assert len({result.user for result in response.results}) == len(response.results)
    return {result.user: (result.error_code, result.error_message) for result in response.results}


def test_stored_keys_match_the_rfc_example(bench: Any) -> None:
    """The stored keys must verify the example exchange in RFC 7677 (user, pencil, 4096 rounds)."""
    salt = base64.b64decode("W22ZaJ0SNY7soEsUEjb6gQ==")
    salted = hashlib.pbkdf2_hmac("sha256", b"pencil", salt, 4096)
    changed = alter(bench, setting("user", salt=salt, salted_password=salted))
    assert changed == {"user": (ErrorCode.NONE, None)}
    stored = bench.image.scram_credentials["user", SHA_256]
    assert stored.salt == salt
    assert stored.iterations == 4096
    assert salted not in (stored.stored_key, stored.server_key)
    # The client proof in the RFC's example must match the stored key.
    said = (
        b"n=user,r=rOprNGfwEbeRWgbNEkqO,"
        b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,"
        b"c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
    )
    signature = hmac_sha256(stored.stored_key, said)
    proof = base64.b64decode("dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")
    client_key = bytes(a ^ b for a, b in zip(proof, signature, strict=True))
    assert hashlib.sha256(client_key).digest() == stored.stored_key
    # The server signature in the example must match the server key.
    signed = base64.b64encode(hmac_sha256(stored.server_key, said))
    assert signed == b"6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="


def hmac_sha256(key: bytes, data: bytes) -> bytes:
    """Compute an HMAC directly from its definition in RFC 2104."""
    padded = key.ljust(64, b"\0")
    inner = hashlib.sha256(bytes(b ^ 0x36 for b in padded) + data).digest()
    return hashlib.sha256(bytes(b ^ 0x5C for b in padded) + inner).digest()


def test_credentials_are_replaced_and_deleted_by_mechanism(bench: Any) -> None:
    alter(bench, setting("al"))
    alter(bench, setting("al", SHA_512, iterations=8192))
    alter(bench, setting("al", SHA_512, iterations=16384))
    credentials = bench.image.scram_credentials
    assert {key: record.iterations for key, record in credentials.items()} == {
        ("al", SHA_256): 4096,
        ("al", SHA_512): 16384,
    }
    assert len(credentials["al", SHA_512].stored_key) == 64
    assert alter(bench, deleting("al")) == {"al": (ErrorCode.NONE, None)}
    assert list(credentials) == [("al", SHA_512)]


@pytest.mark.parametrize(
    ("change", "code", "text"),
    [
        (setting("x", iterations=4095), ErrorCode.UNACCEPTABLE_CREDENTIAL, "Too few iterations"),
        (setting("x", iterations=16385), ErrorCode.UNACCEPTABLE_CREDENTIAL, "Too many iterations"),
        (setting("x", 3), ErrorCode.UNSUPPORTED_SASL_MECHANISM, "Unknown SCRAM mechanism"),
        (
            setting("x", 0, iterations=1),
            ErrorCode.UNSUPPORTED_SASL_MECHANISM,
            "Unknown SCRAM mechanism",
        ),
        (setting("", 9), ErrorCode.UNACCEPTABLE_CREDENTIAL, "Username must not be empty"),
        (
            setting("x", salted_password=b""),
            ErrorCode.UNACCEPTABLE_CREDENTIAL,
            "The salted password must not be empty",
        ),
        (deleting(""), ErrorCode.UNACCEPTABLE_CREDENTIAL, "Username must not be empty"),
        (deleting("x", 3), ErrorCode.UNSUPPORTED_SASL_MECHANISM, "Unknown SCRAM mechanism"),
        (
            deleting("x"),
            ErrorCode.RESOURCE_NOT_FOUND,
            "Attempt to delete a user credential that does not exist",
        ),
    ],
)
def test_invalid_change_is_rejected(bench: Any, change: Any, code: int, text: str) -> None:
    assert alter(bench, change, setting("other")) == {
        change.name: (code, text),
        "other": (ErrorCode.NONE, None),
    }
    assert list(bench.image.scram_credentials) == [("other", SHA_256)]


def test_user_can_be_changed_only_once_per_request(bench: Any) -> None:
    twice = {
        "al": (
            ErrorCode.DUPLICATE_RESOURCE,
            "A user credential cannot be altered twice in the same request",
        )
    }
    assert alter(bench, setting("al"), setting("al", SHA_512)) == twice
    # An error in the first change takes precedence.
    assert alter(bench, deleting("al"), setting("al"))["al"][0] == ErrorCode.RESOURCE_NOT_FOUND
    assert bench.image.scram_credentials == {}
    alter(bench, setting("al"))
    assert alter(bench, deleting("al"), setting("al")) == twice


def test_old_metadata_version_rejects_scram_credentials(bench: Any) -> None:
    bench.image.features["metadata.version"] = 10
    with pytest.raises(KafkaError) as refused:
        alter(bench, setting("al"))
    assert refused.value.code is ErrorCode.UNSUPPORTED_VERSION
