"""Generates keys and certificates in each format that a broker can read."""

import ipaddress
import ssl
import struct
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from hashlib import sha1
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PrivateFormat, pkcs12


class Identity:
    """A private key and its certificate.

    Without an `issuer`, it is a self-signed root. Otherwise the certificate is valid for `hosts`.
    """

    def __init__(
        self,
        subject: str | x509.Name,
        issuer: Identity | None = None,
        *,
        is_authority: bool = False,
        days: tuple[int, int] = (-1, 30),
        hosts: Sequence[str] = ("localhost", "127.0.0.1"),
        rsa_bits: int = 0,
        key: rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey | None = None,
        has_key_ids: bool = False,
    ) -> None:
        name = x509.Name.from_rfc4514_string(subject) if isinstance(subject, str) else subject
        self.name = name
        self.key = key or (
            rsa.generate_private_key(65537, rsa_bits)
            if rsa_bits
            else ec.generate_private_key(ec.SECP256R1())
        )
        signer, now = issuer or self, datetime.now(UTC)
        builder = (
            x509.CertificateBuilder(
                signer.name, name, self.key.public_key(), x509.random_serial_number()
            )
            .not_valid_before(now + timedelta(days[0]))
            .not_valid_after(now + timedelta(days[1]))
            .add_extension(x509.BasicConstraints(is_authority or issuer is None, None), True)
        )
        if issuer is not None and hosts:
            builder = builder.add_extension(x509.SubjectAlternativeName(map(_host, hosts)), False)
        if has_key_ids:
            own = x509.SubjectKeyIdentifier.from_public_key(self.key.public_key())
            signers = x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.key.public_key())
            builder = builder.add_extension(own, False).add_extension(signers, False)
        self.certificate = builder.sign(signer.key, hashes.SHA256())
        self.der = self.certificate.public_bytes(Encoding.DER)
        self.pem = self.certificate.public_bytes(Encoding.PEM).decode()
        self.chain: list[Identity] = [self, *(issuer.chain if issuer else ())]
        self.chain_pem = "".join(each.pem for each in self.chain)

    def key_pem(self, password: str = "", form: PrivateFormat = PrivateFormat.PKCS8) -> str:
        return self.key.private_bytes(Encoding.PEM, form, _encryption(password)).decode()

    def inline(self, prefix: str = "") -> dict[str, str]:
        """Return the broker settings that contain this key and its chain as PEM text."""
        return {
            f"{prefix}ssl.keystore.key": self.key_pem(),
            f"{prefix}ssl.keystore.certificate.chain": self.chain_pem,
        }

    def write_pem(self, path: Path) -> str:
        path.write_text(self.key_pem() + self.chain_pem)
        return str(path)

    def pkcs12(self, password: str, others: Sequence[Identity] = (), **entries: Identity) -> bytes:
        """Build a key store. Of the other certificates, only `entries` have aliases."""
        rest = [(None, each) for each in (*others, *self.chain[1:])]
        named = [(alias.encode(), each) for alias, each in entries.items()]
        bags = [
            pkcs12.PKCS12Certificate(each.certificate, alias) for alias, each in (*named, *rest)
        ]
        return pkcs12.serialize_key_and_certificates(
            b"kafka", self.key, self.certificate, bags, _encryption(password)
        )


def client_context(trusted: Identity, own_file: str | None = None) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=trusted.der)
    if own_file is not None:
        context.load_cert_chain(own_file)
    return context


def pkcs12_trust_store(password: str, *trusted: Identity) -> bytes:
    certificates = [each.certificate for each in trusted]
    return pkcs12.serialize_key_and_certificates(
        None, None, None, certificates, _encryption(password)
    )


def jks(
    password: str,
    keys: Sequence[Identity] = (),
    trusted: Sequence[Identity] = (),
    key_password: str | None = None,
) -> bytes:
    """Build a JKS store in keytool's format.

    `interop/test_tls.py` uses stores from keytool itself.
    """
    entries = [struct.pack(">IH2sQ", 2, 2, b"ca", 0) + _jks_certificate(each) for each in trusted]
    for each in keys:
        plain = each.key.private_bytes(Encoding.DER, PrivateFormat.PKCS8, _encryption(""))
        protected = _protected(plain, password if key_password is None else key_password)
        head = struct.pack(">IH3sQI", 1, 3, b"key", 0, len(protected))
        chain = struct.pack(">I", len(each.chain)) + b"".join(map(_jks_certificate, each.chain))
        entries.append(head + protected + chain)
    body = struct.pack(">III", 0xFEEDFEED, 2, len(entries)) + b"".join(entries)
    return body + sha1(password.encode("utf-16-be") + b"Mighty Aphrodite" + body).digest()


def der(tag: int, *parts: bytes) -> bytes:
    content = b"".join(parts)
    size = len(content).to_bytes((len(content).bit_length() + 7) // 8 or 1)
    return bytes([tag] if len(content) < 128 else [tag, 128 + len(size)]) + size + content


def _jks_certificate(identity: Identity) -> bytes:
    return struct.pack(">H5sI", 5, b"X.509", len(identity.der)) + identity.der


def _protected(key: bytes, password: str) -> bytes:
    secret, stream = password.encode("utf-16-be"), [bytes(range(20))]
    for _ in range(0, len(key), 20):
        stream.append(sha1(secret + stream[-1]).digest())
    hidden = bytes(a ^ b for a, b in zip(key, b"".join(stream[1:]), strict=False))
    algorithm = der(0x30, der(6, bytes.fromhex("2b060104012a02110101")), der(5))
    return der(0x30, algorithm, der(4, stream[0], hidden, sha1(secret + key).digest()))


def _host(name: str) -> x509.GeneralName:
    return x509.IPAddress(ipaddress.ip_address(name)) if name[0].isdigit() else x509.DNSName(name)


def _encryption(password: str) -> serialization.KeySerializationEncryption:
    if not password:
        return serialization.NoEncryption()
    return serialization.BestAvailableEncryption(password.encode())
