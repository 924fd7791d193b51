"""The settings of the share coordinator and its topic `__share_group_state` (KIP-932)."""

from minikafka.server.settings.declare import Declared, setting
from minikafka.server.settings.kinds import INT, SHORT


class ShareCoordinatorSettings(Declared):
    share_coordinator_state_topic_num_partitions = setting(
        "share.coordinator.state.topic.num.partitions",
        50,
        kind=INT,
        at_least=1,
        doc="Partitions of __share_group_state, fixed when that topic is created.",
    )
    share_coordinator_state_topic_replication_factor = setting(
        "share.coordinator.state.topic.replication.factor",
        3,
        kind=SHORT,
        at_least=1,
        doc="Replicas of __share_group_state; it is not created before there are so many brokers.",
    )
    share_coordinator_state_topic_min_isr = setting(
        "share.coordinator.state.topic.min.isr",
        2,
        kind=SHORT,
        at_least=1,
        doc="min.insync.replicas of __share_group_state.",
    )
    share_coordinator_state_topic_segment_bytes = setting(
        "share.coordinator.state.topic.segment.bytes",
        104857600,
        kind=INT,
        at_least=1,
        doc="Segment size of __share_group_state.",
    )
    share_coordinator_state_topic_compression_codec = setting(
        "share.coordinator.state.topic.compression.codec",
        0,
        kind=INT,
        at_least=0,
        at_most=4,
        doc="Codec of __share_group_state by number: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.",
    )
    share_coordinator_write_timeout_ms = setting(
        "share.coordinator.write.timeout.ms",
        5000,
        kind=INT,
        at_least=1,
        doc="How long a write of share state may wait for the replicas.",
    )
    share_coordinator_snapshot_update_records_per_snapshot = setting(
        "share.coordinator.snapshot.update.records.per.snapshot",
        500,
        kind=INT,
        at_least=0,
        at_most=500,
        doc="Updates of a share state between two whole copies of it.",
    )
    share_coordinator_cold_partition_snapshot_interval_ms = setting(
        "share.coordinator.cold.partition.snapshot.interval.ms",
        300000,
        kind=INT,
        at_least=1,
        internal=True,
        doc="How often share states that do not change are written anew.",
    )
    share_coordinator_state_topic_prune_interval_ms = setting(
        "share.coordinator.state.topic.prune.interval.ms",
        300000,
        kind=INT,
        at_least=1,
        internal=True,
        doc="How often the start of __share_group_state is cut off.",
    )
