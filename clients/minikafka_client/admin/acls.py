"""The admin client's methods for access control lists (KIP-140, KIP-290)."""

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
    """A rule that allows or denies a principal an operation on some resources.

    Attributes:
        resource_type: The kind of resource, such as `AclResourceType.TOPIC`.
        resource_name: The name or prefix of the resources, or `*` for all. The name of the cluster
            resource is `kafka-cluster`.
        principal: The user, such as `User:alice`. `User:*` matches every user.
        operation: The operation that is allowed or denied.
        permission: Whether the rule allows (the default) or denies the operation.
        host: The client IP address that the rule applies to. The default `*` matches all.
        pattern_type: Whether `resource_name` is a literal name (the default) or a prefix.
    """

    resource_type: AclResourceType
    resource_name: str
    principal: str
    operation: AclOperation
    permission: PermissionType = PermissionType.ALLOW
    host: str = WILDCARD
    pattern_type: PatternType = PatternType.LITERAL


class AclFilter(NamedTuple):
    """A filter that selects ACLs. A field that is None or `ANY`, the default, matches every ACL.

    Attributes:
        resource_type: The kind of resource.
        resource_name: The resource name, as it is written in the ACL.
        principal: The user, such as `User:alice`.
        operation: The operation that the ACL allows or denies.
        permission: Whether to select allowing or denying ACLs.
        host: The client address, as it is written in the ACL.
        pattern_type: The pattern type of the ACL. `PatternType.MATCH` instead selects all ACLs that
            apply to `resource_name`, including prefixed and wildcard ACLs.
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
    """The ACL methods of `Admin`."""

    async def create_acls(self, acls: Iterable[Acl], *, timeout_ms: float | None = None) -> None:
        """Create ACLs. An ACL that already exists is left unchanged.

        Args:
            acls: The ACLs to create.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Raises:
            BrokerError: The broker rejected an ACL. The error describes the first rejected ACL, and
                the others may have been created. The code is `SECURITY_DISABLED` if the cluster has
                no authorizer.
            ConfigError: A `resource_type` is not an `AclResourceType`.
            Timeout: The call did not finish within `timeout_ms`.
        """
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
        """List the ACLs that match a filter.

        Any broker may answer, so a very recent change can be missing from the result.

        Args:
            matching: The filter. By default all ACLs are returned.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Returns:
            The matching ACLs, sorted.

        Raises:
            BrokerError: The broker rejected the request. The code is `SECURITY_DISABLED` if the
                cluster has no authorizer.
            ConfigError: The filter's `resource_type` is not an `AclResourceType`.
            Timeout: The call did not finish within `timeout_ms`.
        """

        def read(answer: DescribeAclsResponse) -> list[Acl]:
            check(answer.error_code, "ACLs", answer.error_message)
            return sorted(_acl(each, entry) for each in answer.resources for entry in each.acls)

        request = DescribeAclsRequest(**_filter_fields(matching))
        return await self._ask(request, DescribeAclsResponse, read, self._deadline(timeout_ms))

    async def delete_acls(
        self, filters: Iterable[AclFilter | Acl], *, timeout_ms: float | None = None
    ) -> list[Acl]:
        """Delete the ACLs that match any of the filters.

        Args:
            filters: The filters. An `Acl` matches exactly that ACL. Note that an `AclFilter()`
                without arguments matches every ACL.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Returns:
            The deleted ACLs, sorted.

        Raises:
            BrokerError: The broker rejected the request. The code is `SECURITY_DISABLED` if the
                cluster has no authorizer.
            ConfigError: A `resource_type` is not an `AclResourceType`.
            Timeout: The call did not finish within `timeout_ms`.
        """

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
    """Return the ACL's resource type, or raise ConfigError if it is not an `AclResourceType`.

    The `ResourceType` enum for configs uses different numbers, so passing it by mistake would
    select the wrong kind of resource.
    """
    given: object = acl.resource_type
    if not isinstance(given, AclResourceType):
        raise ConfigError(f"the resource type of an ACL must be an AclResourceType, not {given!r}")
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
