"""Tests changing TLS stores and settings while a node runs."""

import ssl
from pathlib import Path

import pytest
from harness.security.certificates import Identity, client_context
from harness.security.logins import PLAIN
from unit.network.rig import OTHER
from unit.security.tls.listeners import BROKER, MUTUAL, OWN, ROOT, TRUSTING, listening, settings_of

from minikafka.runtime.clock import WallClock
from minikafka.server.metadata.image import BROKER_RESOURCE, MetadataImage
from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.node import NodeSecurity

RENEWED = Identity("CN=Broker", ROOT, hosts=["localhost", "127.0.0.1", "more"])
OTHER_ROOT = Identity("CN=other root")


async def test_new_certificate_applies_only_to_new_connections() -> None:
    async with listening(BROKER.inline()) as listener, listener.client() as before:
        listener.security.reconfigure(settings_of(RENEWED.inline(OWN)))
        assert await listener.server_certificate() == RENEWED.der
        assert await before.ask(OTHER) == b"User:ANONYMOUS"


async def test_a_file_is_read_again_only_when_its_path_is_set(tmp_path: Path) -> None:
    values = {f"{OWN}ssl.keystore.location": BROKER.write_pem(tmp_path / "broker.pem")}
    image = MetadataImage()
    async with listening(values) as listener:
        await listener.security.start(image)
        RENEWED.write_pem(tmp_path / "broker.pem")
        listener.security.reconfigure(settings_of(values))
        assert await listener.server_certificate() == BROKER.der
        image.configs[BROKER_RESOURCE, "1"] = values
        listener.security.reconfigure(settings_of(values))
        assert await listener.server_certificate() == RENEWED.der


def test_corrupt_file_fails_only_changes_that_reload_it(tmp_path: Path) -> None:
    values = {f"{OWN}ssl.keystore.location": BROKER.write_pem(tmp_path / "broker.pem")}
    security = NodeSecurity(settings_of(values))
    (tmp_path / "broker.pem").write_text("half")
    security.validate(settings_of(values), ["log.retention.ms"])
    with pytest.raises(SecurityConfigError, match="not in JKS"):
        security.validate(settings_of(values), values)


@pytest.mark.parametrize(
    ("renewed", "allowance"),
    [
        (Identity("CN=somebody", ROOT), "ssl.allow.dn.changes"),
        (Identity("CN=broker", ROOT, hosts=["localhost"]), "ssl.allow.san.changes"),
    ],
)
async def test_certificate_name_changes_must_be_allowed(
    renewed: Identity, allowance: str, caplog
) -> None:
    async with listening(BROKER.inline()) as listener:
        with pytest.raises(SecurityConfigError, match=allowance):
            listener.security.validate(settings_of(renewed.inline()))
        listener.security.reconfigure(settings_of(renewed.inline()))  # Skip the validation.
        assert await listener.server_certificate() == BROKER.der
        assert "keeps its previous stores" in caplog.text
        listener.security.reconfigure(settings_of(renewed.inline() | {allowance: "true"}))
        assert await listener.server_certificate() == renewed.der


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
async def test_sessions_are_not_resumed_after_a_trust_store_change(tmp_path: Path, version) -> None:
    context = client_context(ROOT, Identity("CN=alice", ROOT).write_pem(tmp_path / "alice.pem"))
    context.maximum_version = version

    async def resume(session: ssl.SSLSession | None) -> ssl.SSLSession:
        async with listener.client(context, session) as client:
            assert await client.ask(OTHER) == b"User:CN=alice"
            assert client.tls.session_reused == (
                session is not None and version == ssl.TLSVersion.TLSv1_2
            )
            return client.tls.session

    async with listening(MUTUAL) as listener:
        session = await resume(await resume(None))
        distrusting = MUTUAL | {f"{OWN}ssl.truststore.certificates": OTHER_ROOT.pem}
        listener.security.reconfigure(settings_of(distrusting))
        with pytest.raises(ssl.SSLError, match="ALERT"):
            await resume(session)


