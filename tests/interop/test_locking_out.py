"""Locks a user out as the manual says, including its open connections and its delegation tokens.

With MINIKAFKA_INTEROP_TARGET=kafka, these tests show the further steps that Apache Kafka needs.
"""

import re
import shlex
from base64 import b64encode
from contextlib import ExitStack, suppress
from textwrap import dedent

import pytest
from harness.brokers.broker import RunningBroker, Software, free_port
from harness.guides import blocks
from harness.project_files import ROOT
from harness.protocol.peer import Peer
from harness.security.logins import PLAIN, SCRAM, SHA_512, on_ports
from harness.third_party import java
from harness.tools.commands import PATIENT, Commands
from harness.waiting import wait_until

from minikafka.channel.sasl_mechanisms import Scram
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_delegation_token import CreateDelegationTokenRequest
from minikafka.protocol.messages.describe_delegation_token import DescribeDelegationTokenRequest
from minikafka.protocol.messages.expire_delegation_token import ExpireDelegationTokenRequest
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.protocol.messages.sasl_authenticate import SaslAuthenticateRequest
from minikafka.protocol.messages.sasl_handshake import SaslHandshakeRequest

GUIDE = "operating/security.md"
SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS;User:admin",
    "delegation.token.secret.key": "first",
    "listener.name.client.plain.sasl.jaas.config": f'{PLAIN} user_admin="secret";',
}


class Site:
    """A node on which `shipping` has the guide's ACLs, and may request tokens for `billing`."""

    def __init__(self, directory, cleanup):
        self.node, self.port = RunningBroker(directory), free_port()
        self._cleanup = cleanup
        self.configure()
        cleanup.enter_context(self.node)
        self.address = f"{self.node.host}:{self.port}"
        login = "security.protocol=SASL_PLAINTEXT sasl.mechanism=PLAIN sasl.username=admin"
        options = [word for each in login.split() for word in ("-X", each)]
        self.admin = Commands(self.address, (*PATIENT, *options, "-X", "sasl.password=secret"))
        self.run("minikafka topics create orders")
        self.follow("Granting permissions with ACLs")
        allow = "minikafka acls add --allow-principal"
        self.run(f"{allow} User:billing --operation describe --topic orders")
        self.run(f"{allow} User:shipping --operation create_tokens --user-principal User:billing")
        for user in ("billing", "shipping", "admin"):
            self.admin.run("users", "set", user, stdin=b"secret\n")
        wait_until(lambda: self.connect("admin", "secret"))

    def configure(self, **changes):
        self.node.configure(on_ports(self.node, self.port) | SETTINGS | changes)

    def restart(self):
        self.node.stop()
        self.node.start()

    def run(self, line):
        return self.admin.run(*shlex.split(line)[1:])

    def follow(self, heading):
        """Run the commands of a section of the guide, and return their messages."""
        text = "".join(block.text for block in blocks(GUIDE, heading)).replace("\\\n", "")
        return "".join(self.run(line).err for line in re.findall(r"(?m)^\$ (.*)", text))

    def connect(self, user, password, *, is_token=False):
        """Return an authenticated connection, or None if the node refuses the credentials."""
        peer = self._cleanup.enter_context(Peer(self.node.host, self.port, 60))
        peer.call(SaslHandshakeRequest(mechanism=SHA_512), 1)
        exchange = Scram(SHA_512, user, password).exchange("nonce", is_token=is_token)
        with suppress(StopIteration):
            message = next(exchange)
            while True:
                answer = peer.call(SaslAuthenticateRequest(auth_bytes=message), 2)
                if answer.error_code:
                    return None
                message = exchange.send(bytes(answer.auth_bytes))
        return peer

    def holder(self, token):
        return self.connect(token.token_id, hmac_of(token), is_token=True)

    def new_token(self, connection, owner=None):
        request = CreateDelegationTokenRequest(
            owner_principal_type=owner and "User", owner_principal_name=owner, max_lifetime_ms=-1
        )
        token = connection.call(request, 3)
        assert token.error_code == ErrorCode.NONE
        wait_until(lambda: self.holder(token))
        return token


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with ExitStack() as cleanup:
        yield Site(tmp_path / "node", cleanup)


def hmac_of(token):
    return b64encode(token.hmac).decode()


