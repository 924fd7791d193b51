"""Tests SASL without a real broker, and the validation of the security options."""

import asyncio
import threading
from typing import Any

import pytest
from harness.protocol.scripted import TOPIC, ScriptedCluster

from minikafka.channel.sasl_mechanisms import AuthenticationFailed, Scram
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.messages.sasl_authenticate import SaslAuthenticateResponse
from minikafka.protocol.messages.sasl_handshake import SaslHandshakeResponse
from minikafka_client import ConfigError, OAuthToken, Producer
from minikafka_client.security.settings import Security
from minikafka_client.security.tokens import TokenCache

# The example of RFC 7677, section 3.
NONCE = "rOprNGfwEbeRWgbNEkqO"
CHALLENGE = (
    b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
)
PROOF = b",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
SIGNATURE = b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
USER = {"sasl_username": "user", "sasl_password": "pencil"}


@pytest.mark.parametrize(
    ("final", "outcome"), [(SIGNATURE, StopIteration), (b"v=", AuthenticationFailed)]
)
def test_scram_authenticates_the_client_and_the_broker(
    final: bytes, outcome: type[Exception]
) -> None:
    exchange = Scram("SCRAM-SHA-256", "user", "pencil").exchange(NONCE)
    assert next(exchange) == b"n,,n=user,r=" + NONCE.encode()
    assert exchange.send(CHALLENGE).endswith(PROOF)
    with pytest.raises(outcome):
        exchange.send(final)


@pytest.mark.parametrize("challenge", [b"", CHALLENGE[:-1], CHALLENGE + b"000", b"r=x" + CHALLENGE])
def test_scram_does_not_answer_a_bad_challenge(challenge: bytes) -> None:
    exchange = Scram("SCRAM-SHA-256", "a,b=", "pencil").exchange(NONCE)
    assert b"n=a=2Cb=3D," in next(exchange)
    with pytest.raises(AuthenticationFailed):
        exchange.send(challenge)


@pytest.mark.parametrize(
    ("options", "text"),
    [
        (USER, "needs security_protocol"),
        ({**USER, "security_protocol": "SSL"}, "sasl_username has no effect"),
        ({"security_protocol": "TLS"}, "one of PLAINTEXT"),
        ({"security_protocol": "sasl_plaintext"}, "PLAIN needs sasl_username"),
        ({"security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "GSSAPI"}, "one of PLAIN"),
        ({"ssl_cafile": "absent.pem"}, "absent.pem: No such file"),
        ({"ssl_cafile": __file__}, "not in PEM format"),
        ({"ssl_certfile": __file__}, "ssl_password"),
    ],
)
def test_wrong_options_are_refused(options: Any, text: str) -> None:
    with pytest.raises(ConfigError, match=text):
        Security.of(options)


def test_secrets_stay_out_of_reprs() -> None:
    security = Security.of({**USER, "security_protocol": "SASL_PLAINTEXT"})
    assert "pencil" not in repr((security, OAuthToken("pencil")))


async def test_reauthentication_keeps_the_connection_and_the_order(
    scripted: ScriptedCluster,
) -> None:
    calls = 0

    async def provider() -> OAuthToken:
        nonlocal calls
        calls += 1
        if calls == 1:
            raise ConnectionError("the identity provider restarts")
        return OAuthToken("token", expires_in_s=600)

    for node in scripted.nodes:
        node.answers[ApiKey.SASL_HANDSHAKE] = lambda _: SaslHandshakeResponse()
        node.answers[ApiKey.SASL_AUTHENTICATE] = lambda _: SaslAuthenticateResponse(
            session_lifetime_ms=1
        )
    sent: list[bytes] = []
    async with Producer(
        scripted.bootstrap,
        batch_bytes=1,
        security_protocol="SASL_PLAINTEXT",
        sasl_token_provider=provider,
    ) as producer:
        while not producer.metrics()["successful-reauthentication-total"]:
            sent += [b"%d" % (len(sent) + number) for number in range(10)]
            await producer.send_many(TOPIC, sent[-10:])
        assert producer.metrics()["record-retry-total"] == 0
    assert scripted.stored == sent
    assert calls == 2


@pytest.mark.parametrize("value", ["opaque", "a.b+/c", "a.b.c", "a.____.c", "a.e30.c", "a.W10.c"])
async def test_token_without_a_readable_expiry_has_its_stated_lifetime(value: str) -> None:
    cache = TokenCache([OAuthToken(value, 3600)].pop)
    assert await cache.get(30) == await cache.get(30)


async def fetched_token() -> str:
    return "token"


def blocking_token() -> str:
    assert threading.current_thread() is not threading.main_thread()
    return "token"


@pytest.mark.parametrize(
    "provider",
    [
        blocking_token,
        lambda: fetched_token(),
        lambda: asyncio.get_running_loop().run_in_executor(None, blocking_token),
    ],
)
async def test_a_token_provider_may_be_any_function(provider: Any) -> None:
    assert (await TokenCache(provider).get(30)).value == "token"
