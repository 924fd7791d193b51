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
        doc="The JKS, PKCS12 or PEM file with this node's private key and certificates. If you "
        "set this config on a running broker, the broker reloads the file, even if the path "
        "is unchanged.",
    )
    ssl_keystore_password = _secret("ssl.keystore.password", "The password of the key store file.")
    ssl_key_password = _secret(
        "ssl.key.password",
        "The password of the private key in a JKS or PEM key store. It defaults to the key "
        "store's password.",
    )
    ssl_keystore_key = _secret(
        "ssl.keystore.key",
        "This node's private key as PEM text, as an alternative to a key store file.",
    )
    ssl_keystore_certificate_chain = _secret(
        "ssl.keystore.certificate.chain",
        "The certificate chain for ssl.keystore.key as PEM text, starting with the node's own "
        "certificate.",
    )
    ssl_truststore_location = optional(
        "ssl.truststore.location",
        kind=STRING,
        dynamic="per-broker",
        doc="The JKS, PKCS12 or PEM file with the trusted certificates. The default is the JVM "
        "option javax.net.ssl.trustStore, and otherwise the system's certificate authorities. "
        "A listener that asks for client certificates needs a trust store.",
    )
    ssl_truststore_password = _secret(
        "ssl.truststore.password",
        "The password of the trust store file. A JKS file can also be read without a password.",
    )
    ssl_truststore_certificates = _secret(
        "ssl.truststore.certificates",
        "The trusted certificates as PEM text, as an alternative to a trust store file.",
    )
    minikafka_ssl_crl_location = optional(
        "minikafka.ssl.crl.location",
        kind=STRING,
        dynamic="per-broker",
        internal=True,
        doc="The PEM or DER file with the certificate revocation lists (CRLs) of all trusted "
        "authorities. If you set this config on a running node, the node reloads the file, even "
        "if the path is unchanged.",
    )
    ssl_client_auth = setting(
        "ssl.client.auth",
        "none",
        kind=STRING,
        one_of=("required", "requested", "none"),
        dynamic="per-broker",
        doc='Whether TLS clients must present a certificate. With "required" they must, with '
        '"requested" a certificate is optional, and with "none" the node does not ask for '
        "one. To apply to a SASL_SSL listener, this setting needs the prefix "
        '"listener.name.NAME.".',
    )
    ssl_principal_mapping_rules = setting(
        "ssl.principal.mapping.rules",
        "DEFAULT",
        kind=STRING,
        doc="Comma-separated rules that map a certificate's subject to a user name. Each rule "
        'is "DEFAULT" or has the form "RULE:pattern/replacement/[LU]". A client whose '
        "subject matches no rule is rejected.",
    )
    ssl_enabled_protocols = setting(
        "ssl.enabled.protocols",
        ("TLSv1.2", "TLSv1.3"),
        kind=LIST,
        dynamic="per-broker",
        doc="The TLS versions that the node offers. Versions before 1.2 may be listed but are "
        "never used.",
    )
    ssl_cipher_suites = setting(
        "ssl.cipher.suites",
        (),
        kind=LIST,
        dynamic="per-broker",
        doc="The cipher suites that the node offers, by their Java names. An empty list selects "
        "the suites with forward secrecy.",
    )
    ssl_endpoint_identification_algorithm = setting(
        "ssl.endpoint.identification.algorithm",
        "https",
        kind=STRING,
        dynamic="per-broker",
        doc='If the value is "https", this node checks that the certificate of another node '
        "matches the host name that was used to connect to that node. An empty value "
        "disables the check.",
    )
    ssl_allow_dn_changes = setting(
        "ssl.allow.dn.changes",
        False,
        kind=BOOLEAN,
        doc="Whether a running broker can replace its TLS certificate with one that has a "
        "different subject.",
    )
    ssl_allow_san_changes = setting(
        "ssl.allow.san.changes",
        False,
        kind=BOOLEAN,
        doc="Whether a running broker can replace its TLS certificate with one that lacks some "
        "of the current subject alternative names.",
    )


def require_whole_pem(values: Mapping[str, str]) -> None:
    """Raise SettingError if a PEM value is incomplete, which happens when its lines in the
    properties file do not end with backslashes.

    Without this check, the remaining lines of the value would be parsed as unknown settings, and
    the warnings about them would print a private key.
    """
    for key, text in values.items():
        if "ssl." in key and text.count("-----BEGIN ") > text.count("-----END "):
            reason = (
                "the PEM text has no END line; in a properties file, every line of the value "
                "except the last needs a backslash at its end"
            )
            raise SettingError(key, "[hidden]", reason)
