"""Handler of IncrementalAlterConfigs (key 44) and AlterConfigs (key 33) on a controller listener.

A controller-only node validates changes to its own settings, such as a new key store, because no
broker can read that node's files. It does so even if it is not the active controller. A client can
therefore validate a change on the affected node and then send the change to the active controller.
"""

from collections import Counter
from typing import Any

from minikafka.protocol.apis import ApiKey, response_class
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.types import Message
from minikafka.server.api.admin.dynamic_broker_config import (
    address_error,
    validate_broker_config_change,
    validate_client_auth_of_other_node,
)
from minikafka.server.api.controller.commands import ask_controller, refuse_command
from minikafka.server.dispatch.context import ControllerContext, ForwardedContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.metadata.image import BROKER_RESOURCE
from minikafka.server.security.authorizer.permissions import ALTER_CONFIGS, Permission
from minikafka.server.settings.alter import Alteration, Operation
from minikafka.server.settings.broker import unprefixed
from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.kinds import parse_list
from minikafka.server.settings.references import provider_names, require_no_references

_CORDONED = "cordoned.log.dirs"


@handles(
    ApiKey.INCREMENTAL_ALTER_CONFIGS,
    ApiKey.ALTER_CONFIGS,
    refusal=refuse_command,
    checks=ALTER_CONFIGS,
)
async def alter_configs(context: ControllerContext, request: Any) -> Message:
    """Handle a request that alters configs, by passing its changes to the controller.

    Changes to broker configs are checked here first. An invalid change gets an error, and only the
    other changes are passed on.
    """
    errors = await _errors(context, request.resources)
    if not errors:
        return await ask_controller(context, request)
    others = [each for position, each in enumerate(request.resources) if position not in errors]
    rest = type(request)(resources=others, validate_only=request.validate_only)
    response: Any = (
        await ask_controller(context, rest) if others else response_class(request.api_key)()
    )
    for position, error in errors.items():
        alone = type(request)(resources=[request.resources[position]])
        refusal: Any = refuse_command(context, alone, error)
        response.responses.insert(position, refusal.responses[0])
    return response  # type: ignore[no-any-return]  # The class depends on the API key.


async def _errors(context: ControllerContext, resources: list[Any]) -> dict[int, KafkaError]:
    """Return the error of each invalid broker resource by its position in the request."""
    counts = Counter((each.resource_type, each.resource_name) for each in resources)
    errors = {}
    for position, each in enumerate(resources):
        # The controller rejects a repeated resource.
        if (
            each.resource_type == BROKER_RESOURCE
            and counts[BROKER_RESOURCE, each.resource_name] == 1
        ):
            try:
                await _validate(context, each)
            except KafkaError as error:
                errors[position] = error.detached()
    return errors


async def _validate(context: ControllerContext, resource: Any) -> None:
    name = resource.resource_name
    is_incremental = context.api_key is ApiKey.INCREMENTAL_ALTER_CONFIGS
    changes = [
        (each.name, each.config_operation if is_incremental else Operation.SET, each.value)
        for each in resource.configs
    ]
    _require_no_new_references(context, name, changes)
    if isinstance(context, ForwardedContext):  # A broker has validated the rest.
        return
    cordons = _cordons_directory(context, name, changes)
    client_auth = {
        key: value
        for key, operation, value in changes
        if unprefixed(key) == "ssl.client.auth" and operation == Operation.SET and value is not None
    }
    is_own = name == str(context.services.node_id)
    if not (cordons or client_auth or is_own):
        return
    # Authorize first, because the validation opens files and reveals details of this node.
    context.caller.require(Permission.ALTER_CLUSTER_CONFIGS)
    if cordons:
        raise KafkaError(
            ErrorCode.INVALID_CONFIG,
            f"A controller can only remove entries from {_CORDONED}. To cordon a directory, send "
            "the request to its broker, which can check the path.",
        )
    if is_own:
        moved = validate_broker_config_change(context, name, changes, is_incremental=is_incremental)
        if error := await address_error(moved):
            raise error
    else:
        validate_client_auth_of_other_node(context, client_auth)


def _require_no_new_references(
    context: ControllerContext, name: str, changes: list[Alteration]
) -> None:
    """Raise INVALID_REQUEST if a new value refers to a config provider that this controller knows.

    It cannot read the other node's file, so its own stands in.
    """
    image, own = context.services.image, context.services.settings
    stored = image.config(BROKER_RESOURCE, name)
    new = {
        key: value
        for key, operation, value in changes
        if operation in (Operation.SET, Operation.APPEND) and value and value != stored.get(key)
    }
    try:
        require_no_references(
            new, provider_names(own.originals, image.cluster_configs, stored, new)
        )
    except SettingError as error:
        context.caller.require(Permission.ALTER_CLUSTER_CONFIGS)
        raise KafkaError(ErrorCode.INVALID_REQUEST, str(error)) from None


def _cordons_directory(context: ControllerContext, name: str, changes: list[Alteration]) -> bool:
    """Return whether the changes add an entry to a broker's `cordoned.log.dirs`."""
    present = context.services.image.config(BROKER_RESOURCE, name).get(_CORDONED, "")
    return any(
        not set(parse_list(value or "")).issubset(parse_list(present))
        for key, operation, value in changes
        if key == _CORDONED and operation in (Operation.SET, Operation.APPEND)
    )
