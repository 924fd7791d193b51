"""Handler of the Raft APIs on the controller listener (KIP-595, KIP-630, KIP-853).

The APIs are Vote (key 52, v0-2), BeginQuorumEpoch (key 53, v0-1), EndQuorumEpoch (key 54, v0-1),
Fetch of `__cluster_metadata` (key 1, v4-18), FetchSnapshot (key 59, v0-1) and UpdateRaftVoter (key
82, v0). Brokers fetch too, as observers. A voter that is not the leader responds with the leader
that it knows of.
"""

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.types import Message
from minikafka.server.dispatch.context import ControllerContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.security.authorizer.permissions import Permission


@handles(
    ApiKey.FETCH,
    ApiKey.VOTE,
    ApiKey.BEGIN_QUORUM_EPOCH,
    ApiKey.END_QUORUM_EPOCH,
    ApiKey.FETCH_SNAPSHOT,
    ApiKey.UPDATE_RAFT_VOTER,
    needs=[Permission.CLUSTER_ACTION],
)
async def serve_raft_request(context: ControllerContext, request: Message) -> Message:
    """Pass a Raft request to this node's Raft replica.

    The replica may delay its response to a Fetch request until it has new records.
    """
    return await context.services.quorum.serve(request, context.version, context.listener)
