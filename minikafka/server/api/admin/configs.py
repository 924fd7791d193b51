"""Handler of DescribeConfigs (key 32, v1-4), which returns config values and their sources.

v1 adds synonyms (KIP-226), v3 adds types and documentation (KIP-569), and v4 uses the flexible
encoding. Any broker can describe topics, groups and client metrics subscriptions, but a broker
describes only its own settings and loggers. An empty or null list of keys selects all keys. Unknown
keys are silently omitted.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
    DescribeConfigsResult,
    DescribeConfigsSynonym,
)
from minikafka.protocol.topic_names import illegal_name_reason
from minikafka.runtime.slices import Steps
from minikafka.server.api.admin.dynamic_broker_config import ALL_BROKERS, resource_id
from minikafka.server.api.admin.loggers import logger_levels
from minikafka.server.dispatch.context import NodeContext
from minikafka.server.dispatch.handlers import handles, per_item_in_steps
from minikafka.server.metadata.image import (
    BROKER_LOGGER_RESOURCE,
    BROKER_RESOURCE,
    CLIENT_METRICS_RESOURCE,
    GROUP_RESOURCE,
    TOPIC_RESOURCE,
)
from minikafka.server.security.authorizer.permissions import (
    DESCRIBE_CONFIGS,
    permission_for_configs,
)
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.describe import (
    ConfigEntry,
    Source,
    describe_broker,
    describe_client_metrics,
    describe_cluster_defaults,
    describe_group,
    describe_topic,
)
from minikafka.server.settings.dynamic import settings_as_stored
from minikafka.server.settings.kinds import UNKNOWN_TYPE

Keys = Collection[str] | None
Describe = Callable[[NodeContext, str, Keys], Iterable[ConfigEntry]]


def refuse_configs(
    context: NodeContext, request: DescribeConfigsRequest, error: KafkaError
) -> DescribeConfigsResponse:
    """Build a DescribeConfigs response that reports `error` for every resource."""
    return DescribeConfigsResponse(
        results=[_failed(resource, error) for resource in request.resources]
    )


@handles(ApiKey.DESCRIBE_CONFIGS, refusal=refuse_configs, checks=DESCRIBE_CONFIGS)
def describe_configs(
    context: NodeContext, request: DescribeConfigsRequest
) -> Steps[DescribeConfigsResponse]:
    """Return the configs of each resource in a DescribeConfigs request. Errors are reported per
    resource, except that an unknown resource type raises INVALID_REQUEST.
    """
    if any(resource.resource_type not in _DESCRIBE for resource in request.resources):
        raise KafkaError(ErrorCode.INVALID_REQUEST)

    # Admin UIs describe all topics in one request and most topics have identical configs, so each
    # distinct result is computed only once.
    described: dict[tuple[Any, ...], list[DescribeConfigsResourceResult]] = {}

    def describe(resource: DescribeConfigsResource) -> DescribeConfigsResult:
        kind, name, keys = (
            resource.resource_type,
            resource.resource_name,
            resource.configuration_keys,
        )
        context.caller.require(*permission_for_configs(DESCRIBE_CONFIGS, kind, name))
        same: tuple[Any, ...] = (kind, name, *(keys or ()))
        if kind == TOPIC_RESOURCE:
            same = (kind, frozenset(_topic_configs(context, name).items()), *(keys or ()))
        if same not in described:
            entries = _DESCRIBE[kind](context, name, frozenset(keys or ()))
            described[same] = [_config(entry, request) for entry in entries]
        return DescribeConfigsResult(
            resource_type=kind, resource_name=name, configs=described[same]
        )

    results = yield from per_item_in_steps(request.resources, describe, _failed)
    return DescribeConfigsResponse(results=results)


def _config(entry: ConfigEntry, request: DescribeConfigsRequest) -> DescribeConfigsResourceResult:
    return DescribeConfigsResourceResult(
        name=entry.name,
        value=entry.value,
        read_only=entry.read_only,
        config_source=entry.source,
        is_sensitive=entry.sensitive,
        synonyms=[
            DescribeConfigsSynonym(name=name, value=value, source=source)
            for name, value, source in entry.synonyms
        ]
        if request.include_synonyms
        else [],
        config_type=entry.config_type,
        documentation=entry.documentation if request.include_documentation else None,
    )


def _failed(resource: DescribeConfigsResource, error: KafkaError) -> DescribeConfigsResult:
    return DescribeConfigsResult(
        error_code=int(error.code),
        # An unknown topic is reported with the error code only.
        error_message="" if error.code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION else error.message,
        resource_type=resource.resource_type,
        resource_name=resource.resource_name,
    )


def _topic_configs(context: NodeContext, name: str) -> Mapping[str, str]:
    """Return the config overrides of a topic.

    Raises INVALID_TOPIC_EXCEPTION if the name is illegal and UNKNOWN_TOPIC_OR_PARTITION if the
    topic does not exist.
    """
    image = context.services.image
    reason = illegal_name_reason(name)
    if reason is not None:
        raise KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, reason)
    if name not in image.topics:
        raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    return image.topic_configs(name)


def _broker_sources(
    context: NodeContext,
) -> tuple[BrokerSettings, Mapping[str, str], Mapping[str, str]]:
    """Return the broker's static settings and its valid cluster-wide and per-broker configs."""
    services = context.services
    image = services.image
    found = settings_as_stored(
        services.settings, image.cluster_configs, image.broker_configs(services.node_id)
    )
    return services.settings, found.cluster_configs, found.broker_configs


