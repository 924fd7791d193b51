"""Handlers of DescribeAcls (key 29), CreateAcls (key 30) and DeleteAcls (key 31), v1-3.

See KIP-140 and KIP-290. Any node can describe the ACLs in its metadata image, but only the
controller changes them (`controller_core/access/acls.py`). If no authorizer is configured, the
requests fail with SECURITY_DISABLED. The node closes the connection if a filter or binding contains
an UNKNOWN enum value.
"""

from collections.abc import Awaitable
from typing import Final

from minikafka.protocol.acls import AclOperation, PatternType, PermissionType, ResourceType
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError, ProtocolError
from minikafka.protocol.messages.create_acls import CreateAclsRequest
from minikafka.protocol.messages.delete_acls import DeleteAclsRequest
from minikafka.protocol.messages.describe_acls import (
    AclDescription,
    DescribeAclsRequest,
    DescribeAclsResource,
    DescribeAclsResponse,
)
from minikafka.protocol.types import Message
from minikafka.runtime.slices import Steps
from minikafka.server.api.controller.commands import refuse_command
from minikafka.server.dispatch.context import NodeContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.security.authorizer.acl_filter import AclFilter, candidates, matches
from minikafka.server.security.authorizer.permissions import Permission

_RESOURCE_TYPES: Final = frozenset(ResourceType)
_PATTERN_TYPES: Final = frozenset(PatternType)
_OPERATIONS: Final = frozenset(AclOperation)
_PERMISSIONS: Final = frozenset(PermissionType)


@handles(ApiKey.DESCRIBE_ACLS, needs=[Permission.DESCRIBE_CLUSTER])
def describe_acls(
    context: NodeContext, request: DescribeAclsRequest
) -> Steps[DescribeAclsResponse]:
    """Return the ACLs that match the filter, grouped by resource pattern.

    Raises SECURITY_DISABLED if no authorizer is configured.
    """
    _check_filter(request)
    if context.services.authorizer is None:
        raise KafkaError(ErrorCode.SECURITY_DISABLED, "No Authorizer is configured on the broker")
    return _describe(context, request)


def _describe(context: NodeContext, request: DescribeAclsRequest) -> Steps[DescribeAclsResponse]:
    resources: dict[tuple[int, str, int], DescribeAclsResource] = {}
    for acl in candidates(context.services.image.acls, request):
        yield
        if not matches(acl, request):
            continue
        key = kind, name, pattern = acl.resource_type, acl.resource_name, acl.pattern_type
        if key not in resources:
            resources[key] = DescribeAclsResource(
                resource_type=kind, resource_name=name, pattern_type=pattern
            )
        resources[key].acls.append(
            AclDescription(
                principal=acl.principal,
                host=acl.host,
                operation=acl.operation,
                permission_type=acl.permission_type,
            )
        )
    return DescribeAclsResponse(resources=list(resources.values()))


@handles(ApiKey.CREATE_ACLS, refusal=refuse_command, checks=[Permission.ALTER_CLUSTER])
def create_acls(context: NodeContext, request: CreateAclsRequest) -> Awaitable[Message]:
    """Handle CreateAcls by forwarding it to the active controller. Raises ProtocolError if an ACL
    has an unknown enum value.
    """
    for creation in request.creations:
        _check_known(
            creation.resource_type,
            creation.resource_pattern_type,
            creation.operation,
            creation.permission_type,
        )
    return context.ask_controller(request)


@handles(ApiKey.DELETE_ACLS, refusal=refuse_command, checks=[Permission.ALTER_CLUSTER])
def delete_acls(context: NodeContext, request: DeleteAclsRequest) -> Awaitable[Message]:
    """Handle DeleteAcls by forwarding it to the active controller. Raises ProtocolError if a filter
    has an unknown enum value.
    """
    for wanted in request.filters:
        _check_filter(wanted)
    return context.ask_controller(request)


def _check_filter(wanted: AclFilter) -> None:
    _check_known(
        wanted.resource_type_filter,
        wanted.pattern_type_filter,
        wanted.operation,
        wanted.permission_type,
    )


def _check_known(resource_type: int, pattern_type: int, operation: int, permission: int) -> None:
    """Raise `ProtocolError` if a resource type, pattern type, operation or permission is
    unknown.
    """
    if not (
        resource_type in _RESOURCE_TYPES
        and pattern_type in _PATTERN_TYPES
        and operation in _OPERATIONS
        and permission in _PERMISSIONS
    ):
        raise ProtocolError(
            "an ACL has an unknown resource type, pattern type, operation or permission type"
        )
