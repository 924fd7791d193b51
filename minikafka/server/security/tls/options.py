"""Finds the TLS options of Kafka and the JVM that minikafka cannot honor.

Such an option is an error if a listener or connection depends on it, because ignoring it could let
in clients that Kafka refuses. Otherwise, `security.unused` only warns about it.

Java's built-in algorithms, such as `PKIX`, are accepted, because OpenSSL lets in the same peers.
JVM options are recognized by prefixes such as `jdk.tls.`, so unknown ones are rejected too.

See docs/design/security.md#unsupported-options.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import TYPE_CHECKING, Any, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

CRL_LOCATION: Final = "minikafka.ssl.crl.location"
KEY_STORE: Final = "javax.net.ssl.keyStore"
TRUST_STORE: Final = "javax.net.ssl.trustStore"
CHECK_REVOCATION: Final = "com.sun.net.ssl.checkRevocation"


class Needed(Enum):
    """Says when a TLS option matters: always, or only when the peer's certificate is verified."""

    ALWAYS = auto()
    TO_VERIFY_PEERS = auto()


class _Choice(NamedTuple):
    """Describes a Kafka setting that selects a Java implementation of a part of TLS.

    `equivalents` lists the values that minikafka accepts, because OpenSSL behaves in the same way.
    """

    needed: Needed
    equivalents: tuple[str, ...] = ()


_STORE_TYPES: Final = ("JKS", "PKCS12", "PEM", "JCEKS")
_STORE_PROVIDERS: Final = ("SUN", "SunJSSE", "SunJCE")
CHOICES: Final = {
    "security.providers": _Choice(Needed.ALWAYS),
    "ssl.engine.factory.class": _Choice(
        Needed.ALWAYS, ("org.apache.kafka.common.security.ssl.DefaultSslEngineFactory",)
    ),
    "ssl.provider": _Choice(Needed.ALWAYS, ("SunJSSE",)),
    # In Kafka too, only ssl.enabled.protocols determines the versions that a listener offers.
    "ssl.protocol": _Choice(
        Needed.ALWAYS, ("TLSv1.3", "TLSv1.2", "TLSv1.1", "TLSv1", "TLS", "SSLv3", "SSL")
    ),
    "ssl.secure.random.implementation": _Choice(
        Needed.ALWAYS,
        ("DRBG", "NativePRNG", "NativePRNGBlocking", "NativePRNGNonBlocking", "SHA1PRNG"),
    ),
    "ssl.keymanager.algorithm": _Choice(Needed.ALWAYS, ("SunX509", "NewSunX509", "PKIX")),
    "ssl.keystore.type": _Choice(Needed.ALWAYS, _STORE_TYPES),
    "ssl.trustmanager.algorithm": _Choice(
        Needed.TO_VERIFY_PEERS, ("PKIX", "SunPKIX", "SunX509", "X509", "X.509")
    ),
    "ssl.truststore.type": _Choice(Needed.TO_VERIFY_PEERS, _STORE_TYPES),
}

_REVOCATION_PREFIXES: Final = (
    CHECK_REVOCATION,
    "com.sun.security.enableCRLDP",
    "com.sun.security.crl",
    "com.sun.security.ocsp",
    "com.sun.security.onlyCheckRevocationOfEECert",
    "ocsp.",
)
_JVM_PREFIXES: Final = {
    Needed.TO_VERIFY_PEERS: (
        *_REVOCATION_PREFIXES,
        "jdk.certpath.",
        "jdk.security.caDistrustPolicies",
        "ssl.TrustManagerFactory.",
    ),
    Needed.ALWAYS: (
        "com.redhat.fips",
        "com.sun.net.ssl.",
        "https.cipherSuites",
        "https.protocols",
        "java.security.properties",
        "jdk.disabled.namedCurves",
        "jdk.tls.",
        "org.bouncycastle.fips.",
        "ssl.KeyManagerFactory.",
    ),
}
"""The system properties that can make Java's TLS stricter, by the start of their names."""
_SATISFIED: Final = frozenset(
    {
        "jdk.tls.acknowledgeCloseNotify",
        "jdk.tls.ephemeralDHKeySize",  # minikafka never offers DHE.
        "jdk.tls.maxHandshakeMessageSize",
        "jdk.tls.rejectClientInitiatedRenegotiation",  # minikafka never renegotiates.
    }
)


def is_equivalent(key: str, value: str | None) -> bool:
    """Return whether minikafka's TLS behaves like the Java implementation that `value` selects for
    the setting `key`. `key` must be in `CHOICES`.
    """
    return _is_among(value, CHOICES[key].equivalents)


def unsupported_settings(value: Callable[[str], Any], *, verifies_peers: bool) -> Iterator[str]:
    """Yield an error message for each unsupported setting of one listener or connection.

    The function `value` returns the value of a setting, given its name.
    """
    for key, (needed, equivalents) in CHOICES.items():
        if verifies_peers or needed is Needed.ALWAYS:
            yield from _unless_among(key, value(key), equivalents)


def unsupported_store_options(properties: Mapping[str, str], store: str) -> Iterator[str]:
    """Yield an error message for each JVM system property that selects an unsupported type or
    provider for a key store or trust store. `store` is `KEY_STORE` or `TRUST_STORE`.
    """
    for suffix, equivalents in (("Type", _STORE_TYPES), ("Provider", _STORE_PROVIDERS)):
        name = store + suffix
        yield from _unless_among(f"-D{name}", properties.get(name), equivalents)


def unsupported_jvm_options(
    properties: Mapping[str, str], *, verifies_peers: bool, has_crl_file: bool
) -> Iterator[str]:
    """Yield an error message for each JVM system property that would restrict a listener's or
    connection's TLS in Kafka, but that minikafka cannot enforce.
    """
    for name, needed in restricting_jvm_options(properties):
        if name == CHECK_REVOCATION and has_crl_file:
            continue
        if needed is Needed.ALWAYS or verifies_peers:
            advice = "minikafka does not use Java's TLS, so remove the option"
            if name.startswith(_REVOCATION_PREFIXES):
                advice = f"minikafka reads revocation lists only from the file in {CRL_LOCATION}"
            yield f"the JVM option -D{name} is not supported: {advice}"


def restricting_jvm_options(properties: Mapping[str, str]) -> Iterator[tuple[str, Needed]]:
    """Yield the name of each JVM system property that restricts TLS, paired with a `Needed` value
    that says whether it matters always or only when peers are verified.
    """
    for name, value in properties.items():
        allows_tls_12 = name.endswith(".protocols") and "TLSv1.2" in value.split(",")
        if name in _SATISFIED or value.lower() == "false" or allows_tls_12:
            continue
        for needed, prefixes in _JVM_PREFIXES.items():
            if name.startswith(prefixes):
                yield name, needed
                break


def _is_among(value: str | None, names: tuple[str, ...]) -> bool:
    return not value or value.lower() in map(str.lower, names)


def _unless_among(name: str, value: str | None, equivalents: tuple[str, ...]) -> Iterator[str]:
    if not _is_among(value, equivalents):
        choices = f" or use one of {', '.join(equivalents)}" if equivalents else ""
        yield (
            f"{name}={value} is not supported: minikafka cannot load Java's providers, so remove "
            f"the option{choices}"
        )
