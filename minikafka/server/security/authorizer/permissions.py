"""Defines the permissions that requests need. Each is an operation on a resource type."""

from enum import Enum
from typing import Final

from minikafka.protocol.acls import CLUSTER_NAME, AclOperation, ResourceType
from minikafka.protocol.errors import ErrorCode
from minikafka.server.metadata.image import GROUP_RESOURCE, TOPIC_RESOURCE

_DENIALS: Final = {
    ResourceType.TOPIC: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    ResourceType.GROUP: ErrorCode.GROUP_AUTHORIZATION_FAILED,
    ResourceType.CLUSTER: ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
    ResourceType.TRANSACTIONAL_ID: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
    ResourceType.DELEGATION_TOKEN: ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED,
    ResourceType.USER: ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED,
}


class Permission(Enum):
    """An ACL operation on a resource type.

    `bit` is the operation's bit in a set of operations, and `denial` is the error code for a caller
    that lacks the permission.
    """

    READ_TOPIC = AclOperation.READ, ResourceType.TOPIC
    WRITE_TOPIC = AclOperation.WRITE, ResourceType.TOPIC
    CREATE_TOPIC = AclOperation.CREATE, ResourceType.TOPIC
    DELETE_TOPIC = AclOperation.DELETE, ResourceType.TOPIC
    ALTER_TOPIC = AclOperation.ALTER, ResourceType.TOPIC
    DESCRIBE_TOPIC = AclOperation.DESCRIBE, ResourceType.TOPIC
    DESCRIBE_TOPIC_CONFIGS = AclOperation.DESCRIBE_CONFIGS, ResourceType.TOPIC
    ALTER_TOPIC_CONFIGS = AclOperation.ALTER_CONFIGS, ResourceType.TOPIC

    READ_GROUP = AclOperation.READ, ResourceType.GROUP
    DELETE_GROUP = AclOperation.DELETE, ResourceType.GROUP
    DESCRIBE_GROUP = AclOperation.DESCRIBE, ResourceType.GROUP
    DESCRIBE_GROUP_CONFIGS = AclOperation.DESCRIBE_CONFIGS, ResourceType.GROUP
    ALTER_GROUP_CONFIGS = AclOperation.ALTER_CONFIGS, ResourceType.GROUP

    CREATE_IN_CLUSTER = AclOperation.CREATE, ResourceType.CLUSTER
    DELETE_IN_CLUSTER = AclOperation.DELETE, ResourceType.CLUSTER
    ALTER_CLUSTER = AclOperation.ALTER, ResourceType.CLUSTER
    DESCRIBE_CLUSTER = AclOperation.DESCRIBE, ResourceType.CLUSTER
    CLUSTER_ACTION = AclOperation.CLUSTER_ACTION, ResourceType.CLUSTER
    DESCRIBE_CLUSTER_CONFIGS = AclOperation.DESCRIBE_CONFIGS, ResourceType.CLUSTER
    ALTER_CLUSTER_CONFIGS = AclOperation.ALTER_CONFIGS, ResourceType.CLUSTER
    IDEMPOTENT_WRITE = AclOperation.IDEMPOTENT_WRITE, ResourceType.CLUSTER

    WRITE_TRANSACTIONAL_ID = AclOperation.WRITE, ResourceType.TRANSACTIONAL_ID
    DESCRIBE_TRANSACTIONAL_ID = AclOperation.DESCRIBE, ResourceType.TRANSACTIONAL_ID

    DESCRIBE_DELEGATION_TOKEN = AclOperation.DESCRIBE, ResourceType.DELEGATION_TOKEN
    CREATE_TOKENS_OF_USER = AclOperation.CREATE_TOKENS, ResourceType.USER
    DESCRIBE_TOKENS_OF_USER = AclOperation.DESCRIBE_TOKENS, ResourceType.USER

    def __init__(self, operation: AclOperation, resource_type: ResourceType) -> None:
        self.operation = operation
        self.resource_type = resource_type
        self.bit = 1 << operation
        self.denial = _DENIALS[resource_type]


REPORTED_OPERATIONS: Final = {
    resource_type: sum(
        permission.bit
        for permission in Permission
        # Kafka honors DELETE on the cluster, but does not report it.
        if permission.resource_type is resource_type
        and permission is not Permission.DELETE_IN_CLUSTER
    )
    for resource_type in _DENIALS
}
"""The operation bits that `authorized_operations` can report for each resource type (KIP-430)."""

DESCRIBE_CONFIGS: Final = (
    Permission.DESCRIBE_TOPIC_CONFIGS,
    Permission.DESCRIBE_GROUP_CONFIGS,
    Permission.DESCRIBE_CLUSTER_CONFIGS,
)
ALTER_CONFIGS: Final = (
    Permission.ALTER_TOPIC_CONFIGS,
    Permission.ALTER_GROUP_CONFIGS,
    Permission.ALTER_CLUSTER_CONFIGS,
)


def permission_for_configs(
    permissions: tuple[Permission, Permission, Permission], kind: int, name: str
) -> tuple[Permission, str]:
    """Return the ACL permission and the resource name to check when a client describes or alters
    the configs of a resource.

    `permissions` is either `DESCRIBE_CONFIGS` or `ALTER_CONFIGS`. Broker, broker logger and client
    metrics resources are authorized as the cluster.
    """
    of_topic, of_group, of_cluster = permissions
    if kind == TOPIC_RESOURCE:
        return of_topic, name
    return (of_group, name) if kind == GROUP_RESOURCE else (of_cluster, CLUSTER_NAME)
