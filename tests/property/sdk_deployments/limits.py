"""The only cases in which a deployment may break a promise.

The manual names each of them in `docs/reference/api/consumer.md#limits-of-deployments`.
"""

from property.sdk_deployments.plans import ASSIGNORS, HEARTBEAT_S, SESSION_S

from minikafka.protocol.errors import ErrorCode

_FORGOTTEN_AFTER_S = 2 * SESSION_S
"""How long a group may keep a member that has not left. A new coordinator restarts its session."""
_STARTUP_S = 0.1
_FINAL_COMMIT_S = 4
"""The part of the default `close_timeout_ms` after which a consumer gives up its last commit."""
_RECONNECT_S = 2
"""How long retransmissions and the backoff between connections may outlast a short fault."""


def is_shut_out(instance, at):
    """Return whether an instance may be unable to commit what it has read at this time."""
    return instance.is_replaced or at <= instance.cut_off_until


def excuses_second_owner(instance, now):
    """Return whether the group may have given an instance's partitions away without telling it."""
    expires_at = instance.cut_off_at + SESSION_S - 2 * HEARTBEAT_S
    return instance.is_replaced or expires_at <= now <= instance.cut_off_until


def excuses_repeat(first, first_at, second, now, instances):
    """Return whether `second` may receive a record that `first` has received at `first_at`."""
    if _has_vanished(first, now) or is_shut_out(first, first_at) or is_shut_out(second, now):
        return True
    # A classic member can lose its generation when the last KIP-848 members leave.
    # It then loses its partitions, or fails to commit when it revokes them.
    if first.release.is_modern or first.released_at < first_at:
        return False
    return any(
        each.release.is_modern and (each.is_stopping or each.is_replaced or each.has_crashed)
        for each in _members_since(first.released_at, instances)
    )


def excuses_failure(instance, error, now, instances, coordinator_moves):
    """Return whether the group may refuse an instance with this error."""
    others = [each for each in _members_since(now, instances) if each is not instance]
    match getattr(error, "code", None):
        case ErrorCode.FENCED_INSTANCE_ID:
            return instance.successor is not None
        case ErrorCode.UNRELEASED_INSTANCE_ID:  # A KIP-848 predecessor has not left the group.
            return any(
                each.successor
                or _has_vanished(each, now)
                or is_shut_out(each, min(each.ended_at, now))
                for each in others
                if each.slot == instance.slot and each.release.is_modern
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


def _has_vanished(instance, now):
    """Return whether an instance has crashed, or a fault has used up its time for closing."""
    gives_up_at = instance.stopping_at + _FINAL_COMMIT_S
    return instance.has_crashed or (
        gives_up_at < min(instance.ended_at, now)
        and any(start < gives_up_at < end + _RECONNECT_S for start, end in instance.disturbances)
    )


def _members_since(at, instances):
    return [each for each in instances if each.ended_at + _FORGOTTEN_AFTER_S > at]


def _is_compatible(instance, member, coordinator_moves):
    """Return whether the coordinator certainly knows an assignor that both instances offer."""
    offered = [
        each in ASSIGNORS[instance.release.style] for each in ASSIGNORS[member.release.style]
    ]
    # A new coordinator knows only the assignor that the group had chosen.
    has_moved = any(at > member.started_at for at in coordinator_moves)
    return all(offered) if has_moved else any(offered)
