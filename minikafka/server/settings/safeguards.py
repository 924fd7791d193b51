"""The defaults in which a node is safer than Apache Kafka, and the settings that weaken them.

`minikafka.emulate.kafka` turns these safeguards off, and nothing else. The startup log and the
doctor describe them from `SAFEGUARDS`, and a test compares that table with `PAGE`.
"""

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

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
        key: The setting that the safeguard concerns. Without `applies`, an explicit value replaces
            the safeguard, on both programs.
        loss: A clause that says what can happen without the safeguard.
        on_kafka: A sentence that says how to prevent that loss on Apache Kafka.
        role: The value in `process.roles` of the nodes that have the safeguard.
        is_stored: Whether a new cluster stores the value, so that it survives a move to Kafka.
        applies: Whether a node's settings leave the safeguard on, if setting `key` does not decide.
    """

    key: str
    loss: str
    on_kafka: str
    role: str = "broker"
    is_stored: bool = False
    applies: Callable[[NodeSettings], bool] | None = None


SAFEGUARDS: Final = (
    Safeguard(BROKER_FLUSH_COUNT, UNFLUSHED, f"Set {BROKER_FLUSH_COUNT}=1 in the file."),
    Safeguard(
        "default.replication.factor",
        "a new topic gets one replica, however many brokers there are",
        "Set default.replication.factor=3 in the file, or the number of brokers if that is lower.",
        role="controller",
    ),
    Safeguard(
        "min.insync.replicas",
        "a new cluster lets a single replica acknowledge a record",
        "Set min.insync.replicas=2 in the file before you create a cluster.",
        role="controller",
        is_stored=True,
    ),
    Safeguard(
        "acks",
        "even a planned change of leader can lose records that were acknowledged with acks=1",
        "Give every producer acks=all, which is not the default of aiokafka and sarama.",
        applies=lambda settings: not flushes_late(settings.originals),
    ),
    Safeguard(
        "eligible.leader.replicas.version",
        "deleted records can return if a replica was absent during their deletion",
        "Delete records only while all replicas of their partitions are in sync.",
        applies=lambda settings: True,
    ),
    Safeguard(
        "log.retention.ms",
        "records with old timestamps are deleted within minutes of their arrival",
        "Give each topic that has such records a retention.ms above their age.",
        applies=lambda settings: settings.log_retention_ms >= 0,
    ),
    Safeguard(
        "offsets.retention.minutes",
        "a stopped group loses its offsets after a week",
        "Set offsets.retention.minutes in the file, above the longest pause of a group.",
    ),
    Safeguard(
        "errors.deadletterqueue.topic.name",
        "a group can name an unusable topic, and a dead letter is dropped at once then",
        "Create each dead-letter topic before a group names it, and run the doctor.",
        applies=lambda settings: True,
    ),
    Safeguard(
        "share.isolation.level",
        "a share group receives aborted records",
        "Store share.isolation.level=read_committed in each share group.",
        applies=lambda settings: True,
    ),
    Safeguard(
        "authorizer.class.name",
        "a DENY ACL with a pattern such as shop* or a host name is stored, and denies nothing",
        "Test each DENY ACL with a client, and write its address as Java does: 0:0:0:0:0:0:0:1.",
        role="controller",
        applies=lambda settings: bool(settings.authorizer_class_name),
    ),
    Safeguard(
        "compression.type",
        "a compressed record with a wrong length is stored, and stops consumers",
        "Give kafkajs a Buffer instead of a Uint8Array.",
        applies=lambda settings: True,
    ),
    Safeguard(
        "cleanup.policy",
        "a topic that becomes compacted loses its records without a key at once",
        "Copy those records to another topic before you turn on compaction.",
        applies=lambda settings: True,
    ),
    Safeguard(
        "log.dirs",
        "a new container can store its data beside its volume",
        "In a container, name a directory on the volume in log.dirs.",
        applies=lambda settings: True,
    ),
    Safeguard(
        "ssl.client.auth",
        "a mistaken key can admit clients or leave the retention at a week",
        "After each change of the file, check the values with kafka-configs --describe --all.",
        applies=lambda settings: True,
    ),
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


def left_to_defaults(settings: NodeSettings) -> list[Safeguard]:
    """Return a node's safeguards that no explicit setting replaces. The node loses exactly these if
    it emulates Kafka, and those that are not stored if it moves to Kafka.
    """
    return [
        each
        for each in SAFEGUARDS
        if each.role in settings.process_roles
        and (each.applies(settings) if each.applies else each.key not in settings.originals)
    ]


def describe_emulation(settings: NodeSettings) -> str:
    """Return the startup message of a node that emulates Kafka."""
    losses = "; ".join(each.loss for each in left_to_defaults(settings))
    effect = f", with which {losses}" if losses else ""
    return f"{EMULATE_KAFKA} is on, so this node has Apache Kafka's defaults{effect}. See {PAGE}"
