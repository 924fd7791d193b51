"""Selects the replica that a consumer should fetch from, based on its rack (KIP-392).

The leader redirects the consumer to an in-sync follower in the consumer's rack that has the
requested offset. If there is no such follower, or the leader is in that rack, the leader serves the
fetch itself.
"""

from collections.abc import Callable

from minikafka.server.replication.partition import Partition

NO_PREFERENCE = -1


def nearest_replica(
    partition: Partition,
    fetch_offset: int,
    client_rack: str,
    rack_of: Callable[[int], str | None],
) -> int:
    """Return the id of a follower in `client_rack` to fetch from, or -1 to use the leader.

    If several followers qualify, choose the one with the longest log. `rack_of` must return None
    for brokers that are not alive.
    """
    if not client_rack or rack_of(partition.node_id) == client_rack:
        return NO_PREFERENCE
    near = [
        follower
        for follower in partition.followers.values()
        if follower.replica_id in partition.isr
        and 0 <= follower.log_start_offset <= fetch_offset <= follower.log_end_offset
        and rack_of(follower.replica_id) == client_rack
    ]
    if not near:
        return NO_PREFERENCE
    return max(
        near, key=lambda follower: (follower.log_end_offset, follower.last_caught_up_ms)
    ).replica_id
