"""librdkafka observes the effect of each fault, and the effect disappears when the fault ends."""

import select
import socket
import time

import pytest
from confluent_kafka import KafkaException, TopicPartition
from harness.protocol.peer import Peer, Topic, fetch_request
from harness.waiting import wait_until
from testing.foreign_clients import PATIENCE_S, next_message

from minikafka.protocol.errors import ErrorCode
from minikafka.records.record import decode_records
from minikafka.testing import Cluster, ClusterError, connect
from minikafka_client import Producer


def texts(cluster, kind):
    return [event.text for event in cluster.events() if event.kind == kind]


@pytest.fixture
def writer(one, clients):
    """Provide a producer without retries that has written offset 0 of topic t."""
    one.create_topic("t")
    made = clients.writer(retries=0)
    assert made.send("t") == 0
    return made


@pytest.mark.parametrize("how", ["kill", "stop"])
def test_killed_or_stopped_node_restarts_with_its_data(three, clients, how):
    leader = three.leader(three.create_topic("t"))
    writer, pid = clients.writer(), three.pids[leader]
    assert writer.send("t") == 0
    host, port = three.addresses[leader].split(":")
    with getattr(three.faults, how)(leader):
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection((host, int(port)))
        assert writer.send("t") == 1
        seen = writer.client.list_topics("t", PATIENCE_S).topics["t"].partitions[0]
        assert seen.leader == three.leader("t") != leader
    assert three.pids[leader] != pid
    assert (f"node {leader} is shutting down" in texts(three, "broker")) == (how == "stop")
    three.faults.move_leader("t", to=leader)
    assert len(three.records("t")) == 2


def test_all_nodes_may_be_down_at_once(three):
    three.create_topic("t")
    with three.faults.kill(1), three.faults.kill(2), three.faults.kill(3):
        assert not three.pids
    assert sorted(three.topics()["t"][0].isr) == [1, 2, 3]


def test_restart_starts_a_killed_node(one, writer):
    one.faults.kill(1)
    wait_until(lambda: writer.client.poll(0.01) and writer.errors)
    one.faults.restart(1)
    pid = one.pids[1]
    one.faults.restart(1)
    assert one.pids[1] != pid
    writer.reconnect()
    assert writer.send("t") == 1


@pytest.mark.parametrize("how", ["pause", "cut"])
def test_overlapping_faults_last_until_both_end(one, writer, how):
    with getattr(one.faults, how)(1):
        with getattr(one.faults, how)(1):
            writer.post("t")
        assert writer.is_stuck()
    assert writer.outcome() == 1


@pytest.mark.parametrize(("direction", "written"), [("in", 1), ("out", 2)])
def test_a_cut_in_one_direction_for_one_client(one, clients, writer, direction, written):
    with one.faults.cut(client="writer", direction=direction):
        writer.post("t")
        assert writer.is_stuck()
        assert len(one.wait_for_records("t", written)) == written
        assert clients.writer(client_id="other").send("t") == written
    assert writer.outcome() == 3 - written


def test_a_cut_between_nodes_stops_replication_but_not_clients(three, clients):
    leader = three.leader(three.create_topic("t"))
    careful, hasty = clients.writer(), clients.writer(acks=1)
    assert (careful.send("t"), hasty.send("t")) == (0, 1)
    with three.faults.cut(leader, peers=[1, 2, 3]):
        assert hasty.send("t") == 2
        careful.post("t")
        assert careful.is_stuck()
    assert isinstance(careful.outcome(), int)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("how", "options"), [("cut", {}), ("slow", {"latency": 60}), ("pause", {})]
)
def test_silent_broker_keeps_its_whole_session(launcher, how, options):
    """These faults close no connection, so the controller fences nobody early.

    See docs/design/quorum.md#dead-broker-detection.
    """
    with Cluster(3, config={"minikafka.log.level": "INFO"}, launcher=launcher) as cluster:
        node = max({1, 2, 3} - {cluster.controller()})
        with getattr(cluster.faults, how)(node, **options):
            # The controller logs another cause if it fences the broker early.
            cause = f"the session of broker {node} timed out"
            wait_until(lambda: any(cause in text for text in texts(cluster, "log")), what=cause)


