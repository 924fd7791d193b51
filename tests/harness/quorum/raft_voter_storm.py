"""Injects network partitions and crashes into a Raft cluster while its voter set changes.

If two leaders each change the same even-sized voter set by one voter, their majorities may not
overlap. To provoke that, some runs start with four voters, every leader is asked for changes right
after its election, and the network is partitioned again during elections.
"""

from harness.quorum.raft_cluster import ROUNDS as UPGRADE_ROUNDS
from harness.quorum.raft_cluster import Member, RaftCluster, inject_random_fault

ROUNDS = 15
_CHANGES = 6


def storm_with_changes(seed: int) -> RaftCluster:
    """Run random faults and voter changes on five nodes, of which three or four vote at first."""
    cluster = RaftCluster(seed, 5, voters=3 + seed % 2)
    for member in cluster.members:
        member.start()
    draw = cluster.random.random
    is_over = False

    def split_unless_over() -> None:
        # A sole voter elects itself as it starts, so the last restart can schedule a partition for
        # after the storm. Nothing would heal that one.
        if not is_over:
            split(cluster)

    def elected(member: Member) -> None:
        if draw() < 0.5:
            after_ms = cluster.draw(1, 40)
            cluster.at(cluster.now_ms + after_ms, member, lambda: change_voters(cluster, member))
        if draw() < 0.2:
            cluster.at(cluster.now_ms + cluster.draw(0, 10), member, split_unless_over)

    cluster.when_elected = elected
    for number in range(ROUNDS):
        split(cluster)
        if draw() < 0.3:
            cluster.crash(int(draw() * len(cluster.members)), power=draw() < 0.5)
        for index in range(_CHANGES):
            cluster.append(b"%d/%d" % (number, index))
            cluster.run(cluster.now_ms + cluster.draw(1, 800))
            leading = [member for member in cluster.members if member.leads]
            if leading:
                change_voters(cluster, leading[int(draw() * len(leading))])
            cluster.run(cluster.now_ms + cluster.draw(1, 40))
        start_all(cluster)
    is_over = True
    cluster.when_elected = lambda member: None
    cluster.heal()
    return cluster


def start_all(cluster: RaftCluster) -> None:
    """Restart all nodes that are down."""
    for member in cluster.members:
        if not member.alive:
            member.start()


def split(cluster: RaftCluster) -> None:
    """Heal the network, and then usually partition it into two random sides."""
    cluster.heal()
    if cluster.random.random() < 0.7:
        side = [m.node_id for m in cluster.members if cluster.random.random() < 0.5]
        cluster.isolate(side)


def change_voters(cluster: RaftCluster, leader: Member) -> None:
    """Ask a leader to remove a random node if it is a voter, and to add it otherwise."""
    node_id = int(cluster.random.random() * len(cluster.members))
    if node_id in leader.node.voters:
        leader.ask(cluster.remove_request(node_id))
        return
    request = cluster.add_request(node_id)
    request.ack_when_committed = cluster.random.random() < 0.5
    leader.ask(request)


def storm_over_an_upgrade(seed: int) -> RaftCluster:
    """Run random faults and voter changes while a static quorum is upgraded to a dynamic one."""
    cluster = RaftCluster(seed, 3 + seed % 3)
    for member in cluster.members:
        member.start()
    for number in range(UPGRADE_ROUNDS):
        for index in range(4):
            cluster.append(b"%d/%d" % (number, index))
            cluster.run(cluster.now_ms + cluster.draw(1, 400))
            if cluster.random.random() < 0.3:
                cluster.raise_kraft_version()
            _request_random_voter_change(cluster)
        inject_random_fault(cluster)
    cluster.heal()
    start_all(cluster)
    return cluster


def _request_random_voter_change(cluster: RaftCluster) -> None:
    """Ask the leader to add or remove a random node, even if the request makes no sense."""
    node_id = int(cluster.random.random() * len(cluster.members))
    if cluster.random.random() < 0.5:
        request = cluster.add_request(node_id)
        request.ack_when_committed = cluster.random.random() < 0.5
        cluster.change_voters(request)
    else:
        cluster.change_voters(cluster.remove_request(node_id))
