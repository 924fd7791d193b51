"""The broker's settings for streams groups (KIP-1071): membership, standby tasks and offsets."""

from minikafka.server.settings.declare import Declared, setting
from minikafka.server.settings.kinds import INT, INT_MAX, LIST, LONG


class StreamsGroupSettings(Declared):
    """The defaults for streams groups, and the limits within which a group can override them."""

    group_streams_session_timeout_ms = setting(
        "group.streams.session.timeout.ms",
        45000,
        kind=INT,
        at_least=1,
        doc="The coordinator removes a member of a streams group that has sent no heartbeat for "
        "this long.",
    )
    group_streams_min_session_timeout_ms = setting(
        "group.streams.min.session.timeout.ms",
        45000,
        kind=INT,
        at_least=1,
        doc="The smallest value allowed for the group config streams.session.timeout.ms.",
    )
    group_streams_max_session_timeout_ms = setting(
        "group.streams.max.session.timeout.ms",
        60000,
        kind=INT,
        at_least=1,
        doc="The largest value allowed for the group config streams.session.timeout.ms.",
    )
    group_streams_heartbeat_interval_ms = setting(
        "group.streams.heartbeat.interval.ms",
        5000,
        kind=INT,
        at_least=1,
        doc="How often the members of a streams group send heartbeats.",
    )
    group_streams_min_heartbeat_interval_ms = setting(
        "group.streams.min.heartbeat.interval.ms",
        5000,
        kind=INT,
        at_least=1,
        doc="The smallest value allowed for the group config streams.heartbeat.interval.ms.",
    )
    group_streams_max_heartbeat_interval_ms = setting(
        "group.streams.max.heartbeat.interval.ms",
        15000,
        kind=INT,
        at_least=1,
        doc="The largest value allowed for the group config streams.heartbeat.interval.ms.",
    )
    group_streams_assignment_interval_ms = setting(
        "group.streams.assignment.interval.ms",
        1000,
        kind=INT,
        at_least=0,
        dynamic="cluster-wide",
        doc="The shortest time between two computations of the target assignment of a streams "
        "group.",
    )
    group_streams_min_assignment_interval_ms = setting(
        "group.streams.min.assignment.interval.ms",
        0,
        kind=INT,
        at_least=0,
        doc="The smallest value allowed for the group config streams.assignment.interval.ms.",
    )
    group_streams_max_assignment_interval_ms = setting(
        "group.streams.max.assignment.interval.ms",
        15000,
        kind=INT,
        at_least=0,
        doc="The largest value allowed for the group config streams.assignment.interval.ms.",
    )
    group_streams_initial_rebalance_delay_ms = setting(
        "group.streams.initial.rebalance.delay.ms",
        3000,
        kind=INT,
        at_least=0,
        doc="How long the coordinator waits for more members before the first rebalance of a "
        "streams group.",
    )
    group_streams_max_size = setting(
        "group.streams.max.size",
        INT_MAX,
        kind=INT,
        at_least=1,
        doc="The maximum number of members in a streams group.",
    )
    group_streams_num_standby_replicas = setting(
        "group.streams.num.standby.replicas",
        0,
        kind=INT,
        at_least=0,
        doc="The number of standby copies of each task in a streams group.",
    )
    group_streams_max_standby_replicas = setting(
        "group.streams.max.standby.replicas",
        2,
        kind=INT,
        at_least=0,
        doc="The largest value allowed for the group config streams.num.standby.replicas.",
    )
    group_streams_rack_aware_assignment_tags = setting(
        "group.streams.rack.aware.assignment.tags",
        (),
        kind=LIST,
        doc="The keys of the client tags that the members of a streams group should send. The "
        "coordinator reports missing tags to the member, but assigns it tasks anyway.",
    )
    group_streams_acceptable_recovery_lag = setting(
        "group.streams.acceptable.recovery.lag",
        10000,
        kind=LONG,
        at_least=0,
        internal=True,
        doc="The largest lag, in offsets, at which a member of a streams group regards a task's "
        "state as caught up.",
    )
    group_streams_task_offset_interval_ms = setting(
        "group.streams.task.offset.interval.ms",
        60000,
        kind=INT,
        at_least=1,
        internal=True,
        doc="How often the members of a streams group report the changelog offsets of their tasks.",
    )
    group_streams_min_task_offset_interval_ms = setting(
        "group.streams.min.task.offset.interval.ms",
        15000,
        kind=INT,
        at_least=1,
        internal=True,
        doc="The smallest value allowed for the group config streams.task.offset.interval.ms.",
    )
    group_streams_max_warmup_replicas = setting(
        "group.streams.max.warmup.replicas",
        20,
        kind=INT,
        at_least=0,
        internal=True,
        doc="The largest value allowed for the group config streams.num.warmup.replicas.",
    )
