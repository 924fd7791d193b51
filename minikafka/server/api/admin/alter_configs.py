"""Handlers of IncrementalAlterConfigs (key 44, v0-1; KIP-339) and AlterConfigs (key 33, v0-2).

IncrementalAlterConfigs changes individual keys, while AlterConfigs replaces all configs of a
resource. The broker itself validates changes to its log levels and checks that broker settings can
be changed without a restart. It then forwards the request to the controller, which stores the
configs of topics, brokers, groups and client metrics in the metadata log. Each resource is changed
atomically, and errors are reported per resource.
"""

from collections.abc import Callable, Iterable
from typing import Any

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages import alter_configs as replacing
from minikafka.protocol.messages import incremental_alter_configs as incremental
from minikafka.runtime.slices import in_slices
from minikafka.server.api.admin.dynamic_broker_config import (
    address_error,
    check_node,
    validate_broker_config_change,
)
from minikafka.server.api.admin.loggers import apply_changes, check_changes
from minikafka.server.dispatch.context import NodeContext, RequestContext
from minikafka.server.dispatch.handlers import handles, per_item_in_steps
from minikafka.server.metadata.image import (
    BROKER_LOGGER_RESOURCE,
    BROKER_RESOURCE,
    CLIENT_METRICS_RESOURCE,
    GROUP_RESOURCE,
    TOPIC_RESOURCE,
)
from minikafka.server.security.authorizer.permissions import ALTER_CONFIGS, Permission
from minikafka.server.settings.alter import Alteration, Operation
from minikafka.server.settings.keys.listeners import Listener

Outcome = tuple[int, str | None]
"""The error code and error message that result from changing the configs of one resource."""
Response = incremental.IncrementalAlterConfigsResponse | replacing.AlterConfigsResponse
Resource = incremental.AlterConfigsResource | replacing.AlterConfigsResource

_FORWARDED_RESOURCES = (TOPIC_RESOURCE, BROKER_RESOURCE, CLIENT_METRICS_RESOURCE, GROUP_RESOURCE)
_DONE: Outcome = (0, None)


def refuse_changes(
    context: NodeContext, request: incremental.IncrementalAlterConfigsRequest, error: KafkaError
) -> incremental.IncrementalAlterConfigsResponse:
    """Build an IncrementalAlterConfigs response that reports `error` for every resource."""
    outcomes = [_failed(error)] * len(request.resources)
    return incremental.IncrementalAlterConfigsResponse(
        responses=_results(request.resources, outcomes, incremental.AlterConfigsResourceResponse)
    )


def refuse_replacement(
    context: NodeContext, request: replacing.AlterConfigsRequest, error: KafkaError
) -> replacing.AlterConfigsResponse:
    """Build an AlterConfigs response that reports `error` for every resource."""
    outcomes = [_failed(error)] * len(request.resources)
    return replacing.AlterConfigsResponse(
        responses=_results(request.resources, outcomes, replacing.AlterConfigsResourceResponse)
    )


@handles(ApiKey.INCREMENTAL_ALTER_CONFIGS, refusal=refuse_changes, checks=ALTER_CONFIGS)
async def incremental_alter_configs(
    context: RequestContext, request: incremental.IncrementalAlterConfigsRequest
) -> incremental.IncrementalAlterConfigsResponse:
    """Apply SET, DELETE, APPEND and SUBTRACT operations to individual config keys."""

    def operations(resource: incremental.AlterConfigsResource) -> list[Alteration]:
        return [(c.name, c.config_operation, c.value) for c in resource.configs]

    outcomes = await _alter(context, request, operations, with_loggers=True)
    if not request.validate_only:
        for resource, outcome in zip(request.resources, outcomes, strict=True):
            if resource.resource_type == BROKER_LOGGER_RESOURCE and outcome == _DONE:
                apply_changes(operations(resource), context.client_description)
    return incremental.IncrementalAlterConfigsResponse(
        responses=_results(request.resources, outcomes, incremental.AlterConfigsResourceResponse)
    )


@handles(ApiKey.ALTER_CONFIGS, refusal=refuse_replacement, checks=ALTER_CONFIGS)
async def alter_configs(
    context: RequestContext, request: replacing.AlterConfigsRequest
) -> replacing.AlterConfigsResponse:
    """Replace all configs of each resource. This API does not support logger resources."""

    def operations(resource: replacing.AlterConfigsResource) -> list[Alteration]:
        return [(config.name, Operation.SET, config.value) for config in resource.configs]

    outcomes = await _alter(context, request, operations, with_loggers=False)
    return replacing.AlterConfigsResponse(
        responses=_results(request.resources, outcomes, replacing.AlterConfigsResourceResponse)
    )


