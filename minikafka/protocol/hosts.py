"""Classifies and formats host names and IP addresses, without using DNS."""

from ipaddress import IPv6Address, ip_address
from typing import Final

WILDCARD_HOSTS: Final = ("", "0.0.0.0", "::")
"""The hosts with which a server listens on all interfaces."""


def is_loopback(host: str) -> bool:
    """Return whether `host` is "localhost" or a loopback address."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def java_address(ip: str) -> str:
    """Format an IP address as Java does: with all eight IPv6 groups (`0:0:0:0:0:0:0:1`), and with
    an IPv4-mapped address as plain IPv4.
    """
    if ":" not in ip:
        return ip
    parsed = IPv6Address(ip.partition("%")[0])
    groups = (f"{int(group, 16):x}" for group in parsed.packed.hex(":", 2).split(":"))
    return str(parsed.ipv4_mapped or ":".join(groups))
