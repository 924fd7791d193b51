"""Permissions to create, describe, renew and expire delegation tokens, and authentication with a
token.
"""

import asyncio
import hmac
from base64 import b64encode

import pytest
from harness.security.logins import SHA_256, SHA_512, Client, logged_in, until_serving, with_broker

from minikafka.channel.sasl_mechanisms import Scram
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from minikafka.protocol.messages.create_delegation_token import (
    CreatableRenewers,
    CreateDelegationTokenRequest,
)
from minikafka.protocol.messages.describe_delegation_token import (
    DescribeDelegationTokenOwner,
    DescribeDelegationTokenRequest,
)
from minikafka.protocol.messages.expire_delegation_token import ExpireDelegationTokenRequest
from minikafka.protocol.messages.renew_delegation_token import RenewDelegationTokenRequest
from minikafka.sim.node import PORT

TOKENS = {
    "delegation.token.secret.key": "key",
    "delegation.token.expiry.time.ms": "60000",
    "delegation.token.max.lifetime.ms": "100000",
    "delegation.token.expiry.check.interval.ms": "150000",
}
ACLS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}


async def create(client, renewer="User:bob", owner=":", lifetime_ms=-1):
    (owner_type, owner_name), (kind, name) = owner.split(":"), renewer.split(":")
    request = CreateDelegationTokenRequest(
        owner_principal_type=owner_type,
        owner_principal_name=owner_name,
        renewers=[CreatableRenewers(principal_type=kind, principal_name=name)],
        max_lifetime_ms=lifetime_ms,
    )
    return await client.call(request)


async def renew(client, token, period_ms=-1):
    return await client.call(
        RenewDelegationTokenRequest(hmac=token.hmac, renew_period_ms=period_ms)
    )


async def expire(client, token, period_ms=-1):
    request = ExpireDelegationTokenRequest(hmac=token.hmac, expiry_time_period_ms=period_ms)
    return await client.call(request)


async def describe(client, *owners):
    named = [DescribeDelegationTokenOwner(principal_type="User", principal_name=n) for n in owners]
    return await client.call(DescribeDelegationTokenRequest(owners=named or None))


async def holder(token, mechanism=SHA_256, *, as_token=True):
    """Return a connection that has tried to authenticate with the token, successfully or not."""
    client, scram = await Client.connect(), Scram(mechanism, token.token_id, password_of(token))
    await client.exchange(mechanism, scram.exchange("nonce", is_token=as_token))
    return client


def password_of(token):
    return b64encode(token.hmac).decode()


def test_renewers_of_a_token_are_limited_together():
    async def check(node):
        alice = await logged_in("alice")
        renewer = CreatableRenewers(principal_type="User", principal_name="x" * 1000)
        for count, code in ((32, ErrorCode.NONE), (33, ErrorCode.INVALID_REQUEST)):
            token = await alice.call(CreateDelegationTokenRequest(renewers=[renewer] * count))
            assert token.error_code == code

    with_broker(TOKENS, check)


def test_token_authenticates_as_its_owner_until_it_expires():
    async def check(node):
        alice, bob = await logged_in("alice"), await logged_in("bob")
        token = await create(alice)
        issued_ms = token.issue_timestamp_ms
        assert token.hmac == hmac.digest(b"key", token.token_id.encode(), "sha512")
        assert token.expiry_timestamp_ms - issued_ms == 60_000
        first, second = await holder(token), await holder(token, SHA_512)
        assert 59_000 < first.lifetime_ms <= 60_000
        assert [await each.is_served() for each in (first, second)] == [True, True]
        assert not await (await holder(token, as_token=False)).is_served()
        await asyncio.sleep(50)
        assert (await renew(bob, token)).expiry_timestamp_ms - issued_ms == 100_000
        await asyncio.sleep(20)
        assert not await first.is_served()
        node.crash(power=True)
        node.start()
        await until_serving(node)
        assert await (await holder(token)).is_served()
        await asyncio.sleep(31)
        alice = await logged_in("alice")
        assert not await (await holder(token)).is_served()
        assert [(await each(alice, token, 1)).error_code for each in (renew, expire)] == [
            ErrorCode.DELEGATION_TOKEN_EXPIRED,
            ErrorCode.DELEGATION_TOKEN_EXPIRED,
        ]
        await asyncio.sleep(130)
        assert (await describe(alice)).tokens == []

    with_broker(TOKENS, check)


def test_token_that_is_not_renewed_expires_before_its_maximum_lifetime():
    async def check(node):
        alice = await logged_in("alice")
        token = await create(alice)
        await asyncio.sleep(61)
        client, scram = await Client.connect(), Scram(SHA_256, token.token_id, password_of(token))
        code = await client.exchange(SHA_256, scram.exchange("nonce", is_token=True))
        assert code == ErrorCode.SASL_AUTHENTICATION_FAILED
        assert (await renew(alice, token)).error_code == ErrorCode.DELEGATION_TOKEN_EXPIRED

    with_broker(TOKENS, check)


