"""Detects cross-site HTTP requests, which another website makes through a user's browser."""

from collections.abc import Mapping
from ipaddress import ip_address
from urllib.parse import urlsplit


def is_loopback(host: str) -> bool:
    """Return whether `host` is "localhost" or a loopback address, without using DNS."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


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
