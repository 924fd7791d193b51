"""Collects the TLS settings that apply to one listener."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.server.settings.broker import BrokerSettings


class SslConfig(NamedTuple):
    """A listener's TLS settings.

    Each field holds the matching `ssl.…` setting, or None if unset.
    """

    keystore_location: str | None
    keystore_password: str | None
    keystore_key: str | None
    keystore_certificate_chain: str | None
    key_password: str | None
    truststore_location: str | None
    truststore_password: str | None
    truststore_certificates: str | None
    client_auth: str
    principal_mapping_rules: str
    enabled_protocols: tuple[str, ...]
    cipher_suites: tuple[str, ...]
    endpoint_identification_algorithm: str | None
    allow_dn_changes: bool
    allow_san_changes: bool

    def __repr__(self) -> str:
        return f"SslConfig({self.keystore_name}, {self.truststore_name})"

    @property
    def admission(self) -> tuple[str | None, ...]:
        """The settings that determine which clients are accepted and which principals they get."""
        trusted = self.truststore_location, self.truststore_certificates
        return *trusted, self.client_auth, self.principal_mapping_rules

    @property
    def keystore_name(self) -> str:
        """The setting that configures the key store, with its path if it is a file, for use in
        error messages.
        """
        location = self.keystore_location
        return f"ssl.keystore.location={location}" if location else "ssl.keystore.key"

    @property
    def truststore_name(self) -> str:
        """The setting that configures the trust store, with its path if it is a file, for use in
        error messages.
        """
        location = self.truststore_location
        return f"ssl.truststore.location={location}" if location else "ssl.truststore.certificates"


def ssl_config(settings: BrokerSettings, listener: str, protocol: str) -> SslConfig:
    """Return a listener's TLS settings. A setting with the listener's prefix takes precedence over
    the same setting without a prefix.
    """

    def value(key: str) -> Any:
        return settings.of_listener(listener, key)

    client_auth = value("ssl.client.auth")
    own_key = f"listener.name.{listener.lower()}.ssl.client.auth"
    if protocol == "SASL_SSL" and own_key not in settings.originals:
        client_auth = "none"  # The general key does not apply to SASL_SSL (KIP-684).
    return ssl_config_of(value, client_auth)


def ssl_config_of(value: Callable[[str], Any], client_auth: str = "none") -> SslConfig:
    """Collect the `ssl.*` settings into an `SslConfig`. The function `value` returns the value of a
    setting, given its name.
    """
    return SslConfig(
        keystore_location=value("ssl.keystore.location") or None,
        keystore_password=value("ssl.keystore.password") or None,
        keystore_key=value("ssl.keystore.key") or None,
        keystore_certificate_chain=value("ssl.keystore.certificate.chain") or None,
        key_password=value("ssl.key.password") or None,
        truststore_location=value("ssl.truststore.location") or None,
        truststore_password=value("ssl.truststore.password") or None,
        truststore_certificates=value("ssl.truststore.certificates") or None,
        client_auth=client_auth,
        principal_mapping_rules=value("ssl.principal.mapping.rules"),
        enabled_protocols=value("ssl.enabled.protocols"),
        cipher_suites=value("ssl.cipher.suites"),
        endpoint_identification_algorithm=value("ssl.endpoint.identification.algorithm") or None,
        allow_dn_changes=value("ssl.allow.dn.changes"),
        allow_san_changes=value("ssl.allow.san.changes"),
    )
