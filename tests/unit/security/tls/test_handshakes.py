"""Tests TLS handshakes: client principals, rejections and resource limits."""

import asyncio
import contextlib
import logging
import ssl
from pathlib import Path
from random import Random

import pytest
from harness.security.certificates import Identity, client_context
from harness.waiting import eventually
from unit.network import rig
from unit.network.rig import OTHER, framed, on_both_loops, run, turns
from unit.security.tls.listeners import (
    BROKER,
    MUTUAL,
    OWN,
    ROOT,
    TlsClient,
    listening,
    respond_with_principal,
    settings_of,
)

from minikafka.channel.errors import ConnectFailed
from minikafka.server.network import handshakes, tls_transport
from minikafka.server.network.listeners import Listeners
from minikafka.server.security.channel_builder import ChannelBuilder
from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.node import NodeSecurity
from minikafka.server.security.tls.config import ssl_config
from minikafka.server.security.tls.factory import SslFactory

TLS_12, TLS_13 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
ALICE = Identity("CN=alice,OU=Sales", ROOT)


@pytest.fixture(autouse=True)
def _info(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)


def context_of(tmp_path: Path, own: Identity | None, version: ssl.TLSVersion = TLS_13):
    context = client_context(ROOT, own and own.write_pem(tmp_path / "client.pem"))
    context.minimum_version = context.maximum_version = version
    return context


@pytest.mark.parametrize(
    ("client_auth", "own", "principal"),
    [
        ("required", ALICE, "User:CN=alice,OU=Sales"),
        ("requested", ALICE, "User:CN=alice,OU=Sales"),
        ("requested", None, "User:ANONYMOUS"),
        ("none", ALICE, "User:ANONYMOUS"),
    ],
)
async def test_client_certificate_determines_the_principal(
    tmp_path: Path, client_auth, own, principal
) -> None:
    async with listening(MUTUAL | {f"{OWN}ssl.client.auth": client_auth}) as listener:
        assert await listener.principal(context_of(tmp_path, own)) == principal


def test_sasl_ssl_uses_only_the_listener_prefixed_client_auth() -> None:
    for prefix, client_auth in (("", "none"), (OWN, "required")):
        settings = settings_of({f"{prefix}ssl.client.auth": "required"})
        assert ssl_config(settings, "CLIENT", "SASL_SSL").client_auth == client_auth


async def test_client_without_a_matching_mapping_rule_is_rejected(tmp_path: Path, caplog) -> None:
    rules = {f"{OWN}ssl.principal.mapping.rules": "RULE:CN=(.*),OU=Sales/$1/U"}
    async with listening(MUTUAL | rules) as listener:
        assert await listener.principal(context_of(tmp_path, ALICE)) == "User:ALICE"
        with pytest.raises(EOFError):
            await listener.principal(context_of(tmp_path, Identity("CN=bob\nWARN", ROOT)))
    assert r"no rule in ssl.principal.mapping.rules matches 'CN=bob\nWARN'" in caplog.text


REFUSED = {
    "no client certificate": None,
    "certificate has expired": Identity("CN=alice", ROOT, days=(-9, -1)),
    "certificate is not yet valid": Identity("CN=alice", ROOT, days=(1, 9)),
    "signed certificate": Identity("CN=alice"),
}


@on_both_loops
@pytest.mark.parametrize("version", [TLS_12, TLS_13])
@pytest.mark.parametrize("reason", REFUSED)
def test_rejected_handshake_sends_an_alert_and_logs_one_line(
    tmp_path, caplog, monkeypatch, loop_name, version, reason
) -> None:
    monkeypatch.setattr(tls_transport, "_LINGER_S", 60)

    async def main() -> None:
        async with listening(MUTUAL) as listener, rig.client(listener.port) as raw:
            client = TlsClient(raw, context_of(tmp_path, REFUSED[reason], version))

            async def converse() -> None:
                await client.shake_hands()
                for _ in range(3):  # With TLS 1.3, the client sends data before it sees the alert.
                    await client.send(framed(OTHER))
                    await turns(5)
                await client.answer()

            with pytest.raises(ssl.SSLError, match="ALERT"):
                await converse()
            (line,) = caplog.messages
            assert line.startswith(f"127.0.0.1:{raw.sock.getsockname()[1]} on CLIENT failed")
            assert reason in line

    run(loop_name, main())


@pytest.mark.parametrize(
    ("version", "alert"), [(TLS_12, "BAD_CERTIFICATE"), (TLS_13, "UNKNOWN_CA")]
)
async def test_alert_for_an_unknown_ca(tmp_path: Path, version, alert) -> None:
    """The TLS 1.2 alert matches Kafka's, because librdkafka's tests check for it."""
    foreign = Identity("CN=alice", Identity("CN=other"))
    async with listening(MUTUAL) as listener:
        with pytest.raises(ssl.SSLError, match=f"ALERT_{alert}"):
            await listener.principal(context_of(tmp_path, foreign, version))


