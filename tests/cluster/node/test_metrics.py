"""Checks the exact values at /metrics on a three-node cluster with known contents."""

import socket
import time

import pytest
from harness.brokers.metrics import Samples, get
from harness.protocol.peer import Peer, Topic
from harness.tools.commands import Commands
from harness.waiting import wait_until

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import offset_commit
from minikafka.protocol.messages import streams_group_heartbeat as streams
from minikafka.protocol.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreateTopicsRequest,
)
from minikafka.protocol.messages.delete_groups import DeleteGroupsRequest
from minikafka.records.builder import build_batch
from minikafka.testing import Cluster
from minikafka_client import Admin, Producer, SaslError, ShareConsumer, TopicPartition, blocking

TRAFFIC = "kafka_server_brokertopicmetrics_"
CONTROLLER = "kafka_controller_kafkacontroller_"
REPLICAS = "kafka_server_replicamanager_"
LEADER = "kafka_topic_partition_leader"
ISR = "kafka_topic_partition_in_sync_replica"


@pytest.fixture(scope="module")
def running():
    config = {"minikafka.metrics.port": 0, "broker.session.timeout.ms": 60_000}
    with Cluster(3, config=config | {"replica.lag.time.max.ms": 60_000}) as cluster:
        yield cluster


@pytest.fixture
def cluster(running):
    yield running
    running.reset()


def scrape(cluster, *without):
    return Samples(at for node, at in cluster.metrics_addresses.items() if node not in without)


def wait_for_metrics(cluster, *without):
    """Decorate a function of assertions, to run it on new scrapes until it passes.

    A metric can lag behind the response that reports the same event, and a scrape leaves out the
    end offsets of a broker that is slow to respond.
    """

    def run(check):
        wait_until(
            lambda: check(scrape(cluster, *without)), lambda _: True, tolerate=AssertionError
        )

    return run


def connect(cluster, node):
    host, _, port = cluster.addresses[node].partition(":")
    return Peer(host, int(port), 60)


def batch_of(count):
    return build_batch([(int(time.time() * 1000), None, b"x" * 100, ())] * count)


def produce(cluster, topic, batch, partition=0):
    with connect(cluster, cluster.leader(topic, partition)) as leader:
        leader.end_offset(topic, partition)  # This waits until the leader serves the partition.
        return Topic(leader, topic).produce(batch, partition=partition, timeout_ms=60_000)


def commit(cluster, group, topic, offsets):
    partitions = [
        offset_commit.OffsetCommitRequestPartition(partition_index=index, committed_offset=offset)
        for index, offset in enumerate(offsets)
    ]
    request = offset_commit.OffsetCommitRequest(
        group_id=group,
        topics=[offset_commit.OffsetCommitRequestTopic(name=topic, partitions=partitions)],
    )

    def is_committed():
        with connect(cluster, cluster.coordinator(group)) as coordinator:
            return not coordinator.call(request, 8).topics[0].partitions[0].error_code

    wait_until(is_committed)


def test_traffic_is_counted_once_and_replication_is_counted_separately(cluster):
    cluster.create_topic("traffic")
    batch = batch_of(7)
    assert not produce(cluster, "traffic", batch).error_code
    from_the_future = build_batch([(1 << 62, None, b"x", ())])
    assert produce(cluster, "traffic", from_the_future).error_code == ErrorCode.INVALID_TIMESTAMP
    with connect(cluster, cluster.leader("traffic")) as leader:
        for offset in (0, 0, 99):
            Topic(leader, "traffic").fetch(offset)

    @wait_for_metrics(cluster)
    def check(found):
        expected = {
            "bytesin": len(batch),
            "messagesin": 7,
            "bytesout": 2 * len(batch),
            "replicationbytesout": 2 * len(batch),
            "totalproducerequests": 2,
            "failedproducerequests": 1,
            "failedfetchrequests": 0,
        }
        counted = {n: sum(found.values(f"{TRAFFIC}{n}_total", topic="traffic")) for n in expected}
        assert counted == expected
        assert found.values("kafka_log_log_size", topic="traffic") == [len(batch)] * 3
        assert found.values("kafka_topic_partition_current_offset", topic="traffic") == [7]
        assert any(
            found.values("kafka_network_requestmetrics_remotetimems", request="FetchFollower")
        )


