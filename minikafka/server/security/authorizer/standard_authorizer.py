"""The rules of Kafka's StandardAuthorizer (KIP-801).

A super user may do everything. For anybody else a matching DENY wins over any ALLOW, and without
either the answer is no; `allow.everyone.if.no.acl.found` opens resources that have no ACL at all.
"""

from __future__ import annotations

from ipaddress import IPv6Address
from typing import TYPE_CHECKING, Final, Protocol

from minikafka.protocol.acls import (
    WILDCARD,
    WILDCARD_PRINCIPAL,
    AclOperation,
    PatternType,
    PermissionType,
)
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.settings.keys.authorizer import super_users

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.protocol.principal import KafkaPrincipal
    from minikafka.protocol.records.metadata.access_control_entry_record import (
        AccessControlEntryRecord,
    )
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.security.authorizer.rights import Right
    from minikafka.server.settings.broker import BrokerSettings

_EVERYTHING: Final = (1 << 32) - 1
_IMPLIED: Final[dict[int, int]] = {
    AclOperation.READ: 1 << AclOperation.DESCRIBE,
    AclOperation.WRITE: 1 << AclOperation.DESCRIBE,
    AclOperation.DELETE: 1 << AclOperation.DESCRIBE,
    AclOperation.ALTER: 1 << AclOperation.DESCRIBE,
    AclOperation.ALTER_CONFIGS: 1 << AclOperation.DESCRIBE_CONFIGS,
}
"""What an ALLOW allows besides. A DENY implies nothing."""
_ANY_NAME: Final = "hardcode"
"""The name by which Kafka tries first whether a right holds anywhere."""
MAX_REMEMBERED: Final = 50_000
_MAX_REMEMBERED_NAME: Final = 255


class Audit(Protocol):
    """Who is told of refusals."""

    def denied(self, principal: str, host: str, right: Right, name: str) -> None:
        """A request was refused, as a whole or in a part, for want of `right` on `name`."""

    def too_early(self, principal: str) -> None:
        """Somebody who is no super user has asked before the ACLs were loaded."""


class StandardAuthorizer:
    """Decides by the ACLs that `image` has at that moment.

    Decisions are remembered until an ACL changes (ADR 32). `is_loaded` says whether the image has
    caught up with the metadata log.
    """

    __slots__ = (
        "_generation",
        "_is_loaded",
        "_remembered",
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
        self._super_users = super_users(settings)
        self._without_acls = _EVERYTHING if settings.allow_everyone_if_no_acl_found else 0
        self._generation = image.acls.generation
        self._remembered: dict[tuple[KafkaPrincipal, str, int, str], int] = {}

    def operations(
        self, principal: KafkaPrincipal, host: str, resource_type: int, name: str
    ) -> int:
        """What `principal` may do with a resource from the address `host`: bit n for the operation
        of code n. Raises KafkaError 41, upon which nodes and tools ask again, until it is loaded.
        """
        generation = self.image.acls.generation
        if generation is not self._generation:
            self._generation, self._remembered = generation, {}
        question = principal, host, resource_type, name
        allowed = self._remembered.get(question)
        if allowed is None:
            allowed = self._decide(str(principal), host, resource_type, name)
            if len(self._remembered) >= MAX_REMEMBERED:
                self._remembered.clear()
            if len(name) <= _MAX_REMEMBERED_NAME:
                self._remembered[question] = allowed
        return allowed

    def allows_any(self, principal: KafkaPrincipal, host: str, right: Right) -> bool:
        """Whether an ALLOW of `right` is not wholly covered by a DENY (KIP-679)."""
        if self.operations(principal, host, right.resource_type, _ANY_NAME) & right.bit:
            return True
        principals, hosts = (str(principal), WILDCARD_PRINCIPAL), _hosts(host)

        def counts(acl: AccessControlEntryRecord, permission: PermissionType) -> bool:
            return (
                acl.principal in principals
                and acl.permission_type == permission
                and acl.resource_type == right.resource_type
                and acl.host in hosts
                and _bits(acl) & right.bit != 0
            )

        def is_covered(allowing: AccessControlEntryRecord) -> bool:
            return any(
                counts(acl, PermissionType.DENY) and _covers(acl, allowing)
                for acls in self.image.acls.applying_to(right.resource_type, allowing.resource_name)
                for each in principals
                for acl in acls.get(each, ())
            )

        acls = self.image.acls.values()
        return any(counts(acl, PermissionType.ALLOW) and not is_covered(acl) for acl in acls)

    def _decide(self, principal: str, host: str, resource_type: int, name: str) -> int:
        if principal in self._super_users:
            return _EVERYTHING
        if not self._is_loaded():
            self.audit.too_early(principal)
            raise KafkaError(ErrorCode.NOT_CONTROLLER, "The ACLs are not loaded yet.")
        patterns = self.image.acls.applying_to(resource_type, name)
        if not patterns:
            return self._without_acls
        allowed = denied = 0
        hosts = _hosts(host)
        for acls in patterns:
            for acl in (*acls.get(principal, ()), *acls.get(WILDCARD_PRINCIPAL, ())):
                if acl.host not in hosts:
                    continue
                if acl.permission_type == PermissionType.ALLOW:
                    allowed |= _bits(acl) | _IMPLIED.get(acl.operation, 0)
                else:
                    denied |= _bits(acl)
        return allowed & ~denied


def _bits(acl: AccessControlEntryRecord) -> int:
    return _EVERYTHING if acl.operation == AclOperation.ALL else 1 << acl.operation


def _covers(denying: AccessControlEntryRecord, allowing: AccessControlEntryRecord) -> bool:
    """Whether an ACL that applies to the name in `allowing` applies to all that this stands for."""
    if denying.pattern_type == PatternType.LITERAL:
        return denying.resource_name == WILDCARD or allowing.pattern_type == PatternType.LITERAL
    return (allowing.pattern_type, allowing.resource_name) != (PatternType.LITERAL, WILDCARD)


def _hosts(address: str) -> tuple[str, str]:
    """The hosts in ACLs that stand for an address. It is compared as the text that Java makes of
    it: IPv6 in all eight groups (`0:0:0:0:0:0:0:1`), and a mapped IPv4 address as itself.
    """
    if ":" in address:
        parsed = IPv6Address(address.partition("%")[0])
        groups = (f"{int(group, 16):x}" for group in parsed.packed.hex(":", 2).split(":"))
        address = str(parsed.ipv4_mapped or ":".join(groups))
    return WILDCARD, address
