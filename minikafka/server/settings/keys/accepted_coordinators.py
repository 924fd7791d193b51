"""Keys of groups and coordinators that are accepted but not used. See `accepted` for the format."""

from typing import Final

TABLE: Final = """\
group.coordinator.threads: int = 4, 1..
    Kafka's threads of the group coordinator. There are none here.
group.coordinator.background.threads: int = 2, 1..
    Kafka's threads for regular expressions and assignments. There are none here.
group.coordinator.append.linger.ms: int = -1, -1..
    How long the group coordinator gathers records before it writes. -1: as the load suggests.
group.coordinator.cached.buffer.max.bytes: int = 1048588, 524288.., cluster-wide
    The largest write buffer that the group coordinator keeps for another use.
offsets.load.buffer.size: int = 5242880, 1..
    Bytes that are read at a time while groups are loaded.
transaction.state.log.load.buffer.size: int = 5242880, 1..
    Bytes that are read at a time while transactions are loaded.
group.share.assignors: list = simple, non-empty, \
simple/org.apache.kafka.coordinator.group.assignor.SimpleAssignor
    The assignor of share groups. There is only this one.
share.coordinator.threads: int = 1, 1..
    Kafka's threads of the share coordinator. There are none here.
share.coordinator.append.linger.ms: int = -1, -1..
    How long the share coordinator gathers records before it writes. -1: as the load suggests.
share.coordinator.cached.buffer.max.bytes: int = 1048588, 524288.., cluster-wide
    The largest write buffer that the share coordinator keeps for another use.
share.coordinator.load.buffer.size: int = 5242880, 1..
    Bytes that are read at a time while share states are loaded.
group.consumer.regex.refresh.interval.ms: int = 600000, 10000.., internal
    How often regular expressions of subscriptions are resolved anew. Here they are within about ten
    seconds of a change of topics or ACLs.
group.share.initialize.retry.interval.ms: int = 30000, 1.., internal
    The pause before a share state that was not initialized is tried again. Here the next
    heartbeat does that.
group.share.persister.class.name: string = \
org.apache.kafka.server.share.persister.DefaultStatePersister, internal
    The Java class that keeps share states. Java classes cannot be loaded here.
"""
