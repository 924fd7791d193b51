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
        "sync. With eligible leader replicas, the cluster stores a value that overrides the "
        "file's, so change it with `minikafka configs alter broker`. If this is unset, a "
        "new cluster stores 2 if its controller's default.replication.factor is at least 3, or if "
        "that is unset and there are at least three voters and three replicas for offsets.",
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
        doc="The maximum number of bytes that a follower requests per partition in one fetch. "
        "The leader returns the first batch even if that batch is larger. If this setting "
        "is not configured, a follower raises the limit for a partition with large batches "
        "so that four batches fit, but not above 4 MiB.",
    )
    replica_fetch_min_bytes = setting(
        "replica.fetch.min.bytes",
        1,
        kind=INT,
        doc="The leader delays its response to a follower's fetch until this many bytes are "
        "available or replica.fetch.wait.max.ms has passed.",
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
        doc="The longest time that the leader delays its response to a follower's fetch while "
        "fewer than replica.fetch.min.bytes are available.",
    )
    replica_fetch_backoff_ms = setting(
        "replica.fetch.backoff.ms",
        1000,
        kind=INT,
        at_least=0,
        doc="The longest time that a follower waits before it retries a failed fetch. The wait "
        "starts shorter and grows with each consecutive error.",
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
        doc="The size of the socket receive buffer (SO_RCVBUF) for a Kafka follower's "
        "connection to its leader.",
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
        doc="The maximum number of bytes per second that this broker, as a leader, sends to "
        "followers for throttled replicas.",
    )
    follower_replication_throttled_rate = setting(
        "follower.replication.throttled.rate",
        LONG_MAX,
        kind=LONG,
        at_least=0,
        dynamic="cluster-wide",
        internal=True,
        doc="The maximum number of bytes per second that this broker, as a follower, fetches "
        "for throttled replicas.",
    )
    replication_quota_window_num = setting(
        "replication.quota.window.num",
        11,
        kind=INT,
        at_least=1,
        doc="The number of time windows over which the broker measures the rate of throttled "
        "replication.",
    )
    replication_quota_window_size_seconds = setting(
        "replication.quota.window.size.seconds",
        1,
        kind=INT,
        at_least=1,
        doc="The length of each time window in which the broker measures the rate of throttled "
        "replication.",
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
        doc="The number of time windows over which the broker measures the rate of copying "
        "replicas between log directories.",
    )
    alter_log_dirs_replication_quota_window_size_seconds = setting(
        "alter.log.dirs.replication.quota.window.size.seconds",
        1,
        kind=INT,
        at_least=1,
        doc="The length of each time window in which the broker measures the rate of copying "
        "replicas between log directories.",
    )
    replica_high_watermark_checkpoint_interval_ms = setting(
        "replica.high.watermark.checkpoint.interval.ms",
        5000,
        kind=LONG,
        doc="How often the broker saves the high watermarks of its partitions to disk.",
    )
    replica_selector_class = optional(
        "replica.selector.class",
        kind=STRING,
        check=_selector_reason,
        doc=f"Set this to {RACK_AWARE} to let consumers read from a replica in their own rack "
        "(KIP-392). If this setting is not configured, consumers read from the leader.",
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