@pytest.mark.parametrize(
    "begin",
    [
        lambda faults, s: faults.slow(latency=s / 2),
        lambda faults, s: faults.slow(bytes_per_second=10_000 / s, direction="in"),
        lambda faults, s: faults.disk_slow(latency=s),
        lambda faults, s: faults.delay_response("Produce", s),
    ],
    ids=["latency", "bandwidth", "disk", "response"],
)
def test_latency_faults_delay_requests(one, writer, begin):
    with begin(one.faults, 0.1):
        began = time.monotonic()
        assert writer.send("t", bytes(10_000)) == 1
        assert time.monotonic() - began > 0.09
    with begin(one.faults, 3600):
        pass
    assert writer.send("t", bytes(10_000)) == 2


def test_data_beyond_the_relay_window_arrives_intact(one, clients, writer):
    values = [bytes([number]) * 900_000 for number in range(8)]
    with one.faults.slow(latency="1h"):
        for value in values:
            writer.post("t", value)
        assert writer.is_stuck()
    assert writer.outcome() == 8
    with one.faults.slow(latency="1ms"):
        reader = clients.reader("t", max_partition_fetch_bytes=10_000_000)
        assert [next_message(reader).value() for _ in range(9)][1:] == values


def test_drop_connections_closes_only_selected_clients(one, writer):
    with one.faults.delay_response("Produce", "1h"):
        writer.post("t")
        one.wait_for_records("t", 2)
        one.faults.drop_connections(client="other")
        assert writer.is_stuck()
        one.faults.drop_connections(1)
        assert writer.outcome() == "_TRANSPORT"
    assert writer.send("t") == 2


def test_full_disk_rejects_writes_and_serves_reads(one, clients, writer):
    with one.faults.disk_full():
        assert writer.send("t") == "KAFKA_STORAGE_ERROR"
        assert next_message(clients.reader("t")).offset() == 0
    assert writer.send("t") == 1


def test_full_disk_causes_no_handover(three, clients):
    leader = three.leader(three.create_topic("t"))
    writer, before = clients.writer(), three.topics()["t"]
    assert writer.send("t") == 0
    with three.faults.disk_full(leader), three.faults.observe("Produce", node=leader) as attempts:
        writer.post("t")
        wait_until(lambda: attempts.hits >= 5)
        assert three.topics()["t"] == before
    assert writer.outcome() == 1


def test_disk_failure_makes_the_broker_exit(one, writer):
    with one.faults.disk_failure(1):
        assert writer.send("t") in ("KAFKA_STORAGE_ERROR", "_TRANSPORT")
        wait_until(lambda: any("Input/output error" in text for text in texts(one, "broker")))
    writer.reconnect()
    assert writer.send("t") == 1


def test_errors_are_counted_over_all_nodes(three, clients):
    three.create_topic("t", 3)
    writer, other = clients.writer(retries=0), clients.writer(client_id="other")
    with three.faults.error("Produce", "InvalidRecord", client="writer", skip=1, count=2) as fault:
        assert other.send("t", partition=0) == 0
        outcomes = [writer.send("t", partition=index % 3) for index in range(5)]
    assert outcomes == [1, "INVALID_RECORD", "INVALID_RECORD", 2, 0]
    assert fault.hits == 2
    assert "Produce of writer: INVALID_RECORD for t-1" in texts(three, "error")


@pytest.mark.parametrize("count", [2, 12], ids=["no session", "implicit session"])
def test_partition_error_affects_a_waiting_fetch_but_not_other_partitions(one, clients, count):
    one.create_topic("t", count)
    writer, reader = clients.writer(), clients.reader("t", count, fetch_wait_max_ms=300)
    writer.send("t", partition=1)
    assert next_message(reader).partition() == 1
    with one.faults.error("Fetch", "TOPIC_AUTHORIZATION_FAILED", topic="t", partition=1):
        writer.send("t", partition=1)
        writer.send("t", partition=0)
        seen = {m.partition(): m.error() for m in (next_message(reader), next_message(reader))}
        assert (seen[0], seen[1].name()) == (None, "TOPIC_AUTHORIZATION_FAILED")
    message = next_message(reader)
    assert (message.partition(), message.offset()) == (1, 1)


