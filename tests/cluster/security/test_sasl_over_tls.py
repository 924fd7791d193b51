"""A SASL_SSL listener checks suites and resumed sessions, but maps no certificate to a name."""

import os
import subprocess
import sys
from contextlib import contextmanager

import pytest
from harness.brokers.broker import Listener, RunningBroker, free_port, listener_settings
from harness.promises import shows
from harness.security.certificates import Identity
from harness.security.logins import PLAIN

pytestmark = pytest.mark.own_broker

ROOT = Identity("CN=root")
AES_128, AES_256 = "TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384"
CHACHA, CCM = "TLS_CHACHA20_POLY1305_SHA256", "TLS_AES_128_CCM_SHA256"
WARNING = "although ssl.cipher.suites omits it"
API_VERSIONS = bytes.fromhex("0000000a 0012 0000 00000001 ffff")
CLIENT = f"""
import socket, ssl, sys
context = ssl.create_default_context(cadata=sys.stdin.read())
plain = socket.create_connection((sys.argv[1], sys.argv[2]), 30)
with context.wrap_socket(plain, server_hostname="localhost") as tls:
    suite = tls.cipher()[0]
    tls.sendall({API_VERSIONS!r})
    print(suite if tls.recv(1) else "refused")
"""


def openssl_config(path, suites):
    """Write a file that selects the TLS 1.3 suites, which `ssl` cannot do, and return its path."""
    path.write_text(
        "openssl_conf = init\n[init]\nssl_conf = ssl\n[ssl]\nsystem_default = system\n"
        f"[system]\nCiphersuites = {':'.join(suites)}\n"
    )
    return str(path)


@contextmanager
def node_on_host(tmp_path, monkeypatch, ranked, listed, protocol="SASL_SSL"):
    """Run a node whose host has the suites `ranked`. Yield it with a function that connects."""
    tmp_path.mkdir(exist_ok=True)
    node, port = RunningBroker(tmp_path), free_port()
    settings = listener_settings(node, Listener("IN", port, protocol)) | {
        "ssl.keystore.location": Identity("CN=broker", ROOT).write_pem(tmp_path / "node.pem"),
        "ssl.cipher.suites": ",".join(listed),
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.in.plain.sasl.jaas.config": f'{PLAIN} user_alice="secret";',
    }
    monkeypatch.setenv("OPENSSL_CONF", openssl_config(tmp_path / "host.cnf", ranked))

    def agreed(*offered):
        command = [sys.executable, "-c", CLIENT, node.host, str(port)]
        variables = os.environ | {"OPENSSL_CONF": openssl_config(tmp_path / "client.cnf", offered)}
        return subprocess.check_output(command, input=ROOT.pem, env=variables, text=True).strip()

    node.configure(settings)
    with node:
        yield node, agreed


@shows(
    "A `SASL_SSL` listener admits a TLS 1.3 suite",
    "Put the listed suites first in `Ciphersuites` in the host's `openssl.cnf`.",
)
def test_preferred_suite_is_admitted_until_the_host_ranks_it_last(tmp_path, monkeypatch):
    listed = (AES_256, CHACHA)
    ranked = (AES_256, AES_128, CHACHA, CCM)
    with node_on_host(tmp_path / "before", monkeypatch, ranked, listed) as (node, agreed):
        assert f"the listener IN admits {AES_128} {WARNING}" in node.output_tail(200)
        assert [agreed(CHACHA, AES_128), agreed(CCM)] == [AES_128, "refused"]
    ranked = (*listed, AES_128)
    with node_on_host(tmp_path / "after", monkeypatch, ranked, listed) as (node, agreed):
        assert WARNING not in node.output_tail(200)
        assert [agreed(AES_128, CHACHA), agreed(AES_128)] == [CHACHA, "refused"]
        assert f"{AES_128} is not in ssl.cipher.suites" in node.output_tail()


def test_host_without_any_listed_suite_keeps_its_clients(tmp_path, monkeypatch):
    with node_on_host(tmp_path, monkeypatch, [AES_128], [AES_256]) as (node, agreed):
        assert WARNING in node.output_tail(200)
        assert agreed(AES_256, AES_128) == AES_128


def test_ssl_listener_keeps_its_clients_on_a_host_that_prefers_ccm(tmp_path, monkeypatch):
    ranked = (CCM, AES_128, AES_256)
    with node_on_host(tmp_path, monkeypatch, ranked, [AES_256], "SSL") as (node, agreed):
        assert f"the listener IN admits {CCM} {WARNING}" in node.output_tail(200)
        assert [agreed(*ranked), agreed(AES_128)] == [CCM, "refused"]
