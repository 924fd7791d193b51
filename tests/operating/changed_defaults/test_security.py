"""Tries the rows about access on 0.13.0 and on this version, and follows their way forward."""

import re
import time
from http import HTTPStatus
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import ProxyHandler, Request, build_opener

import jwt
import pytest
from harness.brokers.broker import Listener, free_port, listener_settings
from harness.brokers.cluster_node import Node
from harness.guides import Command
from harness.security.certificates import Identity
from harness.security.logins import OAUTHBEARER, PLAIN
from harness.waiting import wait_until
from operating.changed_defaults.rows import tries
from unit.security.test_oauth_tokens import key_set, token

from minikafka.server.settings.keys.sasl import JWT_VALIDATOR
from minikafka_client import SaslError
from minikafka_client.blocking import Admin

OWN_NETWORK = "unshare --net --map-root-user bash -e"
JAAS = "listener.name.in.oauthbearer.sasl.jaas.config"


@pytest.fixture
def port() -> int:
    return free_port()


def with_sasl(node: Node, port: int, mechanisms: str) -> dict[str, str]:
    return listener_settings(node, Listener("IN", port, "SASL_PLAINTEXT")) | {
        "sasl.enabled.mechanisms": mechanisms,
        "listener.name.in.plain.sasl.jaas.config": f'{PLAIN} user_shop="secret";',
    }


def admits(port: int, security_protocol: str = "SASL_PLAINTEXT", **login: object) -> bool:
    try:
        with Admin(f"127.0.0.1:{port}", security_protocol=security_protocol, **login) as admin:
            admin.list_topics()
    except SaslError:
        return False
    return True


@pytest.fixture
def credentials(old, node, port, tmp_path: Path) -> str:
    """Start 0.13.0 with passwords, and return the flags with which a command authenticates."""
    old.serve(node, with_sasl(node, port, "PLAIN"))
    lines = "security.protocol=SASL_PLAINTEXT", "sasl.username=shop", "sasl.password=secret"
    (tmp_path / "shop.properties").write_text("\n".join([*lines, "sasl.mechanism=PLAIN"]))
    return f"-b 127.0.0.1:{port} -F shop.properties"


def url_of(server: Command) -> str:
    return wait_until(lambda: re.findall(r"is at (\S+)", "\n".join(server.lines)))[0]


def get(url: str, headers: dict[str, str] | None = None) -> tuple[int, str]:
    try:
        with build_opener(ProxyHandler({})).open(Request(url, headers=headers or {})) as response:
            return response.status, response.read().decode()
    except HTTPError as error:
        with error:
            return error.code, error.read().decode()


@tries("A node that other machines")
def test_default_address(row, old, new) -> None:
    def open_ports(release, flags: str = "") -> str:
        """Connect through 127.0.0.2, which a socket on 127.0.0.1 refuses like a remote address."""
        return release.run(f"""
            {OWN_NETWORK} <<'END'
            ip link set lo up
            minikafka-broker --override log.dirs=data --metrics-port 9404 {flags} & node=$!
            until minikafka cluster health -b 127.0.0.1:9092; do sleep 0.2; done >/dev/null 2>&1
            for port in 9092 9404; do (: </dev/tcp/127.0.0.2/$port) && echo reached $port; done
            kill $node; wait
            END
        """)

    assert re.findall(r"reached (\d+)", open_ports(old)) == ["9092", "9404"]
    output = open_ports(new)
    assert (row.is_seen_in(output), "reached 9" in output) == (True, False)
    assert "Connection refused" in output
    for release in (old, new):
        output = open_ports(release, f"--override {row.advises('listeners=PLAINTEXT://:9092')}")
        assert re.findall(r"reached (\d+)", output) == ["9092", "9404"]
    assert "reached 9" not in open_ports(old, "--override listeners=PLAINTEXT://127.0.0.1:9092")


@tries("A node that validates signed")
def test_signed_tokens(row, old, new, node, port, tmp_path: Path) -> None:
    def accepts(**claims: str | None) -> bool:
        signed = token(iat=int(time.time()) - 60, exp=int(time.time()) + 3600, **claims)
        return admits(port, sasl_token_provider=lambda: signed)

    (keys := tmp_path / "keys").write_bytes(key_set("ec"))
    allowed = f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={keys.as_uri()}"
    node.launcher = ["env", f"KAFKA_OPTS={allowed}"]
    settings = with_sasl(node, port, "OAUTHBEARER") | {
        JAAS: f"{OAUTHBEARER};",
        "listener.name.in.oauthbearer.sasl.server.callback.handler.class": JWT_VALIDATOR,
        "sasl.oauthbearer.jwks.endpoint.url": keys.as_uri(),
    }
    old.serve(node, settings)
    assert accepts(iss="other", aud=None)
    assert row.is_seen_in(new.refusal(node))
    expected = {
        row.advises("sasl.oauthbearer.expected.issuer"): "shop",
        row.advises("sasl.oauthbearer.expected.audience"): "kafka",
    }
    waived = {
        f"sasl.oauthbearer.allow.unverified.{each}": "true" for each in ("issuer", "audience")
    }
    for release in (old, new):
        release.serve(node, settings | expected)
        assert (accepts(), accepts(iss="other")) == (True, False)
        release.serve(node, settings | waived)
        assert accepts(iss="other")


