"""Exceptions for invalid security settings and for failed TLS handshakes."""

import ssl
from typing import Final

_TLS_REASONS: Final = {
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": "no client certificate (ssl.client.auth=required)",
    "NO_SHARED_CIPHER": "the peers have no cipher suite in common (ssl.cipher.suites)",
    "UNSUPPORTED_PROTOCOL": "the peers have no TLS version in common (ssl.enabled.protocols)",
}


class SecurityConfigError(Exception):
    """Raised when the security settings are invalid or unsupported.

    The message is a single line for the operator. It may name settings and files, but never
    contains a secret.
    """


class UnsafeSettingsError(SecurityConfigError):
    """Raised when a listener would admit more clients than its settings suggest.

    No missing file causes it, so the doctor can report it for a node whose files it cannot read.
    """


class MissingExtraError(SecurityConfigError):
    """Raised when the settings need an extra that this installation lacks.

    A running node may use another installation, so the doctor reports it even then.
    """


class HandshakeRefused(Exception):
    """Raised when a client is rejected during the TLS handshake. The message is for the log."""


def tls_reason(error: ssl.SSLError) -> str:
    """Return a readable explanation of a TLS error for the log."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"certificate verification failed: {error.verify_message}"
    reason = getattr(error, "reason", None) or str(error)
    words = reason.lower().replace("_", " ")
    if "alert " in words:
        return f"the peer sent a TLS alert: {words.partition('alert ')[2]}"
    return _TLS_REASONS.get(reason, words)
