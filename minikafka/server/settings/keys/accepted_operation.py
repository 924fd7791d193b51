"""Keys of threads, metrics, quotas and tiered storage that are accepted but not used.

See `accepted` for the format.
"""

from typing import Final

TABLE: Final = """\
num.network.threads: int = 3, 1.., cluster-wide
    The number of threads with which Kafka reads and writes sockets. minikafka uses one event loop
    instead.
num.io.threads: int = 8, 1.., cluster-wide
    The number of threads with which Kafka handles requests. minikafka uses one event loop instead.
background.threads: int = 10, 1.., cluster-wide
    The number of threads for Kafka's background tasks. minikafka uses one event loop instead.
num.replica.alter.log.dirs.threads: int = null
    The number of threads with which Kafka moves replicas between log directories.
delete.records.purgatory.purge.interval.requests: int = 1
    How often Kafka cleans up its list of delayed DeleteRecords requests. minikafka needs no such
    cleanup.
fetch.purgatory.purge.interval.requests: int = 1000
    How often Kafka cleans up its list of delayed Fetch requests. minikafka needs no such cleanup.
producer.purgatory.purge.interval.requests: int = 1000
    How often Kafka cleans up its list of delayed Produce requests. minikafka needs no such cleanup.
share.fetch.purgatory.purge.interval.requests: int = 1000
    How often Kafka cleans up its list of delayed ShareFetch requests. minikafka needs no such
    cleanup.
log.cleaner.io.buffer.size: int = 524288, 0.., cluster-wide
    The memory in bytes for the read and write buffers of Kafka's log cleaner.
kafka.metrics.polling.interval.secs: int = 10, 1..
    How often Kafka calls the reporters in kafka.metrics.reporters.
kafka.metrics.reporters: list =, relied_upon
    The Java classes that report Kafka's metrics. minikafka cannot load Java classes.
metric.reporters: list = org.apache.kafka.common.metrics.JmxReporter, cluster-wide, relied_upon
    The Java classes that report Kafka's metrics. minikafka cannot load Java classes.
metrics.num.samples: int = 2, 1..
    The number of samples from which Kafka computes a metric.
metrics.recording.level: string = INFO
    The level of detail at which Kafka records metrics.
metrics.sample.window.ms: long = 30000, 1..
    The length of each sample from which Kafka computes a metric.
telemetry.max.bytes: int = 1048576, 1..
    The size limit for the metrics that a client pushes in one request (KIP-714).
client.quota.callback.class: class = null
    A Java class that computes client quotas. The node fails at startup if this is set, because
    minikafka cannot load Java classes.
follower.fetch.last.tiered.offset.enable: boolean = false, cluster-wide
    Whether an empty follower starts replicating after the last offset in tiered storage.
log.remote.copy.lag.bytes: long = -1, -1.., cluster-wide
    How many newer bytes a partition must have before a segment is copied to tiered storage. -1
    selects the value of log.local.retention.bytes.
log.remote.copy.lag.ms: long = 0, -1.., cluster-wide
    How old a segment must be before it is copied to tiered storage. -1 selects the value of
    log.local.retention.ms.
log.local.retention.bytes: long = -2, -2.., cluster-wide
    How many bytes of a partition stay on local disk if tiered storage is enabled. -2 selects the
    value of log.retention.bytes.
log.local.retention.ms: long = -2, -2.., cluster-wide
    How long segments stay on local disk if tiered storage is enabled. -2 selects the value of
    log.retention.ms.
remote.fetch.max.wait.ms: int = 500, 1.., cluster-wide
    How long a fetch waits for data from tiered storage.
remote.list.offsets.request.timeout.ms: long = 30000, 1.., cluster-wide
    How long ListOffsets waits for data from tiered storage.
remote.log.index.file.cache.total.size.bytes: long = 1073741824, 1.., cluster-wide
    The size of the local cache for index files from tiered storage.
remote.log.manager.copier.thread.pool.size: int = 10, 1.., cluster-wide
    The number of threads that copy segments to tiered storage.
remote.log.manager.copy.max.bytes.per.second: long = 9223372036854775807, 1.., cluster-wide
    The limit on the rate at which segments are copied to tiered storage.
remote.log.manager.copy.quota.window.num: int = 11, 1..
    The number of time windows over which Kafka measures the rate of copying to tiered storage.
remote.log.manager.copy.quota.window.size.seconds: int = 1, 1..
    The length of each time window in which Kafka measures the rate of copying to tiered storage.
remote.log.manager.expiration.thread.pool.size: int = 10, 1.., cluster-wide
    The number of threads that delete expired segments from tiered storage.
remote.log.manager.fetch.max.bytes.per.second: long = 9223372036854775807, 1.., cluster-wide
    The limit on the rate at which data is read from tiered storage.
remote.log.manager.fetch.quota.window.num: int = 11, 1..
    The number of time windows over which Kafka measures the rate of reading from tiered storage.
remote.log.manager.fetch.quota.window.size.seconds: int = 1, 1..
    The length of each time window in which Kafka measures the rate of reading from tiered storage.
remote.log.manager.follower.thread.pool.size: int = 2, 1.., cluster-wide
    The number of threads for the tiered storage tasks of follower replicas.
remote.log.manager.task.interval.ms: long = 30000, 1..
    How often Kafka checks for segments to copy to or delete from tiered storage.
remote.log.manager.thread.pool.size: int = 2, 1..
    The size of the thread pool for tiered storage tasks.
remote.log.metadata.custom.metadata.max.bytes: int = 128, 0..
    The size limit for the metadata that a tiered storage plugin attaches to a segment.
remote.log.metadata.manager.class.name: string = \
org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager, non-empty
    The Java class that stores the metadata of tiered storage.
remote.log.metadata.manager.class.path: string = null
    The class path of the tiered storage metadata manager.
remote.log.metadata.manager.impl.prefix: string = rlmm.config., non-empty
    The prefix of the keys that are passed to the tiered storage metadata manager.
remote.log.metadata.manager.listener.name: string = null, non-empty
    The listener to which the tiered storage metadata manager connects.
remote.log.reader.max.pending.tasks: int = 100, 1..
    The maximum number of queued reads from tiered storage.
remote.log.reader.threads: int = 10, 1.., cluster-wide
    The number of threads that read from tiered storage.
remote.log.storage.manager.class.name: string = null, non-empty
    The Java class that stores segments in tiered storage.
remote.log.storage.manager.class.path: string = null
    The class path of the tiered storage plugin.
remote.log.storage.manager.impl.prefix: string = rsm.config., non-empty
    The prefix of the keys that are passed to the tiered storage plugin.
remote.log.index.file.cache.ttl.ms: long = 900000, -1.., internal
    How long index files from tiered storage stay in the local cache.
remote.log.manager.task.retry.backoff.ms: long = 500, 1.., internal
    The initial delay before a failed copy to tiered storage is retried.
remote.log.manager.task.retry.backoff.max.ms: long = 30000, 1.., internal
    The longest delay before a failed copy to tiered storage is retried.
remote.log.manager.task.retry.jitter: double = 0.2, 0..0.5, internal
    The fraction by which the retry delay for tiered storage varies randomly.
controller.performance.sample.period.ms: long = 60000, 100.., internal
    How often Kafka's controller logs how long its events took.
controller.performance.always.log.threshold.ms: long = 2000, 0.., internal
    Kafka's controller logs every event that takes longer than this.
internal.metadata.delete.delay.millis: long = 60000, internal
    How long Kafka keeps the deleted files of the metadata log on disk.
internal.metadata.log.segment.bytes: int = null, internal
    A segment size for the metadata log that may be below the normal minimum. Kafka uses it in its
    own tests.
internal.metadata.max.batch.size.in.bytes: int = 8388608, internal
    The size limit for a batch in the metadata log. Kafka uses it in its own tests.
server.max.startup.time.ms: long = 9223372036854775807, 0.., internal
    The time limit for the startup of a Kafka node.
unstable.api.versions.enable: boolean = false, internal
    Whether Kafka offers unreleased API versions. minikafka offers none.
unstable.feature.versions.enable: boolean = false, internal
    Whether Kafka offers unreleased feature levels. minikafka offers none.
remote.log.storage.system.enable: boolean = false, relied_upon
    Whether the broker enables tiered storage. minikafka has no tiered storage.
"""