def test_token_lives_no_longer_than_requested_or_configured():
    async def check(node):
        alice = await logged_in("alice")
        for requested_ms, expiry_ms, max_ms in [(5000, 5000, 5000), (10**9, 60_000, 100_000)]:
            token = await create(alice, lifetime_ms=requested_ms)
            assert token.expiry_timestamp_ms - token.issue_timestamp_ms == expiry_ms
            assert token.max_timestamp_ms - token.issue_timestamp_ms == max_ms
        for change, period_ms, expiry_ms in [(renew, 10**9, 60_000), (expire, 5000, 5000)]:
            changed = await change(alice, token, period_ms)
            assert 0 <= changed.expiry_timestamp_ms - token.issue_timestamp_ms - expiry_ms < 1000

    with_broker(TOKENS, check)


def test_controller_also_refuses_to_change_tokens_for_an_anonymous_client():
    async def check(node):
        token = await create(await logged_in("alice"), renewer="User:ANONYMOUS")
        client = await Client.connect(PORT + 1)
        calls = create(client), renew(client, token), expire(client, token)
        assert [(await call).error_code for call in calls] == [
            ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
        ] * 3

    with_broker(TOKENS, check)


def test_stored_token_is_unusable_once_the_secret_key_is_empty():
    async def check(node):
        token = await create(await logged_in("alice"))
        node.crash(power=False)
        node.settings.delegation_token_secret_key = ""
        node.start()
        await until_serving(node)
        token.hmac = hmac.digest(b"", token.token_id.encode(), "sha512")
        assert not await (await holder(token)).is_served()

    with_broker(TOKENS, check)


def test_only_owner_and_renewers_with_own_credentials_can_change_a_token():
    async def check(node):
        alice, bob, carol = [await logged_in(name) for name in ("alice", "bob", "carol")]
        token = await create(alice, lifetime_ms=30_000)
        assert token.max_timestamp_ms - token.issue_timestamp_ms == 30_000
        for client in (await holder(token), await Client.connect(PORT)):
            calls = create(client), renew(client, token), expire(client, token), describe(client)
            assert [(await call).error_code for call in calls] == [
                ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
            ] * 4
        assert [(await each(carol, token)).error_code for each in (renew, expire)] == [
            ErrorCode.DELEGATION_TOKEN_OWNER_MISMATCH,
            ErrorCode.DELEGATION_TOKEN_OWNER_MISMATCH,
        ]
        assert (
            await create(alice, renewer="Group:all")
        ).error_code == ErrorCode.INVALID_PRINCIPAL_TYPE
        assert (
            await create(alice, owner="Group:all")
        ).error_code == ErrorCode.INVALID_PRINCIPAL_TYPE
        assert (
            await create(alice, renewer="User:" + "x" * 32_767)
        ).error_code == ErrorCode.INVALID_REQUEST
        latest = await expire(bob, token, 2**63 - 1)
        assert latest.expiry_timestamp_ms == token.max_timestamp_ms
        assert (await expire(alice, token)).error_code == ErrorCode.NONE
        assert not await (await holder(token)).is_served()
        assert (await renew(bob, token)).error_code == ErrorCode.DELEGATION_TOKEN_NOT_FOUND

    with_broker(TOKENS, check)


@pytest.mark.parametrize("on_token", [True, False])
def test_access_to_other_users_tokens_needs_acls(on_token):
    async def check(node):
        alice, bob, carol = [await logged_in(name) for name in ("alice", "bob", "carol")]
        operator, token = await Client.connect(PORT), await create(alice)

        async def grant(operation, resource_type, name):
            acl = AclCreation(
                resource_type=resource_type,
                resource_name=name,
                principal="User:carol",
                host="*",
                operation=operation,
                permission_type=3,
            )
            await operator.call(CreateAclsRequest(creations=[acl]))

        assert [len((await describe(each)).tokens) for each in (alice, bob, carol)] == [1, 1, 0]
        await (grant(8, 6, token.token_id) if on_token else grant(14, 7, "User:alice"))
        assert [each.hmac for each in (await describe(carol, "alice")).tokens] == [token.hmac]
        assert (await describe(carol, "carol")).tokens == []
        refused = await create(carol, owner="User:alice")
        assert (refused.error_code, refused.principal_name, refused.hmac) == (
            ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED,
            "alice",
            b"",
        )
        await grant(13, 7, "User:alice")
        made = await create(carol, owner="User:alice")
        assert (made.principal_name, made.token_requester_principal_name) == ("alice", "carol")

    with_broker(TOKENS | ACLS, check)


@pytest.mark.parametrize("version", [1, 2, 3])
def test_only_version_3_names_the_requester(version):
    async def check(node):
        alice = await logged_in("alice")
        made = await alice.call(CreateDelegationTokenRequest(), version)
        (listed,) = (await alice.call(DescribeDelegationTokenRequest(owners=None), version)).tokens
        for each in (made, listed):
            assert (each.principal_name, each.hmac) == ("alice", made.hmac)
            assert each.token_requester_principal_name == ("alice" if version == 3 else "")

    with_broker(TOKENS, check)


def test_tokens_are_disabled_without_a_secret_key():
    async def check(node):
        alice = await logged_in("alice")
        token = await create(alice)
        answers = [token, await renew(alice, token), await expire(alice, token)]
        assert [each.error_code for each in (*answers, await describe(alice))] == [
            ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED
        ] * 4

    with_broker({}, check)
