"""The broker serves no request before authentication, and limits the resources of unauthenticated
clients.
"""

import asyncio
import logging
import struct
from base64 import b64encode

import pytest
from harness.protocol.peer import framed
from harness.security.logins import (
    PLAIN,
    SHA_256,
    SHA_512,
    Client,
    logged_in,
    login_code,
    set_password,
    until_serving,
    with_broker,
)

from minikafka.channel.sasl_mechanisms import Scram
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.api_versions import ApiVersionsRequest
from minikafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.protocol.messages.sasl_authenticate import SaslAuthenticateRequest
from minikafka.protocol.messages.sasl_handshake import SaslHandshakeRequest
from minikafka.protocol.scram import SCRAM_BY_NAME
from minikafka.server.network import sasl_gate
from minikafka.sim.node import PORT
from minikafka_client import Admin, ClientError
from minikafka_client.admin.types import ResourceType

VERSIONS = ApiVersionsRequest(client_software_name="test", client_software_version="1")
HANDSHAKE = SaslHandshakeRequest(mechanism="PLAIN")
RIGHT = SaslAuthenticateRequest(auth_bytes=b"\0alice\0alice-secret")
WRONG = SaslAuthenticateRequest(auth_bytes=b"\0alice\0hush")
CREATE = CreateTopicsRequest(
    topics=[CreatableTopic(name="made", num_partitions=1, replication_factor=1)], timeout_ms=5000
)
LARGE = MetadataRequest(
    topics=[MetadataRequestTopic(name=f"{n:0200}") for n in range(3000)],
    allow_auto_topic_creation=False,
)


def now() -> float:
    return asyncio.get_running_loop().time()


@pytest.mark.parametrize(
    ("before", "codes"),
    [
        ([], []),
        ([VERSIONS], [ErrorCode.NONE]),
        ([VERSIONS, VERSIONS, HANDSHAKE, RIGHT], [ErrorCode.NONE]),
        ([RIGHT], []),
        ([HANDSHAKE, VERSIONS, RIGHT], [ErrorCode.NONE, ErrorCode.ILLEGAL_SASL_STATE]),
        ([HANDSHAKE, HANDSHAKE, RIGHT], [ErrorCode.NONE, ErrorCode.ILLEGAL_SASL_STATE]),
        ([HANDSHAKE, WRONG], [ErrorCode.NONE, ErrorCode.SASL_AUTHENTICATION_FAILED]),
        ([HANDSHAKE, WRONG, RIGHT], [ErrorCode.NONE, ErrorCode.SASL_AUTHENTICATION_FAILED]),
        (
            [HANDSHAKE, WRONG, HANDSHAKE, RIGHT],
            [ErrorCode.NONE, ErrorCode.SASL_AUTHENTICATION_FAILED],
        ),
        (
            [SaslHandshakeRequest(mechanism="GSSAPI"), HANDSHAKE, RIGHT],
            [ErrorCode.UNSUPPORTED_SASL_MECHANISM],
        ),
    ],
)
def test_request_is_not_served_without_successful_authentication(before, codes):
    async def check(node):
        client = await Client.connect()
        client.send(*before, CREATE)
        assert [(await client.receive()).error_code for _ in codes] == codes
        assert await client.ends()
        assert not node.broker.quorum.image.topics

    with_broker({}, check)


def test_fragmented_request_is_not_served_before_authentication():
    async def check(node):
        client, frame = await Client.connect(), framed(CREATE, 7)
        for piece in (frame[:9], frame[9:]):
            client.transport.write(piece)
            await asyncio.sleep(1)
        assert await client.ends()
        assert not node.broker.quorum.image.topics

    with_broker({}, check)


def test_requests_pipelined_after_authentication_are_served_and_may_be_large():
    async def check(node):
        client = await Client.connect()
        client.send(VERSIONS, HANDSHAKE, RIGHT, LARGE, CREATE, HANDSHAKE, RIGHT)
        answers = [await client.receive() for _ in range(7)]
        assert answers[1].mechanisms == ["PLAIN", SHA_256, SHA_512, "OAUTHBEARER"]
        assert (answers[2].error_code, answers[2].session_lifetime_ms) == (ErrorCode.NONE, 0)
        assert len(answers[3].topics) == 3000
        assert "made" in node.broker.quorum.image.topics
        assert [answer.error_code for answer in answers[5:]] == [
            ErrorCode.ILLEGAL_SASL_STATE,
            ErrorCode.ILLEGAL_SASL_STATE,
        ]

    with_broker({}, check)


