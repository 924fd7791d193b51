"""Keys of groups and coordinators that are accepted but not used. See `accepted` for the format."""

from typing import Final

TABLE: Final = """\
group.coordinator.threads: int = 4, 1..
    The number of threads of Kafka's group coordinator. minikafka uses its event loop instead.
group.coordinator.background.threads: int = 2, 1..
    The number of threads with which Kafka resolves regular expressions and computes assignments.
    minikafka uses its event loop instead.
group.coordinator.append.linger.ms: int = -1, -1..
    How long Kafka's group coordinator collects records before it writes them. With -1, Kafka adapts
    the time to the load.
group.coordinator.cached.buffer.max.bytes: int = 1048588, 524288.., cluster-wide
    The size of the largest write buffer that Kafka's group coordinator keeps for reuse.
offsets.load.buffer.size: int = 5242880, 1..
    The number of bytes that Kafka reads at a time when it loads groups and offsets.
transaction.state.log.load.buffer.size: int = 5242880, 1..
    The number of bytes that Kafka reads at a time when it loads transactions.
group.share.assignors: list = simple, non-empty, \
simple/org.apache.kafka.coordinator.group.assignor.SimpleAssignor
    The assignor that distributes partitions among the members of share groups. The only choice is
    "simple".
group.streams.assignors: list = sticky, non-empty, \
sticky/org.apache.kafka.coordinator.group.streams.assignor.StickyTaskAssignor
    The assignors that distribute tasks among the members of streams groups. The only choice is
    "sticky".
group.streams.topology.description.plugin.class: plugin = null, relied_upon
    The Java class that stores the topology descriptions of streams groups (KIP-1331). minikafka
    cannot load Java classes, so it stores no descriptions.
group.streams.num.warmup.replicas: int = 2, 0.., internal
    The maximum number of warm-up tasks in a streams group. As in Kafka 4.4, none are assigned.
group.consumer.assignor.offload.enable: boolean = true, cluster-wide, internal
    Whether Kafka computes the assignments of consumer groups in a background thread.
group.share.assignor.offload.enable: boolean = true, cluster-wide, internal
    Whether Kafka computes the assignments of share groups in a background thread.
group.streams.assignor.offload.enable: boolean = true, cluster-wide, internal
    Whether Kafka computes the assignments of streams groups in a background thread.
share.coordinator.threads: int = 1, 1..
    The number of threads of Kafka's share coordinator. minikafka uses its event loop instead.
share.coordinator.append.linger.ms: int = -1, -1..
    How long Kafka's share coordinator collects records before it writes them. With -1, Kafka adapts
    the time to the load.
share.coordinator.cached.buffer.max.bytes: int = 1048588, 524288.., cluster-wide
    The size of the largest write buffer that Kafka's share coordinator keeps for reuse.
share.coordinator.load.buffer.size: int = 5242880, 1..
    The number of bytes that Kafka reads at a time when it loads share state.
group.consumer.regex.refresh.interval.ms: int = 600000, 10000.., internal
    How often Kafka re-evaluates regular expression subscriptions. minikafka re-evaluates them
    within about ten seconds of a change to topics or ACLs.
group.share.initialize.retry.interval.ms: int = 30000, 1.., internal
    How long Kafka waits before it retries initializing a share partition. minikafka retries with
    the next heartbeat.
group.share.dlq.manager.class.name: string = \
org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager, internal
    The Java class that writes dead letters. minikafka cannot load Java classes.
group.share.persister.class.name: string = \
org.apache.kafka.server.share.persister.DefaultStatePersister, internal
    The Java class that stores share state. minikafka cannot load Java classes.
"""