def test_fetch_that_was_waiting_when_a_fault_began_does_not_wait_again(one, writer):
    host, port = one.bootstrap.rsplit(":", 1)
    with Peer(host, int(port)) as peer:
        request = fetch_request(Topic(peer, "t").fetch_topic({0: 1}), max_wait_ms=1000)
        peer.send(request, 12)
        wait_until(lambda: "peer" in one.clients())
        with one.faults.observe("Fetch") as fetches:
            wait_until(lambda: fetches.hits or select.select([peer.socket], [], [], 0)[0])
            writer.send("t")  # A second wait would receive this record.
            assert not peer.receive().responses[0].partitions[0].records


def test_rejected_partition_of_a_commit_is_not_stored(one, clients):
    one.create_topic("t", 2)
    offsets = [TopicPartition("t", index, 5) for index in range(2)]
    one.faults.error("OffsetCommit", "OFFSET_METADATA_TOO_LARGE", partition=0)
    with pytest.raises(KafkaException, match="OFFSET_METADATA_TOO_LARGE"):
        clients.consumer().commit(offsets=offsets, asynchronous=False)
    assert one.group("g").committed == {("t", 1): 5}


def test_metadata_error_affects_only_the_selected_topic(one, writer):
    one.create_topic("u")
    with one.faults.error("Metadata", "TOPIC_AUTHORIZATION_FAILED", topic="u"):
        topics = writer.client.list_topics(timeout=PATIENCE_S).topics
        assert (topics["t"].error, topics["u"].error.name()) == (None, "TOPIC_AUTHORIZATION_FAILED")
    assert writer.client.list_topics(timeout=PATIENCE_S).topics["u"].error is None


def test_dropped_response_blocks_the_client_until_the_fault_ends(one, writer):
    with one.faults.drop_response("Produce"):
        writer.post("t")
        one.wait_for_records("t", 2)
        assert writer.is_stuck()
    assert writer.outcome() == "_TRANSPORT"
    assert writer.send("t") == 2


@pytest.mark.parametrize(("idempotent", "copies"), [(False, 2), (True, 1)])
def test_lost_acknowledgement_duplicates_only_without_idempotence(one, clients, idempotent, copies):
    one.create_topic("t")
    one.faults.drop_response("Produce", disconnect=True, count=1)
    clients.writer(enable_idempotence=idempotent).send("t")
    one.assert_values("t", ["x"] * copies)


def test_leaders_and_coordinators_move_and_move_back(three, clients):
    def seen():
        three.group("g")  # waits for the coordinator to load, as this client does not
        admin = clients.admin()
        leader = admin.list_topics("t", PATIENCE_S).topics["t"].partitions[0].leader
        return leader, admin.describe_consumer_groups(["g"])["g"].result().coordinator.id

    before = three.leader(three.create_topic("t")), three.coordinator("g")
    after = before[0] % 3 + 1, before[1] % 3 + 1
    with (
        three.faults.move_leader("t", to=after[0]),
        three.faults.move_coordinator("g", to=after[1]),
    ):
        assert seen() == after
    assert seen() == before


