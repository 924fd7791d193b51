"""The admin client, with one module for each kind of resource. See docs/client/admin.md."""

from minikafka_client.admin.acls import (
    Acl,
    AclFilter,
    AclOperation,
    AclResourceType,
    PatternType,
    PermissionType,
)
from minikafka_client.admin.client import Admin
from minikafka_client.admin.groups import (
    GroupDescription,
    GroupListing,
    MemberDescription,
    PartitionLag,
)
from minikafka_client.admin.logs import StoredBatch
from minikafka_client.admin.replicas import LogMark
from minikafka_client.admin.share_groups import (
    ShareGroupDescription,
    ShareMemberDescription,
    ShareOffset,
)
from minikafka_client.admin.streams_groups import (
    StreamsGroupDescription,
    StreamsMemberDescription,
    Subtopology,
    Task,
)
from minikafka_client.admin.transactions import TransactionDescription, TransactionListing
from minikafka_client.admin.types import (
    ClusterDescription,
    ConfigEntry,
    ConfigOperation,
    ConfigSource,
    CreatedTopic,
    FeatureLevels,
    LogDirDescription,
    NewTopic,
    ProducerDescription,
    QuorumDescription,
    QuorumReplica,
    Reassignment,
    ReplicaSize,
    ResourceType,
    TopicDescription,
)

__all__ = [
    "Acl",
    "AclFilter",
    "AclOperation",
    "AclResourceType",
    "Admin",
    "ClusterDescription",
    "ConfigEntry",
    "ConfigOperation",
    "ConfigSource",
    "CreatedTopic",
    "FeatureLevels",
    "GroupDescription",
    "GroupListing",
    "LogDirDescription",
    "LogMark",
    "MemberDescription",
    "NewTopic",
    "PartitionLag",
    "PatternType",
    "PermissionType",
    "ProducerDescription",
    "QuorumDescription",
    "QuorumReplica",
    "Reassignment",
    "ReplicaSize",
    "ResourceType",
    "ShareGroupDescription",
    "ShareMemberDescription",
    "ShareOffset",
    "StoredBatch",
    "StreamsGroupDescription",
    "StreamsMemberDescription",
    "Subtopology",
    "Task",
    "TopicDescription",
    "TransactionDescription",
    "TransactionListing",
]
