"""Which responses show that a connection has reached the wrong node."""

from minikafka.channel.identity import ExpectedNode, IdentityCheck
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.broker_heartbeat import BrokerHeartbeatResponse
from minikafka.protocol.messages.broker_registration import BrokerRegistrationResponse
from minikafka.protocol.messages.fetch import (
    FetchableTopicResponse,
    FetchResponse,
    LeaderIdAndEpoch,
    PartitionData,
)
from minikafka.protocol.messages.produce import (
    PartitionProduceResponse,
    ProduceResponse,
    TopicProduceResponse,
)
from minikafka.server.raft_core.election_messages import vote_response
from minikafka.server.raft_core.leader_and_epoch import LeaderAndEpoch

NOT_LEADER = ErrorCode.NOT_LEADER_OR_FOLLOWER


def check_of(node_id=2, *, is_controller=False):
    return IdentityCheck(ExpectedNode("ours", node_id, is_controller), is_confirmed=False)


def fetched(error, partition=0, leader_id=-1):
    leader = LeaderIdAndEpoch(leader_id=leader_id)
    data = PartitionData(partition_index=partition, error_code=error, current_leader=leader)
    return FetchResponse(responses=[FetchableTopicResponse(partitions=[data])])


def test_only_a_denial_that_persists_shows_the_wrong_node():
    check = check_of()
    assert [check.other_node(fetched(NOT_LEADER), 50 + now) for now in (0, 1, 2)] == [None] * 3
    assert "NOT_LEADER_OR_FOLLOWER" in check.other_node(fetched(NOT_LEADER), 53)


def test_partitions_that_move_one_after_another_show_nothing():
    check = check_of()
    assert not any(check.other_node(fetched(NOT_LEADER, now), now) for now in range(60))


def test_partition_that_moves_now_and_then_shows_nothing():
    check = check_of()
    assert not any(check.other_node(fetched(NOT_LEADER), 30 * now) for now in range(60))


def test_broker_that_accepts_records_is_kept_although_it_denies_another_partition():
    def produced(error, partition):
        data = PartitionProduceResponse(index=partition, error_code=error)
        return ProduceResponse(responses=[TopicProduceResponse(partition_responses=[data])])

    check, denied = check_of(), produced(NOT_LEADER, 1)
    for now in range(20):
        assert check.other_node(denied, now) is None
        assert check.other_node(produced(ErrorCode.NONE, 0), now) is None
    assert any(check.other_node(denied, now) for now in range(20, 24))


def test_controller_of_another_cluster_is_recognized_by_a_brokers_requests():
    check = check_of(is_controller=True)
    unknown = BrokerHeartbeatResponse(error_code=ErrorCode.STALE_BROKER_EPOCH)
    assert [bool(check.other_node(unknown, now)) for now in (50, 52, 54)] == [False, False, True]
    foreign = BrokerRegistrationResponse(error_code=ErrorCode.INCONSISTENT_CLUSTER_ID)
    assert check.other_cluster(foreign) == "a node of another cluster answered"
    assert check.other_cluster(BrokerRegistrationResponse()) is None


def test_leader_that_answers_at_another_voters_address_is_named():
    answer = fetched(ErrorCode.NONE, leader_id=3)
    assert check_of(is_controller=True).other_node(answer, 0) == "controller 3 answered"
    assert check_of(3, is_controller=True).other_node(answer, 0) is None


def test_bootstrap_address_may_lead_to_any_node_of_the_cluster():
    check = check_of(-2, is_controller=True)
    assert check.other_node(fetched(ErrorCode.NONE, leader_id=3), 0) is None
    foreign = FetchResponse(error_code=ErrorCode.INCONSISTENT_CLUSTER_ID)
    assert check.other_node(foreign, 0) == "a node of another cluster answered"


def test_bootstrap_server_that_keeps_denying_to_be_the_missing_voter_is_looked_up_again():
    check = check_of(-2, is_controller=True)
    denied = vote_response(LeaderAndEpoch(-1, 4), ErrorCode.INVALID_VOTER_KEY)
    assert [bool(check.other_node(denied, now)) for now in (50, 52, 54)] == [False, False, True]