def test_the_sdk_follows_a_leader_that_moves_while_it_connects(three):
    old = three.leader(three.create_topic("t"))
    new = old % 3 + 1
    often = {"metadata_max_age_ms": 10, "retry_backoff_ms": 10, "delivery_timeout_ms": 30_000}
    with connect(Producer, three.addresses[new], **often) as producer:
        with three.faults.drop_response("ApiVersions", node=old) as handshake:
            producer.post("t", b"x")
            handshake.wait()
            three.faults.move_leader("t", to=new)
            three.faults.observe("Metadata", topic="t").wait(2)
        three.assert_values("t", ["x"])


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_an_expelled_member_loses_its_partitions_and_joins_again(one, clients, writer, protocol):
    lost = []
    consumer = clients.consumer(group_protocol=protocol)
    consumer.subscribe(["t"], on_lost=lambda _, partitions: lost.extend(partitions))
    assert next_message(consumer).offset() == 0
    assert one.wait_for_group("g").members[0].partitions == (("t", 0),)
    one.faults.expel("g", "reader")
    assert next_message(consumer).offset() == 0
    assert [each.topic for each in lost] == ["t"]
    assert any(text.endswith("reader has t-0") for text in texts(one, "group"))


def test_a_fenced_producer_cannot_commit(one, clients):
    one.create_topic("t")
    writer = clients.writer(transactional_id="tx")
    writer.send("t")
    one.faults.fence_producer("tx")
    with pytest.raises(KafkaException, match="_FENCED"):
        writer.client.commit_transaction(PATIENCE_S)
    assert (one.records("t"), len(one.records("t", committed=False))) == ([], 1)


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda f: f.kill(0), r"no node 0; the nodes are \[1\]"),
        (lambda f: f.cut(peers="client"), "no node 'client'"),
        (lambda f: f.cut(direction="up"), "direction must be"),
        (lambda f: f.slow(), "needs a latency"),
        (lambda f: f.slow(latency="soon"), "not a duration"),
        (lambda f: f.error("Prodce", ErrorCode.OFFSET_OUT_OF_RANGE), "did you mean PRODUCE"),
        (lambda f: f.error("Produce", "NOT_LEADER"), "no error code"),
        (
            lambda f: f.error("Produce", ErrorCode.NOT_LEADER_OR_FOLLOWER, topics="t"),
            "unknown selector 'topics'",
        ),
        (
            lambda f: f.error("Produce", ErrorCode.NOT_LEADER_OR_FOLLOWER, count="1"),
            "must be an integer",
        ),
        (
            lambda f: f.error("Heartbeat", ErrorCode.REBALANCE_IN_PROGRESS, topic="t"),
            "cannot be selected by topic",
        ),
        (lambda f: f.move_leader("t"), r"in-sync replicas are \[1\]"),
        (lambda f: f.move_leader("u"), "no topic 'u'"),
        (lambda f: f.expel("g"), "no such member"),
        (lambda f: f.fence_producer("nobody"), "no producer"),
    ],
)
def test_invalid_arguments_raise_helpful_errors(one, call, message):
    one.create_topic("t")
    with pytest.raises((ValueError, TypeError), match=message):
        call(one.faults)


def test_observe_keeps_the_selected_batches_with_their_responses(one):
    one.create_topic("t", partitions=2)
    one.faults.drop_response("Produce", disconnect=True, partition=1, skip=1, count=1)
    refusal = one.faults.error("Produce", "NOT_ENOUGH_REPLICAS", partition=1, count=1)
    seen = one.faults.observe("Produce", keep_batches=True, partition=1)
    with connect(Producer, one.bootstrap) as producer:
        producer.post("t", b"other", partition=0)
        producer.post("t", b"mine", partition=1)
        producer.flush()
    assert [(each.error_code, each.offset, each.is_response_dropped) for each in seen.batches] == [
        (ErrorCode.NOT_ENOUGH_REPLICAS, -1, False),
        (ErrorCode.NONE, 0, True),
        (ErrorCode.NONE, 0, False),
    ]
    assert {decode_records(each.data)[0].value for each in seen.batches} == {b"mine"}
    assert refusal.batches == []
    with pytest.raises(ValueError, match="needs the API Produce"):
        one.faults.observe("Fetch", keep_batches=True)


def test_the_batches_of_a_closed_cluster_are_an_error():
    with Cluster(1) as cluster:
        seen = cluster.faults.observe("Produce", keep_batches=True)
    with pytest.raises(ClusterError, match="the cluster is closed"):
        _ = seen.batches
