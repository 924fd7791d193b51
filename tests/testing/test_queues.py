"""Share groups and streams groups in a test cluster."""

import asyncio
from contextlib import ExitStack

import pytest
from confluent_kafka import AcknowledgeType
from harness.waiting import eventually, wait_until
from testing.foreign_clients import PATIENCE_S

from minikafka.channel.connector import open_channel
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import streams_group_heartbeat as streams
from minikafka.testing import Cluster, WaitTimeout, connect
from minikafka_client import (
    Admin,
    BrokerError,
    Producer,
    ResourceType,
    ShareConsumer,
    TopicPartition,
)

JOBS = ("jobs", 0)
LIMIT = "share.delivery.count.limit"


@pytest.fixture
def kafka(request):
    return request.getfixturevalue(getattr(request, "param", "one"))


@pytest.fixture
def open_worker(kafka):
    """Provide a factory for consumers in group g that take single records and renew no locks."""
    kafka.create_topic("jobs")
    with ExitStack() as stack:

        def open_worker(client_id="worker", **options):
            usual = {"start": "earliest", "max_records": 1, "max_hold_ms": 0}
            options = usual | {"client_id": client_id, "fetch_max_wait_ms": 50} | options
            return stack.enter_context(
                connect(ShareConsumer, kafka.bootstrap, "jobs", group="g", **options)
            )

        yield open_worker
        kafka.faults.end_all()


on_both_clusters = pytest.mark.parametrize("kafka", ["one", "three"], indirect=True)


def put(kafka, *values):
    with connect(Producer, kafka.bootstrap) as producer:
        producer.send_many("jobs", values)


def take(worker):
    (record,) = worker.next_batch(max_records=1)
    return record


def finish(worker):
    worker.accept(record := take(worker))
    worker.commit()
    return record.value, record.delivery_count


def texts(kafka, kind):
    return [event.text for event in kafka.events() if event.kind == kind]


def test_advance_expires_record_locks(kafka, open_worker):
    with connect(Admin, kafka.bootstrap) as admin:
        admin.alter_configs(ResourceType.GROUP, "g", {"share.record.lock.duration.ms": 60_000})
    put(kafka, b"old", b"new")
    first, second = open_worker("first"), open_worker("second")
    take(first)
    kafka.advance("40s")
    newer = take(second)
    assert texts(kafka, "queue") == []
    kafka.advance("21s")
    assert texts(kafka, "queue") == [
        "share group g: jobs-0, offset 0: the acquisition lock of delivery 1 expired"
    ]
    second.accept(newer)
    assert finish(second) == (b"old", 2)
    kafka.wait_until_consumed("g")


@on_both_clusters
def test_one_advance_uses_up_only_one_delivery_attempt(kafka, open_worker):
    put(kafka, b"slow")
    worker = open_worker(max_hold_ms=300_000, fetch_max_wait_ms=500)
    record = take(worker)

    async def read_on():
        reading = asyncio.ensure_future(worker.next_batch(60_000))
        await kafka.aio.advance("1d")
        await eventually(lambda: record.delivery_count > 1)
        reading.cancel()

    asyncio.run(read_on())
    assert record.delivery_count == 2
    worker.accept(record)
    kafka.wait_until_consumed("g")


def test_reaching_the_delivery_limit_is_logged_as_an_event(one, clients):
    one.create_topic("jobs")
    put(one, b"too early")
    with connect(Admin, one.bootstrap) as admin:
        admin.alter_configs(ResourceType.GROUP, "g", {LIMIT: 2})
    worker = clients.worker("jobs")
    wait_until(lambda: not worker.poll(0.01) and one.group("g").committed)
    group = one.wait_for_group("g")
    assert (group.members[0].partitions, group.committed) == ((JOBS,), {JOBS: 1})
    put(one, b"poison")
    (message,) = wait_until(lambda: worker.poll(0.1))
    worker.acknowledge(message, AcknowledgeType.RELEASE)
    worker.commit_sync(PATIENCE_S)
    with pytest.raises(
        WaitTimeout, match="record 1 of jobs-0, which is available again after delivery attempt 1"
    ):
        one.wait_until_consumed("g", timeout=0)
    assert [each.delivery_count() for each in wait_until(lambda: worker.poll(0.1))] == [2]
    one.advance("30s")
    one.wait_until_consumed("g")
    assert texts(one, "queue") == [
        "share group g: jobs-0 starts at offset 1, skipping 1 record(s) (share.auto.offset.reset)",
        "share group g: jobs-0, offset 1: the acquisition lock of delivery 2 expired",
        f"share group g: jobs-0, offset 1: archived after 2 failed deliveries ({LIMIT})",
    ]
    assert "g is stable in generation 3; worker has jobs-0" in texts(one, "group")


