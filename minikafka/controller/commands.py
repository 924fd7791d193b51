"""The commands of the controller, one row for each: all that is particular to it.

What no row says is the same for all. A command is received on the controllers' listener and, where
Kafka's brokers offer it, on the clients', which pass it on to the active controller
(`api/controller/commands.py`). `ClusterController.decide` calls the function that the row names;
the records of its decision are appended, and its response leaves when they are committed
(`controller_server/quorum_controller.py`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from minikafka.controller import (
    alter_partition,
    brokers,
    client_quotas,
    configs,
    controllers,
    directories,
    elections,
    feature_updates,
    partitions,
    producer_ids,
    reassignments,
    scram_credentials,
    topics,
    unregistration,
)
from minikafka.controller.refusals import (
    Refusal,
    refuse_configs,
    refuse_credentials,
    refuse_deletions,
    refuse_each,
    refuse_elections,
    refuse_quotas,
    refuse_reassignments,
)
from minikafka.protocol.apis import ApiKey

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.controller.decision import ControllerRequestContext, Decision
    from minikafka.controller.state import ControllerState
    from minikafka.protocol.types import Message


class Command(NamedTuple):
    """`decide` reads the state and changes nothing.

    `refusal` is for responses that tell an error of each element; without it the response has an
    `error_code` of its own.
    """

    decide: Callable[[ControllerState, Any, ControllerRequestContext], Decision[Any]]
    refusal: Refusal | None = None
    ignores_timeout: bool = False


COMMANDS: Final[dict[ApiKey, Command]] = {
    ApiKey.CREATE_TOPICS: Command(topics.create_topics, refuse_each("topics", "topics", "name")),
    ApiKey.DELETE_TOPICS: Command(topics.delete_topics, refuse_deletions),
    ApiKey.ALTER_CONFIGS: Command(configs.alter_configs, refuse_configs),
    ApiKey.CREATE_PARTITIONS: Command(
        partitions.create_partitions, refuse_each("topics", "results", "name")
    ),
    ApiKey.ELECT_LEADERS: Command(elections.elect_leaders, refuse_elections),
    ApiKey.INCREMENTAL_ALTER_CONFIGS: Command(configs.incremental_alter_configs, refuse_configs),
    ApiKey.ALTER_PARTITION_REASSIGNMENTS: Command(
        reassignments.alter_partition_reassignments, refuse_reassignments
    ),
    ApiKey.LIST_PARTITION_REASSIGNMENTS: Command(
        reassignments.list_partition_reassignments, ignores_timeout=True
    ),
    ApiKey.ALTER_CLIENT_QUOTAS: Command(client_quotas.alter_client_quotas, refuse_quotas),
    ApiKey.ALTER_USER_SCRAM_CREDENTIALS: Command(
        scram_credentials.alter_user_scram_credentials, refuse_credentials
    ),
    ApiKey.ALTER_PARTITION: Command(alter_partition.alter_partition),
    ApiKey.UPDATE_FEATURES: Command(feature_updates.update_features, ignores_timeout=True),
    ApiKey.BROKER_REGISTRATION: Command(brokers.register_broker),
    ApiKey.BROKER_HEARTBEAT: Command(brokers.broker_heartbeat),
    ApiKey.UNREGISTER_BROKER: Command(unregistration.unregister_broker),
    ApiKey.ALLOCATE_PRODUCER_IDS: Command(producer_ids.allocate_producer_ids),
    ApiKey.CONTROLLER_REGISTRATION: Command(controllers.register_controller),
    ApiKey.ASSIGN_REPLICAS_TO_DIRS: Command(directories.assign_replicas_to_dirs),
}


def timeout_ms(request: Message) -> int | None:
    """How long the request may take; None for one that does not say, or is not held to it."""
    command = COMMANDS.get(ApiKey(request.api_key))
    if command is not None and command.ignores_timeout:
        return None
    return getattr(request, "timeout_ms", None)
