"""The defaults in which a node is safer than Apache Kafka, and the settings that weaken them.

`minikafka.emulate.kafka` turns these safeguards off, and nothing else. `is_on` decides for the
code that implements a safeguard, for the startup log and for the doctor. Only `FLUSHING` needs no
such code, because it is a setting's default. A test compares `SAFEGUARDS` with `PAGE`.
"""

from collections.abc import Callable, Container, Mapping
from typing import Final, NamedTuple, Protocol

from minikafka.server.settings.keys.node import NodeSettings
from minikafka.server.settings.keys.topic import TopicKeys
from minikafka.server.settings.kinds import LONG_MAX

EMULATE_KAFKA: Final = NodeSettings.minikafka_emulate_kafka.key
BROKER_FLUSH_COUNT: Final = NodeSettings.log_flush_interval_messages.key
TOPIC_FLUSH_COUNT: Final = "flush.messages"
PAGE: Final = "docs/reference/emulating-kafka.md"

UNFLUSHED: Final = "a power failure can lose acknowledged records"


class Safeguard(NamedTuple):
    """A default that prevents a loss which Apache Kafka's default allows.

    Attributes:
        key: The setting that the safeguard concerns.
        loss: A clause that says what can happen without the safeguard.
        on_kafka: A sentence that says how to prevent that loss on Apache Kafka.
        role: The value in `process.roles` of the nodes that have the safeguard.
        is_stored: Whether a new cluster stores the value, so that it survives a move to Kafka.
        is_replaceable: Whether an explicit value of `key` replaces the safeguard, on both programs.
        matters: Whether the safeguard is worth naming for a node with the given settings. It stays
            on in any case, because a topic can override those settings.
    """

    key: str
    loss: str
    on_kafka: str
    role: str = "broker"
    is_stored: bool = False
    is_replaceable: bool = False
    matters: Callable[[NodeSettings], bool] = lambda settings: True


class Choices(Protocol):
    """What decides about a node's safeguards: whether it emulates Kafka, and its explicit keys."""

    @property
    def minikafka_emulate_kafka(self) -> bool: ...

    @property
    def originals(self) -> Container[str]: ...


FLUSHING: Final = Safeguard(
    BROKER_FLUSH_COUNT,
    UNFLUSHED,
    f"Set {BROKER_FLUSH_COUNT}=1 in the file.",
    is_replaceable=True,
)
REPLICAS: Final = Safeguard(
    "default.replication.factor",
    "a new topic gets one replica, however many brokers there are",
    "Set default.replication.factor=3 in the file, or the number of brokers if that is lower.",
    role="controller",
    is_replaceable=True,
)
MIN_ISR: Final = Safeguard(
    "min.insync.replicas",
    "a new cluster lets a single replica acknowledge a record",
    "Set min.insync.replicas=2 in the file before you create a cluster.",
    role="controller",
    is_stored=True,
    is_replaceable=True,
)
ACKS_1: Final = Safeguard(
    "acks",
    "even a planned change of leader can lose records that were acknowledged with acks=1",
    "Give every producer acks=all, which is not the default of aiokafka and sarama.",
    matters=lambda settings: not flushes_late(settings.originals),
)
LASTING_DELETIONS: Final = Safeguard(
    "eligible.leader.replicas.version",
    "deleted records can return if a replica was absent during their deletion",
    "Delete records only while all replicas of their partitions are in sync.",
)
IMPORTS: Final = Safeguard(
    "log.retention.ms",
    "records with old timestamps are deleted within minutes of their arrival",
    "Give each topic that has such records a retention.ms above their age.",
    matters=lambda settings: settings.log_retention_ms >= 0,
)
STOPPED_GROUPS: Final = Safeguard(
    "offsets.retention.minutes",
    "a stopped group loses its offsets after a week",
    "Set offsets.retention.minutes in the file, above the longest pause of a group.",
    is_replaceable=True,
)
DEAD_LETTERS: Final = Safeguard(
    "errors.deadletterqueue.topic.name",
    "a group can name an unusable topic, and a dead letter is dropped at once then",
    "Create each dead-letter topic before a group names it, and run the doctor.",
)
COMMITTED_JOBS: Final = Safeguard(
    "share.isolation.level",
    "a share group receives aborted records",
    "Store share.isolation.level=read_committed in each share group.",
)
DENIALS: Final = Safeguard(
    "authorizer.class.name",
    "a DENY ACL with a pattern such as shop* or a host name is stored, and denies nothing",
    "Test each DENY ACL with a client, and write its address as Java does: 0:0:0:0:0:0:0:1.",
    role="controller",
    matters=lambda settings: bool(settings.authorizer_class_name),
)
RECORD_LENGTHS: Final = Safeguard(
    "compression.type",
    "a compressed record with a wrong length is stored, and stops consumers",
    "Give kafkajs a Buffer instead of a Uint8Array.",
)
KEYLESS_RECORDS: Final = Safeguard(
    "cleanup.policy",
    "a topic that becomes compacted loses its records without a key at once",
    "Copy those records to another topic before you turn on compaction.",
)
VOLUMES: Final = Safeguard(
    "log.dirs",
    "a new container can store its data beside its volume",
    "In a container, name a directory on the volume in log.dirs.",
)
MISTAKEN_KEYS: Final = Safeguard(
    "ssl.client.auth",
    "a mistaken key can admit clients or leave the retention at a week",
    "After each change of the file, check the values with kafka-configs --describe --all.",
)
SAFEGUARDS: Final = (
    FLUSHING,
    REPLICAS,
    MIN_ISR,
    ACKS_1,
    LASTING_DELETIONS,
    IMPORTS,
    STOPPED_GROUPS,
    DEAD_LETTERS,
    COMMITTED_JOBS,
    DENIALS,
    RECORD_LENGTHS,
    KEYLESS_RECORDS,
    VOLUMES,
    MISTAKEN_KEYS,
)

#: The values that replace the declared defaults on a node that emulates Kafka.
EMULATED_DEFAULTS: Final[Mapping[str, object]] = {BROKER_FLUSH_COUNT: LONG_MAX}
EMULATED_GROUP_DEFAULTS: Final[Mapping[str, str]] = {"share.isolation.level": "read_uncommitted"}


def flushes_late(configs: Mapping[str, str]) -> bool:
    """Return whether a broker's or a topic's configs acknowledge records before they are flushed.

    A count that is absent or invalid leaves the default in effect.
    """
    counts = (NodeSettings.log_flush_interval_messages, TopicKeys.flush_messages)
    return any((each.stored_in(configs) or 1) > 1 for each in counts)


def is_on(safeguard: Safeguard, node: Choices, *, without_emulation: bool = False) -> bool:
    """Return whether a node has a safeguard, or whether it would have it `without_emulation`."""
    if node.minikafka_emulate_kafka and not without_emulation:
        return False
    return not (safeguard.is_replaceable and safeguard.key in node.originals)


def worth_naming(settings: NodeSettings) -> list[Safeguard]:
    """Return the safeguards that concern a node's roles and settings, even those that are off."""
    roles = settings.process_roles
    return [each for each in SAFEGUARDS if each.role in roles and each.matters(settings)]


def describe_emulation(settings: NodeSettings) -> str:
    """Return the startup message of a node that emulates Kafka."""
    losses = "; ".join(
        each.loss
        for each in worth_naming(settings)
        if is_on(each, settings, without_emulation=True)
    )
    effect = f", with which {losses}" if losses else ""
    return f"{EMULATE_KAFKA} is on, so this node has Apache Kafka's defaults{effect}. See {PAGE}"