def test_share_member_times_out_only_if_silent_and_the_group_remains(kafka, open_worker):
    worker = open_worker()
    worker.read_timeout = 0
    with pytest.raises(WaitTimeout, match="worker received no record from jobs in the share group"):
        take(worker)
    before = wait_until(lambda: worker.assignment and kafka.group("g"))
    kafka.advance("30d")
    assert kafka.group("g").members == before.members
    with kafka.faults.cut(client="worker"):
        kafka.advance("30d", silent="worker")
        assert kafka.group("g").state == "Empty"
    assert "g: worker has timed out" in texts(kafka, "group")
    wait_until(lambda: kafka.group("g").members)


@on_both_clusters
@pytest.mark.parametrize("log_changes", [False, True])
def test_snapshot_saves_acknowledgements_and_delivery_counts(kafka, open_worker, log_changes):
    put(kafka, b"a", b"b", b"c", b"d")
    worker = open_worker()
    finish(worker)
    released, accepted = take(worker), take(worker)
    worker.release(released)
    worker.accept(accepted)
    worker.commit()
    snapshot = kafka.snapshot()
    assert [finish(worker), finish(worker)] == [(b"b", 2), (b"d", 1)]
    if log_changes:
        put(kafka, b"e")
        take(worker)
    assert kafka.restore(snapshot) == ["worker"]
    worker.close()
    assert kafka.group("g").committed == {JOBS: 1}
    worker = open_worker(start=None)
    assert [finish(worker), finish(worker)] == [(b"b", 2), (b"d", 1)]
    kafka.wait_until_consumed("g")
    worker.close()
    kafka.restore(snapshot)
    with connect(Admin, kafka.bootstrap) as admin:
        admin.alter_share_group_offsets("g", {TopicPartition(*JOBS): 3})
    assert finish(open_worker(start=None)) == (b"d", 1)


def test_restore_deletes_a_share_group_whose_topic_is_unchanged(kafka, open_worker):
    put(kafka, b"a", b"b")
    snapshot = kafka.snapshot()
    for _ in range(2):
        worker = open_worker()
        assert (finish(worker), take(worker).delivery_count) == ((b"a", 1), 1)
        with kafka.faults.cut(client="worker"):
            worker.close(0)
            kafka.restore(snapshot)
        assert kafka.group("g") == ("Dead", 0, [], {})
    with connect(Admin, kafka.bootstrap) as admin:
        configs = admin.describe_configs(ResourceType.GROUP, "g")
    assert configs["share.auto.offset.reset"].value == "latest"


@on_both_clusters
def test_kept_share_consumer_continues_at_the_end_of_the_restored_log(kafka, open_worker):
    worker = open_worker()
    for value in (b"first test", b"second test", b"third test"):
        put(kafka, value, b"left over")
        assert finish(worker) == (value, 1)
        kafka.reset(keep="worker")
        assert (len(kafka.group("g").members), kafka.records("jobs")) == (1, [])


def test_restore_releases_the_locks_of_a_kept_share_consumer(kafka, open_worker):
    put(kafka, b"a")
    worker = open_worker()
    take(worker)
    snapshot = kafka.snapshot()
    for _ in range(3):
        kafka.restore(snapshot, keep="worker")
        assert take(worker).delivery_count == 1


