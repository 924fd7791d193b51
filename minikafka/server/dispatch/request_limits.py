"""The table that says, for each API, how a request with very many elements is served.

`protocol/decoding.py` defines what counts as an element, and docs/reference/limits.md lists the
limits for operators.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import TYPE_CHECKING, Final, NamedTuple

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.dispatch.splitting import arrays_of

if TYPE_CHECKING:
    from minikafka.protocol.types import Message
    from minikafka.server.metadata.image import MetadataImage

MAX_ENTRIES: Final = 12_000
"""The maximum number of topics, ACLs or other outermost elements in a controller command, and of
the elements within one entry of a request that is split.
"""
ALL_LEVELS: Final = 3
"""The depth at which a request is split into its innermost elements."""
_AT_ONCE: Final = 3000
_ELEMENTS_PER_REPLICA: Final = 8


class Strategy(Enum):
    """How a request is served if it has too many elements for one event loop iteration."""

    SPLIT = auto()
    """Its elements are independent of each other, so the handler serves it in parts."""
    ATOMIC = auto()
    """It must be handled as a whole, so it is refused beyond a limit."""
    HANDLER = auto()
    """The handler takes the whole request, because it yields or does little for each element."""


class Limits(NamedTuple):
    """The limits on the size of one API's requests, counted in array elements.

    Attributes:
        atomic_max: The maximum number of elements in an atomic request.
        depth: The number of levels of nested arrays that can be split. An atomic request is split
            only to build its error response.
        at_once: The largest number of elements that is decoded and handled in one event loop
            iteration.
        is_command: Whether the controller processes the request.
        grows: Whether `atomic_max` grows with the cluster, so that a request can always name all
            partitions that exist.
        drops_repeats: Whether duplicate elements are removed from a request, because each element
            produces a large result.
        handler_drops_repeats: Whether the handler ignores duplicates itself. The dispatcher then
            removes them only from requests that it splits.
        may_wait: Whether a response can wait for records or for other clients.
    """

    strategy: Strategy
    atomic_max: int = _AT_ONCE
    depth: int = 1
    at_once: int = _AT_ONCE
    is_command: bool = False
    grows: bool = False
    drops_repeats: bool = False
    handler_drops_repeats: bool = False
    may_wait: bool = False


SMALL: Final = Limits(Strategy.ATOMIC)
"""The limits of every API that is not in the table."""
HANDSHAKE: Final = Limits(Strategy.ATOMIC, 300, at_once=300)
"""The limits of the APIs that clients send before they have authenticated."""
_SPLIT: Final = Limits(Strategy.SPLIT, depth=ALL_LEVELS)
_DESCRIPTION: Final = Limits(Strategy.SPLIT, depth=ALL_LEVELS, drops_repeats=True)
_COMMAND: Final = Limits(Strategy.ATOMIC, 30_000, is_command=True)
_PARTITIONS_COMMAND: Final = Limits(Strategy.ATOMIC, 50_000, is_command=True)
_MEMBER: Final = Limits(Strategy.ATOMIC, 20_000, grows=True)

_LIMITS: Final[dict[ApiKey, Limits]] = {
    ApiKey.API_VERSIONS: HANDSHAKE,
    ApiKey.SASL_HANDSHAKE: HANDSHAKE,
    ApiKey.SASL_AUTHENTICATE: HANDSHAKE,
    # Partitions
    ApiKey.PRODUCE: _SPLIT,
    ApiKey.FETCH: Limits(Strategy.HANDLER, at_once=20_000, may_wait=True),
    ApiKey.LIST_OFFSETS: _SPLIT,
    ApiKey.OFFSET_FOR_LEADER_EPOCH: _SPLIT,
    ApiKey.DELETE_RECORDS: _SPLIT,
    ApiKey.DESCRIBE_PRODUCERS: _DESCRIPTION,
    ApiKey.ALTER_REPLICA_LOG_DIRS: _SPLIT,
    ApiKey.DESCRIBE_LOG_DIRS: Limits(Strategy.HANDLER),
    # Metadata
    ApiKey.METADATA: _DESCRIPTION._replace(handler_drops_repeats=True),
    ApiKey.DESCRIBE_TOPIC_PARTITIONS: Limits(Strategy.HANDLER),
    ApiKey.FIND_COORDINATOR: _SPLIT,
    ApiKey.DESCRIBE_CONFIGS: _DESCRIPTION._replace(depth=1),
    ApiKey.DESCRIBE_USER_SCRAM_CREDENTIALS: _SPLIT,
    # Groups
    ApiKey.SYNC_GROUP: Limits(Strategy.HANDLER, may_wait=True),
    ApiKey.LEAVE_GROUP: _SPLIT,
    ApiKey.CONSUMER_GROUP_HEARTBEAT: _MEMBER,
    ApiKey.SHARE_GROUP_HEARTBEAT: _MEMBER,
    ApiKey.STREAMS_GROUP_HEARTBEAT: _MEMBER,
    ApiKey.STREAMS_GROUP_TOPOLOGY_DESCRIPTION_UPDATE: _MEMBER,
    ApiKey.SHARE_FETCH: _MEMBER._replace(may_wait=True),
    ApiKey.SHARE_ACKNOWLEDGE: _MEMBER,
    # Kafka writes a commit as one batch, so it is atomic. About 20,000 offsets fit into a batch.
    ApiKey.OFFSET_COMMIT: _SPLIT._replace(at_once=20_000),
    ApiKey.OFFSET_DELETE: _SPLIT,
    ApiKey.OFFSET_FETCH: _DESCRIPTION,
    ApiKey.DELETE_GROUPS: _DESCRIPTION,
    ApiKey.DESCRIBE_GROUPS: _DESCRIPTION,
    ApiKey.CONSUMER_GROUP_DESCRIBE: _DESCRIPTION,
    ApiKey.SHARE_GROUP_DESCRIBE: _DESCRIPTION,
    ApiKey.STREAMS_GROUP_DESCRIBE: _DESCRIPTION,
    ApiKey.DESCRIBE_SHARE_GROUP_OFFSETS: _DESCRIPTION,
    ApiKey.ALTER_SHARE_GROUP_OFFSETS: _SPLIT,
    ApiKey.DELETE_SHARE_GROUP_OFFSETS: _SPLIT,
    ApiKey.INITIALIZE_SHARE_GROUP_STATE: _SPLIT,
    ApiKey.READ_SHARE_GROUP_STATE: _SPLIT,
    ApiKey.WRITE_SHARE_GROUP_STATE: Limits(Strategy.SPLIT, depth=2),
    ApiKey.DELETE_SHARE_GROUP_STATE: _SPLIT,
    ApiKey.READ_SHARE_GROUP_STATE_SUMMARY: _SPLIT,
    # Transactions
    ApiKey.ADD_PARTITIONS_TO_TXN: _SPLIT,
    ApiKey.TXN_OFFSET_COMMIT: _SPLIT,
    ApiKey.WRITE_TXN_MARKERS: _SPLIT,
    ApiKey.DESCRIBE_TRANSACTIONS: _DESCRIPTION,
    ApiKey.LIST_TRANSACTIONS: Limits(Strategy.HANDLER),
    # The controller
    ApiKey.CREATE_TOPICS: _PARTITIONS_COMMAND,
    ApiKey.CREATE_PARTITIONS: _PARTITIONS_COMMAND,
    ApiKey.ALTER_PARTITION_REASSIGNMENTS: _PARTITIONS_COMMAND._replace(depth=2),
    ApiKey.LIST_PARTITION_REASSIGNMENTS: Limits(Strategy.SPLIT, depth=2),
    ApiKey.ELECT_LEADERS: _COMMAND._replace(depth=2),
    ApiKey.DELETE_TOPICS: _COMMAND,
    ApiKey.CREATE_ACLS: _COMMAND,
    ApiKey.DELETE_ACLS: _COMMAND,
    ApiKey.ALTER_CONFIGS: _COMMAND,
    ApiKey.INCREMENTAL_ALTER_CONFIGS: _COMMAND,
    ApiKey.ALTER_CLIENT_QUOTAS: _COMMAND,
    ApiKey.ALTER_USER_SCRAM_CREDENTIALS: _COMMAND,
    # The controller decides each partition of these requests independently.
    ApiKey.ALTER_PARTITION: Limits(Strategy.SPLIT, depth=2),
    ApiKey.ASSIGN_REPLICAS_TO_DIRS: _SPLIT,
}

BETWEEN_NODES: Final = frozenset(
    {
        ApiKey.FETCH,
        ApiKey.LIST_OFFSETS,
        ApiKey.OFFSET_FOR_LEADER_EPOCH,
        ApiKey.ALTER_PARTITION,
        ApiKey.ASSIGN_REPLICAS_TO_DIRS,
        ApiKey.ADD_PARTITIONS_TO_TXN,
        ApiKey.WRITE_TXN_MARKERS,
        ApiKey.INITIALIZE_SHARE_GROUP_STATE,
        ApiKey.READ_SHARE_GROUP_STATE,
        ApiKey.WRITE_SHARE_GROUP_STATE,
        ApiKey.DELETE_SHARE_GROUP_STATE,
        ApiKey.READ_SHARE_GROUP_STATE_SUMMARY,
    }
)
"""The APIs in which a node sends another node as many partitions as the cluster requires."""


def limits_of(key: ApiKey) -> Limits:
    return _LIMITS.get(key, SMALL)


def allowance_for_cluster(image: MetadataImage) -> int:
    """Return how many array elements a request may need in order to name every replica in the
    cluster.

    The count allows for each replica's topic, tagged fields and ISR entry.
    """
    return _ELEMENTS_PER_REPLICA * sum(
        len(topic.partitions) * len(first.replicas)
        for topic in image.topics.values()
        if (first := topic.partitions.get(0)) is not None
    )


def atomic_refusal(
    limits: Limits, request: Message, count: int, image: MetadataImage
) -> KafkaError | None:
    """Return an error if a request cannot be split into parts and is too large, or else None.

    `count` is the number of array elements in the request.
    """
    if limits.strategy is not Strategy.ATOMIC:
        return None
    # POLICY_VIOLATION is Kafka's error for a command that would write too many records.
    code = ErrorCode.POLICY_VIOLATION if limits.is_command else ErrorCode.INVALID_REQUEST
    limit = limits.atomic_max + (allowance_for_cluster(image) if limits.grows else 0)
    if count > limit:
        return KafkaError(code, f"The request has more than {limit} array elements in total.")
    if limits.is_command and sum(len(each) for _, each in arrays_of(request)) > MAX_ENTRIES:
        return KafkaError(code, f"The request has more than {MAX_ENTRIES} entries.")
    return None
