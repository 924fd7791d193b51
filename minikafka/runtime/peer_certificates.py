"""Reads the certificates that the peer of a TLS connection has sent."""

import ssl


def peer_certificates(tls: ssl.SSLObject) -> list[bytes]:
    """Return the peer's certificate chain in DER format, starting with its own certificate.

    CPython has a public method for this only since 3.13. PyPy reveals only the first certificate.
    """
    read_chain = getattr(getattr(tls, "_sslobj", None), "get_unverified_chain", None)
    if read_chain is not None:
        return [ssl.PEM_cert_to_DER_cert(each.public_bytes()) for each in read_chain() or ()]
    own = tls.getpeercert(binary_form=True)
    return [own] if own else []
