"""Probes of the TLS and SASL settings that can change at run time. They need real processes.

Each checks every node, including one that has installed the leader's snapshot.
"""

import asyncio
import ssl
from contextlib import suppress

from harness.protocol.peer import Peer
from harness.security.certificates import Identity, client_context
from harness.security.logins import PLAIN, Client

from setting_effects.probe import probe

OLD_ROOT, NEW_ROOT = Identity("CN=old root"), Identity("CN=new root")
OLD_KEY, NEW_KEY = Identity("CN=node", OLD_ROOT), Identity("CN=node", NEW_ROOT)
FILES = {
    "old-root.pem": OLD_ROOT.pem,
    "new-root.pem": NEW_ROOT.pem,
    "old-key.pem": OLD_KEY.key_pem() + OLD_KEY.chain_pem,
    "new-key.pem": NEW_KEY.key_pem() + NEW_KEY.chain_pem,
}
OLD_STORES = {
    "ssl.keystore.type": "PEM",
    "ssl.keystore.location": "$home/old-key.pem",
    "ssl.truststore.type": "PEM",
    "ssl.truststore.location": "$home/old-root.pem",
}
LISTENERS = {
    "listeners": "$listeners,TLS://127.0.0.1:$extra_port,LOGIN://127.0.0.1:$login_port",
    "listener.security.protocol.map": (
        "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,TLS:SSL,LOGIN:SASL_PLAINTEXT"
    ),
}
MECHANISMS = "listener.name.login.sasl.enabled.mechanisms"
JAAS = "listener.name.login.plain.sasl.jaas.config"
SECURED = OLD_STORES | LISTENERS | {"ssl.client.auth": "required"}
OLD_LOGIN = {MECHANISMS: "PLAIN", JAAS: f'{PLAIN} user_alice="old";'}


def served_certificate(node, trusted, own_file=None):
    """Return the node's certificate if it answers a client with the key in `own_file`."""
    context = client_context(trusted, own_file and str(node.home / own_file))
    with Peer(node.host, node.extra_port) as peer, suppress(ssl.SSLError, ConnectionError):
        peer.socket = context.wrap_socket(peer.socket, server_hostname="localhost")
        peer.api_versions()
        return peer.socket.getpeercert(True)
    return None


async def accepts(node, password):
    client = await Client.connect(node.login_port, node.host)
    try:
        async with asyncio.timeout(30):
            return not await client.log_in("alice", password)
    finally:
        client.transport.abort()


@probe(
    {
        "listener.name.tls.ssl.keystore.location": "$home/new-key.pem",
        "listener.name.tls.ssl.truststore.location": "$home/new-root.pem",
    },
    nodes=2,
    given=SECURED | OLD_LOGIN,
    files=FILES,
)
async def replaced_stores(cluster):
    for node in cluster.nodes.values():
        assert served_certificate(node, NEW_ROOT, "new-key.pem") == NEW_KEY.der
        assert not served_certificate(node, NEW_ROOT, "old-key.pem")


@probe({JAAS: f'{PLAIN} user_alice="new";'}, nodes=2, given=SECURED | OLD_LOGIN, files=FILES)
async def replaced_password(cluster):
    for node in cluster.nodes.values():
        assert (await accepts(node, "new"), await accepts(node, "old")) == (True, False)


@probe(
    LISTENERS | OLD_LOGIN | {"listener.name.tls.ssl.client.auth": "required"},
    nodes=2,
    given=OLD_STORES,
    files=FILES,
)
async def added_listeners(cluster):
    for node in cluster.nodes.values():
        assert served_certificate(node, OLD_ROOT, "old-key.pem") == OLD_KEY.der
        assert not served_certificate(node, OLD_ROOT)
        assert await accepts(node, "old")