async def _alter(
    context: RequestContext,
    request: Any,
    operations: Callable[[Any], list[Alteration]],
    *,
    with_loggers: bool,
) -> list[Outcome]:
    """Validate the config changes for each resource of a request, and forward the valid ones to the
    controller. Return an error code and message for each resource.

    Changes to log levels are only validated here. The caller applies them afterwards, when the
    request can no longer fail.
    """
    repeated = _repeated(request.resources)

    def check(resource: Resource) -> list[Listener]:
        return _check(context, resource, operations(resource), repeated, with_loggers=with_loggers)

    checked: list[KafkaError | list[Listener]] = await in_slices(
        per_item_in_steps(request.resources, check, lambda _, error: error)
    )
    refused = [e if isinstance(e, KafkaError) else await address_error(e) for e in checked]
    forwarded = [
        resource
        for resource, error in zip(request.resources, refused, strict=True)
        if error is None and resource.resource_type in _FORWARDED_RESOURCES
    ]
    answered: dict[tuple[int, str], Outcome] = {}
    if forwarded:
        response = await context.ask_controller(
            type(request)(resources=forwarded, validate_only=request.validate_only)
        )
        assert isinstance(response, Response)
        answered = {_key(r): (r.error_code, r.error_message or None) for r in response.responses}
    return [
        answered.get(_key(resource), _DONE) if error is None else _failed(error)
        for resource, error in zip(request.resources, refused, strict=True)
    ]


def _check(
    context: RequestContext,
    resource: Resource,
    operations: list[Alteration],
    repeated: set[tuple[int, str]],
    *,
    with_loggers: bool,
) -> list[Listener]:
    """Validate the config changes for one resource, and return the listeners that they move.
    Raises `KafkaError` if they are invalid.
    """
    if _key(resource) in repeated:
        raise KafkaError(ErrorCode.INVALID_REQUEST, "Each resource must appear at most once.")
    nulls = [
        key
        for key, operation, value in operations
        if value is None and operation != Operation.DELETE
    ]
    if nulls:
        raise KafkaError(
            ErrorCode.INVALID_REQUEST, f"Null value not supported for : {','.join(nulls)}"
        )
    if len({key for key, _, _ in operations}) < len(operations):
        raise KafkaError(ErrorCode.INVALID_REQUEST, "Error due to duplicate config keys")
    kind, name = _key(resource)
    if kind in (BROKER_RESOURCE, BROKER_LOGGER_RESOURCE):
        # Authorize here instead of leaving it to the controller, because the checks below open
        # files and reveal details of this broker.
        context.caller.require(Permission.ALTER_CLUSTER_CONFIGS)
        context.exchange.connection.alters_broker_configs = True
    if kind == BROKER_LOGGER_RESOURCE and with_loggers:
        check_node(context, name)
        check_changes(operations)
    elif kind == BROKER_RESOURCE:
        return validate_broker_config_change(context, name, operations, is_incremental=with_loggers)
    elif kind not in _FORWARDED_RESOURCES:
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"Unknown resource type {kind}")
    return []


def _repeated(resources: Iterable[Resource]) -> set[tuple[int, str]]:
    seen: set[tuple[int, str]] = set()
    repeated: set[tuple[int, str]] = set()
    for resource in resources:
        (repeated if _key(resource) in seen else seen).add(_key(resource))
    return repeated


def _key(
    resource: Resource
    | incremental.AlterConfigsResourceResponse
    | replacing.AlterConfigsResourceResponse,
) -> tuple[int, str]:
    return resource.resource_type, resource.resource_name


def _failed(error: KafkaError) -> Outcome:
    # Kafka sends UNKNOWN_SERVER_ERROR without a message.
    is_expected = error.code is not ErrorCode.UNKNOWN_SERVER_ERROR
    return int(error.code), error.message if is_expected else None


def _results[
    Result: (incremental.AlterConfigsResourceResponse, replacing.AlterConfigsResourceResponse)
](resources: Iterable[Resource], outcomes: Iterable[Outcome], make: type[Result]) -> list[Result]:
    return [
        make(
            error_code=code,
            error_message=message,
            resource_type=resource.resource_type,
            resource_name=resource.resource_name,
        )
        for resource, (code, message) in zip(resources, outcomes, strict=True)
    ]
