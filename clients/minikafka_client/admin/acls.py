"""Access control lists, for the admin client (KIP-140, KIP-290)."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final, NamedTuple

from minikafka.protocol.acls import WILDCARD, AclOperation, PatternType, PermissionType
from minikafka.protocol.acls import ResourceType as AclResourceType
from minikafka.protocol.messages.create_acls import (
    AclCreation,
    CreateAclsRequest,
    CreateAclsResponse,
)
from minikafka.protocol.messages.delete_acls import (
    DeleteAclsFilter,
    DeleteAclsRequest,
    DeleteAclsResponse,
)
from minikafka.protocol.messages.describe_acls import DescribeAclsRequest, DescribeAclsResponse
from minikafka_client.admin.calls import AdminCalls, check
from minikafka_client.errors import ConfigError

__all__ = [
    "Acl",
    "AclAdmin",
    "AclFilter",
    "AclOperation",
    "AclResourceType",
    "PatternType",
    "PermissionType",
]


class Acl(NamedTuple):
    """Allows or denies a principal (`User:alice`) an operation on resources, from a host's address.

    `*` stands for every name or host, `User:*` for everybody. The cluster is `kafka-cluster`.
    """

    resource_type: AclResourceType
    resource_name: str
    principal: str
    operation: AclOperation
    permission: PermissionType = PermissionType.ALLOW
    host: str = WILDCARD
    pattern_type: PatternType = PatternType.LITERAL


class AclFilter(NamedTuple):
    """Selects ACLs by what they say; None and ANY match all. With `PatternType.MATCH` it selects
    those that apply to `resource_name`, also by a prefix or `*`.
    """

    resource_type: AclResourceType = AclResourceType.ANY
    resource_name: str | None = None
    principal: str | None = None
    operation: AclOperation = AclOperation.ANY
    permission: PermissionType = PermissionType.ANY
    host: str | None = None
    pattern_type: PatternType = PatternType.ANY


_EVERY_ACL: Final = AclFilter()


class AclAdmin(AdminCalls):
    """Part of `Admin`. Each call raises BrokerError (SECURITY_DISABLED: no authorizer), Timeout."""

    async def create_acls(self, acls: Iterable[Acl], *, timeout_ms: float | None = None) -> None:
        """Add those that do not exist. Raises for the first that is refused; others may be made."""
        wanted = list(acls)
        creations = [
            AclCreation(
                resource_type=_resource_type(each),
                resource_name=each.resource_name,
                resource_pattern_type=each.pattern_type,
                principal=each.principal,
                host=each.host,
                operation=each.operation,
                permission_type=each.permission,
            )
            for each in wanted
        ]

        def read(answer: CreateAclsResponse) -> None:
            for acl, result in zip(wanted, answer.results, strict=True):
                where = f"ACL for {acl.principal} on {acl.resource_name}"
                check(result.error_code, where, result.error_message)

        deadline = self._deadline(timeout_ms)
        if creations:
            request = CreateAclsRequest(creations=creations)
            await self._ask(request, CreateAclsResponse, read, deadline)

    async def describe_acls(
        self, matching: AclFilter = _EVERY_ACL, *, timeout_ms: float | None = None
    ) -> list[Acl]:
        """The ACLs that one broker knows, sorted; it may be a moment behind a change."""

        def read(answer: DescribeAclsResponse) -> list[Acl]:
            check(answer.error_code, "ACLs", answer.error_message)
            return sorted(_acl(each, entry) for each in answer.resources for entry in each.acls)

        request = DescribeAclsRequest(**_filter_fields(matching))
        return await self._ask(request, DescribeAclsResponse, read, self._deadline(timeout_ms))

    async def delete_acls(
        self, filters: Iterable[AclFilter | Acl], *, timeout_ms: float | None = None
    ) -> list[Acl]:
        """Delete what matches any filter, and return it sorted. An `Acl` matches itself."""

        def read(answer: DeleteAclsResponse) -> list[Acl]:
            deleted = set()
            for result in answer.filter_results:
                check(result.error_code, "ACLs", result.error_message)
                for each in result.matching_acls:
                    check(each.error_code, f"ACL on {each.resource_name}", each.error_message)
                    deleted.add(_acl(each, each))
            return sorted(deleted)

        asked = [DeleteAclsFilter(**_filter_fields(each)) for each in filters]
        request, deadline = DeleteAclsRequest(filters=asked), self._deadline(timeout_ms)
        return await self._ask(request, DeleteAclsResponse, read, deadline) if asked else []


def _resource_type(acl: Acl | AclFilter) -> AclResourceType:
    """The `ResourceType` of configs has other numbers: its GROUP would be no group here."""
    given: object = acl.resource_type
    if not isinstance(given, AclResourceType):
        raise ConfigError(f"the resource type of an ACL is an AclResourceType, not {given!r}")
    return given


def _filter_fields(matching: Acl | AclFilter) -> dict[str, Any]:
    return {
        "resource_type_filter": _resource_type(matching),
        "resource_name_filter": matching.resource_name,
        "pattern_type_filter": matching.pattern_type,
        "principal_filter": matching.principal,
        "host_filter": matching.host,
        "operation": matching.operation,
        "permission_type": matching.permission,
    }


def _acl(resource: Any, entry: Any) -> Acl:
    return Acl(
        AclResourceType(resource.resource_type),
        resource.resource_name,
        entry.principal,
        AclOperation(entry.operation),
        PermissionType(entry.permission_type),
        entry.host,
        PatternType(resource.pattern_type),
    )
