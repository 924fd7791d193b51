"""A listener offers the TLS 1.3 suites that `ssl.cipher.suites` lists, with or without SASL."""

import socket
import ssl
from contextlib import contextmanager

import pytest
from harness.brokers.broker import Listener, RunningBroker, free_port, listener_settings
from harness.security.certificates import Identity, client_context
from harness.security.logins import PLAIN

pytestmark = pytest.mark.own_broker

ROOT = Identity("CN=root")
AES_128, AES_256 = "TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384"
CHACHA, CCM = "TLS_CHACHA20_POLY1305_SHA256", "TLS_AES_128_CCM_SHA256"
API_VERSIONS = bytes.fromhex("0000000a 0012 0000 00000001 ffff")


@contextmanager
def node_on_host(tmp_path, monkeypatch, ranked, listed, protocol="SASL_SSL"):
    """Run a node whose host enables the suites `ranked`. Yield a function that connects to it."""
    node, port = RunningBroker(tmp_path), free_port()
    settings = listener_settings(node, Listener("IN", port, protocol)) | {
        "ssl.keystore.location": Identity("CN=broker", ROOT).write_pem(tmp_path / "node.pem"),
        "ssl.cipher.suites": ",".join(listed),
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.in.plain.sasl.jaas.config": f'{PLAIN} user_alice="secret";',
    }
    (tmp_path / "host.cnf").write_text(
        "openssl_conf = init\n[init]\nssl_conf = ssl\n[ssl]\nsystem_default = system\n"
        f"[system]\nCiphersuites = {':'.join(ranked)}\n"
    )
    monkeypatch.setenv("OPENSSL_CONF", str(tmp_path / "host.cnf"))

    def agreed(*offered):
        context = client_context(ROOT)
        context.set_ciphersuites(":".join(offered))
        with socket.create_connection((node.host, port), 30) as plain:
            try:
                tls = context.wrap_socket(plain, server_hostname="localhost")
            except ssl.SSLError as error:
                return "alert" if "ALERT" in error.reason else error.reason
        with tls:
            tls.sendall(API_VERSIONS)
            assert tls.recv(1)
            return tls.cipher()[0]

    node.configure(settings)
    with node:
        yield agreed


@pytest.mark.parametrize("protocol", ["SASL_SSL", "SSL"])
def test_listener_offers_only_the_listed_suites_in_their_order(tmp_path, monkeypatch, protocol):
    listed, ranked = (AES_128, CHACHA), (AES_256, CHACHA, AES_128, CCM)
    with node_on_host(tmp_path, monkeypatch, ranked, listed, protocol) as agreed:
        assert [agreed(*ranked), agreed(AES_256, CHACHA)] == [AES_128, CHACHA]
        assert [agreed(AES_256), agreed(CCM)] == ["alert", "alert"]


def test_host_chooses_the_suites_if_none_are_listed(tmp_path, monkeypatch):
    with node_on_host(tmp_path, monkeypatch, ranked=[AES_128], listed=[]) as agreed:
        assert [agreed(AES_256, AES_128), agreed(AES_256, CHACHA)] == [AES_128, "alert"]
