"""Determines from configs and ACLs whether the brokers themselves may write to a topic.

No API reveals the principal with which a broker connects to other brokers, or the address that it
connects from. The principal is therefore inferred, and an ACL for a particular host is assumed to
work in the broker's favor.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Final

from minikafka.protocol.acls import WILDCARD, WILDCARD_PRINCIPAL, AclOperation, PermissionType
from minikafka.server.settings.keys.authorizer import parse_super_users
from minikafka.server.settings.keys.listeners import parse_protocol_map

if TYPE_CHECKING:
    from minikafka_client import Acl

AUTHORIZER: Final = "authorizer.class.name"
_SUPER_USERS: Final = "super.users"
_ALLOW_EVERYONE: Final = "allow.everyone.if.no.acl.found"
_LISTENER: Final = "inter.broker.listener.name"
_PROTOCOL: Final = "security.inter.broker.protocol"
_PROTOCOLS: Final = "listener.security.protocol.map"
EXEMPTION_KEYS: Final = (_SUPER_USERS, _ALLOW_EVERYONE)
PERMISSION_KEYS: Final = (AUTHORIZER, *EXEMPTION_KEYS, _LISTENER, _PROTOCOL, _PROTOCOLS)


def possible_principals(configs: Mapping[str, str], cluster_acls: Sequence[Acl]) -> set[str]:
    """Return the principals that a broker with these configs may have on the inter-broker listener.

    On a secure listener, these are the principals that may replicate: the super users, and those
    that an ACL grants `CLUSTER_ACTION` by name.
    """
    listener = (configs.get(_LISTENER) or configs.get(_PROTOCOL, "")).upper()
    if parse_protocol_map(configs.get(_PROTOCOLS, "")).get(listener) == "PLAINTEXT":
        return {"User:ANONYMOUS"}
    named = {acl.principal for acl in cluster_acls} - {WILDCARD_PRINCIPAL}
    allowed = {each for each in named if _allows(cluster_acls, each, AclOperation.CLUSTER_ACTION)}
    return allowed | parse_super_users(configs.get(_SUPER_USERS, ""))


def may_write(principal: str, configs: Mapping[str, str], topic_acls: Sequence[Acl]) -> bool:
    """Return whether a broker with these configs lets `principal` write to a topic.

    `topic_acls` holds all ACLs that apply to the topic, including prefixed and wildcard ones.
    """
    if not configs.get(AUTHORIZER) or principal in parse_super_users(configs.get(_SUPER_USERS, "")):
        return True
    if not topic_acls:
        return configs.get(_ALLOW_EVERYONE) == "true"
    return _allows(topic_acls, principal, AclOperation.WRITE)


def _allows(acls: Sequence[Acl], principal: str, operation: AclOperation) -> bool:
    permissions = {
        acl.permission
        for acl in acls
        if acl.principal in (principal, WILDCARD_PRINCIPAL)
        and acl.operation in (operation, AclOperation.ALL)
        and (acl.host == WILDCARD or acl.permission == PermissionType.ALLOW)
    }
    return permissions == {PermissionType.ALLOW}
