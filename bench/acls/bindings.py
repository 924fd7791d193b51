"""The ACLs of a fictional company with five teams of 20 services, and ten ACLs per service."""

from minikafka.protocol.acls import AclOperation, PatternType, PermissionType, ResourceType
from minikafka.protocol.messages.create_acls import AclCreation

LOAD_TEAM = "acls"
"""The team whose services generate the benchmark's traffic.

The team's name is also the prefix of its topic and group names.
"""
_TEAMS = (LOAD_TEAM, "billing", "search", "shipping", "support")
_SERVICES_PER_TEAM = 20


def services(team: str) -> list[str]:
    return [f"{team}-service-{number}" for number in range(_SERVICES_PER_TEAM)]


def all_acls() -> list[AclCreation]:
    """Return 1,000 distinct ACLs, half of which have prefixed patterns."""
    return [
        acl
        for team, neighbor in zip(_TEAMS, (*_TEAMS[1:], _TEAMS[0]), strict=True)
        for number, user in enumerate(services(team))
        for acl in _acls_of(user, number, team, neighbor)
    ]


def _acls_of(user: str, number: int, team: str, neighbor: str) -> list[AclCreation]:
    """Return the ten ACLs of one service of the fictional company in the ACL benchmark.

    The service may use its team's resources except for private topics, and may read three topics of
    the team `neighbor`.
    """
    topic, prefixed, literal = ResourceType.TOPIC, PatternType.PREFIXED, PatternType.LITERAL
    allow, read, write = PermissionType.ALLOW, AclOperation.READ, AclOperation.WRITE
    bindings = [
        (allow, write, topic, prefixed, f"{team}-"),
        (allow, read, topic, prefixed, f"{team}-"),
        (allow, read, ResourceType.GROUP, prefixed, f"{team}-"),
        (allow, write, ResourceType.TRANSACTIONAL_ID, prefixed, f"{user}-"),
        (PermissionType.DENY, AclOperation.ALL, topic, prefixed, f"{team}-private-"),
        (allow, write, topic, literal, "audit"),
        (allow, write, topic, literal, f"dead-letters-{user}"),
        (allow, read, topic, literal, f"{neighbor}-orders-1"),
        (allow, read, topic, literal, f"{neighbor}-services-{number}"),
        (allow, read, topic, literal, f"{neighbor}-services-{number + _SERVICES_PER_TEAM}"),
    ]
    return [
        AclCreation(
            resource_type=resource_type,
            resource_name=name,
            resource_pattern_type=pattern_type,
            principal=f"User:{user}",
            host="*",
            operation=operation,
            permission_type=permission,
        )
        for permission, operation, resource_type, pattern_type, name in bindings
    ]