def sees_orders(connection):
    request = MetadataRequest(topics=[MetadataRequestTopic(name="orders")])
    return not connection.call(request, 9).topics[0].error_code


def expire(connection, token):
    request = ExpireDelegationTokenRequest(hmac=token.hmac, expiry_time_period_ms=-1)
    return connection.call(request, 2).error_code


def test_guide_ends_all_access_except_that_of_tokens_on_kafka(site):
    shipping, admin = site.connect("shipping", "secret"), site.connect("admin", "secret")
    own, requested = site.new_token(shipping), site.new_token(shipping, "billing")
    of_admin = site.new_token(admin)
    site.new_token(wait_until(lambda: site.connect("billing", "secret")))
    assert sees_orders(shipping)
    assert expire(admin, own) == ErrorCode.DELEGATION_TOKEN_OWNER_MISMATCH
    assert expire(shipping, requested) == ErrorCode.DELEGATION_TOKEN_OWNER_MISMATCH

    messages = site.follow("Locking a user out")
    if site.node.software is Software.APACHE:
        assert f"as shipping with the delegation token {own.token_id}" in messages
        assert f"as billing with the delegation token {requested.token_id}" in messages
        wait_until(lambda: not sees_orders(shipping))
        assert not sees_orders(site.holder(own))
        assert sees_orders(site.holder(requested))
    else:
        assert "token" not in messages
        assert shipping.is_closed()
        assert not any(map(site.holder, (own, requested)))
    assert not site.connect("shipping", "secret")

    site.admin.run("users", "set", "admin", stdin=b"changed\n")
    wait_until(lambda: not site.connect("admin", "secret"))
    assert sees_orders(admin)
    site.restart()
    assert admin.is_closed()
    assert not site.connect("admin", "secret")
    assert sees_orders(site.holder(of_admin))

    site.configure(**{"delegation.token.secret.key": "second"})
    site.restart()
    assert not any(map(site.holder, (own, requested, of_admin)))
    # Kafka forgets recent passwords when it restarts after a deletion, as the guide says.
    site.admin.run("users", "set", "billing", stdin=b"secret\n")
    billing = wait_until(lambda: site.connect("billing", "secret"))
    listed = billing.call(DescribeDelegationTokenRequest(owners=None), 3).tokens[0]
    assert sees_orders(site.holder(listed))


def test_revoking_ends_the_access_of_tokens(site, tmp_path):
    section = (ROOT / "docs/reference/security.md").read_text().split("### Revoking a user's")[1]
    steps = re.findall(r"(?s)```sh\n(.*?)```", section.partition("\n### ")[0])
    set_password, listing, expiring = (dedent(each).replace("\\\n", "") for each in steps)

    def as_user(line, user, password, hmac=""):
        (tmp_path / "client").write_text(
            f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism={SHA_512}\n"
            f'sasl.jaas.config={SCRAM} username="{user}" password="{password}";'
        )
        line = line.replace("shipping.properties", str(tmp_path / "client"))
        return java.tool(*line.replace("kafka1:9092", site.address).replace("HMAC", hmac).split())

    def tokens():
        return re.findall(r"(?m)^\S{22} +(\S{88}) +User:(\w+)", as_user(listing, "shipping", "new"))

    def expire_all():
        for hmac, owner in tokens():
            as_user(expiring, owner, "new" if owner == "shipping" else "secret", hmac)

    shipping = site.connect("shipping", "secret")
    issued = [site.new_token(shipping), site.new_token(shipping, "billing")]
    worker = site.holder(issued[1])
    if site.node.software is Software.APACHE:  # Here, the deletion would leave nothing to revoke.
        site.run("minikafka users delete shipping")

    (tmp_path / "new.password").write_text("new\n")
    site.run(set_password)
    wait_until(lambda: site.connect("shipping", "new"))
    expire_all()
    wait_until(lambda: not any(map(site.holder, issued)))
    assert sees_orders(worker)
    issued.append(site.new_token(shipping))
    site.restart()
    assert shipping.is_closed()
    assert worker.is_closed()
    assert tokens() == [(hmac_of(issued[-1]), "shipping")]
    expire_all()
    site.restart()
    assert tokens() == []

    assert "token" not in site.follow("Locking a user out")
    wait_until(lambda: not site.connect("shipping", "new"))
    assert not site.connect("shipping", "secret")
    assert not any(map(site.holder, issued))
