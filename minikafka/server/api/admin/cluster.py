"""Handler of DescribeCluster (key 60, v0-2; KIP-700) on a broker listener.

v1 adds the endpoint type (KIP-919). v2 can include fenced brokers (KIP-1073).
"""

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.messages.describe_cluster import (
    DescribeClusterBroker,
    DescribeClusterRequest,
    DescribeClusterResponse,
)
from minikafka.server.api.admin.endpoint_type import EndpointType, require_endpoint_type
from minikafka.server.api.authorized_operations import cluster_operations
from minikafka.server.api.discovery.listener_view import ListenerView, alive_controller_id
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.security.authorizer.permissions import Permission


@handles(ApiKey.DESCRIBE_CLUSTER, checks=[Permission.DESCRIBE_CLUSTER])
def describe_cluster(
    context: RequestContext, request: DescribeClusterRequest
) -> DescribeClusterResponse:
    """Return the cluster id and the brokers that offer the listener to which the client connected.

    Any client may call this API. Only the authorized operations field requires a permission. Raises
    MISMATCHED_ENDPOINT_TYPE if the request is for controllers and UNSUPPORTED_ENDPOINT_TYPE if the
    endpoint type is unknown.
    """
    require_endpoint_type(request.endpoint_type, EndpointType.BROKER, context.version)
    listed = ListenerView(context).listed(include_fenced=request.include_fenced_brokers)
    return DescribeClusterResponse(
        cluster_id=context.services.cluster_id,
        controller_id=alive_controller_id(context),
        brokers=[
            DescribeClusterBroker(
                broker_id=broker.broker_id,
                host=host,
                port=port,
                rack=broker.rack,
                is_fenced=broker.fenced,
            )
            for broker, (host, port) in listed
        ],
        cluster_authorized_operations=cluster_operations(
            context.caller, asked=request.include_cluster_authorized_operations
        ),
    )
