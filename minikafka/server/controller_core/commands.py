"""The table of controller commands, with one row for each API.

A row holds what is specific to its command. The rest is common to all commands. A
command arrives on the controller listener or, if Kafka's brokers offer the API, on a client
listener, from where the broker forwards it to the active controller (`api/controller/commands.py`).
`ClusterController.decide` calls the function in the row. The runtime appends the resulting records
and sends the response after they are committed (`controller_runtime/quorum_controller.py`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import KafkaError
from minikafka.server.controller_core import producer_ids
from minikafka.server.controller_core.nodes import brokers, controllers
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
from minikafka.server.security.authorizer.permissions import ALTER_CONFIGS, Permission
lazy from minikafka.server.controller_core.deciders import DECIDERS

if TYPE_CHECKING:
    from collections.abc import Sequence

    from minikafka.protocol.types import Message
    from minikafka.server.controller_core.deciders import Decide
    from minikafka.server.controller_core.decision import ControllerRequestContext, Decision
    from minikafka.server.controller_core.state import ControllerState
    from minikafka.server.security.authorizer.caller import Caller


def _decide_after_startup(
    state: ControllerState, request: Message, context: ControllerRequestContext
) -> Decision[Message]:
    return DECIDERS[request.api_key](state, request, context)


class Command(NamedTuple):
    """Describes how the controller authorizes, decides and rejects the requests of one API.

    Attributes:
        refusal: Fills in a response that has an error code for each element of the request. If
            None, the response has a top-level `error_code`.
        needs: The permissions on the cluster that the whole request requires.
        checks: The permissions that `decide` checks itself through `context.caller`.
        decide: Reads the state and returns a decision, without changing the metadata. This field is
            set only for commands that are used during a node's startup. The functions of all other
            commands are in `deciders.py`.
    """

    refusal: Refusal | None = None
    ignores_timeout: bool = False
    needs: Sequence[Permission] | None = None
    checks: Sequence[Permission] = ()
    decide: Decide = _decide_after_startup


_OPERATOR: Final = (Permission.ALTER_CLUSTER,)
_NODE: Final = (Permission.CLUSTER_ACTION,)

COMMANDS: Final[dict[ApiKey, Command]] = {
    ApiKey.CREATE_TOPICS: Command(
        refuse_each("topics", "topics", "name"),
        checks=[
            Permission.CREATE_IN_CLUSTER,
            Permission.CREATE_TOPIC,
            Permission.DESCRIBE_TOPIC_CONFIGS,
        ],
    ),
    ApiKey.DELETE_TOPICS: Command(
        refuse_deletions,
        checks=[Permission.DELETE_IN_CLUSTER, Permission.DELETE_TOPIC, Permission.DESCRIBE_TOPIC],
    ),
    ApiKey.CREATE_ACLS: Command(refuse_each("creations", "results"), needs=_OPERATOR),
    ApiKey.DELETE_ACLS: Command(refuse_each("filters", "filter_results"), needs=_OPERATOR),
    ApiKey.ALTER_CONFIGS: Command(refuse_configs, checks=ALTER_CONFIGS),
    ApiKey.CREATE_PARTITIONS: Command(
        refuse_each("topics", "results", "name"),
        checks=[Permission.ALTER_TOPIC],
    ),
    ApiKey.CREATE_DELEGATION_TOKEN: Command(checks=[Permission.CREATE_TOKENS_OF_USER]),
    ApiKey.RENEW_DELEGATION_TOKEN: Command(needs=[]),
    ApiKey.EXPIRE_DELEGATION_TOKEN: Command(needs=[]),
    ApiKey.ELECT_LEADERS: Command(refuse_elections, needs=_OPERATOR),
    ApiKey.INCREMENTAL_ALTER_CONFIGS: Command(refuse_configs, checks=ALTER_CONFIGS),
    ApiKey.ALTER_PARTITION_REASSIGNMENTS: Command(refuse_reassignments, needs=_OPERATOR),
    ApiKey.LIST_PARTITION_REASSIGNMENTS: Command(
        ignores_timeout=True,
        needs=[Permission.DESCRIBE_CLUSTER],
    ),
    ApiKey.ALTER_CLIENT_QUOTAS: Command(refuse_quotas, needs=[Permission.ALTER_CLUSTER_CONFIGS]),
    ApiKey.ALTER_USER_SCRAM_CREDENTIALS: Command(refuse_credentials, needs=_OPERATOR),
    ApiKey.ALTER_PARTITION: Command(needs=_NODE),
    ApiKey.UPDATE_FEATURES: Command(ignores_timeout=True, needs=_OPERATOR),
    ApiKey.BROKER_REGISTRATION: Command(decide=brokers.register_broker, needs=_NODE),
    ApiKey.BROKER_HEARTBEAT: Command(decide=brokers.broker_heartbeat, needs=_NODE),
    ApiKey.UNREGISTER_BROKER: Command(needs=_OPERATOR),
    ApiKey.ALLOCATE_PRODUCER_IDS: Command(decide=producer_ids.allocate_producer_ids, needs=_NODE),
    ApiKey.CONTROLLER_REGISTRATION: Command(decide=controllers.register_controller, needs=_NODE),
    ApiKey.UNREGISTER_CONTROLLER: Command(needs=_OPERATOR),
    ApiKey.ASSIGN_REPLICAS_TO_DIRS: Command(needs=_NODE),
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
