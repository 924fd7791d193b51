"""A throwaway certificate authority for one test cluster. It requires the `security` extra."""

from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from minikafka.runtime.unpatched import real_time_ns

_PEM: Final = serialization.Encoding.PEM
_NAME: Final = "minikafka test authority"


class Authority:
    """A certificate authority whose private key exists only in memory.

    `certificate` is the authority's own certificate in PEM format. All certificates have the
    extensions that Python's strict verification requires.
    """

    def __init__(self) -> None:
        self._key = ec.generate_private_key(ec.SECP256R1())
        usage = x509.KeyUsage(False, False, False, False, False, True, True, False, False)
        self.certificate = self._signed(
            self._builder(_NAME, self._key, is_expired=False)
            .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
            # The key may sign certificates and revocation lists.
            .add_extension(usage, critical=True)
        )

    def issue(self, name: str, hosts: Iterable[str] = (), *, is_expired: bool = False) -> bytes:
        """Create a private key and its certificate, and return both in PEM format.

        The certificate is for a server if `hosts` is not empty, and for a client otherwise.
        """
        key = ec.generate_private_key(ec.SECP256R1())
        names = [each for host in dict.fromkeys(hosts) for each in _alternative_names(host)]
        purpose = ExtendedKeyUsageOID.SERVER_AUTH if names else ExtendedKeyUsageOID.CLIENT_AUTH
        builder = self._builder(name, key, is_expired=is_expired)
        builder = builder.add_extension(x509.ExtendedKeyUsage([purpose]), critical=False)
        if names:
            builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
        plain = serialization.NoEncryption()
        private = key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, plain)
        return private + self._signed(builder)

    def _builder(
        self, name: str, key: ec.EllipticCurvePrivateKey, *, is_expired: bool
    ) -> x509.CertificateBuilder:
        now = datetime.fromtimestamp(real_time_ns() // 10**9, UTC)
        issuer_id = x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key())
        own_id = x509.SubjectKeyIdentifier.from_public_key(key.public_key())
        return (
            x509.CertificateBuilder()
            .subject_name(_common_name(name))
            .issuer_name(_common_name(_NAME))
            .public_key(key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - timedelta(days=2))
            .not_valid_after(now + timedelta(days=-1 if is_expired else 365))
            .add_extension(own_id, critical=False)
            .add_extension(issuer_id, critical=False)
        )

    def _signed(self, builder: x509.CertificateBuilder) -> bytes:
        return builder.sign(self._key, hashes.SHA256()).public_bytes(_PEM)


def _common_name(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])


def _alternative_names(host: str) -> list[x509.GeneralName]:
    """Return the subject alternative names for a host.

    An IP address is also listed as a DNS name, because older versions of librdkafka check only DNS
    names.
    """
    try:
        return [x509.IPAddress(ip_address(host)), x509.DNSName(host)]
    except ValueError:
        return [x509.DNSName(host)]
