"""Code shared by the handlers of consumer, share and streams groups."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from minikafka.protocol.acls import ResourceType
from minikafka.protocol.apis import response_class
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.hosts import java_address
from minikafka.server.coordinators.group.classic.member import Client
from minikafka.server.dispatch.coordinator_responses import LongResponse
from minikafka.server.dispatch.long_responses import encode_listing
from minikafka.server.metadata.features import require_feature
from minikafka.server.security.authorizer.permissions import Permission

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from minikafka.protocol.messages import consumer_group_describe as consumer
    from minikafka.protocol.messages import share_group_describe as share
    from minikafka.protocol.messages import streams_group_describe as streams
    from minikafka.protocol.types import Message, Struct
    from minikafka.runtime.slices import Steps
    from minikafka.server.coordinators.group.coordinator_shard import GroupCoordinatorShard
    from minikafka.server.coordinators.group.state import GroupsState
    from minikafka.server.dispatch.context import RequestContext

    type DescribeRequest = (
        consumer.ConsumerGroupDescribeRequest
        | share.ShareGroupDescribeRequest
        | streams.StreamsGroupDescribeRequest
    )


def require_protocol(context: RequestContext, protocol: str, feature: str) -> None:
    """Raise UNSUPPORTED_VERSION unless `feature` and the group protocol `protocol` are enabled."""
    services = context.services
    require_feature(services.image.features, feature)
    if protocol not in services.settings.group_coordinator_rebalance_protocols:
        raise KafkaError(
            ErrorCode.UNSUPPORTED_VERSION,
            f"The protocol {protocol} is not in group.coordinator.rebalance.protocols.",
        )


def client_of(context: RequestContext) -> Client:
    return Client(
        context.client_id or "",
        f"/{java_address(context.client_host)}",
        context.version,
        context.caller,
        context.exchange.connection.peer[1],
    )


def error_fields(error: KafkaError) -> dict[str, Any]:
    """Return the `error_code` and `error_message` fields of a response that reports `error`.

    The message is None if it is only the default text of the error code.
    """
    text = None if error.message == error.code.message else error.message
    return {"error_code": int(error.code), "error_message": text}


def refuse_with_reason(context: RequestContext, request: Message, error: KafkaError) -> Message:
    """Build a response that reports `error` at the top level.

    The response includes the error message unless it is the default text of the error code.
    """
    return response_class(context.api_key)(**error_fields(error))


@dataclass(frozen=True, slots=True)
class Describer[
    GroupT: ("consumer.DescribedGroup", "share.DescribedGroup", "streams.DescribedGroup"),
    MemberT: "Struct",
]:
    """Handles ConsumerGroupDescribe, ShareGroupDescribe or StreamsGroupDescribe requests."""

    described_type: type[GroupT]
    member_type: type[MemberT]
    describe: Callable[[GroupsState, str], tuple[GroupT, Iterator[MemberT]]]
    topics_of_group: Callable[[GroupT], Iterable[str]] = lambda _: ()
    topics_of_member: Callable[[MemberT], Iterable[str]] = lambda _: ()
    """These two functions return the topics that a description names. The client must have
    permission to describe all of them.
    """

    def refuse(
        self, context: RequestContext, request: DescribeRequest, error: KafkaError
    ) -> Message:
        """Build a ConsumerGroupDescribe, ShareGroupDescribe or StreamsGroupDescribe response that
        reports `error` for every requested group.
        """
        return _response(context, [self._refuse_group(each, error) for each in request.group_ids])

    def answer(self, context: RequestContext, request: DescribeRequest) -> Steps[None]:
        """Describe the requested groups and send the response. Errors are reported per group."""
        count, combine = len(request.group_ids), partial(self._combine, context, request)
        whole = LongResponse(context, request, self.refuse, count, combine)
        for index, group_id in enumerate(request.group_ids):
            waiter = whole.part(index, lambda error: error)
            if denial := context.caller.denial(Permission.DESCRIBE_GROUP, group_id):
                waiter.fail(denial)
            elif not group_id:
                waiter.fail(KafkaError(ErrorCode.INVALID_GROUP_ID))
            else:
                context.services.groups.read(group_id, waiter, partial(self._read, group_id))
            yield

    def _refuse_group(self, group_id: str, error: KafkaError) -> GroupT:
        return self.described_type(group_id=group_id, **error_fields(error))

    def _read(
        self, group_id: str, shard: GroupCoordinatorShard
    ) -> tuple[GroupT, Iterator[MemberT]]:
        return self.describe(shard.state, group_id)

    def _combine(
        self,
        context: RequestContext,
        request: DescribeRequest,
        parts: list[tuple[GroupT, Iterator[MemberT]] | KafkaError],
    ) -> Steps[Message]:
        groups = []
        for group_id, part in zip(request.group_ids, parts, strict=True):
            if isinstance(part, KafkaError):
                groups.append(self._refuse_group(group_id, part))
            else:
                groups.append((yield from self._complete(context, request, *part)))
            yield
        return _response(context, groups)

    def _complete(
        self,
        context: RequestContext,
        request: DescribeRequest,
        group: GroupT,
        members: Iterator[MemberT],
    ) -> Steps[GroupT]:
        """Add the members to a group's description, and return it.

        The result is TOPIC_AUTHORIZATION_FAILED if the client may not describe one of its topics.
        """
        caller, group_id = context.caller, group.group_id
        names = dict.fromkeys(self.topics_of_group(group))

        def noting_topics() -> Iterator[MemberT]:
            for member in members:
                names.update(dict.fromkeys(self.topics_of_member(member)))
                yield member

        group.members = yield from encode_listing(context, self.member_type, noting_topics())
        if any(caller.denial(Permission.DESCRIBE_TOPIC, name) for name in names):
            text = "The group has described topic(s) that the client is not authorized to describe."
            error = KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED, text)
            return self._refuse_group(group_id, error)
        if request.include_authorized_operations:
            group.authorized_operations = caller.authorized_operations(ResourceType.GROUP, group_id)
        return group


def _response[
    GroupT: ("consumer.DescribedGroup", "share.DescribedGroup", "streams.DescribedGroup")
](context: RequestContext, groups: list[GroupT]) -> Message:
    response_type: Any = response_class(context.api_key)
    response: Message = response_type(groups=groups)
    return response