def _topic(context: NodeContext, name: str, keys: Keys) -> Iterable[ConfigEntry]:
    own, cluster, broker = _broker_sources(context)
    return describe_topic(_topic_configs(context, name), own, broker, cluster, keys)


def _broker(context: NodeContext, name: str, keys: Keys) -> Iterable[ConfigEntry]:
    """Describe this broker's configs, or the cluster-wide defaults if `name` is empty.

    Raises INVALID_REQUEST if `name` is the id of another broker.
    """
    services = context.services
    own, cluster, broker = _broker_sources(context)
    if name == ALL_BROKERS:
        return describe_cluster_defaults(cluster, keys)
    if resource_id(name, "Broker") != services.node_id:
        raise KafkaError(
            ErrorCode.INVALID_REQUEST,
            f"Unexpected broker id, expected {services.node_id} or empty string, "
            f"but received {name}",
        )
    return describe_broker(own, broker, cluster, keys)


def _loggers(context: NodeContext, name: str, keys: Keys) -> Iterable[ConfigEntry]:
    node_id = context.services.node_id
    if not name:
        raise KafkaError(ErrorCode.INVALID_REQUEST, "Broker id must not be empty")
    if resource_id(name, "Broker") != node_id:
        raise KafkaError(
            ErrorCode.INVALID_REQUEST,
            f"Unexpected broker id, expected {node_id} but received {name}",
        )
    return [
        ConfigEntry(logger, level, False, Source.DYNAMIC_LOGGER, False, (), UNKNOWN_TYPE, "")
        for logger, level in logger_levels().items()
        if not keys or logger in keys
    ]


def _client_metrics(context: NodeContext, name: str, keys: Keys) -> Iterable[ConfigEntry]:
    """Return the configs of a client metrics subscription, or the default values if the
    subscription is unknown. Raises INVALID_REQUEST if the name is empty.
    """
    if not name:
        raise KafkaError(
            ErrorCode.INVALID_REQUEST, "Client metrics subscription name must not be empty"
        )
    return describe_client_metrics(
        context.services.image.config(CLIENT_METRICS_RESOURCE, name), keys
    )


def _group(context: NodeContext, name: str, keys: Keys) -> Iterable[ConfigEntry]:
    """Return the configs of a group, or the default values if the group is unknown or has no
    configs. Raises INVALID_REQUEST if the name is empty.
    """
    if not name:
        raise KafkaError(ErrorCode.INVALID_REQUEST, "Group name must not be empty")
    own, cluster, broker = _broker_sources(context)
    configs = context.services.image.config(GROUP_RESOURCE, name)
    return describe_group(configs, own, broker, cluster, keys)


_DESCRIBE: dict[int, Describe] = {
    TOPIC_RESOURCE: _topic,
    BROKER_RESOURCE: _broker,
    BROKER_LOGGER_RESOURCE: _loggers,
    CLIENT_METRICS_RESOURCE: _client_metrics,
    GROUP_RESOURCE: _group,
}
