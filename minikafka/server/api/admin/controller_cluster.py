"""Handler of DescribeCluster (key 60) on a controller listener (KIP-919)."""

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.describe_cluster import (
    DescribeClusterBroker,
    DescribeClusterRequest,
    DescribeClusterResponse,
)
from minikafka.server.api.admin.endpoint_type import EndpointType, require_endpoint_type
from minikafka.server.api.authorized_operations import cluster_operations
from minikafka.server.dispatch.context import ControllerContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.metadata.record_versions import FEATURE_3_7_IV0
from minikafka.server.security.authorizer.permissions import Permission


@handles(ApiKey.DESCRIBE_CLUSTER, needs=[Permission.ALTER_CLUSTER])
def describe_cluster(
    context: ControllerContext, request: DescribeClusterRequest
) -> DescribeClusterResponse:
    """Return the active controller's id and each controller's address on the listener to which the
    client connected.

    Raises MISMATCHED_ENDPOINT_TYPE if the request is for brokers (INVALID_REQUEST in v0) and
    UNSUPPORTED_ENDPOINT_TYPE if the endpoint type is unknown. Raises UNSUPPORTED_VERSION if the
    metadata.version is too old for controllers to register.
    """
    require_endpoint_type(request.endpoint_type, EndpointType.CONTROLLER, context.version)
    services = context.services
    if 0 < services.image.metadata_version < FEATURE_3_7_IV0:
        raise KafkaError(
            ErrorCode.UNSUPPORTED_VERSION,
            "Direct-to-controller communication is not supported with the current MetadataVersion.",
        )
    return DescribeClusterResponse(
        endpoint_type=EndpointType.CONTROLLER,
        cluster_id=services.cluster_id,
        controller_id=services.quorum.leader_id,
        brokers=[
            DescribeClusterBroker(
                broker_id=controller.controller_id, host=endpoint.host, port=endpoint.port
            )
            for _, controller in sorted(services.image.controllers.items())
            for endpoint in controller.endpoints
            if endpoint.name == context.listener
        ],
        cluster_authorized_operations=cluster_operations(
            context.caller, asked=request.include_cluster_authorized_operations
        ),
    )
