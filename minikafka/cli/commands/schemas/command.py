"""Implements `minikafka schemas`, which connects to a schema registry and not to a broker."""

from argparse import Namespace

from minikafka.cli.connecting.client_configs import (
    REGISTRY,
    configured_arguments,
    pop_registry_arguments,
)
from minikafka.cli.connecting.client_security import is_security_key
from minikafka.cli.connecting.running import run_async
from minikafka.cli.connecting.schema_registry import explained, new_registry, registry_extra
from minikafka.cli.exits import OK, ToolError, UsageError
from minikafka.operations import OperationError
from minikafka_client import SchemaRegistryError


def run(options: Namespace) -> int:
    with registry_extra():
        from minikafka.cli.commands.schemas import actions, schema_files  # noqa: PLC0415  # It needs an extra.

    if any(map(is_security_key, options.configs)):
        raise UsageError(
            "-X ssl.*, sasl.* and security.* apply to brokers; for a registry, use "
            "schema.registry.ssl.* and basic.auth.user.info"
        )
    arguments = pop_registry_arguments(configured_arguments(options, REGISTRY))
    if "file" in options:
        options.schema = schema_files.read_schema(options)

    async def work() -> int:
        async with new_registry(options, arguments) as registry:
            try:
                await actions.ACTIONS[options.action](registry, options)
            except SchemaRegistryError as error:
                raise ToolError(explained(error)) from error
            except OperationError as error:
                raise ToolError(str(error)) from error
        return OK

    return run_async(work())
