"""The table of controller commands, with one row for each API.

A row holds everything that is specific to its command. The rest is common to all commands. A
command arrives on the controller listener or, if Kafka's brokers offer the API, on a client
listener, from where the broker forwards it to the active controller (`api/controller/commands.py`).
`ClusterController.decide` calls the function in the row. The runtime appends the resulting records
and sends the response after they are committed (`controller_runtime/quorum_controller.py`).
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
from minikafka.server.security.authorizer.permissions import ALTER_CONFIGS, Permission

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from minikafka.protocol.types import Message
    from minikafka.server.controller_core.decision import ControllerRequestContext, Decision
    from minikafka.server.controller_core.state import ControllerState
    from minikafka.server.security.authorizer.caller import Caller


class Command(NamedTuple):
    """Describes how the controller authorizes, decides and rejects the requests of one API.

    Attributes:
        decide: Reads the state and returns a decision, without changing the metadata.
        refusal: Fills in a response that has an error code for each element of the request. If
            None, the response has a top-level `error_code`.
        needs: The permissions on the cluster that the whole request requires.
        checks: The permissions that `decide` checks itself through `context.caller`.
    """

    decide: Callable[[ControllerState, Any, ControllerRequestContext], Decision[Any]]
    refusal: Refusal | None = None
    ignores_timeout: bool = False
    needs: Sequence[Permission] | None = None
    checks: Sequence[Permission] = ()


_OPERATOR: Final = (Permission.ALTER_CLUSTER,)
_NODE: Final = (Permission.CLUSTER_ACTION,)

COMMANDS: Final[dict[ApiKey, Command]] = {
    ApiKey.CREATE_TOPICS: Command(
        topics.create_topics,
        refuse_each("topics", "topics", "name"),
        checks=[
            Permission.CREATE_IN_CLUSTER,
            Permission.CREATE_TOPIC,
            Permission.DESCRIBE_TOPIC_CONFIGS,
        ],
    ),
    ApiKey.DELETE_TOPICS: Command(
        topics.delete_topics,
        refuse_deletions,
        checks=[Permission.DELETE_IN_CLUSTER, Permission.DELETE_TOPIC, Permission.DESCRIBE_TOPIC],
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
        checks=[Permission.ALTER_TOPIC],
    ),
    ApiKey.CREATE_DELEGATION_TOKEN: Command(
        delegation_tokens.create_delegation_token, checks=[Permission.CREATE_TOKENS_OF_USER]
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
        needs=[Permission.DESCRIBE_CLUSTER],
    ),
    ApiKey.ALTER_CLIENT_QUOTAS: Command(
        client_quotas.alter_client_quotas, refuse_quotas, needs=[Permission.ALTER_CLUSTER_CONFIGS]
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


def require_permissions(request: Message, caller: Caller) -> None:
    """Raise `CLUSTER_AUTHORIZATION_FAILED` if `caller` lacks a permission on the cluster that the
    controller requires for this type of request.
    """
    command = COMMANDS[ApiKey(request.api_key)]
    assert command.needs is not None or command.checks, "a command must declare its permissions"
    for permission in command.needs or ():
        if caller.denial(permission):
            raise KafkaError(
                permission.denial,
                f"This request requires the {permission.operation.name} permission on the cluster.",
            )


def timeout_ms(request: Message) -> int | None:
    """Return the timeout of a controller request, or None if the request has no timeout field or
    the controller ignores the timeout for that API.
    """
    command = COMMANDS.get(ApiKey(request.api_key))
    if command is not None and command.ignores_timeout:
        return None
    return getattr(request, "timeout_ms", None)
