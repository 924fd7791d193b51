"""Tests the Java client over mutual TLS, with stores that keytool has written."""

import subprocess
from pathlib import Path

from harness.brokers.broker import Listener, RunningBroker, free_port, listener_settings
from harness.security.certificates import Identity
from harness.third_party import apache
from harness.third_party.java import tool


def keytool(*words: object) -> None:
    program = Path(apache.java()).resolve().with_name("keytool")
    command = [program, "-J-XX:TieredStopAtLevel=1", "-noprompt", *map(str, words)]
    subprocess.run(command, check=True, capture_output=True, timeout=120)


def test_javas_client_writes_and_reads_with_keytools_stores(tmp_path: Path) -> None:
    root = Identity("CN=root")
    own = Identity("CN=broker", Identity("CN=middle", root, is_authority=True), rsa_bits=2048)
    (tmp_path / "root.pem").write_text(root.pem)
    (tmp_path / "broker.p12").write_bytes(own.pkcs12("store-secret"))
    (tmp_path / "jo.p12").write_bytes(Identity(r"CN=Doe\, Jo,O=Shop", root).pkcs12("jo-secret"))
    keytool(
        *("-importkeystore", "-srckeystore", tmp_path / "broker.p12", "-srcalias", "kafka"),
        *("-srcstorepass", "store-secret", "-destkeystore", tmp_path / "broker.jks"),
        *("-deststoretype", "JKS", "-deststorepass", "store-secret", "-destkeypass", "key-secret"),
    )
    keytool(  # The format is PKCS12, despite the file name.
        *("-importcert", "-file", tmp_path / "root.pem", "-keystore", tmp_path / "trust.jks"),
        *("-storepass", "trust-secret"),
    )
    trust = {
        "ssl.truststore.location": str(tmp_path / "trust.jks"),
        "ssl.truststore.password": "trust-secret",
    }
    client = trust | {
        "security.protocol": "SSL",
        "ssl.keystore.location": str(tmp_path / "jo.p12"),
        "ssl.keystore.password": "jo-secret",
    }
    properties = tmp_path / "client.properties"
    properties.write_text("".join(f"{key}={value}\n" for key, value in client.items()))
    broker, port = RunningBroker(tmp_path / "broker"), free_port()
    secured = f"{broker.host}:{port}"
    broker.configure(
        trust
        | {
            **listener_settings(broker, Listener("SSL", port, "SSL")),
            "ssl.keystore.location": str(tmp_path / "broker.jks"),
            "ssl.keystore.password": "store-secret",
            "ssl.key.password": "key-secret",
            "ssl.client.auth": "required",
            # No other subject matches.
            "ssl.principal.mapping.rules": "RULE:^CN=Doe., (Jo),O=Shop$/$1/L",
        }
    )
    lines = [f"{number}-{'x' * 200_000}" for number in range(10)]
    at = ("--bootstrap-server", secured, "--command-config", str(properties), "--topic", "orders")
    with broker:
        tool("kafka-console-producer", *at, stdin="\n".join(lines).encode())
        read = tool("kafka-console-consumer", *at, "--from-beginning", "--max-messages", "10")
    assert read.splitlines() == lines