async def test_client_that_distrusts_the_broker_is_logged(caplog) -> None:
    async with listening(BROKER.inline()) as listener:
        with pytest.raises(ssl.SSLCertVerificationError):
            await listener.principal(client_context(Identity("CN=other")))
        await eventually(lambda: not listener.server.connections)
    assert "the peer sent a TLS alert: unknown ca" in caplog.text


async def test_handshakes_fail_without_a_key_store(caplog) -> None:
    async with listening({}) as listener:
        with pytest.raises(ssl.SSLError, match="ALERT"):
            await listener.principal()
    assert ["has no key store" in line for line in caplog.messages] == [True, True]


async def test_tls_and_plaintext_mismatches_are_logged(caplog) -> None:
    async with listening(BROKER.inline()) as listener, rig.client(listener.port) as raw:
        await raw.send(framed(OTHER))
        assert await raw.read_to_the_end() == bytes.fromhex("15030300020250")  # Same as Kafka.
    async with rig.serving(respond_with_principal) as (_, port), rig.client(port) as raw:
        await raw.send(TlsClient(raw, client_context(ROOT)).hello())
        assert await raw.read_to_the_end() == b""
    first, second = caplog.messages
    assert "the client uses plaintext, but this listener expects TLS" in first
    assert "the client uses TLS, but this listener expects plaintext" in second


async def test_corrupt_client_hello_logs_one_line(caplog) -> None:
    random, context = Random(8446), client_context(ROOT)
    async with listening(MUTUAL) as listener:
        for _ in range(60):
            async with rig.client(listener.port) as raw:
                hello = bytearray(TlsClient(raw, context).hello())
                start = random.randrange(len(hello) // random.choice((1, 10)))
                hello[start : start + random.randrange(4)] = random.randbytes(random.randrange(4))
                await raw.send(hello)
                raw.sock.shutdown(1)
                await raw.read_to_the_end()
        await eventually(lambda: not listener.server.connections)
    assert ["failed the TLS handshake" in line for line in caplog.messages] == [True] * 60


AES_128 = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"


@pytest.mark.parametrize(
    ("protocols", "suites", "agreed", "refused"),
    [
        ("", "", ("TLS_AES_256_GCM_SHA384", "TLSv1.3"), None),
        ("TLSv1.3", "", ("TLS_AES_256_GCM_SHA384", "TLSv1.3"), TLS_12),
        ("TLSv1.2,TLSv1.1,TLSv1", "", ("ECDHE-ECDSA-AES256-GCM-SHA384", "TLSv1.2"), TLS_13),
        ("TLSv1.2,TLSv1.3", AES_128, ("ECDHE-ECDSA-AES128-GCM-SHA256", "TLSv1.2"), TLS_13),
        ("", "TLS_AES_256_GCM_SHA384", ("TLS_AES_256_GCM_SHA384", "TLSv1.3"), TLS_12),
        ("", "TLS_AES_128_GCM_SHA256", ("TLS_AES_128_GCM_SHA256", "TLSv1.3"), TLS_12),
    ],
)
async def test_versions_and_suites(tmp_path, caplog, protocols, suites, agreed, refused) -> None:
    chosen = {"ssl.enabled.protocols": protocols, "ssl.cipher.suites": suites}
    async with listening(BROKER.inline() | chosen) as listener:
        async with listener.client() as client:
            assert client.tls.cipher()[:2] == agreed
        if refused is not None:
            with pytest.raises(ssl.SSLError, match="ALERT"):
                await listener.principal(context_of(tmp_path, None, refused))


def test_connections_between_nodes_offer_only_the_listed_tls_13_suites() -> None:
    def contexts(suites: str):
        settings = settings_of(MUTUAL | {"ssl.cipher.suites": suites})
        return SslFactory(settings, "CLIENT", "SSL").contexts

    own = contexts("TLS_AES_128_GCM_SHA256")
    own.require_handshake_with(contexts(""))
    with pytest.raises(SecurityConfigError, match="no cipher suite in common"):
        own.require_handshake_with(contexts("TLS_AES_256_GCM_SHA384"))


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("ssl.enabled.protocols", "TLSv1.2,TLS1.3"),
        ("ssl.enabled.protocols", "TLSv1.1"),
        ("ssl.cipher.suites", "ECDHE-RSA-AES128-GCM-SHA256"),
        ("ssl.cipher.suites", "SSL_RSA_WITH_RC4_128_MD5"),
        ("ssl.endpoint.identification.algorithm", "none"),
    ],
)
def test_invalid_tls_setting_fails_startup(key: str, value: str) -> None:
    with pytest.raises(SecurityConfigError, match=key):
        NodeSecurity(settings_of(BROKER.inline() | {key: value}))


