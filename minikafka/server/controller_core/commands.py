"""The commands of the controller, one row for each: all that is particular to it.

What no row says is the same for all. A command is received on the controllers' listener and, where
Kafka's brokers offer it, on the clients', which pass it on to the active controller
(`api/controller/commands.py`). `ClusterController.decide` calls the function that the row names;
the records of its decision are appended, and its response leaves when they are committed
(`controller_server/quorum_controller.py`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import KafkaError
from minikafka.server.controller_core import (
    configs,
    feature_updates,
    partitions,
    producer_ids,
    topics,
)
from minikafka.server.controller_core.access import (
    acls,
    client_quotas,
    delegation_tokens,
    scram_credentials,
)
from minikafka.server.controller_core.nodes import brokers, controllers, directories, unregistration
from minikafka.server.controller_core.refusals import (
    Refusal,
    refuse_configs,
    refuse_credentials,
    refuse_deletions,
    refuse_each,
    refuse_elections,
    refuse_quotas,
    refuse_reassignments,
)
from minikafka.server.controller_core.replicas import alter_partition, elections, reassignments
from minikafka.server.security.authorizer.rights import ALTER_CONFIGS, Right

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from minikafka.protocol.types import Message
    from minikafka.server.controller_core.decision import ControllerRequestContext, Decision
    from minikafka.server.controller_core.state import ControllerState
    from minikafka.server.security.authorizer.caller import Caller


class Command(NamedTuple):
    """`decide` reads the state and changes nothing.

    `refusal` is for responses that tell an error of each element; without it the response has an
    `error_code` of its own. `needs` are the rights on the cluster without which it is refused as a
    whole, `checks` those about which `decide` asks `context.caller` itself.
    """

    decide: Callable[[ControllerState, Any, ControllerRequestContext], Decision[Any]]
    refusal: Refusal | None = None
    ignores_timeout: bool = False
    needs: Sequence[Right] | None = None
    checks: Sequence[Right] = ()


_OPERATOR: Final = (Right.ALTER_CLUSTER,)
_NODE: Final = (Right.CLUSTER_ACTION,)

COMMANDS: Final[dict[ApiKey, Command]] = {
    ApiKey.CREATE_TOPICS: Command(
        topics.create_topics,
        refuse_each("topics", "topics", "name"),
        checks=[Right.CREATE_IN_CLUSTER, Right.CREATE_TOPIC, Right.DESCRIBE_TOPIC_CONFIGS],
    ),
    ApiKey.DELETE_TOPICS: Command(
        topics.delete_topics,
        refuse_deletions,
        checks=[Right.DELETE_IN_CLUSTER, Right.DELETE_TOPIC, Right.DESCRIBE_TOPIC],
    ),
    ApiKey.CREATE_ACLS: Command(
        acls.create_acls, refuse_each("creations", "results"), needs=_OPERATOR
    ),
    ApiKey.DELETE_ACLS: Command(
        acls.delete_acls, refuse_each("filters", "filter_results"), needs=_OPERATOR
    ),
    ApiKey.ALTER_CONFIGS: Command(configs.alter_configs, refuse_configs, checks=ALTER_CONFIGS),
    ApiKey.CREATE_PARTITIONS: Command(
        partitions.create_partitions,
        refuse_each("topics", "results", "name"),
        checks=[Right.ALTER_TOPIC],
    ),
    ApiKey.CREATE_DELEGATION_TOKEN: Command(
        delegation_tokens.create_delegation_token, checks=[Right.CREATE_TOKENS_OF_USER]
    ),
    ApiKey.RENEW_DELEGATION_TOKEN: Command(delegation_tokens.renew_delegation_token, needs=[]),
    ApiKey.EXPIRE_DELEGATION_TOKEN: Command(delegation_tokens.expire_delegation_token, needs=[]),
    ApiKey.ELECT_LEADERS: Command(elections.elect_leaders, refuse_elections, needs=_OPERATOR),
    ApiKey.INCREMENTAL_ALTER_CONFIGS: Command(
        configs.incremental_alter_configs, refuse_configs, checks=ALTER_CONFIGS
    ),
    ApiKey.ALTER_PARTITION_REASSIGNMENTS: Command(
        reassignments.alter_partition_reassignments, refuse_reassignments, needs=_OPERATOR
    ),
    ApiKey.LIST_PARTITION_REASSIGNMENTS: Command(
        reassignments.list_partition_reassignments,
        ignores_timeout=True,
        needs=[Right.DESCRIBE_CLUSTER],
    ),
    ApiKey.ALTER_CLIENT_QUOTAS: Command(
        client_quotas.alter_client_quotas, refuse_quotas, needs=[Right.ALTER_CLUSTER_CONFIGS]
    ),
    ApiKey.ALTER_USER_SCRAM_CREDENTIALS: Command(
        scram_credentials.alter_user_scram_credentials, refuse_credentials, needs=_OPERATOR
    ),
    ApiKey.ALTER_PARTITION: Command(alter_partition.alter_partition, needs=_NODE),
    ApiKey.UPDATE_FEATURES: Command(
        feature_updates.update_features, ignores_timeout=True, needs=_OPERATOR
    ),
    ApiKey.BROKER_REGISTRATION: Command(brokers.register_broker, needs=_NODE),
    ApiKey.BROKER_HEARTBEAT: Command(brokers.broker_heartbeat, needs=_NODE),
    ApiKey.UNREGISTER_BROKER: Command(unregistration.unregister_broker, needs=_OPERATOR),
    ApiKey.ALLOCATE_PRODUCER_IDS: Command(producer_ids.allocate_producer_ids, needs=_NODE),
    ApiKey.CONTROLLER_REGISTRATION: Command(controllers.register_controller, needs=_NODE),
    ApiKey.ASSIGN_REPLICAS_TO_DIRS: Command(directories.assign_replicas_to_dirs, needs=_NODE),
}


def require_rights(request: Message, caller: Caller) -> None:
    """Raises KafkaError 31 unless `caller` has what the command `needs`."""
    command = COMMANDS[ApiKey(request.api_key)]
    assert command.needs is not None or command.checks, "a command must state its rights"
    for right in command.needs or ():
        if caller.denial(right):
            raise KafkaError(right.denial, f"This takes {right.operation.name} on the cluster.")


def timeout_ms(request: Message) -> int | None:
    """How long the request may take; None for one that does not say, or is not held to it."""
    command = COMMANDS.get(ApiKey(request.api_key))
    if command is not None and command.ignores_timeout:
        return None
    return getattr(request, "timeout_ms", None)
