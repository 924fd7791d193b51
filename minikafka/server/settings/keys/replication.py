"""The settings for replication, in-sync replicas and fetch limits."""

from minikafka.server.settings.declare import Declared, optional, setting
from minikafka.server.settings.kinds import BOOLEAN, INT, LONG, LONG_MAX, STRING

RACK_AWARE = "org.apache.kafka.common.replica.RackAwareReplicaSelector"


def _selector_reason(name: str) -> str | None:
    """Return an error message unless `name` is the built-in replica selector. Plugins are not
    supported.
    """
    return None if name == RACK_AWARE else f"Class {name} could not be found."


class ReplicationSettings(Declared):
    min_insync_replicas = setting(
        "min.insync.replicas",
        1,
        kind=INT,
        at_least=1,
        dynamic="cluster-wide",
        doc="The leader rejects writes with acks=all while fewer than this many replicas are in "
        "sync.",
    )
    unclean_leader_election_enable = setting(
        "unclean.leader.election.enable",
        False,
        kind=BOOLEAN,
        dynamic="cluster-wide",
        doc="Whether an out-of-sync replica can become the leader when no in-sync replica is "
        "available. This can lose acknowledged records.",
    )
    replica_lag_time_max_ms = setting(
        "replica.lag.time.max.ms",
        30000,
        kind=LONG,
        doc="The leader removes a follower from the ISR if the follower has not caught up for this "
        "long.",
    )
    replica_fetch_max_bytes = setting(
        "replica.fetch.max.bytes",
        1048576,
        kind=INT,
        at_least=0,
        doc="The number of bytes that a follower requests per partition. A larger first batch is "
        "still returned. If the key is not set, followers fetch large batches four at a time, "
        "up to 4 MiB.",
    )
    replica_fetch_min_bytes = setting(
        "replica.fetch.min.bytes",
        1,
        kind=INT,
        doc="The leader delays a follower's fetch until this many bytes are available.",
    )
    replica_fetch_response_max_bytes = setting(
        "replica.fetch.response.max.bytes",
        10485760,
        kind=INT,
        at_least=0,
        doc="The total number of bytes that a follower requests in one fetch.",
    )
    replica_fetch_wait_max_ms = setting(
        "replica.fetch.wait.max.ms",
        500,
        kind=INT,
        doc="The longest time that the leader delays a follower's fetch to reach "
        "replica.fetch.min.bytes.",
    )
    replica_fetch_backoff_ms = setting(
        "replica.fetch.backoff.ms",
        1000,
        kind=INT,
        at_least=0,
        doc="How long a follower stops fetching a partition, or from a leader, after repeated "
        "errors.",
    )
    replica_socket_timeout_ms = setting(
        "replica.socket.timeout.ms",
        30000,
        kind=INT,
        doc="How long a follower waits for the leader's response.",
    )
    replica_socket_receive_buffer_bytes = setting(
        "replica.socket.receive.buffer.bytes",
        65536,
        kind=INT,
        acted_upon=False,
        doc="The SO_RCVBUF size of a Kafka follower's connection to its leader.",
    )
    num_replica_fetchers = setting(
        "num.replica.fetchers",
        1,
        kind=INT,
        at_least=1,
        dynamic="cluster-wide",
        doc="The number of connections over which this broker replicates from each other broker.",
    )
    leader_replication_throttled_rate = setting(
        "leader.replication.throttled.rate",
        LONG_MAX,
        kind=LONG,
        at_least=0,
        dynamic="cluster-wide",
        internal=True,
        doc="The rate in bytes per second at which this broker sends data of throttled replicas as "
        "their leader.",
    )
    follower_replication_throttled_rate = setting(
        "follower.replication.throttled.rate",
        LONG_MAX,
        kind=LONG,
        at_least=0,
        dynamic="cluster-wide",
        internal=True,
        doc="The rate in bytes per second at which this broker fetches data for throttled replicas "
        "as their follower.",
    )
    replication_quota_window_num = setting(
        "replication.quota.window.num",
        11,
        kind=INT,
        at_least=1,
        doc="The number of samples from which the broker computes the rate of throttled "
        "replication.",
    )
    replication_quota_window_size_seconds = setting(
        "replication.quota.window.size.seconds",
        1,
        kind=INT,
        at_least=1,
        doc="The length of each sample for the rate of throttled replication.",
    )
    replica_alter_log_dirs_io_max_bytes_per_second = setting(
        "replica.alter.log.dirs.io.max.bytes.per.second",
        LONG_MAX,
        kind=LONG,
        at_least=0,
        dynamic="cluster-wide",
        internal=True,
        doc="The limit on the rate at which the broker copies replicas between its log "
        "directories.",
    )
    alter_log_dirs_replication_quota_window_num = setting(
        "alter.log.dirs.replication.quota.window.num",
        11,
        kind=INT,
        at_least=1,
        doc="The number of samples from which the broker computes the rate of copying between log "
        "directories.",
    )
    alter_log_dirs_replication_quota_window_size_seconds = setting(
        "alter.log.dirs.replication.quota.window.size.seconds",
        1,
        kind=INT,
        at_least=1,
        doc="The length of each sample for the rate of copying between log directories.",
    )
    replica_high_watermark_checkpoint_interval_ms = setting(
        "replica.high.watermark.checkpoint.interval.ms",
        5000,
        kind=LONG,
        doc="How often the broker saves the high watermarks to disk.",
    )
    replica_selector_class = optional(
        "replica.selector.class",
        kind=STRING,
        check=_selector_reason,
        doc=f"Set this to {RACK_AWARE} to let consumers read from a replica in their own rack "
        "(KIP-392). If the key is not set, consumers read from the leader.",
    )
    fetch_max_bytes = setting(
        "fetch.max.bytes",
        57671680,
        kind=INT,
        at_least=1024,
        doc="The maximum number of bytes that one fetch returns, even if the client requests more.",
    )
    max_incremental_fetch_session_cache_slots = setting(
        "max.incremental.fetch.session.cache.slots",
        1000,
        kind=INT,
        at_least=0,
        doc="The maximum number of incremental fetch sessions that the broker keeps (KIP-227).",
    )
