"""The only cases in which a deployment may break a promise.

The manual names them in `docs/reference/api/consumer.md#limits-of-deployments`, except that a
client cannot start without a broker, which is in `docs/reference/api/networks.md`.
"""

from functools import partial

from property.sdk_deployments.plans import ASSIGNORS, HEARTBEAT_S, SESSION_S

from minikafka.protocol.errors import ErrorCode
from minikafka_client import Timeout

_FORGOTTEN_AFTER_S = 2 * SESSION_S
"""How long a group may keep a member that has not left. A new coordinator restarts its session."""
_STARTUP_S = 0.1
_CONNECT_TIMEOUT_S = 10
_FINAL_COMMIT_S = 4
"""The part of the default `close_timeout_ms` after which a consumer gives up its last commit."""
_RECONNECT_S = 2
"""How long retransmissions and the backoff between connections may outlast a short fault."""
_REQUEST_S = 0.5
"""How long a request to the coordinator may take without a fault."""
_EXPIRY_S = SESSION_S - HEARTBEAT_S - _REQUEST_S
"""How soon after a cut-off a session can expire. It began with the preceding heartbeat."""


def excuses_second_owner(instance, now):
    """Return whether the group may have given an instance's partitions away without telling it."""
    if any(start + _EXPIRY_S <= now <= end for start, end in instance.cut_offs):
        return True
    if instance.ended_at <= now and _has_failed_to_close(instance, now):
        return True  # The time for closing may have ended before `on_revoked` did.
    if not instance.is_replaced:
        return False
    noticed_at = _answered_by(instance, instance.successor.joined_at + HEARTBEAT_S)
    return now <= noticed_at + instance.release.revocation_s


def excuses_repeat(first, second, committed_at, now, instances):
    """Return whether a record of the `Ownership` `first` may be delivered again in `second`.

    `committed_at` is when the group first committed an offset beyond the record, or infinity.
    """
    if first is second or committed_at < second.assigned_at:
        return False
    if second.assigned_at < first.assigned_at:  # The former owner is reading beside the next one.
        return excuses_second_owner(second.instance, now)
    return _could_not_commit(first, now) or _has_met_downgrade(first, instances)


def excuses_failure(instance, error, now, instances, coordinator_moves):
    """Return whether an instance may fail with this error."""
    if isinstance(error, Timeout):  # The instance was cut off during its whole start.
        return abs(now - instance.started_at - _CONNECT_TIMEOUT_S) < _STARTUP_S and any(
            start < instance.started_at + _STARTUP_S and now <= end
            for start, end in instance.cut_offs
        )
    others = [
        each
        for each in instances
        if _may_have_session(each, now, coordinator_moves)
        if each is not instance
        if not _has_left(each, instance.started_at) or _is_restored(each, coordinator_moves)
    ]
    match getattr(error, "code", None):
        case ErrorCode.FENCED_INSTANCE_ID:
            return instance.is_replaced or bool(instance.successor and instance.cut_offs)
        case ErrorCode.UNRELEASED_INSTANCE_ID:
            return instance.release.is_modern and any(
                each.slot == instance.slot and each.release.is_modern for each in others
            )
        case ErrorCode.INCONSISTENT_GROUP_PROTOCOL:
            return not all(
                _is_compatible(instance, each, coordinator_moves)
                for each in others
                if not each.release.is_modern
            )
    return False


def first_owed_at(reader):
    """Return from when `start="latest"` owes a partition's records, given their first reader.

    That instance skips what was written before it started, even in a partition that was added while
    the group was running.
    """
    return reader.started_at + _STARTUP_S


def _could_not_commit(ownership, now):
    """Return whether a crash, a replacement or an outage came before an ownership's last commit."""
    instance = ownership.instance
    due_at = min(now, _answered_by(instance, ownership.released_at))
    return (
        (instance.has_crashed and instance.ended_at <= due_at)
        or (instance.is_replaced and instance.replaced_at <= due_at)
        or (instance.stopping_at <= due_at and _has_failed_to_close(instance, now))
        or any(
            start <= due_at and ownership.assigned_at <= end and start + _EXPIRY_S <= now
            for start, end in instance.cut_offs
        )
    )


