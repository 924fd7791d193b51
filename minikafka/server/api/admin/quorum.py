"""Handlers of the APIs that describe and change the metadata quorum.

DescribeQuorum (key 55, v0-2; KIP-595, KIP-836) reports the replication progress of each voter. v1
adds the time of the last fetch, and v2 adds directory ids, listeners and error messages (KIP-853).
Only the active controller has this information. Brokers forward the request, and standby
controllers reject it.

AddRaftVoter (key 80, v0-1) and RemoveRaftVoter (key 81, v0) change the set of voters (KIP-853).
AddRaftVoter v1 may be answered before the change is committed.
"""

from typing import Any

from minikafka.protocol.apis import ApiKey, response_class
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.add_raft_voter import AddRaftVoterRequest
from minikafka.protocol.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumResponse,
)
from minikafka.protocol.messages.remove_raft_voter import RemoveRaftVoterRequest
from minikafka.protocol.topic_names import METADATA_TOPIC
from minikafka.protocol.types import Message
from minikafka.server.dispatch.context import NodeContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.raft_runtime.description import refuse_partitions
from minikafka.server.security.authorizer.permissions import Permission


def refuse_description(
    context: NodeContext, request: DescribeQuorumRequest, error: KafkaError
) -> DescribeQuorumResponse:
    """Build an error response for DescribeQuorum.

    NOT_CONTROLLER becomes a partition-level error: NOT_LEADER_OR_FOLLOWER if the request names only
    the metadata partition, and UNKNOWN_TOPIC_OR_PARTITION otherwise. Other errors go in the
    top-level field.
    """
    if error.code is not ErrorCode.NOT_CONTROLLER:
        return DescribeQuorumResponse(error_code=int(error.code), error_message=error.message)
    asked = [(t.topic_name, p.partition_index) for t in request.topics for p in t.partitions]
    has_quorum = asked == [(METADATA_TOPIC, 0)]
    code = ErrorCode.NOT_LEADER_OR_FOLLOWER if has_quorum else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    return refuse_partitions(request, code)


@handles(ApiKey.DESCRIBE_QUORUM, refusal=refuse_description, needs=[Permission.DESCRIBE_CLUSTER])
async def describe_quorum(context: NodeContext, request: DescribeQuorumRequest) -> Message:
    return await context.ask_controller(request)


def refuse_change(context: NodeContext, request: Message, error: KafkaError) -> Message:
    """Build an error response for AddRaftVoter or RemoveRaftVoter.

    NOT_CONTROLLER is reported as NOT_LEADER_OR_FOLLOWER, which is the error that the Raft APIs use.
    """
    code, text = error.code, error.message
    if code is ErrorCode.NOT_CONTROLLER:
        code, text = ErrorCode.NOT_LEADER_OR_FOLLOWER, ""
    refusal: Any = response_class(request.api_key)()
    refusal.error_code = int(code)
    refusal.error_message = text
    return refusal  # type: ignore[no-any-return]  # the class is known by its key alone


@handles(
    ApiKey.ADD_RAFT_VOTER,
    ApiKey.REMOVE_RAFT_VOTER,
    refusal=refuse_change,
    needs=[Permission.ALTER_CLUSTER],
)
async def change_voters(
    context: NodeContext, request: AddRaftVoterRequest | RemoveRaftVoterRequest
) -> Message:
    """Forward an AddRaftVoter or RemoveRaftVoter request to the active controller. Raises
    INCONSISTENT_CLUSTER_ID if the request names another cluster.
    """
    cluster_id = context.services.cluster_id
    if request.cluster_id not in (None, cluster_id):
        raise KafkaError(
            ErrorCode.INCONSISTENT_CLUSTER_ID,
            f'The given id "{request.cluster_id}" doesn\'t match the cluster id "{cluster_id}"',
        )
    return await context.ask_controller(request)
