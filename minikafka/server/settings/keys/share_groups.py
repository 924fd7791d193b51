"""The broker's settings for share groups (KIP-932): membership, record locks and
delivery limits.
"""

from minikafka.server.settings.declare import Declared, setting
from minikafka.server.settings.kinds import BOOLEAN, INT, STRING


class ShareGroupSettings(Declared):
    """The defaults for share groups, and the limits within which a group can override them."""

    group_share_session_timeout_ms = setting(
        "group.share.session.timeout.ms",
        45000,
        kind=INT,
        at_least=1,
        doc="The coordinator removes a member of a share group that has sent no heartbeat for this "
        "long.",
    )
    group_share_min_session_timeout_ms = setting(
        "group.share.min.session.timeout.ms",
        45000,
        kind=INT,
        at_least=1,
        doc="The smallest value allowed for the group config share.session.timeout.ms.",
    )
    group_share_max_session_timeout_ms = setting(
        "group.share.max.session.timeout.ms",
        60000,
        kind=INT,
        at_least=1,
        doc="The largest value allowed for the group config share.session.timeout.ms.",
    )
    group_share_heartbeat_interval_ms = setting(
        "group.share.heartbeat.interval.ms",
        5000,
        kind=INT,
        at_least=1,
        doc="How often the members of a share group send heartbeats.",
    )
    group_share_min_heartbeat_interval_ms = setting(
        "group.share.min.heartbeat.interval.ms",
        5000,
        kind=INT,
        at_least=1,
        doc="The smallest value allowed for the group config share.heartbeat.interval.ms.",
    )
    group_share_max_heartbeat_interval_ms = setting(
        "group.share.max.heartbeat.interval.ms",
        15000,
        kind=INT,
        at_least=1,
        doc="The largest value allowed for the group config share.heartbeat.interval.ms.",
    )
    group_share_assignment_interval_ms = setting(
        "group.share.assignment.interval.ms",
        1000,
        kind=INT,
        at_least=0,
        dynamic="cluster-wide",
        doc="The shortest time between two computations of the target assignment of a share group.",
    )
    group_share_min_assignment_interval_ms = setting(
        "group.share.min.assignment.interval.ms",
        0,
        kind=INT,
        at_least=0,
        doc="The smallest value allowed for the group config share.assignment.interval.ms.",
    )
    group_share_max_assignment_interval_ms = setting(
        "group.share.max.assignment.interval.ms",
        15000,
        kind=INT,
        at_least=0,
        doc="The largest value allowed for the group config share.assignment.interval.ms.",
    )
    group_share_delivery_count_limit = setting(
        "group.share.delivery.count.limit",
        5,
        kind=INT,
        at_least=2,
        at_most=10,
        doc="How many times a record is delivered to a share group before the broker archives "
        "the record. An archived record is not delivered to that group again.",
    )
    group_share_min_delivery_count_limit = setting(
        "group.share.min.delivery.count.limit",
        2,
        kind=INT,
        at_least=2,
        at_most=5,
        doc="The smallest value allowed for the group config share.delivery.count.limit.",
    )
    group_share_max_delivery_count_limit = setting(
        "group.share.max.delivery.count.limit",
        10,
        kind=INT,
        at_least=5,
        at_most=25,
        doc="The largest value allowed for the group config share.delivery.count.limit.",
    )
    group_share_partition_max_record_locks = setting(
        "group.share.partition.max.record.locks",
        2000,
        kind=INT,
        at_least=100,
        at_most=10000,
        doc="The maximum number of records per partition that can be in flight for a share group.",
    )
    group_share_min_partition_max_record_locks = setting(
        "group.share.min.partition.max.record.locks",
        100,
        kind=INT,
        at_least=100,
        at_most=2000,
        doc="The smallest value allowed for the group config share.partition.max.record.locks.",
    )
    group_share_max_partition_max_record_locks = setting(
        "group.share.max.partition.max.record.locks",
        4000,
        kind=INT,
        at_least=2000,
        at_most=10000,
        doc="The largest value allowed for the group config share.partition.max.record.locks.",
    )
    group_share_record_lock_duration_ms = setting(
        "group.share.record.lock.duration.ms",
        30000,
        kind=INT,
        at_least=1000,
        at_most=3600000,
        doc="How long a record stays locked for the member of a share group that acquired it. "
        "If the member does not acknowledge the record in that time, the record can be "
        "delivered again.",
    )
    group_share_min_record_lock_duration_ms = setting(
        "group.share.min.record.lock.duration.ms",
        15000,
        kind=INT,
        at_least=1000,
        at_most=30000,
        doc="The smallest value allowed for the group config share.record.lock.duration.ms.",
    )
    group_share_max_record_lock_duration_ms = setting(
        "group.share.max.record.lock.duration.ms",
        60000,
        kind=INT,
        at_least=30000,
        at_most=3600000,
        doc="The largest value allowed for the group config share.record.lock.duration.ms.",
    )
    group_share_max_share_sessions = setting(
        "group.share.max.share.sessions",
        2000,
        kind=INT,
        at_least=1,
        doc="The maximum number of share sessions that this broker keeps.",
    )
    group_share_max_size = setting(
        "group.share.max.size",
        200,
        kind=INT,
        at_least=1,
        at_most=1000,
        doc="The maximum number of members in a share group.",
    )
    errors_deadletterqueue_auto_create_topics_enable = setting(
        "errors.deadletterqueue.auto.create.topics.enable",
        False,
        kind=BOOLEAN,
        dynamic="cluster-wide",
        doc="Whether the broker creates a share group's dead-letter topic if the topic does not "
        "exist when a dead letter is due. This does not depend on auto.create.topics.enable.",
    )
    errors_deadletterqueue_topic_name_prefix = setting(
        "errors.deadletterqueue.topic.name.prefix",
        "dlq.",
        kind=STRING,
        dynamic="cluster-wide",
        doc="The broker writes a share group's dead letters only to a topic whose name begins with "
        "this text. An empty prefix allows every name.",
    )
