"""Tests Raft with three and five nodes under crashes, power loss, network cuts and resignations."""

import pytest
from harness.quorum.raft_cluster import RaftCluster, batch_count, settle, storm
from harness.quorum.raft_voter_storm import storm_over_an_upgrade, storm_with_changes

SEEDS = 60


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(SEEDS))
def test_random_faults(seed: int) -> None:
    cluster = storm(seed)
    settle(cluster)
    assert batch_count(cluster) > 0


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(30))
def test_random_faults_while_voters_change(seed: int) -> None:
    cluster = storm_with_changes(seed)
    settle(cluster)
    assert batch_count(cluster) > 0


@pytest.mark.slow
@pytest.mark.parametrize("seed", [3883217902, 3201033733, 1558710190])
def test_an_election_at_the_end_of_a_storm_leaves_the_network_healed(seed: int) -> None:
    """In these runs, the only voter restarts last, and its election schedules a partition."""
    cluster = storm_with_changes(seed)
    cluster.run(cluster.now_ms + 100)
    assert not cluster.cut_links
    settle(cluster)


@pytest.mark.slow
def test_random_faults_during_an_upgrade_to_a_dynamic_quorum() -> None:
    upgraded = 0
    for seed in range(30):
        cluster = storm_over_an_upgrade(seed)
        settle(cluster)
        assert batch_count(cluster) > 0
        leader = cluster.leader()
        assert leader is not None
        upgraded += leader.node.kraft_version
    assert upgraded > 20


def test_a_cold_start_takes_no_election_timeout() -> None:
    for seed in range(20):
        cluster = RaftCluster(seed)
        for member in cluster.members:
            member.start()
        cluster.run(400)
        assert cluster.leader() is not None, f"seed {seed}"


def test_observers_find_a_new_leader_quickly() -> None:
    """Otherwise, brokers' requests to the controller would wait for the 2 s fetch timeout."""
    slowest = 0
    for seed in range(30):
        cluster = RaftCluster(seed, 5, voters=3)
        for member in cluster.members:
            member.start()
        cluster.run(3000)
        leader = cluster.leader()
        assert leader is not None
        cluster.crash(leader.node_id, power=False)
        died_ms = cluster.now_ms
        while cluster.now_ms < died_ms + 5000:
            following = cluster.leader()
            known = [cluster.members[node_id].node.leader_id for node_id in (3, 4)]
            if following is not None and known == [following.node_id] * 2:
                break
            cluster.run(cluster.now_ms + 10)
        slowest = max(slowest, cluster.now_ms - died_ms)
    assert slowest <= 900, f"{slowest} ms"


def test_a_killed_leader_is_replaced_in_a_fraction_of_a_second() -> None:
    slowest = 0
    for seed in range(50):
        cluster = RaftCluster(seed)
        for member in cluster.members:
            member.start()
        cluster.run(3000)
        leader = cluster.leader()
        assert leader is not None
        cluster.crash(leader.node_id, power=False)
        died_ms = cluster.now_ms
        while cluster.leader() is None and cluster.now_ms < died_ms + 5000:
            cluster.run(cluster.now_ms + 10)
        slowest = max(slowest, cluster.now_ms - died_ms)
    assert slowest <= 800, f"{slowest} ms"
