"""Diagnoses replicas and voters that would fail together, because they share a host or a rack."""

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Final

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.wording import command, named, partition_names
from minikafka.operations import Health
from minikafka.operations.topics import partition_states

_MANUAL: Final = 'See "Several nodes on one host" in docs/operating/growing.md.'
_LOOPBACK_NAMES: Final = {"localhost": "127.0.0.1", "::1": "127.0.0.1"}

Locations = Mapping[int, str]
"""The name of the host or the rack of each node for which it is known."""


def judge_placement(health: Health) -> Iterator[Finding]:
    """Yield a diagnosis if the loss of one host or rack would take more replicas of a partition
    than necessary, or a majority of the voters.

    Racks are checked too, because containers on one host have different addresses.
    """
    hosts = _hosts(health)
    racks = {each.node_id: each.rack for each in health.overview.brokers if each.rack}
    for check in (_replicas_together, _voters_together):
        if found := check(health, "host", hosts) or check(health, "rack", racks):
            yield found


def _hosts(health: Health) -> Locations:
    """Return the host that each node advertises. A node with both roles counts as a broker, since
    its controller listener may have another name for the same host.
    """
    quorum = health.overview.quorum
    hosts = {
        voter.replica_id: host
        for voter in (quorum.voters if quorum else ())
        for host, _ in voter.listeners.values()
    }
    hosts |= {each.node_id: each.host for each in health.overview.brokers}
    return {id_: _LOOPBACK_NAMES.get(host.lower(), host.lower()) for id_, host in hosts.items()}


def _replicas_together(health: Health, kind: str, locations: Locations) -> Finding | None:
    available = {locations.get(each.node_id) for each in health.overview.brokers} - {None}
    moving = set(health.reassigning)
    crowded = {}
    for partition, state in partition_states(health.topics):
        used = [locations[id_] for id_ in state.replicas if id_ in locations]
        if len(set(used)) < min(len(used), len(available)) and partition not in moving:
            crowded[partition] = max(used, key=used.count)
    if not crowded:
        return None
    names = partition_names(crowded)
    return Finding(
        "replicas-on-one-host",
        f"Several replicas of {named('partition', names)} share "
        f"{named(kind, sorted(set(crowded.values())))}, although another {kind} has none. The loss "
        f"of one {kind} can stop writes or lose records.",
        "Make sure that every broker has broker.rack, with the same value for the brokers of a "
        f"host. Then run {command('partitions', 'reassign', '--all', '--execute')}. {_MANUAL}",
        names,
    )


def _voters_together(health: Health, kind: str, locations: Locations) -> Finding | None:
    quorum = health.overview.quorum
    voters = [] if quorum is None else [each.replica_id for each in quorum.voters]
    counts = Counter(locations[id_] for id_ in voters if id_ in locations)
    location_count = len(set(locations.values()))
    crowded = next((name for name, count in counts.items() if 2 * count > len(voters)), None)
    if crowded is None or location_count < 2:
        return None
    together = sorted(id_ for id_ in voters if locations.get(id_) == crowded)
    return Finding(
        "voters-on-one-host",
        f"The {kind} {crowded} has a majority of the voters ({named('node', together)}). Without "
        f"that {kind}, topics cannot be changed and leaders cannot be elected.",
        f"Run one voter on each of three {kind}s. {_MANUAL}",
        tuple(map(str, together)),
        # No placement avoids this with one voter, or with two hosts.
        is_note=len(voters) == 1 or location_count == 2,
    )
