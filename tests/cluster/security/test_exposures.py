"""Causes the exposures of SECURITY.md that need a running node, and applies their remedies."""

import asyncio
import json
import os
import ssl
import subprocess
import sys
import time
from base64 import b64decode, b64encode
from contextlib import closing, contextmanager, suppress

import pytest
from harness.brokers.broker import RunningBroker
from harness.promises import shows
from harness.protocol.peer import Peer, Topic
from harness.security.logins import SHA_256, Client
from harness.tools.commands import Commands
from harness.tools.console import ConsoleClient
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


@shows("Unlike Kafka, SCRAM accepts", "Use SCRAM over TLS.")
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


@contextmanager
def console(*words, **variables):
    command = [sys.executable, "-m", "minikafka", "console", "--port", "0", *words]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL, "text": True}
    with subprocess.Popen(command, env=os.environ | variables, **pipes) as process:
        try:
            yield ConsoleClient(process.stdout.readline().split()[-1])
        finally:
            process.kill()


@shows("A console on loopback", "Set `MINIKAFKA_CONSOLE_TOKEN`.")
def test_console_lends_its_credentials_unless_it_has_a_token(kafka, tmp_path):
    file = tmp_path / "shop.properties"
    file.write_text(
        f"bootstrap.servers={kafka.bootstraps['CLEAR']}\nsecurity.protocol=SASL_PLAINTEXT\n"
        f"sasl.mechanism={SHA_256}\nsasl.username=shop\nsasl.password=secret"
    )
    with console("-F", str(file)) as stranger:
        stranger.until(lambda found: "orders" in str(found), "topics")
    with console("-F", str(file), MINIKAFKA_CONSOLE_TOKEN="hush") as client:
        assert client.request("GET", "/api/topics", {}).status == 401
        assert client.request("GET", "/api/about", {"X-Console-Token": "hush"}).status == 200


@shows(
    "`minikafka consume` prints a record's escape",
    "Pass `--json`, which escapes every control character, or pipe the output through `cat -v`.",
)
def test_json_and_cat_hide_all_escape_sequences(kafka):
    commands, text = Commands(kafka.bootstraps["OPEN"]), "\x1b]0;title\x07\x9b2J\x7f"
    with blocking.Producer(commands.bootstrap) as producer:
        data = text.encode()
        producer.send("orders", data, key=data, headers={text: data})
    words = ("consume", "orders", "-n", 1, "-o", "beginning")
    plain, as_json = commands.run(*words).out, commands.run(*words, "--json").out
    assert text in plain
    found = json.loads(as_json)
    assert (found["key"], found["value"], found["headers"]) == (text, text, [[text, text]])
    for shown in (as_json, subprocess.check_output(["cat", "-v"], input=plain.encode()).decode()):
        assert shown.removesuffix("\n").isprintable()


@shows(
    "A writer can stop a partition's consumers", "Restrict who may write, and seek past the batch."
)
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
