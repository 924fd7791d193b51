"""Finds the ACLs that match a DescribeAcls or DeleteAcls filter (Kafka's AclBindingFilter)."""

from __future__ import annotations

from typing import TYPE_CHECKING, TypeAlias

from minikafka.protocol.acls import AclOperation, PatternType, PermissionType, ResourceType

if TYPE_CHECKING:
    from collections.abc import Iterable

    from minikafka.protocol.messages.delete_acls import DeleteAclsFilter
    from minikafka.protocol.messages.describe_acls import DescribeAclsRequest
    from minikafka.protocol.records.metadata.access_control_entry_record import (
        AccessControlEntryRecord,
    )
    from minikafka.server.metadata.acl_image import AclImage

AclFilter: TypeAlias = "DescribeAclsRequest | DeleteAclsFilter"


def matching_acls(acls: AclImage, wanted: AclFilter) -> list[AccessControlEntryRecord]:
    """Return the ACLs that match a filter.

    In a filter, null and `ANY` match everything, while `*` and `ALL` match only themselves.
    """
    return [
        acl
        for acl in _of_resource(acls, wanted)
        if wanted.pattern_type_filter in (PatternType.ANY, PatternType.MATCH, acl.pattern_type)
        and wanted.principal_filter in (None, acl.principal)
        and wanted.host_filter in (None, acl.host)
        and wanted.operation in (AclOperation.ANY, acl.operation)
        and wanted.permission_type in (PermissionType.ANY, acl.permission_type)
    ]


def _of_resource(acls: AclImage, wanted: AclFilter) -> Iterable[AccessControlEntryRecord]:
    kind, name = wanted.resource_type_filter, wanted.resource_name_filter
    kinds = list(ResourceType) if kind == ResourceType.ANY else [kind]
    if name is None:
        return (acl for acl in acls.values() if acl.resource_type in kinds)
    if wanted.pattern_type_filter == PatternType.MATCH:
        patterns = [found for each in kinds for found in acls.applying_to(each, name)]
    else:
        written = (PatternType.LITERAL, PatternType.PREFIXED)
        patterns = [acls.of_pattern(each, pattern, name) for each in kinds for pattern in written]
    return (acl for pattern in patterns for same in pattern.values() for acl in same)
