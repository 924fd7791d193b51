"""The admin client's methods for configs and client quotas."""

from collections.abc import Iterable, Mapping
from typing import Final

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import (
    alter_client_quotas,
    describe_client_quotas,
    list_config_resources,
)
from minikafka.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
)
from minikafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from minikafka_client.admin.calls import AdminCalls, check
from minikafka_client.admin.types import (
    ConfigEntry,
    ConfigOperation,
    ConfigSource,
    ConfigValue,
    ResourceType,
    config_text,
)
from minikafka_client.cluster.versions import unsupported
from minikafka_client.errors import ConfigError

_BROKER_RESOURCES: Final = (ResourceType.BROKER, ResourceType.BROKER_LOGGER)
_EXACT, _DEFAULT = 0, 1


class ConfigAdmin(AdminCalls):
    """The config and quota methods of `Admin`."""

    async def describe_configs(
        self,
        kind: ResourceType,
        name: str | int,
        *,
        keys: Iterable[str] | None = None,
        timeout_ms: float | None = None,
    ) -> dict[str, ConfigEntry]:
        """Describe the configs of a topic, a broker, a group or another resource.

        Args:
            kind: The type of the resource, such as `ResourceType.TOPIC`.
            name: The name of the resource. For a broker, pass its node id, or an empty string for
                the cluster-wide defaults.
            keys: The names of the configs to describe. By default all are described.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Returns:
            The configs by name.

        Raises:
            ConfigError: `kind` is not a `ResourceType`, or a broker's `name` is not a node id.
            BrokerError: The broker rejected the request.
            Timeout: The call did not finish within `timeout_ms`.
        """
        deadline, node = self._deadline(timeout_ms), broker_of(kind, str(name))
        return await self._describe_configs(kind, str(name), keys, deadline, node)

    async def _describe_configs(
        self,
        kind: ResourceType,
        name: str,
        keys: Iterable[str] | None,
        deadline: float,
        node: int | None,
    ) -> dict[str, ConfigEntry]:
        resource = DescribeConfigsResource(
            resource_type=kind,
            resource_name=name,
            configuration_keys=None if keys is None else list(keys),
        )

        def request(version: int) -> DescribeConfigsRequest:
            return DescribeConfigsRequest(
                resources=[resource], include_synonyms=True, include_documentation=version >= 3
            )

        def read(answer: DescribeConfigsResponse) -> dict[str, ConfigEntry]:
            (result,) = answer.results
            check(result.error_code, f"{kind.name} {name}", result.error_message)
            return {each.name: config_entry(each) for each in result.configs}

        return await self._ask(request, DescribeConfigsResponse, read, deadline, node=node)

    async def alter_configs(
        self,
        kind: ResourceType,
        name: str | int,
        changes: Mapping[str, ConfigValue | tuple[ConfigOperation, str] | None],
        *,
        validate_only: bool = False,
        timeout_ms: float | None = None,
    ) -> None:
        """Change some configs of a resource and leave the others unchanged.

        Args:
            kind: The type of the resource, such as `ResourceType.TOPIC`.
            name: The name of the resource. For a broker, pass its node id, or an empty string for
                the cluster-wide defaults.
            changes: The change for each config name. A value sets the config, and None restores its
                default. A pair such as `(ConfigOperation.APPEND, "compact")` edits a list.
            validate_only: Whether to check the request without changing anything.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Raises:
            ConfigError: `kind` is not a `ResourceType`, or a broker's `name` is not a node id.
            BrokerError: The broker rejected the request.
            Timeout: The call did not finish within `timeout_ms`.
        """
        configs = []
        for key, change in changes.items():
            operation, value = change if isinstance(change, tuple) else (None, change)
            if operation is None:
                operation = ConfigOperation.DELETE if value is None else ConfigOperation.SET
            configs.append(
                AlterableConfig(name=key, config_operation=operation, value=config_text(value))
            )
        resource = AlterConfigsResource(
            resource_type=kind, resource_name=str(name), configs=configs
        )
        request = IncrementalAlterConfigsRequest(resources=[resource], validate_only=validate_only)

        def read(answer: IncrementalAlterConfigsResponse) -> None:
            (result,) = answer.responses
            check(result.error_code, f"{kind.name} {name}", result.error_message)

        def read_trial(answer: IncrementalAlterConfigsResponse) -> None:
            if answer.responses[0].error_code != ErrorCode.NOT_CONTROLLER:
                read(answer)

        deadline = self._deadline(timeout_ms)
        node = broker_of(kind, str(name))
        if node is not None and kind is ResourceType.BROKER and self._cluster.config.to_controllers:
            # Only the affected node can validate the change, and only the active one can store it.
            trial = IncrementalAlterConfigsRequest(resources=[resource], validate_only=True)
            await self._ask(trial, IncrementalAlterConfigsResponse, read_trial, deadline, node=node)
            node = None
        await self._ask(request, IncrementalAlterConfigsResponse, read, deadline, node=node)

    async def list_config_resources(
        self, *kinds: ResourceType, timeout_ms: float | None = None
    ) -> list[tuple[ResourceType, str]]:
        """List the resources that have configs (KIP-1142).

        Args:
            *kinds: The resource types to list. By default all types are listed.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Returns:
            Sorted pairs of resource type and name.

        Raises:
            BrokerError: The broker rejected the request. The code is `UNSUPPORTED_VERSION` if the
                broker is too old to list the requested types.
            Timeout: The call did not finish within `timeout_ms`.
        """

        def read(
            answer: list_config_resources.ListConfigResourcesResponse,
        ) -> list[tuple[ResourceType, str]]:
            check(answer.error_code, "ListConfigResources")
            return sorted(
                (ResourceType(each.resource_type), each.resource_name)
                for each in answer.config_resources
            )

        def request(version: int) -> list_config_resources.ListConfigResourcesRequest:
            if version == 0 and set(kinds) != {ResourceType.CLIENT_METRICS}:
                raise unsupported(
                    "ListConfigResources", "it can list only resources of type CLIENT_METRICS"
                )
            types: list[int] = list(kinds) if version else []
            return list_config_resources.ListConfigResourcesRequest(resource_types=types)

        response = list_config_resources.ListConfigResourcesResponse
        return await self._ask(request, response, read, self._deadline(timeout_ms))

    async def describe_client_quotas(
        self, entity: Mapping[str, str | None] | None = None, *, timeout_ms: float | None = None
    ) -> list[tuple[dict[str, str | None], dict[str, float]]]:
        """Describe the quotas of users, client ids or IP addresses.

        Args:
            entity: A filter such as `{"user": "alice", "client-id": None}`, in which None selects
                the default entity of that type. Entities with additional components match too. By
                default all entities are described.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Returns:
            Pairs of an entity and its quota values by name.

        Raises:
            BrokerError: The broker rejected the request.
            Timeout: The call did not finish within `timeout_ms`.
        """
        components = [
            describe_client_quotas.ComponentData(
                entity_type=kind, match_type=_DEFAULT if name is None else _EXACT, match=name
            )
            for kind, name in (entity or {}).items()
        ]

        def read(
            answer: describe_client_quotas.DescribeClientQuotasResponse,
        ) -> list[tuple[dict[str, str | None], dict[str, float]]]:
            check(answer.error_code, "quotas", answer.error_message)
            return [
                (
                    {each.entity_type: each.entity_name for each in entry.entity},
                    {each.key: each.value for each in entry.values},
                )
                for entry in answer.entries or ()
            ]

        request = describe_client_quotas.DescribeClientQuotasRequest(
            components=components, strict=False
        )
        response = describe_client_quotas.DescribeClientQuotasResponse
        return await self._ask(request, response, read, self._deadline(timeout_ms))

    async def alter_client_quotas(
        self,
        entity: Mapping[str, str | None],
        changes: Mapping[str, float | None],
        *,
        validate_only: bool = False,
        timeout_ms: float | None = None,
    ) -> None:
        """Set or remove quotas of one entity.

        Args:
            entity: The entity, such as `{"user": "alice", "client-id": None}`. None selects the
                default entity of that type.
            changes: The new value for each quota, such as `{"producer_byte_rate": 1e6}`. None
                removes a quota.
            validate_only: Whether to check the request without changing anything.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Raises:
            BrokerError: The broker rejected the request.
            Timeout: The call did not finish within `timeout_ms`.
        """
        entry = alter_client_quotas.AlterClientQuotasRequestEntryData(
            entity=[
                alter_client_quotas.EntityData(entity_type=kind, entity_name=name)
                for kind, name in entity.items()
            ],
            ops=[
                alter_client_quotas.OpData(key=key, value=value or 0.0, remove=value is None)
                for key, value in changes.items()
            ],
        )

        def read(answer: alter_client_quotas.AlterClientQuotasResponse) -> None:
            for each in answer.entries:
                check(each.error_code, f"quotas of {dict(entity)}", each.error_message)

        request = alter_client_quotas.AlterClientQuotasRequest(
            entries=[entry], validate_only=validate_only
        )
        response = alter_client_quotas.AlterClientQuotasResponse
        await self._ask(request, response, read, self._deadline(timeout_ms))


def broker_of(kind: ResourceType, name: str) -> int | None:
    """Return the id of the broker that must handle config requests for a resource, or None if any
    broker can.

    Raise ConfigError if `kind` is not a `ResourceType`, or if the name of a broker resource is not
    a node id.
    """
    if not isinstance(kind, ResourceType):
        raise ConfigError(f"kind must be a ResourceType such as ResourceType.TOPIC, not {kind!r}")
    if kind not in _BROKER_RESOURCES or not name:
        return None
    if not name.isdecimal():
        raise ConfigError(f"the name of a broker resource must be its node id, not {name!r}")
    return int(name)


def config_entry(entry: DescribeConfigsResourceResult) -> ConfigEntry:
    return ConfigEntry(
        entry.name,
        entry.value,
        ConfigSource(entry.config_source),
        entry.read_only,
        entry.is_sensitive,
        tuple((each.name, each.value, ConfigSource(each.source)) for each in entry.synonyms),
        entry.documentation or None,
    )
