"""What goes wrong when security is set up, and when a peer says who it is."""

import ssl
from typing import Final

_TLS_REASONS: Final = {
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": "no certificate was shown (ssl.client.auth=required)",
    "NO_SHARED_CIPHER": "no cipher suite is common to both ends (ssl.cipher.suites)",
    "UNSUPPORTED_PROTOCOL": "no version of TLS is common to both ends (ssl.enabled.protocols)",
}


class SecurityConfigError(Exception):
    """Settings ask for security that cannot be had.

    The text is one line for the operator. It names keys and files, and never a secret.
    """


class HandshakeRefused(Exception):
    """TLS does not let a client in; the text says why, for the log."""


def tls_reason(error: ssl.SSLError) -> str:
    """Why TLS has failed, in words for the log."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"the certificate is not accepted: {error.verify_message}"
    reason = getattr(error, "reason", None) or str(error)
    words = reason.lower().replace("_", " ")
    if "alert " in words:
        return f"the other end has sent the alert: {words.partition('alert ')[2]}"
    return _TLS_REASONS.get(reason, words)