@tries("A test with unsigned")
def test_unsigned_tokens(row, old, new, node, port, tmp_path: Path) -> None:
    claims = {"sub": "admin", "iat": int(time.time()) - 60, "exp": int(time.time()) + 3600}
    login = {"sasl_token_provider": lambda: jwt.encode(claims, None, "none")}
    (file := tmp_path / "jaas").write_text(f'KafkaServer {{ {PLAIN} user_shop="secret"; }};')
    node.launcher = ["env", f"KAFKA_OPTS=-Djava.security.auth.login.config={file}"]
    settings = with_sasl(node, port, "PLAIN,OAUTHBEARER")
    old.serve(node, settings)
    assert admits(port, **login)
    assert row.is_seen_in(new.serve(node))
    assert not admits(port, **login)
    for release in (old, new):
        release.serve(node, settings | {JAAS: f"{OAUTHBEARER};"})
        assert admits(port, **login)


@tries("A listener that asks for client")
def test_missing_trust_store(row, old, new, node, port, tmp_path: Path) -> None:
    root = Identity("CN=public authority")
    (bundle := tmp_path / "bundle.pem").write_text(root.pem)
    node.launcher = ["env", f"SSL_CERT_FILE={bundle}"]  # This replaces the system's bundle.
    own = Identity("CN=anybody", root).write_pem(tmp_path / "client.pem")
    login = {"ssl_cafile": str(bundle), "ssl_certfile": own}
    settings = listener_settings(node, Listener("IN", port, "SSL")) | {
        "ssl.keystore.location": Identity("CN=node", root).write_pem(tmp_path / "node.pem"),
        "ssl.client.auth": "required",
    }
    old.serve(node, settings)
    assert admits(port, "SSL", **login)
    assert row.is_seen_in(new.refusal(node))
    for release in (old, new):
        release.serve(node, settings | {row.advises("ssl.truststore.location"): str(bundle)})
        assert admits(port, "SSL", **login)


@tries("A node with only some of Bitnami's")
def test_some_of_bitnamis_passwords(row, old, new, node, port) -> None:
    login = {"sasl_username": "user", "sasl_password": "bitnami"}
    node.launcher = [
        *("env", "KAFKA_CFG_SASL_ENABLED_MECHANISMS=PLAIN"),
        *("KAFKA_CONTROLLER_USER=controller", "KAFKA_CONTROLLER_PASSWORD=secret"),
    ]
    warning = old.serve(node, listener_settings(node, Listener("IN", port, "SASL_PLAINTEXT")))
    assert "default password of Bitnami's image: user" in warning
    assert admits(port, **login)
    assert row.is_seen_in(new.refusal(node))
    node.launcher.append(f"KAFKA_CLIENT_PASSWORDS={row.advises('bitnami')}")
    for release in (old, new):
        release.serve(node)
        assert admits(port, **login)


@tries("A registry that has credentials")
def test_registry(row, old, new, credentials, tmp_path: Path) -> None:
    registry = f"minikafka registry {credentials} --port 0"
    assert get(f"{url_of(old.start(registry))}/subjects") == (HTTPStatus.OK, "[]")
    assert row.is_seen_in(new.run(registry, status=2))
    (tmp_path / "users").write_text("shop:secret\n")
    for release in (old, new):
        url = url_of(release.start(f"{registry} {row.advises('--password-file')} users"))
        assert get(f"{url}/subjects")[0] == HTTPStatus.UNAUTHORIZED
        assert get(f"{url}/subjects", {"Authorization": "Basic c2hvcDpzZWNyZXQ="})[1] == "[]"
    url = url_of(new.start(f"{registry} {row.advises('--allow-anonymous')}"))
    assert get(f"{url}/subjects") == (HTTPStatus.OK, "[]")
    assert "--allow-anonymous" in old.run(f"{registry} --allow-anonymous", status=2)


@tries("A console that has credentials")
def test_console(row, old, new, credentials) -> None:
    console = f"minikafka console {credentials} --port 0"
    assert get(f"{url_of(old.start(console)).rstrip('/')}/api/about")[0] == HTTPStatus.OK
    for variable in ("", f"{row.advises('MINIKAFKA_CONSOLE_TOKEN')}=our-own-long-token"):
        printed = url_of(new.start(f"{variable} {console}"))
        about = re.match(r"http://[^/]*", printed)[0] + "/api/about"
        assert row.is_seen_in(get(about)[1])
        secret = (variable or printed).rpartition("=")[2]
        assert get(about, {"X-Console-Token": secret})[0] == HTTPStatus.OK


@tries("A script that runs `dead-letters resend`")
def test_resending_with_credentials(row, old, new, credentials) -> None:
    old.run("minikafka topics create orders")
    old.run("echo failed | minikafka produce dead -H dead-letter.topic=orders")
    resend = f"minikafka dead-letters resend dead --all --yes {credentials}"
    old.run(resend)
    assert row.is_seen_in(new.run(resend, status=2))
    for release in (old, new):
        release.run(f"{resend} {row.advises('--origin TOPIC').replace('TOPIC', 'orders')}")
    assert new.run("minikafka consume orders -e").split() == 3 * ["failed"]
