"""Recognizes the HTTP requests that a page of another website sends through a user's browser."""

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
    """Return whether the Host header is a loopback name, which it is not after DNS rebinding."""
    try:
        return is_loopback(urlsplit(f"//{headers.get('Host', '')}").hostname or "")
    except ValueError:
        return False


def is_from_other_site(headers: Mapping[str, str]) -> bool:
    """Return whether a browser sent the request for a page with another origin."""
    # Only browsers set Sec-Fetch-Site. It remains correct behind a proxy that rewrites Host.
    site, origin = headers.get("Sec-Fetch-Site", "none"), headers.get("Origin")
    is_own = origin is None or origin.partition("://")[2] == headers.get("Host")
    return site != "same-origin" and not (site == "none" and is_own)
