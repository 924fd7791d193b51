"""Tests which broker certificates the client accepts, and the errors for the others."""

import asyncio
import ssl
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID
from harness.protocol.scripted import ScriptedCluster

from minikafka_client import Admin, ConfigError, TlsError

PEM = serialization.Encoding.PEM
LOCALHOST = x509.SubjectAlternativeName([x509.DNSName("localhost")])
CA = x509.BasicConstraints(ca=True, path_length=None)


class Issued(NamedTuple):
    key: ec.EllipticCurvePrivateKey
    certificate: x509.Certificate

    @property
    def pem(self) -> str:
        return self.certificate.public_bytes(PEM).decode()


def issue(name: str, issuer: Issued | None, *extensions: Any, days: int = 2) -> Issued:
    """Issue a certificate without key identifiers or key usages, like `openssl req` does."""
    key, subject = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string(name)
    since = datetime.now(UTC) - timedelta(days=1)
    builder = x509.CertificateBuilder(
        subject if issuer is None else issuer.certificate.subject,
        subject,
        key.public_key(),
        x509.random_serial_number(),
        since,
        since + timedelta(days=days),
    )
    for extension in extensions:
        builder = builder.add_extension(extension, critical=False)
    return Issued(key, builder.sign(key if issuer is None else issuer.key, hashes.SHA256()))


ROOT = issue("CN=root", None, CA)
INTERMEDIATE = issue("CN=intermediate", ROOT, CA)
BROKER = issue("CN=broker", ROOT, LOCALHOST)
BELOW = issue("CN=broker", INTERMEDIATE, LOCALHOST)
ELSEWHERE = x509.SubjectAlternativeName([x509.DNSName("elsewhere")])
CLIENTS_ONLY = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.CLIENT_AUTH])


async def connect(directory: Path, chain: list[Issued], host: str, **options: Any) -> None:
    form = (PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    stored = chain[0].key.private_bytes(*form).decode() + "".join(each.pem for each in chain)
    (directory / "broker.pem").write_text(stored)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / "broker.pem")
    node = ScriptedCluster().nodes[0]
    await node.start(context)
    try:
        async with Admin(f"{host}:{node.port}", **options):
            pass
    finally:
        await node.stop()


@pytest.mark.parametrize(
    ("chain", "trusted"),
    [
        ([BROKER], ROOT),
        ([BELOW, INTERMEDIATE], ROOT),
        ([BELOW], INTERMEDIATE),
        ([BROKER], BROKER),
        ([issue("CN=localhost", ROOT)], ROOT),
    ],
    ids=["bare extensions", "a chain", "an intermediate", "itself", "a common name alone"],
)
async def test_certificates_that_java_accepts_are_accepted(
    tmp_path: Path, chain: list[Issued], trusted: Issued
) -> None:
    (tmp_path / "ca.pem").write_text(trusted.pem)
    await connect(tmp_path, chain, "localhost", ssl_cafile=tmp_path / "ca.pem")


async def test_ssl_cafile_accepts_a_hashed_directory(tmp_path: Path) -> None:
    # This is the name that `openssl rehash` gives to CN=root.
    (tmp_path / "dcaaf7f0.0").write_text(ROOT.pem)
    await connect(tmp_path, [BROKER], "localhost", ssl_cafile=tmp_path)


async def test_trailing_dot_in_the_host_and_single_line_pem_are_accepted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    loop = asyncio.get_running_loop()
    looked_up = loop.getaddrinfo
    monkeypatch.setattr(loop, "getaddrinfo", lambda _, *a, **k: looked_up("127.0.0.1", *a, **k))
    options = {"ssl.truststore.certificates": ROOT.pem.replace("\n", " ")}
    await connect(tmp_path, [BROKER], "localhost.", **options)
    with pytest.raises(ConfigError, match="ssl_cadata"):
        Admin("localhost:1", ssl_cadata="ca.pem")


@pytest.mark.parametrize(
    ("chain", "text"),
    [
        ([issue("CN=broker", issue("CN=other", None, CA), LOCALHOST)], "CA in ssl_cafile"),
        ([issue("CN=broker", issue("CN=root", None, CA), LOCALHOST)], "CA in ssl_cafile"),
        ([issue("CN=broker", None, LOCALHOST)], "CA in ssl_cafile"),
        ([BELOW], "intermediate that the broker sends"),
        ([issue("CN=forged", BROKER, LOCALHOST), BROKER], "not allowed to sign"),
        ([issue("CN=localhost", ROOT, ELSEWHERE)], "a name that it lists"),
        ([issue("CN=broker", ROOT, LOCALHOST, days=0)], r"expired\): check the dates"),
        ([issue("CN=broker", ROOT, LOCALHOST, CLIENTS_ONLY)], "serverAuth"),
    ],
)
async def test_rejected_certificate_error_names_the_reason(
    tmp_path: Path, chain: list[Issued], text: str
) -> None:
    with pytest.raises(TlsError, match=text):
        await connect(tmp_path, chain, "localhost", ssl_cadata=ROOT.pem)
