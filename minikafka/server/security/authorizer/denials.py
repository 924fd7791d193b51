"""Recognizes a DENY ACL that does not match what its author meant, and so keeps nobody out.

The controller refuses to create such an ACL, and the doctor reports the stored ones. The same
mistake in an ALLOW lets nobody in, and scripts that work contain it, so an ALLOW is not checked.
"""

from minikafka.protocol.acls import WILDCARD, WILDCARD_PRINCIPAL, PatternType
from minikafka.server.security.authorizer.hosts import cidr_block, normal_address


def denial_mistake(name: str, pattern_type: int, principal: str, host: str) -> str | None:
    """Return what is wrong with a DENY ACL and what to write instead, or None if nothing is."""
    if WILDCARD in name and (name, pattern_type) != (WILDCARD, PatternType.LITERAL):
        return (
            "A * is a wildcard only as a whole literal name. Use the literal name *, or a prefixed "
            "pattern without the *."
        )
    if not principal.startswith("User:"):
        return "Every client's principal starts with User:, in this spelling. Write User:NAME."
    if principal.endswith(WILDCARD) and principal != WILDCARD_PRINCIPAL:
        return "Only User:* matches several principals. Use it, or add an ACL for each user."
    if host != WILDCARD and normal_address(host) is None and cidr_block(host) is None:
        return "Host names and patterns match no client. Use an IP address, a CIDR block or *."
    return None
