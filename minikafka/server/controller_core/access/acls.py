"""Handles CreateAcls and DeleteAcls, which store ACLs in the metadata log (KIP-801).

Errors are reported separately for each binding or filter of a request. The error messages match
Kafka's.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.acls import (
    CLUSTER_NAME,
    AclOperation,
    PatternType,
    PermissionType,
    ResourceType,
)
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.create_acls import (
    AclCreation,
    AclCreationResult,
    CreateAclsRequest,
    CreateAclsResponse,
)
from minikafka.protocol.messages.delete_acls import (
    DeleteAclsFilterResult,
    DeleteAclsMatchingAcl,
    DeleteAclsRequest,
    DeleteAclsResponse,
)
from minikafka.protocol.records.metadata.access_control_entry_record import (
    AccessControlEntryRecord,
)
from minikafka.protocol.records.metadata.remove_access_control_entry_record import (
    RemoveAccessControlEntryRecord,
)
from minikafka.server.controller_core.decision import Decision
from minikafka.server.controller_core.partitions import RECORDS_PER_REQUEST
from minikafka.server.security.authorizer.acl_filter import matching_acls

if TYPE_CHECKING:
    from uuid import UUID

    from minikafka.server.controller_core.decision import ControllerRequestContext
    from minikafka.server.controller_core.state import ControllerState


def create_acls(
    state: ControllerState, request: CreateAclsRequest, context: ControllerRequestContext
) -> Decision[CreateAclsResponse]:
    """Create the requested ACLs. Creating an ACL that already exists is not an error.

    The whole request fails with `SECURITY_DISABLED` if no authorizer is configured, and with
    `POLICY_VIOLATION` if it contains too many ACLs. As in Kafka, it fails with
    `UNKNOWN_SERVER_ERROR` if an ACL contains a value that is only valid in filters.
    """
    _require_authorizer(state)
    if any(map(_is_a_filter, request.creations)):
        raise KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR)
    new: dict[tuple[object, ...], AclCreation] = {}
    results = []
    for requested in request.creations:
        reason = _invalid_reason(requested)
        if reason is not None:
            code = ErrorCode.INVALID_REQUEST
            results.append(AclCreationResult(error_code=code, error_message=reason))
            continue
        results.append(AclCreationResult())
        pattern = requested.resource_type, requested.resource_pattern_type, requested.resource_name
        present = state.image.acls.of_pattern(*pattern).get(requested.principal, ())
        if _entry(requested) not in map(_entry, present):
            new[*pattern, *_entry(requested)] = requested
    if len(new) > RECORDS_PER_REQUEST:
        raise KafkaError(
            ErrorCode.POLICY_VIOLATION, "Unable to perform excessively large batch operation."
        )
    records = [_record(state.new_uuid(), requested) for requested in new.values()]
    return Decision(records, CreateAclsResponse(results=results))


def _is_a_filter(requested: AclCreation) -> bool:
    return (
        requested.resource_type == ResourceType.ANY
        or requested.resource_pattern_type in (PatternType.ANY, PatternType.MATCH)
        or requested.operation == AclOperation.ANY
        or requested.permission_type == PermissionType.ANY
    )


def _invalid_reason(requested: AclCreation) -> str | None:
    if requested.resource_type == ResourceType.CLUSTER and requested.resource_name != CLUSTER_NAME:
        return f"The only valid name for the CLUSTER resource is {CLUSTER_NAME}"
    if not requested.resource_name:
        return "Invalid empty resource name"
    if ":" not in requested.principal:
        return (
            f"Could not parse principal from `{requested.principal[:1000]}` (no colon is present "
            "separating the principal type from the principal name)"
        )
    return None


def _entry(acl: AclCreation | AccessControlEntryRecord) -> tuple[str, str, int, int]:
    return acl.principal, acl.host, acl.operation, acl.permission_type


def _record(acl_id: UUID, requested: AclCreation) -> AccessControlEntryRecord:
    return AccessControlEntryRecord(
        id=acl_id,
        resource_type=requested.resource_type,
        resource_name=requested.resource_name,
        pattern_type=requested.resource_pattern_type,
        principal=requested.principal,
        host=requested.host,
        operation=requested.operation,
        permission_type=requested.permission_type,
    )


def delete_acls(
    state: ControllerState, request: DeleteAclsRequest, context: ControllerRequestContext
) -> Decision[DeleteAclsResponse]:
    """Delete the ACLs that match the filters, and list the deleted ACLs for each filter.

    Raises `SECURITY_DISABLED` if no authorizer is configured.
    """
    _require_authorizer(state)
    removed: dict[UUID, None] = {}
    results = []
    for wanted in request.filters:
        found = matching_acls(state.image.acls, wanted)
        result = DeleteAclsFilterResult(error_message=None)
        if len(removed) + sum(acl.id not in removed for acl in found) > RECORDS_PER_REQUEST:
            result.error_code = ErrorCode.INVALID_REQUEST
            result.error_message = (
                f"Cannot remove more than {RECORDS_PER_REQUEST} acls in a single delete operation."
            )
        else:
            removed |= dict.fromkeys(acl.id for acl in found)
            result.matching_acls = [_removed(acl) for acl in found]
        results.append(result)
    records = [RemoveAccessControlEntryRecord(id=acl_id) for acl_id in removed]
    return Decision(records, DeleteAclsResponse(filter_results=results))


def _removed(acl: AccessControlEntryRecord) -> DeleteAclsMatchingAcl:
    return DeleteAclsMatchingAcl(
        error_message=None,
        resource_type=acl.resource_type,
        resource_name=acl.resource_name,
        pattern_type=acl.pattern_type,
        principal=acl.principal,
        host=acl.host,
        operation=acl.operation,
        permission_type=acl.permission_type,
    )


def _require_authorizer(state: ControllerState) -> None:
    if not state.settings.authorizer_class_name:
        raise KafkaError(ErrorCode.SECURITY_DISABLED, "No Authorizer is configured.")
