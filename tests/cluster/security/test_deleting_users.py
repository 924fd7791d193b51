"""`minikafka users delete` warns about remaining delegation tokens, if it can look them up."""

import asyncio
import json
import os
import subprocess
import sys
from base64 import b64encode

import pytest
from harness.security.logins import SHA_256, SHA_512, Client
from harness.tools.commands import PATIENT, Commands
from harness.waiting import wait_until

from minikafka.cli.commands.users import command
from minikafka.protocol.messages.create_delegation_token import (
    CreatableRenewers,
    CreateDelegationTokenRequest,
)
from minikafka.testing import Cluster

LOOKUP = "DescribeDelegationToken"
DELETED = {"user": "shop", "mechanisms": [SHA_256]}


@pytest.fixture(scope="module")
def kafka():
    users = {"shop": "secret", "bank": "secret"}
    with Cluster(
        config={"delegation.token.secret.key": "key"},
        security={"kind": SHA_256.lower(), "tls": False, "users": users},
        listeners={"OPEN": "plaintext"},
    ) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def tokens(kafka):
    """Return the tokens that `shop` owns, has requested and may only renew."""

    async def create(requester, owner, renewer):
        host, _, port = kafka.bootstrap.partition(":")
        client = await Client.connect(int(port), host)
        assert not await client.log_in(requester, "secret", SHA_256)
        request = CreateDelegationTokenRequest(
            owner_principal_type="User",
            owner_principal_name=owner,
            renewers=[CreatableRenewers(principal_type="User", principal_name=renewer)],
        )
        token = await client.call(request)
        client.transport.close()
        await client.ends()
        assert not token.error_code
        return token

    roles = [("bank", "shop", "bank"), ("shop", "bank", "bank"), ("bank", "bank", "shop")]
    return [asyncio.run(create(*each)) for each in roles]


def as_bank(kafka):
    login = f"security.protocol=SASL_PLAINTEXT sasl.mechanism={SHA_256} sasl.username=bank"
    options = [word for each in login.split() for word in ("-X", each)]
    return Commands(kafka.bootstrap, (*PATIENT, *options, "-X", "sasl.password=secret"))


def mechanisms_of_shop(commands):
    return [each["mechanism"] for each in commands.json("users", "list") if each["user"] == "shop"]


def delete_shop(commands):
    """Delete one of the user's two credentials, which leaves its tokens. Return the messages."""
    commands.run("users", "set", "shop", stdin=b"secret\n")
    wait_until(lambda: len(mechanisms_of_shop(commands)) == 2)
    done = commands.run("users", "delete", "shop", "-m", SHA_256, "--json")
    assert json.loads(done.out) == DELETED
    wait_until(lambda: mechanisms_of_shop(commands) == [SHA_512])
    return done.err


def test_warning_names_the_owned_and_requested_tokens_without_their_secrets(kafka, tokens):
    owned, requested, renewable = tokens
    wait_until(lambda: requested.token_id in delete_shop(as_bank(kafka)))
    warning = delete_shop(as_bank(kafka))  # The first deletion has left the tokens in place.
    assert (
        f"shop can still authenticate as shop with the delegation token {owned.token_id}" in warning
    )
    assert f"as bank with the delegation token {requested.token_id}" in warning
    assert renewable.token_id not in warning
    for token in tokens:
        assert b64encode(token.hmac).decode() not in warning
        assert token.hmac.hex() not in warning


def test_warning_that_cannot_be_written_changes_nothing(kafka, tokens):
    commands = as_bank(kafka)
    wait_until(lambda: tokens[0].token_id in delete_shop(commands))
    commands.run("users", "set", "shop", "-m", SHA_256, stdin=b"secret\n")
    wait_until(lambda: len(mechanisms_of_shop(commands)) == 2)
    words = ("users", "delete", "shop", "-m", SHA_256, "-b", kafka.bootstrap, *commands.options)
    with open(os.devnull, "rb") as read_only:
        subprocess.run([sys.executable, "-m", "minikafka", *words], stderr=read_only, check=True)
    wait_until(lambda: mechanisms_of_shop(commands) == [SHA_512])


@pytest.mark.usefixtures("tokens")
def test_failed_lookup_changes_nothing(kafka, monkeypatch, caplog):
    assert delete_shop(Commands(kafka.bootstraps["OPEN"])) == ""
    for code in ("DELEGATION_TOKEN_AUTH_DISABLED", "UNKNOWN_SERVER_ERROR", "REQUEST_TIMED_OUT"):
        with kafka.faults.error(LOOKUP, code) as fault:
            assert delete_shop(as_bank(kafka)) == ""
            assert fault.hits == 1
    with kafka.faults.drop_response(LOOKUP, disconnect=True):
        assert delete_shop(as_bank(kafka)) == ""
    monkeypatch.setattr(command, "_TOKEN_LOOKUP_S", 0.1)
    with kafka.faults.drop_response(LOOKUP):
        assert delete_shop(as_bank(kafka)) == ""
    assert not caplog.records
