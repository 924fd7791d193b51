"""Detects cross-site HTTP requests, which another website makes through a user's browser."""

from collections.abc import Mapping
from urllib.parse import urlsplit

from minikafka.protocol.hosts import is_loopback


def names_loopback(headers: Mapping[str, str]) -> bool:
    """Return whether the Host header is "localhost" or a loopback address.

    In a DNS rebinding attack, the header has the attacker's domain instead.
    """
    try:
        return is_loopback(urlsplit(f"//{headers.get('Host', '')}").hostname or "")
    except ValueError:
        return False


def is_from_other_site(headers: Mapping[str, str]) -> bool:
    """Return whether the headers show that a browser sent the request on behalf of a web page from
    another origin.
    """
    # Only browsers set Sec-Fetch-Site. It remains correct behind a proxy that rewrites Host.
    site, origin = headers.get("Sec-Fetch-Site", "none"), headers.get("Origin")
    is_own = origin is None or origin.partition("://")[2] == headers.get("Host")
    return site != "same-origin" and not (site == "none" and is_own)