@pytest.mark.parametrize("client_auth", ["required", "requested"])
@pytest.mark.parametrize("options", [0, ssl.OP_NO_TICKET], ids=["ticket", "session id"])
async def test_tls_12_session_ends_with_its_certificate(
    tmp_path: Path, monkeypatch, client_auth, options
) -> None:
    alice = Identity("CN=alice", ROOT)
    context = client_context(ROOT, alice.write_pem(tmp_path / "alice.pem"))
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.options |= options
    values = MUTUAL | {"ssl.client.auth": client_auth}
    async with listening(values) as listener, listener.client(context) as first:
        assert await first.ask(OTHER) == b"User:CN=alice"
        end_ms = alice.certificate.not_valid_after_utc.timestamp() * 1000
        monkeypatch.setattr(WallClock, "now_ms", lambda _: end_ms + 1)
        async with listener.client(context, first.tls.session) as resumed:
            with pytest.raises((EOFError, OSError)):
                await resumed.ask(OTHER)


async def test_client_auth_change_applies_to_new_connections() -> None:
    async with listening(BROKER.inline() | TRUSTING) as listener:
        listener.security.reconfigure(settings_of(MUTUAL))
        with pytest.raises(ssl.SSLError, match="ALERT"):
            await listener.principal()


def test_inter_broker_ca_must_be_rotated_in_compatible_steps() -> None:
    old = MUTUAL | {"inter.broker.listener.name": "CLIENT"}
    both = {"ssl.truststore.certificates": ROOT.pem + OTHER_ROOT.pem}
    key = Identity("CN=broker", OTHER_ROOT).inline()
    new = key | {"ssl.truststore.certificates": OTHER_ROOT.pem}
    security = NodeSecurity(settings_of(old))
    for too_fast in (key, new, both | key):
        with pytest.raises(SecurityConfigError, match="could not connect to each other"):
            security.validate(settings_of(old | too_fast))
    for step in (both, both | key, new):
        security.validate(settings_of(old | step))
        security.reconfigure(settings_of(old | step))
    restarted = NodeSecurity(settings_of(old))  # A restart applies all steps at once.
    restarted.reconfigure(settings_of(old | new))
    trusted = restarted.of_listener(settings_of(old).listeners[0]).tls.contexts.stores.trusted
    assert [each.der for each in trusted] == [OTHER_ROOT.der]


ADDED = {
    "listeners": "CLIENT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0",
    "listener.security.protocol.map": "CLIENT:SSL,PLAINTEXT:PLAINTEXT,SSL:SSL",
    "listener.name.ssl.ssl.keystore.key": "none",
}


@pytest.mark.parametrize(
    ("after", "expected"),
    [
        (TRUSTING, "removing a key store requires a restart"),
        (BROKER.inline(), "removing a trust store requires a restart"),
        (MUTUAL | ADDED, "the listener SSL: ssl.keystore.key"),
        (
            MUTUAL | {"listener.security.protocol.map": "CLIENT:PLAINTEXT,PLAINTEXT:PLAINTEXT"},
            "Security protocol cannot be updated for existing listener CLIENT",
        ),
    ],
)
def test_changes_that_need_a_restart_are_rejected(after: dict[str, str], expected: str) -> None:
    with pytest.raises(SecurityConfigError, match=expected):
        NodeSecurity(settings_of(MUTUAL)).validate(settings_of(after))


async def test_sasl_listener_ends_a_session_with_its_certificate(
    tmp_path: Path, monkeypatch
) -> None:
    alice = Identity("CN=alice", ROOT)
    context = client_context(ROOT, alice.write_pem(tmp_path / "alice.pem"))
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    values = MUTUAL | {
        "listener.security.protocol.map": "CLIENT:SASL_SSL,PLAINTEXT:PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN",
        f"{OWN}plain.sasl.jaas.config": f'{PLAIN} user_alice="secret";',
        f"{OWN}ssl.client.auth": "required",
        "ssl.principal.mapping.rules": "RULE:^CN=nobody$/nobody/",  # It does not apply with SASL.
    }

    async def connect(session: ssl.SSLSession | None) -> ssl.SSLSession:
        async with listener.client(context, session) as client:
            api_versions = bytes.fromhex("0012 0000 00000001 ffff")
            assert await client.ask(api_versions) == b"User:ANONYMOUS"
            assert client.tls.session_reused == (session is not None)
            return client.tls.session

    async with listening(values) as listener:
        session = await connect(await connect(None))
        end_ms = alice.certificate.not_valid_after_utc.timestamp() * 1000
        monkeypatch.setattr(WallClock, "now_ms", lambda _: end_ms + 1)
        with pytest.raises((EOFError, OSError)):
            await connect(session)