def test_exactly_one_node_exports_each_partition_topic_and_group(cluster):
    cluster.create_topic("once", 6)
    commit(cluster, "readers", "once", [0] * 6)

    @wait_for_metrics(cluster)
    def check(found):
        for name in {name for name, labels, _ in found.all if "partition" in labels}:
            copies = 3 if name.startswith("kafka_log_log_") else 1
            assert len(found.values(name, topic="once")) == 6 * copies, name
        assert found.values("kafka_topic_partitions", topic="once") == [6]
        assert found.values("kafka_brokers") == [3]
        assert found.values("kafka_consumergroup_members", consumergroup="readers") == [0]
        assert sorted(found.values(f"{CONTROLLER}activecontrollercount")) == [0, 0, 1]
        assert found.values("kafka_server_raftmetrics_current_leader") == [cluster.controller()] * 3
        assert (
            len(found.values("kafka_server_raftmetrics_current_state", current_state="follower"))
            == 2
        )


def test_lag_uses_end_offsets_from_all_brokers_and_is_never_negative(cluster):
    group = 'a "b"\\n\n} 1 é'
    cluster.create_topic("lag", 3)
    for partition in range(3):
        produce(cluster, "lag", batch_of(10), partition)
    commit(cluster, group, "lag", [1, 10, 12])

    @wait_for_metrics(cluster)
    def check(found):
        assert found.values("kafka_consumergroup_lag", consumergroup=group) == [9, 0, 0]
        assert found.values("kafka_consumergroup_lag_sum", consumergroup=group, topic="lag") == [9]
        assert found.values("kafka_consumergroup_current_offset_sum", consumergroup=group) == [23]

    def lag_ms():
        return scrape(cluster).values("kafka_consumer_lag_millis", consumergroup=group)

    wait_until(lag_ms, any)
    commit(cluster, group, "lag", [10])
    wait_until(lag_ms, lambda values: values == [0])


def test_deleted_records_are_lost_instead_of_lag(cluster):
    cluster.create_topic("lost", 3)
    for partition in range(3):
        produce(cluster, "lost", batch_of(10), partition)
    commit(cluster, "late", "lost", [1, 8, 10])
    Commands(cluster.bootstrap).run("topics", "delete-records", "lost", "--before", 7)
    with connect(cluster, cluster.leader("lost")) as leader:
        for offset in (6, 7, 99):
            Topic(leader, "lost").fetch(offset)

    @wait_for_metrics(cluster)
    def check(found):
        assert found.values("kafka_consumergroup_lag", consumergroup="late") == [3, 2, 0]
        assert found.values("minikafka_consumergroup_lost_records", consumergroup="late") == [6]
        assert sum(found.values("minikafka_overtaken_fetches_total", topic="lost")) == 1


def test_records_that_the_lag_omits_are_counted(cluster):
    cluster.create_topic("omitted", 3)
    for partition in range(3):
        produce(cluster, "omitted", batch_of(10), partition)
    commit(cluster, "partly", "omitted", [10])
    commit(cluster, "negative", "omitted", [3, -1, 0])
    commit(cluster, "complete", "omitted", [1, 2, 3])

    @wait_for_metrics(cluster)
    def check(found):
        name = "minikafka_consumergroup_records_without_commit"
        assert found.values(name, consumergroup="partly") == [20]
        assert found.values(name, consumergroup="negative") == [10]
        assert found.values(name, consumergroup="complete") == []


def test_deleted_series_disappear_and_totals_do_not_decrease(cluster):
    cluster.create_topic("gone")
    produce(cluster, "gone", batch_of(1))
    commit(cluster, "gone", "gone", [0])
    before = sum(scrape(cluster).values(f"{TRAFFIC}bytesin_total", topic=""))
    with connect(cluster, cluster.coordinator("gone")) as coordinator:
        coordinator.call(DeleteGroupsRequest(groups_names=["gone"]), 2)
        coordinator.delete_topic("gone")
    wait_until(lambda: not any("gone" in labels.values() for _, labels, _ in scrape(cluster).all))
    assert sum(scrape(cluster).values(f"{TRAFFIC}bytesin_total", topic="")) >= before


