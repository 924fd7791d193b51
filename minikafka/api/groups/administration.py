"""ListGroups (16), DescribeGroups (15), DeleteGroups (42): groups for administrators.

Each broker knows the groups that it coordinates; administrators ask all of them.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from minikafka.dispatch.context import RequestContext
from minikafka.dispatch.coordinator_responses import CombinedResponse
from minikafka.dispatch.handlers import handles, refuse_with_error_code
from minikafka.protocol.acls import ResourceType
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages.delete_groups import (
    DeletableGroupResult,
    DeleteGroupsRequest,
    DeleteGroupsResponse,
)
from minikafka.protocol.messages.describe_groups import (
    DescribedGroup,
    DescribeGroupsRequest,
    DescribeGroupsResponse,
)
from minikafka.protocol.messages.list_groups import (
    ListedGroup,
    ListGroupsRequest,
    ListGroupsResponse,
)
from minikafka.protocol.types import Message
from minikafka.security.authorizer.rights import Right

if TYPE_CHECKING:
    from minikafka.coordinators.decision import CurrentTime, Decision, Waiter
    from minikafka.coordinators.group.coordinator_shard import GroupCoordinatorShard

_MESSAGE_SINCE = 6


@handles(ApiKey.LIST_GROUPS, checks=[Right.DESCRIBE_CLUSTER, Right.DESCRIBE_GROUP])
def list_groups(context: RequestContext, request: ListGroupsRequest) -> None:
    """Every group of this broker that the client may describe, or all if it may describe the
    cluster. All of it fails while one partition is loading.
    """
    caller = context.caller
    coordinators = list(context.services.groups.contexts())

    def combine(parts: list[list[ListedGroup] | KafkaError]) -> Message:
        response = ListGroupsResponse()
        for part in parts:
            if isinstance(part, KafkaError):
                return refuse_with_error_code(context, request, part)
            response.groups.extend(part)
        if not caller.may(Right.DESCRIBE_CLUSTER):
            response.groups = [
                g for g in response.groups if caller.may(Right.DESCRIBE_GROUP, g.group_id)
            ]
        return response

    whole = CombinedResponse(context, request, refuse_with_error_code, len(coordinators), combine)
    for index, coordinator in enumerate(coordinators):
        coordinator.read(
            whole.part(index, lambda error: error),
            lambda shard: shard.list_groups(request.states_filter, request.types_filter),
        )


def _refuse_description(
    context: RequestContext, group_id: str, error: KafkaError
) -> DescribedGroup:
    described = DescribedGroup(group_id=group_id, error_code=int(error.code))
    if context.version >= _MESSAGE_SINCE:
        described.error_message = error.message
    return described


def refuse_descriptions(
    context: RequestContext, request: DescribeGroupsRequest, error: KafkaError
) -> DescribeGroupsResponse:
    """The error at every group asked for."""
    return DescribeGroupsResponse(
        groups=[_refuse_description(context, group_id, error) for group_id in request.groups]
    )


@handles(ApiKey.DESCRIBE_GROUPS, refusal=refuse_descriptions, checks=[Right.DESCRIBE_GROUP])
def describe_groups(context: RequestContext, request: DescribeGroupsRequest) -> None:
    """Each group by itself."""
    caller = context.caller

    def combine(described: list[DescribedGroup]) -> DescribeGroupsResponse:
        if request.include_authorized_operations:
            for group in described:
                if not group.error_code:
                    group.authorized_operations = caller.authorized_operations(
                        ResourceType.GROUP, group.group_id
                    )
        return DescribeGroupsResponse(groups=described)

    whole = CombinedResponse(context, request, refuse_descriptions, len(request.groups), combine)
    for index, group_id in enumerate(request.groups):
        waiter = whole.part(index, partial(_refuse_description, context, group_id))
        if denial := caller.denial(Right.DESCRIBE_GROUP, group_id):
            waiter.fail(denial)
        else:
            query = partial(_describe, group_id, context.version)
            context.services.groups.read(group_id, waiter, query)


def _describe(group_id: str, version: int, shard: GroupCoordinatorShard) -> DescribedGroup:
    return shard.describe(group_id, version)


def _refuse_deletion(group_id: str, error: KafkaError) -> DeletableGroupResult:
    return DeletableGroupResult(group_id=group_id, error_code=int(error.code))


def refuse_deletions(
    context: RequestContext, request: DeleteGroupsRequest, error: KafkaError
) -> DeleteGroupsResponse:
    """The error at every group asked for."""
    return DeleteGroupsResponse(
        results=[_refuse_deletion(group_id, error) for group_id in request.groups_names]
    )


@handles(ApiKey.DELETE_GROUPS, refusal=refuse_deletions, checks=[Right.DELETE_GROUP])
def delete_groups(context: RequestContext, request: DeleteGroupsRequest) -> None:
    """Each group by itself; only groups without members can go."""
    wanted = list(dict.fromkeys(request.groups_names))
    whole = CombinedResponse(
        context,
        request,
        refuse_deletions,
        len(wanted),
        lambda results: DeleteGroupsResponse(results=results),
    )
    for index, group_id in enumerate(wanted):
        waiter = whole.part(index, partial(_refuse_deletion, group_id))
        if denial := context.caller.denial(Right.DELETE_GROUP, group_id):
            waiter.fail(denial)
        else:
            context.services.groups.write(group_id, waiter, partial(_delete, group_id, waiter))


def _delete(
    group_id: str,
    waiter: Waiter,
    shard: GroupCoordinatorShard,
    decision: Decision,
    now: CurrentTime,
) -> None:
    shard.delete_group(group_id, waiter, decision)
