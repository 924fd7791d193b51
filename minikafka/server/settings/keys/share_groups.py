"""The broker's settings for share groups (KIP-932): membership, record locks and
delivery limits.
"""

from minikafka.server.settings.declare import Declared, setting
from minikafka.server.settings.kinds import INT


class ShareGroupSettings(Declared):
    """The defaults for share groups, and the limits within which a group can override them."""

    group_share_session_timeout_ms = setting(
        "group.share.session.timeout.ms",
        45000,
        kind=INT,
        at_least=1,
        doc="A share member that was not heard of for this long is removed.",
    )
    group_share_min_session_timeout_ms = setting(
        "group.share.min.session.timeout.ms",
        45000,
        kind=INT,
        at_least=1,
        doc="The lowest share.session.timeout.ms of a group.",
    )
    group_share_max_session_timeout_ms = setting(
        "group.share.max.session.timeout.ms",
        60000,
        kind=INT,
        at_least=1,
        doc="The highest share.session.timeout.ms of a group.",
    )
    group_share_heartbeat_interval_ms = setting(
        "group.share.heartbeat.interval.ms",
        5000,
        kind=INT,
        at_least=1,
        doc="How often a share member is told to heartbeat.",
    )
    group_share_min_heartbeat_interval_ms = setting(
        "group.share.min.heartbeat.interval.ms",
        5000,
        kind=INT,
        at_least=1,
        doc="The lowest share.heartbeat.interval.ms of a group.",
    )
    group_share_max_heartbeat_interval_ms = setting(
        "group.share.max.heartbeat.interval.ms",
        15000,
        kind=INT,
        at_least=1,
        doc="The highest share.heartbeat.interval.ms of a group.",
    )
    group_share_assignment_interval_ms = setting(
        "group.share.assignment.interval.ms",
        1000,
        kind=INT,
        at_least=0,
        dynamic="cluster-wide",
        doc="The shortest time between two assignments of a share group.",
    )
    group_share_min_assignment_interval_ms = setting(
        "group.share.min.assignment.interval.ms",
        0,
        kind=INT,
        at_least=0,
        doc="The lowest share.assignment.interval.ms of a group.",
    )
    group_share_max_assignment_interval_ms = setting(
        "group.share.max.assignment.interval.ms",
        15000,
        kind=INT,
        at_least=0,
        doc="The highest share.assignment.interval.ms of a group.",
    )
    group_share_delivery_count_limit = setting(
        "group.share.delivery.count.limit",
        5,
        kind=INT,
        at_least=2,
        at_most=10,
        doc="How often a record is offered before it is given up.",
    )
    group_share_min_delivery_count_limit = setting(
        "group.share.min.delivery.count.limit",
        2,
        kind=INT,
        at_least=2,
        at_most=5,
        doc="The lowest share.delivery.count.limit of a group.",
    )
    group_share_max_delivery_count_limit = setting(
        "group.share.max.delivery.count.limit",
        10,
        kind=INT,
        at_least=5,
        at_most=25,
        doc="The highest share.delivery.count.limit of a group.",
    )
    group_share_partition_max_record_locks = setting(
        "group.share.partition.max.record.locks",
        2000,
        kind=INT,
        at_least=100,
        at_most=10000,
        doc="Records of a partition that may be handed out at a time.",
    )
    group_share_min_partition_max_record_locks = setting(
        "group.share.min.partition.max.record.locks",
        100,
        kind=INT,
        at_least=100,
        at_most=2000,
        doc="The lowest share.partition.max.record.locks of a group.",
    )
    group_share_max_partition_max_record_locks = setting(
        "group.share.max.partition.max.record.locks",
        4000,
        kind=INT,
        at_least=2000,
        at_most=10000,
        doc="The highest share.partition.max.record.locks of a group.",
    )
    group_share_record_lock_duration_ms = setting(
        "group.share.record.lock.duration.ms",
        30000,
        kind=INT,
        at_least=1000,
        at_most=3600000,
        doc="How long a record is handed out before another member may have it.",
    )
    group_share_min_record_lock_duration_ms = setting(
        "group.share.min.record.lock.duration.ms",
        15000,
        kind=INT,
        at_least=1000,
        at_most=30000,
        doc="The lowest share.record.lock.duration.ms of a group.",
    )
    group_share_max_record_lock_duration_ms = setting(
        "group.share.max.record.lock.duration.ms",
        60000,
        kind=INT,
        at_least=30000,
        at_most=3600000,
        doc="The highest share.record.lock.duration.ms of a group.",
    )
    group_share_max_share_sessions = setting(
        "group.share.max.share.sessions",
        2000,
        kind=INT,
        at_least=1,
        doc="Share sessions that this broker keeps at a time.",
    )
    group_share_max_size = setting(
        "group.share.max.size",
        200,
        kind=INT,
        at_least=1,
        at_most=1000,
        doc="Members of a share group.",
    )
