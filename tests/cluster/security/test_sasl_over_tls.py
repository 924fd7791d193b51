"""A SASL_SSL listener checks suites and resumed sessions, but maps no certificate to a name."""

import os
import subprocess
import sys
from contextlib import contextmanager

import pytest
from harness.brokers.broker import Listener, RunningBroker, free_port, listener_settings
from harness.security.certificates import Identity
from harness.security.logins import PLAIN

pytestmark = pytest.mark.own_broker

ROOT = Identity("CN=root")
AES_128, AES_256 = "TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384"
CHACHA, CCM = "TLS_CHACHA20_POLY1305_SHA256", "TLS_AES_128_CCM_SHA256"
API_VERSIONS = bytes.fromhex("0000000a 0012 0000 00000001 ffff")
CLIENT = f"""
import socket, ssl, sys
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.load_verify_locations(cadata=sys.stdin.read())
plain = socket.create_connection((sys.argv[1], sys.argv[2]), 30)
with context.wrap_socket(plain, server_hostname="localhost") as tls:
    suite = tls.cipher()[0]
    tls.sendall({API_VERSIONS!r})
    print(suite if tls.recv(1) else "refused")
"""


def openssl_config(path, suites):
    """Write a file that selects the TLS 1.3 suites on any Python, and return its path."""
    path.write_text(
        "openssl_conf = init\n[init]\nssl_conf = ssl\n[ssl]\nsystem_default = system\n"
        f"[system]\nCiphersuites = {':'.join(suites)}\n"
    )
    return str(path)


@contextmanager
def node_on_host(tmp_path, monkeypatch, ranked, listed, protocol="SASL_SSL"):
    """Run a node whose host has the suites `ranked`. Yield it with a function that connects.

    The node has exited if its host prefers a suite that is not `listed`.
    """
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
    if ranked[0] in listed:
        with node:
            yield node, agreed
    else:
        command = [sys.executable, "-m", "minikafka.broker", str(node.properties_file)]
        yield subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


@pytest.mark.parametrize("protocol", ["SASL_SSL", "SSL"])
def test_unlisted_suites_close_the_connection(tmp_path, monkeypatch, protocol):
    listed, ranked = (AES_256, CHACHA), (AES_256, AES_128, CHACHA, CCM)
    with node_on_host(tmp_path, monkeypatch, ranked, listed, protocol) as (node, agreed):
        assert [agreed(*ranked), agreed(CHACHA)] == [AES_256, CHACHA]
        assert [agreed(CHACHA, AES_128), agreed(CCM)] == ["refused", "refused"]
        assert f"{AES_128} is not in ssl.cipher.suites" in node.output_tail()


@pytest.mark.parametrize(
    ("first", "ranked", "listed"),
    [(AES_128, (AES_128, AES_256), (AES_256, AES_128)), (CCM, (AES_256, CCM), (AES_256,))],
    ids=["list it", "rank it last"],
)
def test_hosts_first_suite_must_be_listed(tmp_path, monkeypatch, first, ranked, listed):
    with node_on_host(tmp_path / "before", monkeypatch, (first, AES_256), [AES_256]) as done:
        assert done.returncode == 1
        assert f"ssl.cipher.suites: the node cannot disable {first}" in done.stderr
    with node_on_host(tmp_path / "after", monkeypatch, ranked, listed) as (_, agreed):
        assert agreed(first, AES_256) == ranked[0]
