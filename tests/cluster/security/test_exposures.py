"""Tries the ways in which a client or a record could get more than it should from a node."""

import asyncio
import json
import pty
import ssl
import subprocess
import sys
import time
from base64 import b64decode, b64encode
from contextlib import closing, suppress

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Peer, Topic
from harness.security.logins import SHA_256, Client
from harness.tools.commands import Commands
from harness.waiting import wait_until
from unit.records.raw import batch, gzip, record

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.scram import SCRAM_BY_NAME
from minikafka.records.compression import Codec
from minikafka.testing import Cluster
from minikafka_client import CorruptData, TopicPartition, blocking

pytestmark = pytest.mark.own_broker


@pytest.fixture(scope="module")
def kafka():
    """Run a node with SCRAM over TLS, SCRAM without TLS, and a listener for anonymous clients."""
    with Cluster(
        security={"kind": SHA_256.lower(), "tls": True, "users": {"shop": "secret"}},
        listeners={"CLEAR": {"kind": SHA_256.lower(), "tls": False}, "OPEN": "plaintext"},
        topics=["orders"],
    ) as cluster:
        yield cluster


@pytest.mark.parametrize("listener", ["CLEAR", "SASL_SSL"])
async def test_repeated_nonce_needs_the_password_and_tls_hides_the_exchange(kafka, listener):
    host, _, port = kafka.bootstraps[listener].partition(":")
    trusted = kafka.client_settings("sdk")["ssl_cafile"]
    context = ssl.create_default_context(cafile=trusted) if listener == "SASL_SSL" else None
    overheard, taps = bytearray(), []

    async def copy(reader, writer):
        with closing(writer), suppress(ConnectionError):
            while data := await reader.read(65536):
                overheard.extend(data)
                writer.write(data)

    async def tap(reader, writer):
        taps.append(asyncio.current_task())
        from_node, to_node = await asyncio.open_connection(host, port)
        await asyncio.gather(copy(reader, to_node), copy(from_node, writer))

    def exchange(password):
        scram, first = SCRAM_BY_NAME[SHA_256], "n=shop,r=own-nonce"
        challenge = bytes((yield f"n,,{first}".encode())).decode()
        nonce, salt, rounds = (part[2:] for part in challenge.split(","))
        final = f"c=biws,r=own-nonce{nonce}"
        key = scram.client_key(scram.salted_password(password, b64decode(salt), int(rounds)))
        proof = scram.masked(key, scram.stored_key(key), f"{first},{challenge},{final}".encode())
        yield f"{final},p=".encode() + b64encode(proof)

    async with await asyncio.start_server(tap, host, 0) as server:
        address, loop = server.sockets[0].getsockname(), asyncio.get_running_loop()
        for password in (b"secret", b"wrong"):
            transport, client = await loop.create_connection(Client, *address, ssl=context)
            client.transport = transport
            assert (await client.exchange(SHA_256, exchange(password)) == 0) == (
                password == b"secret"
            )
            transport.abort()
        await asyncio.gather(*taps)
    assert (b"own-nonce" in overheard) == (listener == "CLEAR")


@pytest.mark.parametrize("words", [(), ("-f", "%k %s %h\\n"), ("--search", "title"), ("--json",)])
def test_consume_escapes_control_characters_only_on_a_terminal(kafka, words):
    ordinary, controls = "山田\u3000می\u200cخواهم", "\x1b]0;title\x07\x9b2J\x7f\u202e\r"
    commands, data = Commands(kafka.bootstraps["OPEN"]), (ordinary + controls).encode()
    with blocking.Producer(commands.bootstrap) as producer:
        producer.send("orders", data, key=data, headers={controls: data})
    first = ("consume", "orders", "-n", "1", "-o", "beginning")
    assert commands.in_a_process(*first).startswith(ordinary + controls[:-1])
    screen, terminal = pty.openpty()
    with open(screen, "rb") as reader, open(terminal, "wb") as writer:
        line = [sys.executable, "-m", "minikafka", *first, *words, "-b", commands.bootstrap]
        subprocess.run(line, stdout=writer, check=True)
        shown = reader.readline().decode().removesuffix("\r\n")
    assert ordinary in shown
    assert shown.replace(ordinary, "").isprintable()
    if "--json" in words:
        assert json.loads(shown)["value"] == ordinary + controls


def test_script_with_credentials_resends_only_to_a_topic_that_it_names(kafka):
    commands = Commands(kafka.bootstraps["OPEN"])
    for topic in ("shop.dead", "shop.orders", "payments"):
        commands.run("topics", "create", topic)
    for topic in ("shop.orders", "payments"):
        commands.run("produce", "shop.dead", "-H", f"dead-letter.topic={topic}", stdin=b"x\n")
    login = f"security.protocol=SASL_PLAINTEXT sasl.mechanism={SHA_256} sasl.username=shop"
    options = [f"-X{each}" for each in (*login.split(), "sasl.password=secret")]
    shop, resend = Commands(kafka.bootstraps["CLEAR"]), ("dead-letters", "resend", "shop.dead")
    for refusal in (
        shop.run(*resend, "--all", *options, code=2),
        shop.answering("y", *resend, "--all", "--yes", *options),
    ):
        assert "only the headers name payments, shop.orders" in refusal.err
        assert "--origin" in refusal.err
    shop.run(*resend, "--origin", "shop.orders", *options)
    assert [len(kafka.records(each)) for each in ("shop.orders", "payments")] == [1, 0]
    assert shop.answering("y", *resend, "--all", *options).code == 0
    assert [len(kafka.records(each)) for each in ("shop.orders", "payments")] == [2, 1]


def test_unchecked_batch_stops_consumers_until_they_seek(tmp_path):
    # The batch expands beyond the limit for checks, and has one record less than it claims.
    now_ms, records = int(time.time() * 1000) + 60_000, [record(value=bytes(9 << 20))]
    invalid = batch(records, compress=gzip, attributes=Codec.GZIP, count=2, base_timestamp=now_ms)
    settings = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
    }
    with RunningBroker(tmp_path, settings) as node, Peer(node.host, node.port) as writer:
        topic, commands = Topic.create(writer, "orders", 1, {}), Commands(node.bootstrap)
        assert topic.produce(invalid).error_code == ErrorCode.NONE
        commands.run("produce", "orders", stdin=b"later\n")
        with blocking.Consumer(node.bootstrap, "orders", start="earliest") as consumer:
            for _ in range(2):
                with pytest.raises(CorruptData):
                    next(iter(consumer))
            consumer.seek(TopicPartition("orders", 0), 2)
            assert next(iter(consumer)).value == b"later"
        allow = ("acls", "add", "--topic", "orders", "--allow-principal")
        commands.run(*allow, "User:shop", "--producer")
        wait_until(
            lambda: topic.produce(invalid).error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED
        )
