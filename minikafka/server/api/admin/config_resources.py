"""Handler of ListConfigResources (key 74, v0-1; KIP-1142), which lists configurable resources.

v0 was called ListClientMetricsResources and lists only client metrics subscriptions. v1 filters by
resource type.
"""

from collections.abc import Callable, Iterable
from typing import Final

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.list_config_resources import (
    ConfigResource,
    ListConfigResourcesRequest,
    ListConfigResourcesResponse,
)
from minikafka.runtime.slices import Steps
from minikafka.server.api.discovery.listener_view import ListenerView
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.dispatch.long_responses import encode_listing
from minikafka.server.metadata.image import (
    BROKER_LOGGER_RESOURCE,
    BROKER_RESOURCE,
    CLIENT_METRICS_RESOURCE,
    GROUP_RESOURCE,
    TOPIC_RESOURCE,
)
from minikafka.server.security.authorizer.permissions import Permission


@handles(ApiKey.LIST_CONFIG_RESOURCES, needs=[Permission.DESCRIBE_CLUSTER_CONFIGS])
def list_config_resources(
    context: RequestContext, request: ListConfigResourcesRequest
) -> Steps[ListConfigResourcesResponse]:
    """List the names of the configurable resources, such as topics and brokers, of the requested
    types. Raises UNSUPPORTED_VERSION for an unknown type.
    """
    wanted = set(request.resource_types) or set(_NAMES)
    if context.version == 0:
        wanted = {CLIENT_METRICS_RESOURCE}
    if not wanted <= _NAMES.keys():
        raise KafkaError(ErrorCode.UNSUPPORTED_VERSION)
    resources = (
        ConfigResource(resource_name=name, resource_type=kind)
        for kind, names in _NAMES.items()
        if kind in wanted
        for name in names(context)
    )
    listed = yield from encode_listing(context, ConfigResource, resources)
    return ListConfigResourcesResponse(config_resources=listed)


def _configured(kind: int) -> Callable[[RequestContext], Iterable[str]]:
    """Return a function that lists the resources of type `kind` that have configs.

    Groups and client metrics subscriptions count as resources only if they have configs.
    """

    def names(context: RequestContext) -> Iterable[str]:
        configs = context.services.image.configs
        return [name for resource_type, name in configs if resource_type == kind]

    return names


def _topics(context: RequestContext) -> Iterable[str]:
    return list(context.services.image.topics)


def _brokers(context: RequestContext) -> Iterable[str]:
    return [str(broker.broker_id) for broker, _ in ListenerView(context).listed()]


_NAMES: Final[dict[int, Callable[[RequestContext], Iterable[str]]]] = {
    GROUP_RESOURCE: _configured(GROUP_RESOURCE),
    CLIENT_METRICS_RESOURCE: _configured(CLIENT_METRICS_RESOURCE),
    BROKER_LOGGER_RESOURCE: _brokers,
    BROKER_RESOURCE: _brokers,
    TOPIC_RESOURCE: _topics,
}
