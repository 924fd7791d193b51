"""The TLS settings. With the prefix `listener.name.NAME.`, a key applies to that listener only."""

from collections.abc import Mapping

from minikafka.server.settings.declare import Declared, Setting, SettingError, optional, setting
from minikafka.server.settings.kinds import BOOLEAN, LIST, PASSWORD, STRING


def _secret(key: str, doc: str) -> Setting[str | None]:
    return optional(key, kind=PASSWORD, dynamic="per-broker", sensitive=True, doc=doc)


class SslSettings(Declared):
    """The settings for key stores, trust stores, client authentication, protocols and ciphers."""

    ssl_keystore_location = optional(
        "ssl.keystore.location",
        kind=STRING,
        dynamic="per-broker",
        doc="The file with this node's key and certificates: JKS, PKCS12 or PEM. Set on a running "
        "broker, also to the same path, it is read again.",
    )
    ssl_keystore_password = _secret("ssl.keystore.password", "The password of that file.")
    ssl_key_password = _secret(
        "ssl.key.password", "The password of the private key, in JKS or PEM. Unset: the store's."
    )
    ssl_keystore_key = _secret("ssl.keystore.key", "The private key itself, as PEM.")
    ssl_keystore_certificate_chain = _secret(
        "ssl.keystore.certificate.chain", "The certificates of that key as PEM, its own first."
    )
    ssl_truststore_location = optional(
        "ssl.truststore.location",
        kind=STRING,
        dynamic="per-broker",
        doc="The file with the trusted certificates: JKS, PKCS12 or PEM. Without a trust store the "
        "system's authorities are trusted.",
    )
    ssl_truststore_password = _secret(
        "ssl.truststore.password", "The password of that file; JKS is read without it, too."
    )
    ssl_truststore_certificates = _secret(
        "ssl.truststore.certificates", "The trusted certificates themselves, as PEM."
    )
    ssl_client_auth = setting(
        "ssl.client.auth",
        "none",
        kind=STRING,
        one_of=("required", "requested", "none"),
        dynamic="per-broker",
        doc="Whether clients must, may or need not show a certificate. A listener with SASL_SSL "
        "asks for one only by the key with its own prefix.",
    )
    ssl_principal_mapping_rules = setting(
        "ssl.principal.mapping.rules",
        "DEFAULT",
        kind=STRING,
        doc="Rules that shorten the subjects of certificates to user names: "
        "RULE:pattern/replacement/[LU] or DEFAULT, with commas between. Whom none fits is refused.",
    )
    ssl_enabled_protocols = setting(
        "ssl.enabled.protocols",
        ("TLSv1.2", "TLSv1.3"),
        kind=LIST,
        dynamic="per-broker",
        doc="The versions of TLS on offer. Older ones may be named, and are never spoken.",
    )
    ssl_cipher_suites = setting(
        "ssl.cipher.suites",
        (),
        kind=LIST,
        dynamic="per-broker",
        doc="The cipher suites on offer, by Java's names. Empty: those with forward secrecy.",
    )
    ssl_endpoint_identification_algorithm = setting(
        "ssl.endpoint.identification.algorithm",
        "https",
        kind=STRING,
        dynamic="per-broker",
        doc="https: the certificate of another node must name the host that this one connects to. "
        "Empty: it need not.",
    )
    ssl_allow_dn_changes = setting(
        "ssl.allow.dn.changes",
        False,
        kind=BOOLEAN,
        doc="Whether a running broker takes a certificate with another subject.",
    )
    ssl_allow_san_changes = setting(
        "ssl.allow.san.changes",
        False,
        kind=BOOLEAN,
        doc="Whether a running broker takes a certificate with fewer alternative names.",
    )


def require_whole_pem(values: Mapping[str, str]) -> None:
    """Raise SettingError for a multi-line PEM value that lacks line continuations in the properties
    file.

    The remaining lines would be parsed as unknown keys, and the warnings about them would print a
    private key.
    """
    for key, text in values.items():
        if "ssl." in key and text.count("-----BEGIN ") > text.count("-----END "):
            reason = "its PEM has no end; in a file every line but the last needs a backslash"
            raise SettingError(key, "[hidden]", reason)