@pytest.mark.parametrize(
    ("token", "message"),
    [
        (b"alice\0alice\0alice-secret", ""),
        (b"bob\0alice\0alice-secret", "authorization id that is different"),
        (b"\0alice\0bob-secret", "Invalid username or password"),
        (b"\0alice\0alice-secre", "Invalid username or password"),
        (b"\0hush\0alice-secret", "Invalid username or password"),
        (b"\0alice\0", "password not specified"),
        (b"\0\0hush", "username not specified"),
        (b"\0alice\0alice-secret\0", "expected 3 tokens, got 4"),
        (b"", "expected 3 tokens, got 1"),
    ],
)
def test_plain_returns_kafkas_error_messages_and_logs_no_secret(token, message, caplog):
    async def check(node):
        client = await Client.connect()
        await client.call(HANDSHAKE)
        answer = await client.call(SaslAuthenticateRequest(auth_bytes=token))
        assert answer.error_code == (
            ErrorCode.SASL_AUTHENTICATION_FAILED if message else ErrorCode.NONE
        )
        assert message in answer.error_message

    caplog.set_level(logging.DEBUG)
    with_broker({}, check)
    assert caplog.text.count("authentication failed") == bool(message)
    assert "-secre" not in caplog.text
    assert "hush" not in caplog.text


def test_other_jaas_options_are_not_users():
    async def check(node):
        assert await login_code("username", "broker") == ErrorCode.SASL_AUTHENTICATION_FAILED
        assert await login_code("alice") == ErrorCode.NONE

    entry = f'{PLAIN} username="broker" password="hush" user_alice="alice-secret";'
    with_broker({"listener.name.client.plain.sasl.jaas.config": entry}, check)


@pytest.mark.parametrize(
    ("mechanism", "first", "is_accepted"),
    [
        (SHA_256, "n,a=alice,n=alice,r=own", True),
        (SHA_256, "n,a=bob,n=alice,r=own", False),
        (SHA_256, "n,,n=alice,r=own,x=ï", False),
        (SHA_256, "n,,n=alice,r=" + "x" * 4096, False),
        (SHA_256, "n,,n=alice", False),
        ("OAUTHBEARER", "auth=Bearer x", False),
        ("OAUTHBEARER", "n,,\x01auth=Basic x\x01\x01", False),
    ],
    ids=["own id", "other id", "not ASCII", "too long", "no nonce", "no header", "no bearer"],
)
def test_invalid_first_message_fails_the_authentication(mechanism, first, is_accepted):
    async def check(node):
        await set_password(await Client.connect(PORT), "alice", "secret", SHA_256)
        client = await Client.connect()
        await client.call(SaslHandshakeRequest(mechanism=mechanism))
        answer = await client.call(SaslAuthenticateRequest(auth_bytes=first.encode()))
        assert answer.error_code == (
            ErrorCode.NONE if is_accepted else ErrorCode.SASL_AUTHENTICATION_FAILED
        )

    with_broker({}, check)


@pytest.mark.parametrize("request_", [RIGHT, WRONG])
def test_sasl_tokens_are_unwrapped_after_handshake_v0(request_):
    async def check(node):
        client = await Client.connect()
        await client.call(HANDSHAKE, 0)
        client.transport.write(struct.pack(">i", len(request_.auth_bytes)) + request_.auth_bytes)
        if request_ is RIGHT:
            assert await client.read_frame() == b""
            assert await client.is_served()
        else:
            assert await client.ends()

    with_broker({}, check)


def test_scram_credentials_can_be_added_changed_and_deleted():
    async def check(node):
        operator = await Client.connect(PORT)
        await set_password(operator, "a=b,c", "fïrst", SHA_256)
        await set_password(operator, "a=b,c", "other", SHA_512)
        tried = [("fïrst", SHA_256), ("other", SHA_512), ("other", SHA_256), ("fïrst", "PLAIN")]
        assert [await login_code("a=b,c", *each) for each in tried] == [
            ErrorCode.NONE,
            ErrorCode.NONE,
            ErrorCode.SASL_AUTHENTICATION_FAILED,
            ErrorCode.SASL_AUTHENTICATION_FAILED,
        ]
        wrong, unknown, staying = [await Client.connect() for _ in range(3)]
        await wrong.log_in("a=b,c", "wrong", SHA_256)
        await unknown.log_in("nobody", "wrong", SHA_256)
        assert wrong.told == unknown.told
        await staying.log_in("a=b,c", "other", SHA_512)
        await set_password(operator, "a=b,c", "second", SHA_256)
        await set_password(operator, "a=b,c", None, SHA_512)
        assert await staying.is_served()
        node.crash(power=True)
        node.start()
        await until_serving(node)
        tried = [("fïrst", SHA_256), ("second", SHA_256), ("other", SHA_512)]
        assert [await login_code("a=b,c", *each) for each in tried] == [
            ErrorCode.SASL_AUTHENTICATION_FAILED,
            ErrorCode.NONE,
            ErrorCode.SASL_AUTHENTICATION_FAILED,
        ]

    with_broker({}, check)


