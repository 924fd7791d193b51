"""Compares what minikafka and Java trust in the PKCS12 stores that OpenSSL writes."""

import ssl
import subprocess
from pathlib import Path

import pytest
from harness.security.certificates import Identity, client_context
from harness.third_party import apache
from unit.security.tls.listeners import BROKER, ROOT, listening

OTHER = Identity("CN=other")


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("root.pem").write_text(ROOT.pem)
    Path("both.pem").write_text(ROOT.pem + OTHER.pem)
    Path("broker.pem").write_text(BROKER.key_pem() + BROKER.pem)


def output_of(*words):
    return subprocess.run(words, check=True, capture_output=True, text=True, timeout=120).stdout


def export(options):
    output_of(
        "openssl", "pkcs12", "-export", *options.split(), "-out", "store", "-passout", "pass:secret"
    )


def listed_by_java():
    keytool = Path(apache.java()).resolve().with_name("keytool")
    return output_of(
        keytool, "-J-Duser.language=en", "-list", "-keystore", "store", "-storepass", "secret"
    )


async def admitted_authorities():
    found, store = [], {"ssl.truststore.location": "store", "ssl.truststore.password": "secret"}
    async with listening(BROKER.inline() | store | {"ssl.client.auth": "required"}) as listener:
        for authority in (ROOT, OTHER):
            own = Identity("CN=client", authority).write_pem(Path("client.pem"))
            try:
                await listener.principal(client_context(ROOT, own))
            except ssl.SSLError, ConnectionError, EOFError:
                continue
            found.append(authority)
    return found


async def test_certificate_with_a_caname_is_trusted_beside_a_key():
    export("-in broker.pem -certfile both.pem -caname root -caname other")
    assert "trustedCertEntry" not in listed_by_java()
    assert OTHER in await admitted_authorities()
    export("-nokeys -in root.pem")
    assert await admitted_authorities() == [ROOT]


async def test_only_openssl_lists_what_its_store_makes_trusted(tmp_path):
    export("-nokeys -in both.pem")
    assert "contains 0 entries" in listed_by_java()
    assert await admitted_authorities() == [ROOT, OTHER]
    listed = output_of("openssl", "pkcs12", "-nokeys", "-in", "store", "-passin", "pass:secret")
    assert OTHER.pem in listed
    (tmp_path / "kept.pem").write_text(listed.replace(OTHER.pem, ""))
    export("-nokeys -in kept.pem")
    assert await admitted_authorities() == [ROOT]
