"""Evaluates ACLs with the rules of Kafka's StandardAuthorizer (KIP-801).

Super users are allowed everything. For other principals, a matching DENY overrides any ALLOW, and
access is denied if no ACL matches. `allow.everyone.if.no.acl.found` allows access to resources that
have no ACLs at all.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, Protocol

from minikafka.protocol.acls import (
    WILDCARD,
    WILDCARD_PRINCIPAL,
    AclOperation,
    PatternType,
    PermissionType,
)
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.security.authorizer.hosts import ClientAddress
from minikafka.server.settings.keys.authorizer import parse_super_users

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.protocol.principal import KafkaPrincipal
    from minikafka.protocol.records.metadata.access_control_entry_record import (
        AccessControlEntryRecord,
    )
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.security.authorizer.permissions import Permission
    from minikafka.server.settings.broker import BrokerSettings

_EVERYTHING: Final = (1 << 32) - 1
_IMPLIED: Final[dict[int, int]] = {
    AclOperation.READ: 1 << AclOperation.DESCRIBE,
    AclOperation.WRITE: 1 << AclOperation.DESCRIBE,
    AclOperation.DELETE: 1 << AclOperation.DESCRIBE,
    AclOperation.ALTER: 1 << AclOperation.DESCRIBE,
    AclOperation.ALTER_CONFIGS: 1 << AclOperation.DESCRIBE_CONFIGS,
}
"""Maps an ACL operation to the other operations that an ALLOW ACL for it also grants. A DENY ACL
does not extend to other operations.
"""
_ANY_NAME: Final = "hardcode"
"""The resource name that Kafka tries first when checking for a permission on any resource."""
MAX_CACHE_ENTRIES: Final = 50_000
_MAX_CACHED_NAME_LENGTH: Final = 255


class Audit(Protocol):
    """The interface through which the authorizer reports denied requests."""

    def denied(self, principal: str, host: str, permission: Permission, name: str) -> None:
        """Report that all or part of a request was denied for lack of a permission on `name`."""

    def denied_before_acls_loaded(self, principal: str) -> None:
        """Report that a request arrived before the ACLs were loaded, from a principal that is not a
        super user.
        """


class StandardAuthorizer:
    """Authorizes operations against the current ACLs in `image`.

    Results are cached until an ACL changes (ADR 32). `is_loaded` returns whether the image has
    caught up with the metadata log.
    """

    __slots__ = (
        "_cache",
        "_generation",
        "_is_loaded",
        "_super_users",
        "_without_acls",
        "audit",
        "image",
    )

    def __init__(
        self,
        settings: BrokerSettings,
        image: MetadataImage,
        *,
        is_loaded: Callable[[], bool],
        audit: Audit,
    ) -> None:
        self.image = image
        self.audit = audit
        self._is_loaded = is_loaded
        self._super_users = parse_super_users(settings.super_users)
        self._without_acls = _EVERYTHING if settings.allow_everyone_if_no_acl_found else 0
        self._generation = image.acls.generation
        self._cache: dict[tuple[KafkaPrincipal, str, int, str], int] = {}

    def operations(
        self, principal: KafkaPrincipal, host: str, resource_type: int, name: str
    ) -> int:
        """Return a bit field of the operations that `principal` may perform on a resource from
        `host`.

        Bit n represents the operation with code n. Until the ACLs are loaded, this method raises
        `NOT_CONTROLLER` for everyone except super users, which makes nodes and tools retry.
        """
        generation = self.image.acls.generation
        if generation is not self._generation:
            self._generation, self._cache = generation, {}
        key = principal, host, resource_type, name
        allowed = self._cache.get(key)
        if allowed is None:
            allowed = self._decide(str(principal), host, resource_type, name)
            if len(self._cache) >= MAX_CACHE_ENTRIES:
                self._cache.clear()
            if len(name) <= _MAX_CACHED_NAME_LENGTH:
                self._cache[key] = allowed
        return allowed

    def allows_any(self, principal: KafkaPrincipal, host: str, permission: Permission) -> bool:
        """Return whether a principal has a permission on at least one resource of the permission's
        type (KIP-679).

        This is the case for a super user, or if an ALLOW ACL grants the permission and no DENY ACL
        covers all the resources that the ALLOW ACL matches. With `allow.everyone.if.no.acl.found`,
        it is also the case if no ACL applies to the placeholder resource name that Kafka checks
        first.
        """
        if self.operations(principal, host, permission.resource_type, _ANY_NAME) & permission.bit:
            return True
        principals, address = (str(principal), WILDCARD_PRINCIPAL), ClientAddress(host)

        def counts(acl: AccessControlEntryRecord, kind: PermissionType) -> bool:
            return (
                acl.principal in principals
                and acl.permission_type == kind
                and acl.resource_type == permission.resource_type
                and address.matches(acl.host)
                and _bits(acl) & permission.bit != 0
            )

        def is_covered(allowing: AccessControlEntryRecord) -> bool:
            return any(
                counts(acl, PermissionType.DENY) and _covers(acl, allowing)
                for acls in self.image.acls.applying_to(
                    permission.resource_type, allowing.resource_name
                )
                for each in principals
                for acl in acls.get(each, ())
            )

        acls = self.image.acls.values()
        return any(counts(acl, PermissionType.ALLOW) and not is_covered(acl) for acl in acls)

    def _decide(self, principal: str, host: str, resource_type: int, name: str) -> int:
        if principal in self._super_users:
            return _EVERYTHING
        if not self._is_loaded():
            self.audit.denied_before_acls_loaded(principal)
            raise KafkaError(ErrorCode.NOT_CONTROLLER, "The ACLs are not loaded yet.")
        patterns = self.image.acls.applying_to(resource_type, name)
        if not patterns:
            return self._without_acls
        allowed = denied = 0
        address = ClientAddress(host)
        for acls in patterns:
            for acl in (*acls.get(principal, ()), *acls.get(WILDCARD_PRINCIPAL, ())):
                if not address.matches(acl.host):
                    continue
                if acl.permission_type == PermissionType.ALLOW:
                    allowed |= _bits(acl) | _IMPLIED.get(acl.operation, 0)
                else:
                    denied |= _bits(acl)
        return allowed & ~denied


def _bits(acl: AccessControlEntryRecord) -> int:
    return _EVERYTHING if acl.operation == AclOperation.ALL else 1 << acl.operation


def _covers(denying: AccessControlEntryRecord, allowing: AccessControlEntryRecord) -> bool:
    """Return whether the ACL `denying` covers every resource that the ACL `allowing` matches.

    The caller must already have checked that `denying` matches the resource name in `allowing`.
    """
    if denying.pattern_type == PatternType.LITERAL:
        return denying.resource_name == WILDCARD or allowing.pattern_type == PatternType.LITERAL
    return (allowing.pattern_type, allowing.resource_name) != (PatternType.LITERAL, WILDCARD)