def _has_met_downgrade(ownership, instances):
    """Return whether a classic member's ownership ended just after the last KIP-848 member left.

    The member can then lose its generation and its partitions, or fail to commit in a revocation.
    """
    instance, released_at = ownership.instance, ownership.released_at
    due_at = _answered_by(instance, released_at)
    modern = [
        each
        for each in _members_since(released_at, instances)
        if each.release.is_modern
        and (each.release.is_static or not _has_left(each, ownership.assigned_at - HEARTBEAT_S))
    ]
    departure_at = partial(_departure_at, since=released_at - _FORGOTTEN_AFTER_S)
    departures = [at for at in map(departure_at, modern) if at <= due_at]
    if instance.release.is_modern or not departures:
        return False
    return not any(
        each.joined_at < min(departures) and departure_at(each) > due_at for each in modern
    )


def _departure_at(instance, since):
    """Return the earliest time at which an instance may have left the group, or infinity.

    A cut-off that ended before `since` does not count, because the instance has joined again.
    """
    expiries = [start + _EXPIRY_S for start, end in instance.cut_offs if end >= since]
    return min(instance.stopping_at, instance.ended_at, instance.replaced_at, *expiries)


def _answered_by(instance, at):
    """Return by when the coordinator has answered a request that an instance sends at this time."""
    for start, end in sorted(_outages(instance)):
        if start <= at + _REQUEST_S:
            at = max(at, end)
    return at + _REQUEST_S


def _outages(instance):
    return instance.cut_offs + [[start, end + _RECONNECT_S] for start, end in instance.disturbances]


def _has_failed_to_close(instance, now):
    """Return whether a fault has used up an instance's time for closing."""
    gives_up_at = instance.stopping_at + _FINAL_COMMIT_S
    return gives_up_at < min(instance.ended_at, now) and any(
        start < gives_up_at < end for start, end in _outages(instance)
    )


def _has_left(instance, at):
    """Return whether an instance must have told the coordinator by this time that it is leaving."""
    release = instance.release
    return instance.ended_at <= at and not (
        (release.is_static and not release.is_modern)
        or instance.has_crashed
        or _has_failed_to_close(instance, at)
        # A member does not wait for an unreachable coordinator only in order to leave.
        or any(start <= instance.ended_at <= end for start, end in _outages(instance))
    )


def _is_restored(instance, coordinator_moves):
    """Return whether a new coordinator may have loaded a classic member that had already left.

    As in Kafka, the departure is stored only when the next rebalance ends.
    """
    stored_at = instance.ended_at + HEARTBEAT_S + _REQUEST_S
    return (
        not instance.release.is_modern
        and any(instance.ended_at < at for at in coordinator_moves)
        and any(instance.ended_at <= start <= stored_at for start, _ in instance.disturbances)
    )


def _members_since(at, instances):
    return [each for each in instances if each.ended_at + _FORGOTTEN_AFTER_S > at]


def _may_have_session(instance, now, coordinator_moves):
    """Return whether an instance's session can still run. Each new coordinator restarts it."""
    expires_at = instance.ended_at + SESSION_S
    for moved_at in (min(each, now) for each in coordinator_moves):
        if instance.ended_at < moved_at <= expires_at + _RECONNECT_S:
            expires_at = moved_at + SESSION_S
    return now < expires_at + _REQUEST_S


def _is_compatible(instance, member, coordinator_moves):
    """Return whether the coordinator certainly knows an assignor that both instances offer."""
    offered = [
        each in ASSIGNORS[instance.release.style] for each in ASSIGNORS[member.release.style]
    ]
    # A new coordinator knows only the assignor that the group had chosen.
    has_moved = any(at > member.started_at for at in coordinator_moves)
    return all(offered) if has_moved else any(offered)
