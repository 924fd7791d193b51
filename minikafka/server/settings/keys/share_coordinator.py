"""The settings of the share coordinator and its topic `__share_group_state` (KIP-932)."""

from minikafka.server.settings.declare import Declared, setting
from minikafka.server.settings.kinds import INT, SHORT


class ShareCoordinatorSettings(Declared):
    share_coordinator_state_topic_num_partitions = setting(
        "share.coordinator.state.topic.num.partitions",
        50,
        kind=INT,
        at_least=1,
        doc="The number of partitions of the internal topic __share_group_state. Changing this "
        "setting has no effect once the topic exists.",
    )
    share_coordinator_state_topic_replication_factor = setting(
        "share.coordinator.state.topic.replication.factor",
        3,
        kind=SHORT,
        at_least=1,
        doc="The replication factor of the internal topic __share_group_state. The topic is not "
        "created until this many brokers are available.",
    )
    share_coordinator_state_topic_min_isr = setting(
        "share.coordinator.state.topic.min.isr",
        2,
        kind=SHORT,
        at_least=1,
        doc="The value of min.insync.replicas for the internal topic __share_group_state.",
    )
    share_coordinator_state_topic_segment_bytes = setting(
        "share.coordinator.state.topic.segment.bytes",
        104857600,
        kind=INT,
        at_least=1,
        doc="The segment size in bytes of the internal topic __share_group_state.",
    )
    share_coordinator_state_topic_compression_codec = setting(
        "share.coordinator.state.topic.compression.codec",
        0,
        kind=INT,
        at_least=0,
        at_most=4,
        doc="The compression codec of the internal topic __share_group_state: 0 means no "
        "compression, 1 is gzip, 2 is snappy, 3 is lz4 and 4 is zstd.",
    )
    share_coordinator_write_timeout_ms = setting(
        "share.coordinator.write.timeout.ms",
        5000,
        kind=INT,
        at_least=1,
        doc="How long the share coordinator waits for a write of share state to be replicated.",
    )
    share_coordinator_snapshot_update_records_per_snapshot = setting(
        "share.coordinator.snapshot.update.records.per.snapshot",
        500,
        kind=INT,
        at_least=0,
        at_most=500,
        doc="The number of update records that the share coordinator writes for a share partition "
        "before it writes a full snapshot.",
    )
    share_coordinator_cold_partition_snapshot_interval_ms = setting(
        "share.coordinator.cold.partition.snapshot.interval.ms",
        300000,
        kind=INT,
        at_least=1,
        internal=True,
        doc="How often the share coordinator rewrites the state of idle share partitions.",
    )
    share_coordinator_state_topic_prune_interval_ms = setting(
        "share.coordinator.state.topic.prune.interval.ms",
        300000,
        kind=INT,
        at_least=1,
        internal=True,
        doc="How often the share coordinator deletes obsolete records from the start of "
        "__share_group_state.",
    )
