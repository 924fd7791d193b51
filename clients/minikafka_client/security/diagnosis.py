"""Turns a failed connection attempt into an error that says what to check."""

import ssl
from typing import Final

from minikafka.channel.errors import ChannelError, ConnectFailed, ConnectionLost
from minikafka.channel.frame_receiver import UnexpectedTls
from minikafka_client.errors import NotConnected, TlsError

_ADVICE: Final = {
    (2, 7, 18, 19, 20, 21): (
        "the certificate must be signed by a CA in ssl_cafile, or by an intermediate that the "
        "broker sends"
    ),
    (9, 10): "check the dates of the certificate and its CAs, and this machine's clock",
    (24, 25, 32, 79): "one of the certificate's issuers is not allowed to sign certificates",
    (26,): "the certificate's key usages do not allow serverAuth",
    (
        62,
        64,
    ): "the certificate is not valid for this host: connect by a name that it lists, or see "
    "ssl_check_hostname",
    (
        66,
        67,
        68,
    ): "the certificate and its CAs need keys of at least 2048 bits (for RSA) and signatures "
    "that use SHA-256 or better",
    tuple(
        range(80, 95)
    ): "the SSLContext in the ssl option has VERIFY_X509_STRICT set, which enables stricter checks",
}
"""The advice for each of OpenSSL's certificate verification errors, by `X509_V_ERR_` code. Other
codes are reported with OpenSSL's text only.
"""


def diagnose(
    error: ChannelError, address: tuple[str, int], *, uses_tls: bool
) -> NotConnected | TlsError:
    """Return an error that explains a failed connection attempt, without naming the address.

    The result is a TlsError only if the cause is certain, because a restarting broker also drops
    connections.
    """
    cause: BaseException = error
    while isinstance(cause, ChannelError) and cause.__cause__ is not None:
        cause = cause.__cause__
    if (problem := _tls_problem(cause)) is not None:
        return TlsError(problem)
    if isinstance(error, ConnectFailed) and error.refused:
        return NotConnected("connection refused")
    if uses_tls and isinstance(cause, ConnectionError | ConnectionLost | ssl.SSLEOFError):
        if isinstance(error.__cause__, ConnectionLost):
            return NotConnected(
                "the connection was closed after the TLS handshake (is ssl_certfile set and "
                "trusted?)"
            )
        return NotConnected(
            "the connection was closed during the TLS handshake (does this listener use TLS?)"
        )
    return NotConnected(str(error).replace(f"{address[0]}:{address[1]}: ", ""))


def _tls_problem(cause: BaseException) -> str | None:
    if isinstance(cause, UnexpectedTls):
        return "this listener uses TLS: set security_protocol to SSL or SASL_SSL"
    if isinstance(cause, ssl.SSLCertVerificationError):
        advice = "".join(
            f": {text}" for codes, text in _ADVICE.items() if cause.verify_code in codes
        )
        return f"the broker's certificate was not accepted ({cause.verify_message}){advice}"
    reason = str(getattr(cause, "reason", "")) if isinstance(cause, ssl.SSLError) else ""
    if "CERTIFICATE" in reason or "UNKNOWN_CA" in reason:
        return (
            f"the broker requires a client certificate that it trusts ({reason}): see ssl_certfile"
        )
    if "KEY_TOO_SMALL" in reason or reason == "WRONG_SIGNATURE_TYPE":
        return f"the broker's key or signature is too weak for OpenSSL's security level ({reason})"
    if any(word in reason for word in ("HANDSHAKE_FAILURE", "VERSION", "PROTOCOL")):
        return f"the TLS handshake failed ({reason}): check the port, TLS versions and ssl_certfile"
    return None