def test_unresponsive_broker_hides_only_the_lag_of_its_partitions(cluster):
    cluster.create_topic("hung", 3)
    commit(cluster, "waiting", "hung", [0, 0, 0])
    hung = min({1, 2, 3} - {cluster.coordinator("waiting"), cluster.controller()})
    led = [each for each in range(3) if cluster.leader("hung", each) == hung]
    with cluster.faults.pause(hung):

        @wait_for_metrics(cluster, hung)
        def check(found):
            assert len(found.values("kafka_consumergroup_current_offset", topic="hung")) == 3
            assert len(found.values("kafka_consumergroup_lag", topic="hung")) == 3 - len(led) < 3
            assert found.values("kafka_consumergroup_lag_sum", topic="hung") == []


def test_a_dead_broker_shows_as_offline_and_under_replicated_partitions(cluster):
    cluster.create_topic("single", 3, replication_factor=1)
    cluster.create_topic("triple", 3)
    dead = 1  # This broker exports the topic metrics.
    with cluster.faults.kill(dead):
        wanted = {
            (f"{CONTROLLER}offlinepartitionscount", ""): 1,
            (f"{CONTROLLER}fencedbrokercount", ""): 1,
            ("kafka_brokers", ""): 2,
            ("kafka_topic_partitions", "single"): 3,
            ("kafka_topic_partition_under_replicated_partition", "single"): 1,
            ("kafka_cluster_partition_underreplicated", "triple"): 3,
        }

        @wait_for_metrics(cluster, dead)
        def check(found):
            assert {key: sum(found.values(key[0], topic=key[1])) for key in wanted} == wanted
            assert found.values(LEADER, topic="single").count(-1) == 1
            assert sum(found.values(f"{REPLICAS}isrshrinks_total")) >= 2

    wait_until(
        lambda: sum(scrape(cluster).values(f"{REPLICAS}isrexpands_total")) >= 3,
        tolerate=ConnectionError,
    )
    wait_until(lambda: get(cluster.metrics_addresses[dead], "/readyz") == (200, "ok\n"))


def test_an_unclean_election_is_counted_once():
    name = "kafka_controller_controllerstats_uncleanleaderelections_total"
    config = {"unclean.leader.election.enable": True, "min.insync.replicas": 1}
    with Cluster(5, config=config | {"minikafka.metrics.port": 0}) as cluster:
        beside_the_voters = CreatableReplicaAssignment(partition_index=0, broker_ids=[4, 5])
        topic = CreatableTopic(
            name="t", num_partitions=-1, replication_factor=-1, assignments=[beside_the_voters]
        )
        with connect(cluster, 1) as admin:
            admin.call(CreateTopicsRequest(topics=[topic], timeout_ms=60_000), 7)
        wait_until(lambda: scrape(cluster).values(ISR, topic="t") == [2])
        with cluster.faults.kill(5):
            wait_until(lambda: scrape(cluster, 5).values(ISR, topic="t") == [1])
            cluster.faults.kill(4)
            wait_until(lambda: scrape(cluster, 4, 5).values(LEADER, topic="t") == [-1])
            assert scrape(cluster, 4, 5).values(name) == [0, 0, 0]
        wait_until(
            lambda: scrape(cluster, 4).values(LEADER, topic="t") == [5], tolerate=ConnectionError
        )
        wait_until(lambda: any(scrape(cluster, 4).values(name)))
        assert sorted(scrape(cluster, 4).values(name)) == [0, 0, 1]


