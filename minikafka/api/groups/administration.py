"""ListGroups (16), DescribeGroups (15), DeleteGroups (42): groups for administrators.

Each broker knows the groups that it coordinates; administrators ask all of them.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from minikafka.api.authorized_operations import Operation
from minikafka.dispatch.context import RequestContext
from minikafka.dispatch.coordinator_responses import CombinedResponse
from minikafka.dispatch.handlers import handles, refuse_with_error_code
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

if TYPE_CHECKING:
    from minikafka.coordinators.decision import CurrentTime, Decision, Waiter
    from minikafka.coordinators.group.coordinator_shard import GroupCoordinatorShard

ALL_GROUP_OPERATIONS: Final = sum(
    1 << operation
    for operation in (
        Operation.READ,
        Operation.DELETE,
        Operation.DESCRIBE,
        Operation.DESCRIBE_CONFIGS,
        Operation.ALTER_CONFIGS,
    )
)


_MESSAGE_SINCE = 6


@handles(ApiKey.LIST_GROUPS)
def list_groups(context: RequestContext, request: ListGroupsRequest) -> None:
    """Every group of this broker; all of it fails while one partition is loading."""
    coordinators = list(context.services.groups.contexts())

    def combine(parts: list[list[ListedGroup] | KafkaError]) -> Message:
        response = ListGroupsResponse()
        for part in parts:
            if isinstance(part, KafkaError):
                return refuse_with_error_code(context, request, part)
            response.groups.extend(part)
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


@handles(ApiKey.DESCRIBE_GROUPS, refusal=refuse_descriptions)
def describe_groups(context: RequestContext, request: DescribeGroupsRequest) -> None:
    """Each group by itself."""

    def combine(described: list[DescribedGroup]) -> DescribeGroupsResponse:
        if request.include_authorized_operations:
            for group in described:
                if not group.error_code:
                    group.authorized_operations = ALL_GROUP_OPERATIONS
        return DescribeGroupsResponse(groups=described)

    whole = CombinedResponse(context, request, refuse_descriptions, len(request.groups), combine)
    for index, group_id in enumerate(request.groups):
        context.services.groups.read(
            group_id,
            whole.part(index, partial(_refuse_description, context, group_id)),
            partial(_describe, group_id, context.version),
        )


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


@handles(ApiKey.DELETE_GROUPS, refusal=refuse_deletions)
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
        context.services.groups.write(group_id, waiter, partial(_delete, group_id, waiter))


def _delete(
    group_id: str,
    waiter: Waiter,
    shard: GroupCoordinatorShard,
    decision: Decision,
    now: CurrentTime,
) -> None:
    shard.delete_group(group_id, waiter, decision)
