"""The SDK survives tokens that are briefly rejected or end early. All times are simulated."""

import asyncio

import pytest
from harness.security.logins import OAUTHBEARER, SASL_PORT, with_broker

from minikafka.runtime.clock import WallClock
from minikafka.server.security.sasl.unsecured_tokens import UnsecuredLogin
from minikafka_client import OAuthToken, Producer, SaslError

BRIEF_SESSIONS = {"connections.max.reauth.ms": "5000"}


def now() -> float:
    return asyncio.get_running_loop().time()


def token(lifetime_s: int = 3600) -> str:
    options = {
        "unsecuredLoginStringClaim_sub": "alice",
        "unsecuredLoginLifetimeSeconds": str(lifetime_s),
    }
    return UnsecuredLogin(options).token(WallClock().now_ms() - 1000)


def producer_with(provide) -> Producer:
    async def provider():
        return provide()

    return Producer(
        f"broker:{SASL_PORT}", security_protocol="SASL_PLAINTEXT", sasl_token_provider=provider
    )


async def send_for(producer: Producer, seconds: float) -> float:
    """Keep sending, and return how long the slowest record took."""
    end, slowest_s = now() + seconds, 0.0
    while (began := now()) < end:
        await producer.send("orders", b"x")
        slowest_s = max(slowest_s, now() - began)
        await asyncio.sleep(0.5)
    return slowest_s


def test_rejected_token_is_retried_for_ten_seconds_each_time():
    async def check(node):
        valid_from = 0
        async with producer_with(lambda: token() if now() >= valid_from else "bad") as producer:
            for _ in range(2):
                valid_from = now() + 8
                assert await send_for(producer, 15) > 3
            began, valid_from = now(), now() + 100
            with pytest.raises(SaslError, match="the token was rejected"):
                await send_for(producer, 60)
            assert 10 <= now() - began < 18

    with_broker(BRIEF_SESSIONS, check)


def test_first_token_is_not_retried():
    async def check(node):
        began = now()
        with pytest.raises(SaslError):
            async with producer_with(lambda: "bad"):
                pass
        assert now() - began < 2

    with_broker({}, check)


@pytest.mark.parametrize(("starts_after_s", "renewed_after_s"), [(0, 5), (0, 11), (10, 11)])
def test_token_that_ends_before_its_stated_lifetime_is_replaced(starts_after_s, renewed_after_s):
    async def check(node):
        old, renewed_at = token(10), now() + renewed_after_s
        await asyncio.sleep(starts_after_s)
        async with producer_with(
            lambda: OAuthToken(old if now() < renewed_at else token(), 300)
        ) as producer:
            assert await send_for(producer, 20) < 5
        assert now() < renewed_at + 25

    entry = f'{OAUTHBEARER} unsecuredValidatorAllowableClockSkewMs="30000";'
    with_broker({"listener.name.client.oauthbearer.sasl.jaas.config": entry}, check)


def test_renewed_sessions_do_not_call_the_provider_while_the_token_is_valid():
    async def check(node):
        unused = [OAuthToken(token(), 3600)] * 2
        async with producer_with(unused.pop) as producer:
            await send_for(producer, 20)
            assert producer.metrics()["successful-reauthentication-total"]
        assert len(unused) == 1

    with_broker(BRIEF_SESSIONS, check)
