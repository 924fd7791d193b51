"""Decodes the URL-safe base64 of ids and JWTs alike on every version of Python."""

from base64 import b64decode


def decode_base64url(text: str) -> bytes:
    """Decode base64 of either alphabet, with or without padding, or raise `ValueError`.

    `urlsafe_b64decode` warns about `+` and `/` since Python 3.15, and is going to discard them.
    """
    return b64decode(text.replace("-", "+").replace("_", "/") + "==")
