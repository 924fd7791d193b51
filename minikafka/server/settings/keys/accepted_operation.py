"""Keys of threads, metrics, quotas and tiered storage that are accepted but not used.

See `accepted` for the format.
"""

from typing import Final

TABLE: Final = """\
num.network.threads: int = 3, 1.., cluster-wide
    Kafka's threads that read and write sockets. One event loop does that here.
num.io.threads: int = 8, 1.., cluster-wide
    Kafka's threads that handle requests. One event loop does that here.
background.threads: int = 10, 1.., cluster-wide
    Kafka's threads for all other work. One event loop does that here.
num.replica.alter.log.dirs.threads: int = null
    Kafka's threads that move replicas between directories.
delete.records.purgatory.purge.interval.requests: int = 1
    How often Kafka sweeps waiting DeleteRecords. Nothing to sweep here.
fetch.purgatory.purge.interval.requests: int = 1000
    How often Kafka sweeps waiting fetches. Nothing to sweep here.
producer.purgatory.purge.interval.requests: int = 1000
    How often Kafka sweeps waiting produces. Nothing to sweep here.
share.fetch.purgatory.purge.interval.requests: int = 1000
    How often Kafka sweeps waiting share fetches. Nothing to sweep here.
log.cleaner.io.buffer.size: int = 524288, 0.., cluster-wide
    Memory for the cleaner's reads and writes.
kafka.metrics.polling.interval.secs: int = 10, 1..
    How often metrics reporters are called.
kafka.metrics.reporters: list =, relied_upon
    Java metrics reporters. Java classes cannot be loaded here.
metric.reporters: list = org.apache.kafka.common.metrics.JmxReporter, cluster-wide, relied_upon
    Java metrics reporters. Java classes cannot be loaded here.
metrics.num.samples: int = 2, 1..
    Samples from which a metric is computed.
metrics.recording.level: string = INFO
    How detailed metrics are recorded.
metrics.sample.window.ms: long = 30000, 1..
    The time that a sample covers.
telemetry.max.bytes: int = 1048576, 1..
    The largest push of client metrics (KIP-714).
client.quota.callback.class: class = null
    A Java class that sets quotas. Java classes cannot be loaded here.
follower.fetch.last.tiered.offset.enable: boolean = false, cluster-wide
    Tiered storage: an empty follower begins behind what is tiered.
log.local.retention.bytes: long = -2, -2.., cluster-wide
    Tiered storage: bytes of a log that stay on local disks. -2: log.retention.bytes.
log.local.retention.ms: long = -2, -2.., cluster-wide
    Tiered storage: how long a log stays on local disks. -2: log.retention.ms.
remote.fetch.max.wait.ms: int = 500, 1.., cluster-wide
    Tiered storage: how long a fetch may wait for remote data.
remote.list.offsets.request.timeout.ms: long = 30000, 1.., cluster-wide
    Tiered storage: how long ListOffsets may wait for remote data.
remote.log.index.file.cache.total.size.bytes: long = 1073741824, 1.., cluster-wide
    Tiered storage: the local cache of remote indexes.
remote.log.manager.copier.thread.pool.size: int = 10, 1.., cluster-wide
    Tiered storage: threads that copy segments.
remote.log.manager.copy.max.bytes.per.second: long = 9223372036854775807, 1.., cluster-wide
    Tiered storage: the rate at which segments are copied.
remote.log.manager.copy.quota.window.num: int = 11, 1..
    Tiered storage: samples of that rate.
remote.log.manager.copy.quota.window.size.seconds: int = 1, 1..
    Tiered storage: the time that such a sample covers.
remote.log.manager.expiration.thread.pool.size: int = 10, 1.., cluster-wide
    Tiered storage: threads that delete expired remote segments.
remote.log.manager.fetch.max.bytes.per.second: long = 9223372036854775807, 1.., cluster-wide
    Tiered storage: the rate at which remote data is read.
remote.log.manager.fetch.quota.window.num: int = 11, 1..
    Tiered storage: samples of that rate.
remote.log.manager.fetch.quota.window.size.seconds: int = 1, 1..
    Tiered storage: the time that such a sample covers.
remote.log.manager.follower.thread.pool.size: int = 2, 1.., cluster-wide
    Tiered storage: threads for partitions that are followed.
remote.log.manager.task.interval.ms: long = 30000, 1..
    Tiered storage: how often there is something to copy or delete.
remote.log.manager.thread.pool.size: int = 2, 1..
    Tiered storage: threads altogether.
remote.log.metadata.custom.metadata.max.bytes: int = 128, 0..
    Tiered storage: the plugin's own metadata of a segment.
remote.log.metadata.manager.class.name: string = \
org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager, non-empty
    Tiered storage: the Java class that keeps its metadata.
remote.log.metadata.manager.class.path: string = null
    Tiered storage: where that class is.
remote.log.metadata.manager.impl.prefix: string = rlmm.config., non-empty
    Tiered storage: the prefix of that class's own keys.
remote.log.metadata.manager.listener.name: string = null, non-empty
    Tiered storage: the listener that class connects to.
remote.log.reader.max.pending.tasks: int = 100, 1..
    Tiered storage: reads that may wait.
remote.log.reader.threads: int = 10, 1.., cluster-wide
    Tiered storage: threads that read remote data.
remote.log.storage.manager.class.name: string = null, non-empty
    Tiered storage: the Java class that stores segments.
remote.log.storage.manager.class.path: string = null
    Tiered storage: where that class is.
remote.log.storage.manager.impl.prefix: string = rsm.config., non-empty
    Tiered storage: the prefix of that class's own keys.
remote.log.index.file.cache.ttl.ms: long = 900000, -1.., internal
    Tiered storage: how long remote indexes stay in that cache.
remote.log.manager.task.retry.backoff.ms: long = 500, 1.., internal
    Tiered storage: the first pause after a failed copy.
remote.log.manager.task.retry.backoff.max.ms: long = 30000, 1.., internal
    Tiered storage: the longest pause after a failed copy.
remote.log.manager.task.retry.jitter: double = 0.2, 0..0.5, internal
    Tiered storage: the part by which such a pause varies.
controller.performance.sample.period.ms: long = 60000, 100.., internal
    How often Kafka's controller logs how long its events took.
controller.performance.always.log.threshold.ms: long = 2000, 0.., internal
    Events of Kafka's controller that take longer are always logged.
internal.metadata.delete.delay.millis: long = 60000, internal
    How long deleted files of the metadata log stay on disk.
internal.metadata.log.segment.bytes: int = null, internal
    A segment size of the metadata log below the least one; for Kafka's own tests.
internal.metadata.max.batch.size.in.bytes: int = 8388608, internal
    The largest batch of the metadata log; for Kafka's own tests.
server.max.startup.time.ms: long = 9223372036854775807, 0.., internal
    How long Kafka's start may take.
unclean.leader.election.interval.ms: long = 300000, 1.., internal
    How often Kafka looks for partitions that may have an unclean leader.
unstable.api.versions.enable: boolean = false, internal
    Whether versions of APIs that are not released are offered. There are none here.
unstable.feature.versions.enable: boolean = false, internal
    Whether levels of features that are not released are offered. There are none here.
remote.log.storage.system.enable: boolean = false, relied_upon
    Tiered storage altogether. minikafka has none.
"""