def test_a_scram_exchange_cannot_be_replayed():
    async def check(node):
        await set_password(await Client.connect(PORT), "alice", "secret", SHA_256)
        exchange, client = Scram(SHA_256, "alice", "secret").exchange("n"), await Client.connect()
        steps = [SaslHandshakeRequest(mechanism=SHA_256)]
        steps.append(SaslAuthenticateRequest(auth_bytes=next(exchange)))
        challenge = [await client.call(step) for step in steps][-1].auth_bytes
        steps.append(SaslAuthenticateRequest(auth_bytes=exchange.send(challenge)))
        assert (await client.call(steps[-1])).error_code == ErrorCode.NONE
        listener = await Client.connect()
        assert [(await listener.call(step)).error_code for step in steps] == [
            ErrorCode.NONE,
            ErrorCode.NONE,
            ErrorCode.SASL_AUTHENTICATION_FAILED,
        ]

    with_broker({}, check)


@pytest.mark.parametrize(
    ("nonce", "code"),
    [
        ("{}", ErrorCode.NONE),
        ("own{}", ErrorCode.NONE),
        ("own", ErrorCode.SASL_AUTHENTICATION_FAILED),
        ("{}x", ErrorCode.SASL_AUTHENTICATION_FAILED),
    ],
)
def test_valid_scram_proof_needs_the_nonce_of_its_exchange(nonce, code):
    def exchange():
        scram, first = SCRAM_BY_NAME[SHA_256], "n=alice,r=own"
        challenge = (yield f"n,,{first}".encode()).decode()
        final = "c=biws,r=" + nonce.format(challenge.partition(",")[0].removeprefix("r="))
        key = scram.client_key(scram.salted_password(b"secret", b"salt", 4096))
        proof = scram.masked(key, scram.stored_key(key), f"{first},{challenge},{final}".encode())
        yield f"{final},p=".encode() + b64encode(proof)

    async def check(node):
        await set_password(await Client.connect(PORT), "alice", "secret", SHA_256)
        assert await (await Client.connect()).exchange(SHA_256, exchange()) == code

    with_broker({}, check)


def test_failed_authentication_delay_does_not_block_other_clients():
    async def check(node):
        alice = await logged_in("alice")
        guessers = [await Client.connect() for _ in range(100)]
        began = now()
        for guesser in guessers:
            guesser.send(HANDSHAKE, WRONG)
        assert await alice.is_served()
        assert await login_code("bob") == ErrorCode.NONE
        assert now() - began < 1
        for guesser in guessers:
            assert [(await guesser.receive()).error_code for _ in range(2)] == [
                ErrorCode.NONE,
                ErrorCode.SASL_AUTHENTICATION_FAILED,
            ]
            assert 3 <= now() - began < 4

    with_broker({"connection.failed.authentication.delay.ms": "3000"}, check)


def test_authentication_has_time_and_size_limits():
    async def check(node):
        silent, slow, large = [await Client.connect() for _ in range(3)]
        alice = await logged_in("alice")
        large.transport.write(struct.pack(">i", 1001))
        assert await large.ends()
        for byte in framed(HANDSHAKE, 1)[:14]:
            slow.transport.write(bytes([byte]))
            await asyncio.sleep(2)
        assert (silent.is_closed, slow.is_closed) == (False, False)
        await asyncio.sleep(3)
        assert (silent.is_closed, slow.is_closed) == (True, True)
        assert len((await alice.call(LARGE)).topics) == 3000

    with_broker({"sasl.server.max.receive.size": "1000"}, check)


def test_requests_before_authentication_must_be_small_apart_from_their_token():
    def padded(request, version):
        frame = framed(request, version)[4:] + bytes(5000)
        return struct.pack(">i", len(frame)) + frame

    async def check(node):
        asking, authenticating = await Client.connect(), await Client.connect()
        asking.send(
            ApiVersionsRequest(client_software_name="x" * 5000, client_software_version="1")
        )
        await authenticating.call(HANDSHAKE)
        authenticating.transport.write(padded(RIGHT, 2))
        assert [await each.ends() for each in (asking, authenticating)] == [True, True]

    with_broker({}, check)


