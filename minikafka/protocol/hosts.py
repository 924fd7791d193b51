"""Recognizes the host names and addresses that only this machine can reach."""

from ipaddress import ip_address


def is_loopback(host: str) -> bool:
    """Return whether `host` is "localhost" or a loopback address, without using DNS."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
