"""Handler of ApiVersions (key 18, v0-5), which lists the supported APIs and cluster features.

v1 adds the throttle time, v3 the client software name and features (KIP-584), v4 features whose
minimum level is 0 (KIP-1022), and v5 the cluster and node that the client expects (KIP-1242).
Clients send this request first, so the node answers every version of it. For an unknown version it
sends a v0 response with UNSUPPORTED_VERSION and the supported version range of ApiVersions.
"""

from __future__ import annotations

import logging
import re
from typing import TYPE_CHECKING

from minikafka.channel.identity import RAFT_CLIENT
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.api_versions import (
    ApiVersion,
    ApiVersionsRequest,
    ApiVersionsResponse,
    FinalizedFeatureKey,
    SupportedFeatureKey,
)
from minikafka.server.api.served_apis import served_apis
from minikafka.server.dispatch.handlers import handles
from minikafka.server.metadata.features import SUPPORTED

if TYPE_CHECKING:
    from minikafka.server.dispatch.context import NodeContext
    from minikafka.server.metadata.image import MetadataImage

logger = logging.getLogger("minikafka.connections")

_OWN_SOFTWARE = ("minikafka", "minikafka-client")
_SOFTWARE_WORD = re.compile(r"[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?")
_VERSION_OF_SOFTWARE_NAMES = 3
_VERSION_OF_LEVEL_ZERO = 4
_ANY_NODE = -1
_LOG_INTERVAL_S = 10.0


def refuse_api_versions(
    context: NodeContext, request: ApiVersionsRequest | None, error: KafkaError
) -> ApiVersionsResponse:
    """Build an error response for ApiVersions.

    For UNSUPPORTED_VERSION the response lists the ApiVersions versions that the client can retry
    with.
    """
    response = ApiVersionsResponse(error_code=int(error.code))
    if error.code == ErrorCode.UNSUPPORTED_VERSION:
        key = ApiKey.API_VERSIONS
        response.api_keys.append(_entry(key, *served_apis()[key]))
    return response


@handles(ApiKey.API_VERSIONS, refusal=refuse_api_versions, needs=[])
def api_versions(context: NodeContext, request: ApiVersionsRequest) -> ApiVersionsResponse:
    """Handle ApiVersions by listing the cluster's features and the API versions that the client's
    listener serves.

    Raises INVALID_REQUEST if the client's software name or version is malformed (v3 and later), or
    if the request has only one of the cluster id and the node id. Raises REBOOTSTRAP_REQUIRED if
    the client expected another node.
    """
    if context.version >= _VERSION_OF_SOFTWARE_NAMES:
        for word in (request.client_software_name, request.client_software_version):
            if _SOFTWARE_WORD.fullmatch(word) is None:
                raise KafkaError(ErrorCode.INVALID_REQUEST)
    services = context.services
    image = services.image
    on_controller = context.listener in services.settings.controller_listener_names
    if (request.cluster_id is None) != (request.node_id == _ANY_NODE):
        raise KafkaError(ErrorCode.INVALID_REQUEST)
    if request.cluster_id is not None and _is_misrouted(context, request, on_controller):
        _log_misrouted(context, request)
        raise KafkaError(ErrorCode.REBOOTSTRAP_REQUIRED)
    served = served_apis(controller=on_controller)
    return ApiVersionsResponse(
        api_keys=[_entry(key, lowest, highest) for key, (lowest, highest) in served.items()],
        supported_features=_supported(context.version),
        finalized_features_epoch=image.offset,
        finalized_features=_finalized(image),
    )


def _is_misrouted(context: NodeContext, request: ApiVersionsRequest, on_controller: bool) -> bool:
    # Kafka's controller listener accepts any ids, so only minikafka's own connections are refused.
    if on_controller and request.client_software_name not in _OWN_SOFTWARE:
        return False
    if request.cluster_id == context.services.cluster_id:
        return request.node_id != context.services.settings.node_id
    # Each Raft request names its cluster, and INCONSISTENT_CLUSTER_ID tells the sender more.
    return not (on_controller and (context.client_id or "").startswith(RAFT_CLIENT))


def _log_misrouted(context: NodeContext, request: ApiVersionsRequest) -> None:
    """Log a refusal unless one was just logged, because a node retries many times a second."""
    services = context.services
    if (now := services.loop.time()) >= services.log_misrouted_at:
        services.log_misrouted_at = now + _LOG_INTERVAL_S
        logger.info(
            "a client expected node %d of cluster %.40r, but reached node %d of cluster %r",
            request.node_id,
            request.cluster_id,
            services.settings.node_id,
            services.cluster_id,
        )


def _entry(key: int, lowest: int, highest: int) -> ApiVersion:
    return ApiVersion(api_key=int(key), min_version=lowest, max_version=highest)


def _supported(version: int) -> list[SupportedFeatureKey]:
    """List the features that this node supports.

    Clients that use ApiVersions before v4 treat a minimum level of 0 as an error, so they do not
    receive the features that have this minimum.
    """
    return [
        SupportedFeatureKey(name=name, min_version=lowest, max_version=highest)
        for name, (lowest, highest) in SUPPORTED.items()
        if lowest > 0 or version >= _VERSION_OF_LEVEL_ZERO
    ]


def _finalized(image: MetadataImage) -> list[FinalizedFeatureKey]:
    return [
        FinalizedFeatureKey(name=name, max_version_level=level, min_version_level=level)
        for name, level in image.features.items()
    ]
