"""The settings of classic groups, consumer groups (KIP-848) and the offsets topic."""

from minikafka.server.settings.declare import Declared, one_of_any_case, setting
from minikafka.server.settings.kinds import INT, INT_MAX, LIST, LONG, SHORT, STRING

CONSUMER_ASSIGNOR_CLASSES = {
    "org.apache.kafka.coordinator.group.assignor.UniformAssignor": "uniform",
    "org.apache.kafka.coordinator.group.assignor.RangeAssignor": "range",
}
"""Maps the Java class name of each of Kafka's assignors to its short name. Settings accept both
forms.
"""


class GroupSettings(Declared):
    group_initial_rebalance_delay_ms = setting(
        "group.initial.rebalance.delay.ms",
        3000,
        kind=INT,
        doc="How long the coordinator waits for more members before the first rebalance of an "
        "empty classic group.",
    )
    group_min_session_timeout_ms = setting(
        "group.min.session.timeout.ms",
        6000,
        kind=INT,
        doc="The shortest session timeout that a member of a classic group can request.",
    )
    group_max_session_timeout_ms = setting(
        "group.max.session.timeout.ms",
        1800000,
        kind=INT,
        doc="The longest session timeout that a member of a classic group can request.",
    )
    group_max_size = setting(
        "group.max.size",
        INT_MAX,
        kind=INT,
        at_least=1,
        doc="The maximum number of members in a classic group.",
    )
    group_coordinator_rebalance_protocols = setting(
        "group.coordinator.rebalance.protocols",
        ("classic", "consumer", "streams"),
        kind=LIST,
        allow_empty=False,
        one_of=("consumer", "classic", "share", "streams"),
        check=lambda protocols: (
            None if "classic" in protocols else "Disabling the 'classic' protocol is not supported."
        ),
        doc="The group protocols that the group coordinator enables. The list must include "
        '"classic".',
    )
    group_consumer_assignors = setting(
        "group.consumer.assignors",
        ("uniform", "range"),
        kind=LIST,
        allow_empty=False,
        one_of=("uniform", "range", *CONSUMER_ASSIGNOR_CLASSES),
        doc="The server-side assignors that consumer groups (KIP-848) can use. The first "
        "assignor in the list is the default.",
    )
    group_consumer_migration_policy = setting(
        "group.consumer.migration.policy",
        "bidirectional",
        kind=STRING,
        check=one_of_any_case("DISABLED", "DOWNGRADE", "UPGRADE", "BIDIRECTIONAL"),
        doc="Whether a group that has members can switch between the classic protocol and the "
        'consumer protocol (KIP-848). "upgrade" allows a switch to the consumer protocol, '
        '"downgrade" allows a switch to the classic protocol, "bidirectional" allows both, '
        'and "disabled" allows neither.',
    )
    group_consumer_session_timeout_ms = setting(
        "group.consumer.session.timeout.ms",
        45000,
        kind=INT,
        at_least=1,
        doc="The coordinator removes a member of a consumer group (KIP-848) that has sent no "
        "heartbeat for this long.",
    )
    group_consumer_min_session_timeout_ms = setting(
        "group.consumer.min.session.timeout.ms",
        45000,
        kind=INT,
        at_least=1,
        doc="The smallest value allowed for the group config consumer.session.timeout.ms.",
    )
    group_consumer_max_session_timeout_ms = setting(
        "group.consumer.max.session.timeout.ms",
        60000,
        kind=INT,
        at_least=1,
        doc="The largest value allowed for the group config consumer.session.timeout.ms.",
    )
    group_consumer_heartbeat_interval_ms = setting(
        "group.consumer.heartbeat.interval.ms",
        5000,
        kind=INT,
        at_least=1,
        doc="How often the members of a consumer group (KIP-848) send heartbeats.",
    )
    group_consumer_min_heartbeat_interval_ms = setting(
        "group.consumer.min.heartbeat.interval.ms",
        5000,
        kind=INT,
        at_least=1,
        doc="The smallest value allowed for the group config consumer.heartbeat.interval.ms.",
    )
    group_consumer_max_heartbeat_interval_ms = setting(
        "group.consumer.max.heartbeat.interval.ms",
        15000,
        kind=INT,
        at_least=1,
        doc="The largest value allowed for the group config consumer.heartbeat.interval.ms.",
    )
    group_consumer_max_size = setting(
        "group.consumer.max.size",
        INT_MAX,
        kind=INT,
        at_least=1,
        doc="The maximum number of members in a consumer group (KIP-848).",
    )
    group_consumer_assignment_interval_ms = setting(
        "group.consumer.assignment.interval.ms",
        1000,
        kind=INT,
        at_least=0,
        dynamic="cluster-wide",
        doc="The shortest time between two computations of the target assignment of a consumer "
        "group (KIP-848).",
    )
    group_consumer_min_assignment_interval_ms = setting(
        "group.consumer.min.assignment.interval.ms",
        0,
        kind=INT,
        at_least=0,
        doc="The smallest value allowed for the group config consumer.assignment.interval.ms.",
    )
    group_consumer_max_assignment_interval_ms = setting(
        "group.consumer.max.assignment.interval.ms",
        15000,
        kind=INT,
        at_least=0,
        doc="The largest value allowed for the group config consumer.assignment.interval.ms.",
    )
    offset_metadata_max_bytes = setting(
        "offset.metadata.max.bytes",
        4096,
        kind=INT,
        doc="The maximum length, in characters, of the metadata string that a client commits with "
        "an offset.",
    )
    offsets_commit_timeout_ms = setting(
        "offsets.commit.timeout.ms",
        5000,
        kind=INT,
        at_least=1,
        doc="How long the coordinator waits for an offset commit to be replicated.",
    )
    offsets_retention_minutes = setting(
        "offsets.retention.minutes",
        10080,
        kind=INT,
        at_least=1,
        doc="How long the coordinator keeps the committed offsets of a group that has no members. "
        "The time counts from each offset's commit, but in a classic group from when its last "
        "member left. If this is unset, up to 50,000 such offsets also stay until the start of "
        "their log has passed them.",
    )
    offsets_retention_check_interval_ms = setting(
        "offsets.retention.check.interval.ms",
        600000,
        kind=LONG,
        at_least=1,
        doc="How often the coordinator removes expired offsets.",
    )
    offsets_topic_num_partitions = setting(
        "offsets.topic.num.partitions",
        50,
        kind=INT,
        at_least=1,
        doc="The number of partitions of the internal topic __consumer_offsets. Changing this "
        "setting has no effect once the topic exists.",
    )
    offsets_topic_replication_factor = setting(
        "offsets.topic.replication.factor",
        3,
        kind=SHORT,
        at_least=1,
        doc="The replication factor of the internal topic __consumer_offsets. The topic is not "
        "created until this many brokers are available.",
    )
    offsets_topic_segment_bytes = setting(
        "offsets.topic.segment.bytes",
        104857600,
        kind=INT,
        at_least=1,
        doc="The segment size in bytes of the internal topic __consumer_offsets.",
    )
    offsets_topic_compression_codec = setting(
        "offsets.topic.compression.codec",
        0,
        kind=INT,
        at_least=0,
        at_most=4,
        doc="The compression codec of the internal topic __consumer_offsets: 0 means no "
        "compression, 1 is gzip, 2 is snappy, 3 is lz4 and 4 is zstd.",
    )
