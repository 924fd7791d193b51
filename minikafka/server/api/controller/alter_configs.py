"""Handler of IncrementalAlterConfigs (key 44) and AlterConfigs (key 33) on a controller listener.

A controller-only node validates changes to its own settings, such as a new key store, because no
broker can read that node's files. It does so even if it is not the active controller. A client can
therefore validate a change on the affected node and then send the change to the active controller.
"""

from __future__ import annotations

from typing import Any

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import KafkaError
from minikafka.protocol.types import Message
from minikafka.server.api.admin.dynamic_broker_config import validate_broker_config_change
from minikafka.server.api.controller.commands import ask_controller, refuse_command
from minikafka.server.dispatch.context import ControllerContext, ForwardedContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.metadata.image import BROKER_RESOURCE
from minikafka.server.security.authorizer.permissions import ALTER_CONFIGS, Permission
from minikafka.server.settings.alter import Operation


@handles(
    ApiKey.INCREMENTAL_ALTER_CONFIGS,
    ApiKey.ALTER_CONFIGS,
    refusal=refuse_command,
    checks=ALTER_CONFIGS,
)
async def alter_configs(context: ControllerContext, request: Any) -> Message:
    """Handle a request that alters configs, by passing its changes to the controller.

    A change to this node's own settings is validated here first. If it is invalid, it gets an
    error, and only the other changes are passed on.
    """
    own = (BROKER_RESOURCE, str(context.services.node_id))
    positions = [
        position
        for position, resource in enumerate(request.resources)
        if (resource.resource_type, resource.resource_name) == own
    ]
    # A broker has validated a forwarded change, and the controller rejects a repeated resource.
    if len(positions) != 1 or isinstance(context, ForwardedContext):
        return await ask_controller(context, request)
    (position,) = positions
    resource = request.resources[position]
    try:
        _validate(context, resource)
    except KafkaError as error:
        response: Any = refuse_command(context, type(request)(resources=[resource]), error)
    else:
        return await ask_controller(context, request)
    if others := [each for each in request.resources if each is not resource]:
        rest = type(request)(resources=others, validate_only=request.validate_only)
        (refused,), response = response.responses, await ask_controller(context, rest)
        response.responses.insert(position, refused)
    return response  # type: ignore[no-any-return]  # The class depends on the API key.


def _validate(context: ControllerContext, resource: Any) -> None:
    # Authorize first, because the validation opens files and reveals details of this node.
    context.caller.require(Permission.ALTER_CLUSTER_CONFIGS)
    is_incremental = context.api_key is ApiKey.INCREMENTAL_ALTER_CONFIGS
    changes = [
        (each.name, each.config_operation if is_incremental else Operation.SET, each.value)
        for each in resource.configs
    ]
    validate_broker_config_change(
        context, resource.resource_name, changes, is_incremental=is_incremental
    )