@pytest.mark.parametrize(("algorithm", "is_checked"), [("HTTPS", True), ("", False)])
async def test_node_verifies_the_host_name_of_its_peer(
    caplog, algorithm: str, is_checked: bool
) -> None:
    values = MUTUAL | Identity("CN=broker", ROOT, hosts=["elsewhere"]).inline()
    values["ssl.endpoint.identification.algorithm"] = algorithm
    builder, asked = ChannelBuilder(tls=SslFactory(settings_of(values), "CLIENT", "SSL")), []

    def serve(exchange, frame) -> None:
        asked.append(str(exchange.connection.principal))
        exchange.connection.close("enough")

    async with listening(values, serve) as listener:
        for _ in range(2):
            with pytest.raises(ConnectFailed):
                await builder.open("127.0.0.1", listener.port, client_id="1", timeout_s=30)
    assert asked == ([] if is_checked else ["User:CN=broker"] * 2)
    assert caplog.text.count("IP address mismatch") == is_checked


@pytest.mark.slow
@on_both_loops
def test_burst_of_handshakes_does_not_block_other_clients(loop_name: str) -> None:
    async def main() -> None:
        async with contextlib.AsyncExitStack() as stack:
            listener = await stack.enter_async_context(listening(BROKER.inline()))
            served = await stack.enter_async_context(listener.client())
            await served.ask(OTHER)
            rush = [await stack.enter_async_context(rig.client(listener.port)) for _ in range(200)]
            await eventually(lambda: len(listener.server.connections) == 201)
            hello = TlsClient(rush[0], client_context(ROOT)).hello()
            for each in rush:
                each.sock.send(hello)
            for _ in range(3):
                await served.ask(OTHER)
            answered = 0
            for each in rush:
                with contextlib.suppress(BlockingIOError):
                    answered += len(each.sock.recv(1))
            assert answered < len(rush)
            assert await listener.principal() == "User:ANONYMOUS"

    run(loop_name, main())


async def test_stalled_handshakes_are_bounded_in_number(monkeypatch, caplog) -> None:
    monkeypatch.setattr(handshakes, "BEGUN_MAX", 2)
    async with listening(BROKER.inline()) as listener, contextlib.AsyncExitStack() as stack:
        stalled = [await stack.enter_async_context(rig.client(listener.port)) for _ in range(2)]
        for each in stalled:
            await each.send(TlsClient(each, client_context(ROOT)).hello())
            await each.receive(1)
        assert await listener.principal() == "User:ANONYMOUS"
        await stalled[0].read_to_the_end()
        assert caplog.text.count("more than 2 TLS handshakes are in progress") == 1


async def test_stalled_handshakes_are_bounded_in_time(monkeypatch, caplog) -> None:
    async with listening(BROKER.inline()) as listener:
        monkeypatch.setattr(handshakes, "HANDSHAKE_TIMEOUT_S", 1)
        async with rig.client(listener.port) as silent, rig.client(listener.port) as stalled:
            await stalled.send(b"\x16\x03")
            async with asyncio.timeout(30):
                assert await silent.read_to_the_end() == await stalled.read_to_the_end() == b""
    (line,) = caplog.messages
    assert "no TLS handshake within 1 s" in line


async def test_handshake_waits_for_a_free_connection_slot() -> None:
    async with (
        listening(BROKER.inline() | {f"{OWN}max.connections": "1"}) as listener,
        listener.client() as first,
        rig.client(listener.port) as raw,
    ):
        second = TlsClient(raw, client_context(ROOT))
        await raw.send(second.hello())
        assert await raw.is_silent()
        first.sock.close()
        await second.shake_hands()
        assert await second.ask(OTHER) == b"User:ANONYMOUS"


@pytest.mark.parametrize(
    ("host", "client_auth", "is_named"),
    [("0.0.0.0", "requested", True), ("0.0.0.0", "required", False), ("localhost", "none", False)],
)
async def test_unauthenticated_public_listener_is_reported(host, client_auth, is_named) -> None:
    bound = {"listeners": f"CLIENT://{host}:0,PLAINTEXT://127.0.0.1:0"}
    settings = settings_of(MUTUAL | bound | {"ssl.client.auth": client_auth})
    listeners = Listeners(settings, NodeSecurity(settings))
    await listeners.bind_ports(settings.listeners)
    named, (_, _, port) = listeners.unauthenticated(), listeners.addresses[0]
    listeners.close()
    assert named == [f"CLIENT://{host}:{port}"] * is_named


async def test_dynamically_added_unauthenticated_listener_is_reported(caplog) -> None:
    settings = settings_of(MUTUAL)
    listeners = Listeners(settings, NodeSecurity(settings))
    await listeners.accept(respond_with_principal)
    await listeners.open(settings.listeners[1]._replace(host="0.0.0.0"))
    listeners.close()
    (line,) = caplog.messages
    assert "without authentication: anyone who can reach PLAINTEXT://0.0.0.0:" in line
