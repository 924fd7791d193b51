"""Deleting a SCRAM user ends its tokens and connections, unless the node's settings list it."""

import asyncio
from base64 import b64encode

from harness.security.logins import (
    SASL_PORT,
    SETTINGS,
    SHA_256,
    SHA_512,
    Client,
    logged_in,
    login_code,
    password_change,
    set_password,
    until_serving,
    with_broker,
)

from minikafka.channel.sasl_mechanisms import Scram
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_delegation_token import CreateDelegationTokenRequest
from minikafka.protocol.messages.describe_delegation_token import DescribeDelegationTokenRequest
from minikafka.protocol.records.metadata import RemoveUserScramCredentialRecord
from minikafka.server.controller_core.access.scram_credentials import credential_record
from minikafka.server.metadata.delta import MetadataDelta
from minikafka.server.metadata.difference import difference
from minikafka.server.metadata.image import MetadataImage
from minikafka.sim.node import PORT, BrokerNode

TOKENS = {"delegation.token.secret.key": "key"}


async def connected(user, host="broker"):
    client = await Client.connect(host=host)
    assert await client.log_in(user, "secret", SHA_512) == ErrorCode.NONE
    return client


async def new_token(client, owner):
    request = CreateDelegationTokenRequest(owner_principal_type="User", owner_principal_name=owner)
    token = await client.call(request)
    assert token.error_code == ErrorCode.NONE
    await asyncio.sleep(1)
    return token


async def holder(token):
    client, scram = (
        await Client.connect(),
        Scram(SHA_512, token.token_id, b64encode(token.hmac).decode()),
    )
    await client.exchange(SHA_512, scram.exchange("nonce", is_token=True))
    return client


async def served(*clients):
    return [await each.is_served() for each in clients]


def test_only_the_last_credential_takes_tokens_and_connections_with_it():
    async def check(_):
        operator = await Client.connect(PORT)
        for user, mechanism in (("shop", SHA_256), ("shop", SHA_512), ("bank", SHA_512)):
            await set_password(operator, user, "secret", mechanism)
        shop, bank = await connected("shop"), await connected("bank")
        roles = ((bank, "shop"), (shop, "bank"), (bank, "bank"))
        tokens = [await new_token(*each) for each in roles]
        lost = [shop, await holder(tokens[0]), await holder(tokens[1])]

        await set_password(operator, "shop", None, SHA_256)
        await set_password(operator, "shop", "changed", SHA_512)
        assert all(await served(*lost, *[await holder(each) for each in tokens]))

        await set_password(operator, "shop", None, SHA_512)
        assert not any(await served(*lost))
        assert await served(*[await holder(each) for each in tokens]) == [False, False, True]
        assert await bank.is_served()

    with_broker(TOKENS, check)


def test_broker_that_has_not_learned_of_the_deletion_obtains_no_token():
    async def check(node):
        of_other = {
            "node.id": "2",
            "process.roles": "broker",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": "1@broker:9093",
            "listeners": f"PLAINTEXT://other:{PORT},CLIENT://other:{SASL_PORT}",
        }
        other = BrokerNode(node.loop, "other", SETTINGS | TOKENS | of_other)
        other.start()
        await until_serving(other)
        operator = await Client.connect(PORT)
        await set_password(operator, "alice", "secret", SHA_512)
        alice = await connected("alice", "other")
        await new_token(alice, "alice")

        node.loop.network.cut("other", "broker")
        await set_password(operator, "alice", None, SHA_512)
        alice.send(CreateDelegationTokenRequest())
        await asyncio.sleep(0.1)
        node.loop.network.heal("other", "broker")
        await asyncio.sleep(5)

        with_plain = await logged_in("alice", "other")  # PLAIN has its own user of that name.
        assert not (await with_plain.call(DescribeDelegationTokenRequest(owners=None))).tokens
        await new_token(with_plain, "alice")

    with_broker(TOKENS, check)


def test_administrator_keeps_only_the_connection_that_deletes_its_user():
    async def check(_):
        operator = await Client.connect(PORT)
        for mechanism in (SHA_256, SHA_512):
            await set_password(operator, "admin", "secret", mechanism)
        asking, earlier, failed = [await connected("admin") for _ in range(3)]
        await set_password(earlier, "admin", None, SHA_256)
        (result,) = (await failed.call(password_change("admin", None, SHA_256))).results
        assert result.error_code == ErrorCode.RESOURCE_NOT_FOUND

        await set_password(asking, "admin", None, SHA_512)
        assert await served(asking, earlier, failed) == [True, False, False]
        await set_password(asking, "admin", "new", SHA_512)
        assert await login_code("admin", "new", SHA_512) == ErrorCode.NONE
        await set_password(operator, "admin", None, SHA_512)
        assert not await asking.is_served()

    with_broker({}, check)


def test_lagging_broker_learns_of_a_deletion_from_a_record_or_a_snapshot():
    image, delta = MetadataImage(), MetadataDelta()
    credential = image.scram_credentials["shop", 1] = credential_record("shop", 1, b"s", b"p", 4096)
    delta.track(image, RemoveUserScramCredentialRecord(name="shop", mechanism=1))
    delta.track(MetadataImage(), credential)  # The user exists again.
    assert delta.deleted_users == difference(image, MetadataImage()).deleted_users == {"User:shop"}


def test_snapshot_may_hide_a_deletion_unless_the_user_has_kept_a_credential():
    def image(*passwords):
        found = MetadataImage()
        for number, password in enumerate(passwords, 1):
            record = credential_record("shop", number, b"salt", password, 4096)
            found.scram_credentials["shop", number] = record
        return found

    before = image(b"leaked", b"leaked")
    assert difference(before, image(b"fresh", b"fresh")).deleted_users == {"User:shop"}
    for after in (image(b"leaked", b"leaked"), image(b"leaked", b"fresh"), image(b"leaked")):
        assert not difference(before, after).deleted_users


def test_only_the_change_to_a_listed_user_is_refused():
    async def check(_):
        operator = await Client.connect(PORT)
        for password, code in (
            (None, ErrorCode.POLICY_VIOLATION),
            ("other", ErrorCode.POLICY_VIOLATION),
            ("listed", ErrorCode.NONE),
        ):
            request = password_change("shop", password, SHA_512)
            request.upsertions += password_change("guest", str(password), SHA_512).upsertions
            results = (await operator.call(request)).results
            assert {each.user: each.error_code for each in results} == {"shop": code, "guest": 0}
            await asyncio.sleep(1)
            assert await login_code("shop", "listed", SHA_512) == ErrorCode.NONE
            assert await login_code("guest", str(password), SHA_512) == ErrorCode.NONE

    with_broker({"minikafka.scram.users": "shop=listed"}, check)