def test_stalled_authentications_leave_memory_for_authenticated_clients():
    async def check(node):
        alice, beginner = await logged_in("alice"), await Client.connect()
        first_bytes = framed(HANDSHAKE, 1)
        beginner.transport.write(first_bytes[:9])
        stalled = [await Client.connect() for _ in range(100)]
        for client in stalled:
            client.transport.write(struct.pack(">i", 500_000) + bytes(100_000))
        await asyncio.sleep(1)
        held = sum(500_000 for client in stalled if not client.is_closed)
        assert 0 < held <= sasl_gate.PENDING_MAX_BYTES
        began = now()
        assert len((await alice.call(LARGE)).topics) == 3000
        assert now() - began < 1
        beginner.transport.write(first_bytes[9:])
        assert await beginner.read_frame()

    memory = {"queued.max.request.bytes": str(20 << 20), "socket.request.max.bytes": str(1 << 20)}
    with_broker(memory, check)


def test_oldest_unauthenticated_connections_are_closed_over_the_limit(monkeypatch):
    async def check(node):
        alice = await logged_in("alice")
        silent = [await Client.connect() for _ in range(5)]
        await asyncio.sleep(1)
        assert [client.is_closed for client in silent] == [True, True, False, False, False]
        assert await alice.is_served()
        assert await login_code("bob") == ErrorCode.NONE

    monkeypatch.setattr(sasl_gate, "PENDING_MAX", 3)
    with_broker({}, check)
    monkeypatch.setattr(sasl_gate, "PENDING_MAX", 34)  # A small node has 9% of the places.
    with_broker({"minikafka.memory.limit.bytes": str(128 << 20)}, check)


@pytest.mark.parametrize(
    "key", ["connections.max.reauth.ms", "listener.name.client.plain.connections.max.reauth.ms"]
)
def test_session_expires_unless_the_same_user_reauthenticates(key):
    async def check(node):
        again, late, idle, other, wrong, switch = [await logged_in("alice") for _ in range(6)]
        assert again.lifetime_ms == 20_000
        await asyncio.sleep(10)
        assert await again.log_in("alice") == ErrorCode.NONE
        assert (
            await again.log_in("alice") == ErrorCode.ILLEGAL_SASL_STATE
        )  # Reauthentication is limited to once per second.
        assert await other.log_in("bob") == ErrorCode.SASL_AUTHENTICATION_FAILED
        assert other.told.endswith("from User.alice: User.bob")
        assert await wrong.log_in("alice", "wrong") == ErrorCode.SASL_AUTHENTICATION_FAILED
        with pytest.raises(EOFError):
            await switch.log_in("alice", mechanism=SHA_256)
        assert [await each.is_served() for each in (other, wrong, switch)] == [False] * 3
        await asyncio.sleep(11)
        assert await late.log_in("alice") == ErrorCode.NONE
        idle.send(CREATE)
        assert await idle.ends()
        assert not node.broker.quorum.image.topics
        assert [await each.is_served() for each in (again, late)] == [True, True]

    with_broker({key: "20000"}, check)


def test_reauthentication_cannot_continue_after_a_change_of_mechanism():
    async def check(node):
        alice = await logged_in("alice")
        await alice.call(SaslHandshakeRequest(mechanism=SHA_256))
        alice.send(HANDSHAKE, RIGHT)
        assert await alice.ends()

    with_broker({"connections.max.reauth.ms": "20000"}, check)


def test_altered_users_and_mechanisms_apply_to_next_authentication():
    async def check(node):
        alice, key = await logged_in("alice"), "listener.name.client.plain.sasl.jaas.config"
        async with Admin(node.address) as admin:

            async def alter(key, value):
                await admin.alter_configs(ResourceType.BROKER, "1", {key: value})
                await asyncio.sleep(1)

            await alter(key, f'{PLAIN} user_alice="new";')
            for refused in (f'{PLAIN} user_alice="hush"', "com.example.Ldap required;"):
                with pytest.raises(ClientError, match=r"sasl\.jaas\.config|Ldap") as raised:
                    await alter(key, refused)
                assert "hush" not in str(raised.value)
            assert [await login_code("alice", each) for each in ("", "new")] == [
                ErrorCode.SASL_AUTHENTICATION_FAILED,
                ErrorCode.NONE,
            ]
            assert await alice.is_served()
            described = await admin.describe_configs(ResourceType.BROKER, "1")
            assert described[key].value is None
            assert "user_" not in repr(described)
            await alter("listener.name.client.sasl.enabled.mechanisms", SHA_512)
            assert await login_code("alice", "new") == ErrorCode.UNSUPPORTED_SASL_MECHANISM

    with_broker({}, check)