async def test_share_group_lag_excludes_finished_and_deleted_records(cluster):
    def backlog():
        return sorted(scrape(cluster).values("kafka_sharegroup_lag", sharegroup="workers"))

    cluster.create_topic("jobs", 3)
    for partition in range(3):
        produce(cluster, "jobs", batch_of(5), partition)
    async with ShareConsumer(cluster.bootstrap, "jobs", group="workers", start="earliest") as jobs:
        taken = 0
        async for job in jobs:
            jobs.accept(job)
            if (taken := taken + 1) == 15:
                break
        assert scrape(cluster).values("kafka_consumergroup_members", consumergroup="workers") == [1]
    for partition in range(3):
        produce(cluster, "jobs", batch_of(4 + partition), partition)
    wait_until(lambda: backlog() == [4, 5, 6])
    async with Admin(cluster.bootstrap) as admin:
        await admin.delete_records({TopicPartition("jobs", index): 8 for index in range(3)})
    wait_until(lambda: backlog() == [1, 2, 3])

    @wait_for_metrics(cluster)
    def check(found):
        assert found.values("minikafka_sharegroup_finished_offsets", topic="jobs") == [5] * 3
        assert found.values("minikafka_sharegroup_lost_records", topic="jobs") == [3] * 3


async def test_markers_and_aborted_records_do_not_count_as_the_last_records(cluster):
    def expect(end, records_end):
        @wait_for_metrics(cluster)
        def check(found):
            assert found.values("kafka_topic_partition_current_offset", topic="tail") == [end]
            assert (
                found.values("minikafka_partition_records_end_offset", topic="tail") == records_end
            )

    cluster.create_topic("tail")
    async with (
        Producer(cluster.bootstrap, transactional_id="commits") as commits,
        Producer(cluster.bootstrap, transactional_id="aborts") as aborts,
    ):
        await aborts.begin_transaction()
        await aborts.send("tail", b"aborted")
        async with commits.transaction():
            await commits.send("tail", b"committed")
        await aborts.send("tail", b"aborted")
        await aborts.abort_transaction()
        expect(5, [2])
        async with aborts.transaction():
            await aborts.send("tail", b"committed")
        expect(7, [6])
    produce(cluster, "tail", batch_of(1))
    expect(8, [8])


async def test_tls_and_sasl_authentications_are_counted():
    def count(outcome):
        name = f"kafka_server_socket_server_metrics_{outcome}_authentication_total"
        return sum(scrape(cluster).values(name))

    async def authenticate(**options):
        async with Admin(cluster.bootstrap, **cluster.client_settings("sdk", **options)) as admin:
            await admin.list_topics()

    with Cluster(
        config={"minikafka.metrics.port": 0}, security={"kind": "plain", "tls": True}
    ) as cluster:
        await authenticate()
        assert wait_until(lambda: count("successful"))
        assert count("failed") == 0
        host, _, port = cluster.bootstrap.partition(":")
        with socket.create_connection((host, int(port))) as plaintext:
            plaintext.sendall(bytes(8))
            wait_until(lambda: count("failed") == 1)
        with pytest.raises(SaslError):
            await authenticate(password="wrong")
        wait_until(lambda: count("failed") > 1)


def test_a_streams_group_has_members_and_lag(cluster):
    cluster.create_topic("input")
    produce(cluster, "input", batch_of(5))
    commit(cluster, "app", "input", [2])
    subtopology = streams.Subtopology(subtopology_id="0", source_topics=["input"])
    joining = streams.StreamsGroupHeartbeatRequest(
        group_id="app",
        member_id="m",
        process_id="p",
        rebalance_timeout_ms=60_000,
        topology=streams.Topology(subtopologies=[subtopology]),
        active_tasks=[],
        standby_tasks=[],
        warmup_tasks=[],
    )
    with connect(cluster, cluster.coordinator("app")) as coordinator:
        assert not coordinator.call(joining, 0).error_code

    @wait_for_metrics(cluster)
    def check(found):
        assert found.values("kafka_consumergroup_members", consumergroup="app") == [1]
        assert found.values("kafka_consumergroup_lag", consumergroup="app") == [3]


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_topic_that_no_member_subscribes_to_is_marked(cluster, protocol):
    name, group = "minikafka_consumergroup_unsubscribed", f"moved-{protocol}"
    for topic in ("former", "present"):
        cluster.create_topic(topic, 1)
        commit(cluster, group, topic, [0])
    assert scrape(cluster).values(name, consumergroup=group) == []
    with blocking.Consumer(cluster.bootstrap, "present", group=group, group_protocol=protocol):

        @wait_for_metrics(cluster)
        def check(found):
            assert found.values(name, consumergroup=group, topic="former") == [1]
            assert found.values(name, consumergroup=group, topic="present") == []
