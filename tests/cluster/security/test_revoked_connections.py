"""Reloading a revocation list closes the connections of the certificates that it names."""

import asyncio
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding
from harness.brokers.broker import Listener, RunningBroker, free_port, listener_settings
from harness.security.certificates import Identity, client_context
from harness.security.logins import PLAIN, USERS, Client, config_change
from harness.waiting import eventually
from unit.security.tls.listeners import BROKER, ROOT
from unit.security.tls.test_revocation import ALICE, BOB, CAROL, CRL, MIDDLE, crl

from minikafka.protocol.errors import ErrorCode

pytestmark = pytest.mark.own_broker

TRUST_STORE = "listener.name.in.ssl.truststore.location"
UNRELATED = config_change("", "log.retention.ms", "86400000")


def lifting_list(holder: Identity) -> bytes:
    now, serial = datetime.now(UTC), holder.certificate.serial_number
    reason = x509.CRLReason(x509.ReasonFlags.remove_from_crl)
    entry = x509.RevokedCertificateBuilder(serial, now).add_extension(reason, False).build()
    period = now - timedelta(1), now + timedelta(1)
    builder = x509.CertificateRevocationListBuilder(ROOT.name, *period, [], [entry])
    return builder.sign(ROOT.key, hashes.SHA256()).public_bytes(Encoding.PEM)


@pytest.mark.parametrize(("protocol", "key"), [("SSL", CRL), ("SASL_SSL", TRUST_STORE)])
async def test_only_revoked_certificates_are_disconnected(tmp_path, protocol, key):
    node, port, lists = RunningBroker(tmp_path / "node"), free_port(), tmp_path / "lists.pem"
    lists.write_bytes(ROOT.pem.encode() + crl(ROOT) + crl(MIDDLE))
    (tmp_path / "ca.pem").write_text(ROOT.pem)
    settings = listener_settings(node, Listener("IN", port, protocol)) | {
        "ssl.keystore.location": BROKER.write_pem(tmp_path / "node.pem"),
        TRUST_STORE: (tmp_path / "ca.pem").as_posix(),
        "listener.name.in.ssl.client.auth": "requested",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.in.plain.sasl.jaas.config": f"{PLAIN} {USERS};",
    }
    node.configure(settings | {key: lists.as_posix()})

    async def connect(identity: Identity | None) -> Client:
        context = client_context(ROOT, identity and identity.write_pem(tmp_path / "client.pem"))
        loop = asyncio.get_running_loop()
        transport, client = await loop.create_connection(Client, node.host, port, ssl=context)
        client.transport = transport
        stack.callback(transport.abort)
        if protocol == "SASL_SSL":
            assert await client.log_in("alice") == ErrorCode.NONE
        assert await client.is_served()
        return client

    with node, ExitStack() as stack:
        kept = [await connect(each) for each in (ALICE, CAROL, None)]
        idle, asking = await connect(BOB), await connect(BOB)
        complete = ROOT.pem.encode() + crl(ROOT, BOB)
        lists.write_bytes(complete[:-100])  # The operator's copy has not finished.
        reload = config_change(str(node.node_id), key, lists.as_posix())
        assert (await asking.call(reload)).responses[0].error_code != ErrorCode.NONE
        # Another change is committed, and the node may fail to read the file while it applies that.
        assert (await asking.call(UNRELATED)).responses[0].error_code == ErrorCode.NONE
        kept.append(await connect(ALICE))
        assert [await each.is_served() for each in (*kept, idle, asking)] == [True] * 6

        # Carol's serial number is revoked too, but by an authority that is not her issuer.
        lists.write_bytes(ROOT.pem.encode() + crl(ROOT, CAROL, BOB, others=5000) + crl(MIDDLE))
        assert (await asking.call(reload)).responses[0].error_code == ErrorCode.NONE
        await eventually(lambda: idle.is_closed and asking.is_closed)
        assert [await each.is_served() for each in kept] == [True] * 4

        # OpenSSL admits a certificate whose entry only lifts a hold. It has to reconnect only once.
        lists.write_bytes(ROOT.pem.encode() + lifting_list(ALICE) + crl(MIDDLE))
        assert (await kept[1].call(reload)).responses[0].error_code == ErrorCode.NONE
        await eventually(lambda: kept[0].is_closed)
        kept.append(admitted := await connect(ALICE))
        assert (await kept[1].call(reload)).responses[0].error_code == ErrorCode.NONE
        await connect(CAROL)  # This gives the node time to apply the change.
        assert await admitted.is_served()
        stack.close()
        await eventually(lambda: all(each.is_closed for each in kept))