def test_injected_errors_apply_to_partitions_and_keep_the_share_session(kafka, open_worker):
    put(kafka, b"a")
    worker = open_worker(max_hold_ms=300_000)
    record = take(worker)
    with kafka.faults.error("ShareFetch", "NOT_LEADER_OR_FOLLOWER") as refused:
        put(kafka, b"b")
        wait_until(lambda: worker.next_batch(20) or refused.hits)
        assert worker.next_batch(100) == []
    worker.accept(record)
    worker.commit()
    with kafka.faults.error("ShareAcknowledge", "INVALID_RECORD_STATE", count=1):
        worker.accept(take(worker))
        with pytest.raises(BrokerError, match="INVALID_RECORD_STATE"):
            worker.commit()
    kafka.advance("30s")
    with kafka.faults.error("ShareFetch", "SHARE_SESSION_NOT_FOUND", count=1):
        assert finish(worker) == (b"b", 2)
    with kafka.faults.error("ShareGroupHeartbeat", "NOT_COORDINATOR", count=1) as moved:
        moved.wait()
    assert set(texts(kafka, "error")) == {
        "ShareFetch of worker: NOT_LEADER_OR_FOLLOWER for jobs-0",
        "ShareAcknowledge of worker: INVALID_RECORD_STATE for jobs-0",
        "ShareFetch of worker: SHARE_SESSION_NOT_FOUND",
        "ShareGroupHeartbeat of worker: NOT_COORDINATOR",
    }


def test_share_consumer_fails_if_share_fetch_is_not_advertised(launcher):
    with (
        Cluster(launcher=launcher, api_versions={"ShareFetch": None}) as kafka,
        pytest.raises(BrokerError, match="share groups came with Kafka"),
        connect(ShareConsumer, kafka.bootstrap, "jobs", group="g"),
    ):
        pytest.fail("it has started")


async def test_documented_acls_suffice_for_a_share_consumer(launcher):
    rights = ["read topic jobs", "read,DescribeConfigs,AlterConfigs group g"]
    security = {"kind": "plain", "tls": False, "rights": {"worker": rights}}
    async with Cluster(launcher=launcher, security=security, topics=["jobs"]) as kafka:
        async with connect(Producer, kafka.bootstrap, **kafka.client_settings("sdk")) as producer:
            await producer.send("jobs", b"a")
        options = {"group": "g", "start": "earliest", **kafka.client_settings("sdk", "worker")}
        async with connect(ShareConsumer, kafka.bootstrap, "jobs", **options) as worker:
            worker.accept(await anext(aiter(worker)))
            await kafka.aio.wait_until_consumed("g")
        assert texts(kafka, "error") == []


@on_both_clusters
async def test_streams_group_supports_inspection_advance_and_reset(kafka):
    reads = streams.Subtopology(
        subtopology_id="0",
        source_topics=["words"],
        state_changelog_topics=[streams.TopicInfo(name="counts")],
    )
    join = streams.StreamsGroupHeartbeatRequest(
        group_id="app",
        member_id="thread",
        process_id="process",
        rebalance_timeout_ms=60_000,
        topology=streams.Topology(subtopologies=[reads]),
        active_tasks=[],
        standby_tasks=[],
        warmup_tasks=[],
    )

    async def ask(request):
        host, port = kafka.addresses[kafka.coordinator("app")].split(":")
        channel = await open_channel(host, int(port), client_id="counter", timeout_s=PATIENCE_S)
        try:
            return await channel.call(request, streams.StreamsGroupHeartbeatResponse, PATIENCE_S)
        finally:
            channel.close()

    async def get_tasks():
        response = await eventually(lambda: ask(join), lambda response: response.active_tasks)
        return response.member_epoch

    await ask(join)
    assert texts(kafka, "group") == ["app is not ready: Source topics words are missing."]
    kafka.create_topic("words", 2)
    await get_tasks()
    assert kafka.group("app").members[0].partitions == (("words", 0), ("words", 1))
    kafka.advance("46s", silent="counter")
    assert not kafka.group("app").members
    epoch = await get_tasks()
    kafka.reset()
    assert (kafka.group("app").state, kafka.topics()) == ("Dead", {})
    beat = streams.StreamsGroupHeartbeatRequest(
        group_id="app", member_id="thread", member_epoch=epoch
    )
    assert (await ask(beat)).error_code == ErrorCode.UNKNOWN_MEMBER_ID


def test_warning_if_share_state_topic_needs_more_brokers(launcher):
    config = {"share.coordinator.state.topic.replication.factor": 3}
    with (
        Cluster(launcher=launcher, config=config, topics=["jobs"]) as kafka,
        connect(ShareConsumer, kafka.bootstrap, "jobs", group="g"),
    ):
        warning = wait_until(lambda: texts(kafka, "log"))[0]
    assert "set share.coordinator.state.topic.replication.factor=1 and" in warning
