"""Tries the rows about a node's data on 0.13.0 and on this version, and follows their advice."""

import asyncio
import json
import time
from functools import partial
from itertools import count
from pathlib import Path
from socket import MSG_PEEK
from tempfile import TemporaryDirectory
from types import SimpleNamespace

import pytest
from harness.brokers.broker import Software, listener_settings, wait_for_output
from harness.brokers.cluster import RunningCluster
from harness.documents import shell_blocks
from harness.guides import Command
from harness.protocol.peer import Topic, batch_of
from harness.protocol.relay import Proxy, Stream
from harness.waiting import TIMEOUT_S, wait_until
from operating.changed_defaults.conditions import (
    FREQUENT_CHECKS,
    abandon_groups,
    create_dead_letter_topic,
    first_offset,
    flushes_each_record,
    groups_with_offsets,
    import_old_records,
    reject_a_job,
    slow_disk,
    wait_for_retention,
)
from operating.changed_defaults.rows import tries

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup
from minikafka.records.batch import HEADER_BYTES, rewrite_crc
from minikafka.records.compression import Codec
from minikafka_client import BrokerError, NewTopic, ResourceType, TopicPartition
from minikafka_client.blocking import Admin, Consumer, Producer

FLUSH_COUNT = "log.flush.interval.messages"
CREATION = "minikafka.cluster.creation.enable"
MINIMUM = "min.insync.replicas"
SESSION_S = 9


def setting(line: str) -> dict[str, str]:
    return dict([line.split("=", 1)])


def three_nodes(directory: Path, settings: dict[str, str] | None = None) -> RunningCluster:
    cluster = RunningCluster(directory, software=Software.MINIKAFKA)
    del cluster.node_settings["default.replication.factor"]
    del cluster.node_settings["min.insync.replicas"]
    configure(cluster, settings or {})
    return cluster


def configure(cluster: RunningCluster, settings: dict[str, str]) -> None:
    for node in cluster.nodes:
        node.configure(cluster.node_settings | FREQUENT_CHECKS | settings)


def create(cluster: RunningCluster, topic: str) -> tuple[int, int]:
    """Create a topic with the defaults, and return what `protection` does."""
    with Admin(cluster.bootstrap) as admin:
        admin.create_topic(NewTopic(topic))
    return protection(cluster, topic)


def protection(cluster: RunningCluster, topic: str) -> tuple[int, int]:
    """Return a topic's number of replicas and its `min.insync.replicas`."""
    with Admin(cluster.bootstrap) as admin:
        describe = partial(admin.describe_configs, ResourceType.TOPIC, topic)
        minimum = wait_until(describe, tolerate=BrokerError)[MINIMUM].value
    return len(cluster.partition(topic).replica_nodes), int(minimum)


@tries("A cluster of several brokers")
def test_replicas_of_new_topics(row, old, new, tmp_path: Path) -> None:
    old.serve_cluster(cluster := three_nodes(tmp_path))
    assert create(cluster, "existing") == (1, 1)
    new.serve_cluster(cluster)
    assert (create(cluster, "later"), protection(cluster, "existing")) == ((3, 1), (1, 1))
    configure(cluster, setting(row.advises("default.replication.factor=1")))
    new.serve_cluster(cluster)
    assert create(cluster, "single") == (1, 1)

    configure(cluster, {})
    new.serve_cluster(cluster)
    _, _, step_3, *_ = shell_blocks("operating/growing.md", "From one node to three")
    # The doctor would report that the nodes share a host.
    new.run(step_3.replace("minikafka doctor", "true"))
    wait_until(lambda: protection(cluster, "existing") == (3, 2))

    old.serve_cluster(cluster)
    assert create(cluster, "back")[0] == 1
    configure(cluster, {"default.replication.factor": "3"})
    old.serve_cluster(cluster)
    assert create(cluster, "prepared")[0] == 3


@tries("A new cluster with at least three voters")
def test_minimum_of_a_new_cluster(row, old, new, tmp_path: Path) -> None:
    def write_to_one_of_two(release, name: str, settings: dict[str, str]) -> tuple[bool, int]:
        """Return whether the doctor objects to the topic, and the error code of the write."""
        release.serve_cluster(cluster := three_nodes(tmp_path / name, settings))
        cluster.create_topic("pair", assignment=[[0, 1]])
        report = json.loads(release.run("minikafka doctor --json 2>/dev/null || :"))
        assert cluster[1].stop() == 0
        cluster.wait_in_sync("pair", count=1)
        with cluster[0].peer(TIMEOUT_S) as peer:
            answer = Topic(peer, "pair").produce(batch_of(b"order"), timeout_ms=30_000)
        cluster.kill()
        return "min-isr-is-all-replicas" in str(report), answer.error_code

    assert write_to_one_of_two(old, "old", {}) == (False, ErrorCode.NONE)
    assert write_to_one_of_two(new, "new", {}) == (True, ErrorCode.NOT_ENOUGH_REPLICAS)
    lower = {row.advises("min.insync.replicas"): "1"}
    assert write_to_one_of_two(new, "lower", lower) == (False, ErrorCode.NONE)


@tries("A new cluster with at least three voters")
def test_minimum_with_one_voter_and_a_factor_of_three(row, old, new, node, tmp_path: Path) -> None:
    for release, minimum in ((old, "1"), (new, "2")):
        directory = str(tmp_path / f"data-{minimum}")
        release.serve(node, {"log.dirs": directory, "default.replication.factor": "3"})
        with Admin(node.bootstrap) as admin:
            assert admin.describe_configs(ResourceType.BROKER, "")[MINIMUM].value == minimum


@tries("A lag monitor")
def test_offset_lookups_at_the_last_node(row, old, new, tmp_path: Path) -> None:
    def offset_at(node) -> int | None:
        """Return the group's offset, or None if the node closes the connection."""
        with node.peer(TIMEOUT_S) as peer:
            group = OffsetFetchRequestGroup(group_id="billing", topics=None)
            peer.send(OffsetFetchRequest(groups=[group]), 8)
            if not peer.socket.recv(1, MSG_PEEK):
                return None
            (answer,) = peer.receive().groups
        return answer.topics[0].partitions[0].committed_offset if answer.topics else -1

    def offset_after_an_outage(release) -> int | None:
        release.serve_cluster(cluster)
        with Admin(cluster.bootstrap) as admin:
            admin.create_topic(NewTopic("orders"), if_not_exists=True)
            admin.alter_group_offsets("billing", {TopicPartition("orders", 0): 7})
        cluster.wait_in_sync("__consumer_offsets")
        survivor = cluster.coordinator("billing")
        wait_until(lambda: offset_at(survivor) == 7)
        for node in cluster.others(survivor):
            node.kill()
        session_end = time.monotonic() + SESSION_S
        return wait_until(
            lambda: (time.monotonic() > session_end, offset_at(survivor)),
            lambda found: found[0] or found[1] is None,
        )[1]

    cluster = three_nodes(tmp_path)
    assert offset_after_an_outage(old) == 7
    assert offset_after_an_outage(new) is None
    cluster.others(*cluster.living())[0].spawn()
    with Admin(cluster.bootstrap) as admin:
        assert list(admin.list_group_offsets("billing")) == [TopicPartition("orders", 0)]


class ByteProxy(Proxy):
    """Forwards both directions unchanged, including their ends, as a load balancer does."""

    async def _forward(self, client: Stream, broker: Stream) -> None:
        async def copy(source: Stream, sink: Stream) -> None:
            while data := await source.reader.read(1 << 16):
                sink.writer.write(data)
            sink.writer.close()

        await asyncio.gather(copy(client, broker), copy(broker, client))


@tries("A broker that reaches its controllers through")
async def test_crash_behind_a_proxy(row, old, new, tmp_path: Path) -> None:
    def serve(release, address: str, session_s: int) -> None:
        release.install_on(*cluster.nodes, controller)
        settings = {
            "controller.quorum.voters": f"{controller.node_id}@{address}",
            row.advises("broker.session.timeout.ms"): str(session_s * 1000),
        }
        for broker in cluster.nodes:
            broker.configure(settings | listener_settings(broker, roles="broker"))
        # Otherwise, the brokers could learn the controller's own address, and bypass the proxy.
        advertised = {"advertised.listeners": f"CONTROLLER://{address}"}
        roles = listener_settings(controller, roles="controller")
        controller.configure(settings | roles | advertised)
        controller.spawn()
        cluster.start()

    def is_replaced_within(seconds: float, stop) -> bool:
        with Admin(cluster.bootstrap) as admin:
            topic = NewTopic(f"orders-{next(numbers)}", assignments={0: [2, 1]})
            admin.create_topic(topic)
        cluster.wait_in_sync(topic.name, count=2)
        assert cluster.leader(topic.name) is victim
        stop()
        end = time.monotonic() + seconds
        return wait_until(
            lambda: (cluster.leader(topic.name) is survivor, time.monotonic() > end),
            any,
            timeout_s=seconds + TIMEOUT_S,
        )[0]

    def try_both(proxied: str) -> None:
        serve(old, proxied, 600)
        assert is_replaced_within(TIMEOUT_S, victim.kill)
        serve(new, proxied, 600)
        assert is_replaced_within(TIMEOUT_S, victim.stop)
        serve(new, controller.controller_address, 600)
        assert is_replaced_within(TIMEOUT_S, victim.kill)
        serve(new, proxied, SESSION_S)
        assert is_replaced_within(SESSION_S + TIMEOUT_S, victim.kill)
        serve(new, proxied, 600)
        assert not is_replaced_within(SESSION_S, victim.kill)
        assert row.is_seen_in(controller.output_file.read_text())

    cluster, numbers = three_nodes(tmp_path), count()
    controller, *cluster.nodes = cluster.nodes
    survivor, victim = cluster.nodes
    endpoint = SimpleNamespace(host=controller.host, port=controller.controller_port)
    async with ByteProxy(endpoint) as proxy:
        await asyncio.to_thread(try_both, proxy.bootstrap)


@tries("A new or upgraded cluster with at least three voters")
def test_fewer_brokers_than_voters(row, old, new, tmp_path: Path) -> None:
    def serve(release, settings: dict[str, str]) -> None:
        release.install_on(controller, *cluster.nodes)
        roles = listener_settings(controller, roles="controller")
        controller.configure(cluster.node_settings | settings | roles)
        controller.spawn()
        configure(cluster, settings)
        cluster.start()

    cluster = three_nodes(tmp_path)
    controller, *cluster.nodes = cluster.nodes
    serve(old, {"min.insync.replicas": "2"})
    assert create(cluster, "before") == (1, 2)
    serve(new, {})
    with pytest.raises(BrokerError, match="INVALID_REPLICATION_FACTOR"):
        create(cluster, "after")
    serve(new, {row.advises("default.replication.factor"): "2"})
    assert create(cluster, "after") == (2, 2)


@tries("A voter with such a directory")
def test_voter_with_a_replaced_disk(row, old, new, tmp_path: Path) -> None:
    def start_alone(release, disk: str) -> Command:
        release.install_on(*cluster.nodes)
        voter.configure(cluster.node_settings | {"log.dirs": f"{lasting}/{disk}"})
        return release.start(f"exec minikafka-broker {voter.properties_file}")

    def start_the_others() -> None:
        for node in others:
            node.spawn()
        for node in others:
            wait_for_output(node, "listens on")

    old.serve_cluster(cluster := three_nodes(tmp_path))
    voter, *others = cluster.nodes
    with TemporaryDirectory(dir=Path.home()) as lasting:
        waiting = start_alone(old, "first")
        wait_until(lambda: len(waiting.lines) > 1)
        start_the_others()
        waiting.expect("...listens on...")
        assert waiting.stop() == 0

        refused = start_alone(new, "second")
        assert (refused.wait(), row.is_seen_in(" ".join(refused.lines))) == (1, True)
        start_the_others()
        joined = new.start(f"exec minikafka-broker {voter.properties_file}")
        joined.expect("...listens on...")
        assert joined.stop() == 0


@tries("Every producer")
def test_flushing(row, old, new, node) -> None:
    def flushes_of_upload(batch_bytes: int) -> int:
        before = flushes()
        with Producer(node.bootstrap, batch_bytes=batch_bytes) as producer:
            for _ in range(500):
                producer.post("orders", bytes(1000))
        return flushes() - before

    flushes = slow_disk(node, 0.01)
    old.serve(node)
    assert not flushes_each_record(node, flushes)
    new.serve(node)
    assert flushes_each_record(node, flushes)
    assert flushes_of_upload(1100) >= 500 / 5 > flushes_of_upload(100_000)
    new.serve(node, setting(row.advises(f"{FLUSH_COUNT}=9223372036854775807")))
    assert not flushes_each_record(node, flushes)
    old.serve(node, {FLUSH_COUNT: "1"})
    assert flushes_each_record(node, flushes)


@tries("A broker that stands in for Kafka")
def test_emulating_kafka(row, old, new, node) -> None:
    def loses_an_import() -> bool:
        topic = f"import-{next(numbers)}"
        import_old_records(node, topic)
        wait_for_retention(node)
        return first_offset(node, topic) > 0

    flushes, numbers = slow_disk(node, 0), count()
    old.serve(node, FREQUENT_CHECKS)
    assert (flushes_each_record(node, flushes), loses_an_import()) == (False, True)
    new.serve(node)
    assert (flushes_each_record(node, flushes), loses_an_import()) == (True, False)
    new.serve(node, FREQUENT_CHECKS | setting(row.advises("minikafka.emulate.kafka=true")))
    assert (flushes_each_record(node, flushes), loses_an_import()) == (False, True)
    assert first_offset(node, "import-1") > 0  # The upgrade guide warns of this.
    node.launcher.append(row.advises("KAFKA_MINIKAFKA_EMULATE_KAFKA=true"))
    new.serve(node, FREQUENT_CHECKS)
    assert (flushes_each_record(node, flushes), loses_an_import()) == (False, True)


@tries("A broker with `log.flush.interval.messages` above 1")
def test_counts_that_were_set_for_safety(row, old, new, node) -> None:
    flushes = slow_disk(node, 0)
    old.serve(node, {FLUSH_COUNT: "100"})
    assert not row.is_seen_in(old.run("minikafka doctor"))
    new.serve(node)
    assert not flushes_each_record(node, flushes)
    assert row.is_seen_in(new.run("minikafka doctor"))
    new.serve(node, {})
    new.run("minikafka configs alter topic orders --set flush.messages=100")
    wait_until(lambda: not flushes_each_record(node, flushes))
    assert row.is_seen_in(new.run("minikafka doctor"))
    new.run("minikafka configs alter topic orders --delete flush.messages")
    wait_until(lambda: flushes_each_record(node, flushes))
    assert not row.is_seen_in(new.run("minikafka doctor"))


@tries("A new cluster from a properties file")
def test_lasting_directory(row, old, new, node) -> None:
    broker = f"exec minikafka-broker {node.properties_file}"

    def assert_starts(release, flags: str = "") -> None:
        started = release.start(f"{broker} {flags}")
        started.expect("...listens on...")
        assert started.stop() == 0

    with TemporaryDirectory(dir=Path.home()) as lasting:
        node.configure({"log.dirs": f"{lasting}/old"})
        assert_starts(old)
        assert_starts(new)
        node.configure({"log.dirs": f"{lasting}/formatted"})
        assert row.is_seen_in(new.run(broker, status=1))
        assert row.is_seen_in(old.run(f"{broker} --override {CREATION}=false", status=1))
        formatting = f"{row.advises('minikafka storage format')} -c {node.properties_file}"
        new.run(f"{formatting} --cluster-id=$(minikafka storage random-uuid)")
        assert_starts(new)
        node.configure({"log.dirs": f"{lasting}/overridden"})
        assert_starts(new, row.advises(f"--override {CREATION}=true"))
        assert_starts(new)


@tries("A compacted topic or")
def test_tombstones(row, old, new, tmp_path: Path) -> None:
    def write(key: bytes, value: bytes | None) -> int:
        with Producer(cluster.bootstrap) as producer:
            return producer.send("prices", value, key=key).offset

    def keeps(offset: int) -> bool:
        write(b"filler", b"rolls the segment")
        with Consumer(cluster.bootstrap, "prices", until="end") as consumer:
            return offset in [each.offset for each in consumer]

    def compact() -> None:
        replaced = write(b"filler", b"replaced")
        wait_until(lambda: not keeps(replaced))

    def delete_without_a_replica(release) -> int:
        release.serve_cluster(cluster)
        cluster.wait_in_sync("prices")
        assert cluster[2].stop() == 0
        cluster.wait_in_sync("prices", count=2)
        return write(b"apple", None)

    old.serve_cluster(cluster := three_nodes(tmp_path))
    eager = {"delete.retention.ms": "0", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
    cluster.create_topic("prices", configs={"cleanup.policy": "compact", **eager})
    tombstone = delete_without_a_replica(old)
    wait_until(lambda: not keeps(tombstone))
    tombstone = delete_without_a_replica(new)
    for _ in range(4):
        compact()
    assert keeps(tombstone)
    cluster.start()
    wait_until(lambda: not keeps(tombstone))

    tombstone = delete_without_a_replica(new)
    old.install_on(*cluster.nodes)
    for node in cluster.nodes[:2]:
        node.spawn()
    cluster.wait_unfenced(among=cluster.nodes[:2])
    wait_until(lambda: not keeps(tombstone))  # The upgrade guide warns of this.


@tries("An import of old records")
def test_imports(row, old, new, node) -> None:
    for release, topic, first in ((old, "deleted", 1), (new, "kept", 0)):
        release.serve(node, FREQUENT_CHECKS)
        import_old_records(node, topic)
        wait_for_retention(node)
        assert first_offset(node, topic) == first
    limit = f"{row.advises('retention.bytes')}=1048576"
    new.run(f"minikafka configs alter topic kept --set {limit}")
    # Only whole segments are deleted, and by default one holds a gibibyte.
    new.run("minikafka configs alter topic kept --set segment.bytes=1048576")
    for _ in range(8):
        import_old_records(node, "kept", bytes(500_000))
    wait_until(lambda: first_offset(node, "kept") > 0)


@tries("An abandoned group")
def test_abandoned_groups(row, old, new, node) -> None:
    def assert_groups(release, settings: dict[str, str], kept: set[str]) -> None:
        abandon_groups(release, node, FREQUENT_CHECKS)
        release.serve(node, FREQUENT_CHECKS | settings)
        assert wait_until(lambda: groups_with_offsets(node), lambda all: all <= kept) == kept

    assert_groups(old, {}, set())
    assert_groups(new, {}, {"archive"})
    assert "archive" in new.run("minikafka groups describe archive")
    new.run("minikafka groups delete archive --yes")
    assert groups_with_offsets(node) == set()
    assert_groups(new, setting(row.advises("offsets.retention.minutes=10080")), set())


@tries("A share group whose brokers cannot")
def test_missing_dead_letter_topic(row, old, new, node) -> None:
    def lag(group: str) -> int:
        with Admin(node.bootstrap) as admin:
            (offsets,) = admin.list_share_group_offsets(group).values()
        return offsets.lag

    old.serve(node, FREQUENT_CHECKS)
    reject_a_job(old, "dropped")
    wait_for_output(node, "without a dead letter")
    wait_until(lambda: lag("dropped") == 0)
    new.serve(node)
    reject_a_job(new, "kept")
    wait_for_output(node, "dlq.kept")
    assert lag("kept") == 1
    create_dead_letter_topic(new, "kept")
    wait_until(lambda: lag("kept") == 0)


@tries("A node that lacked the extra")
def test_compressed_batches(row, old, new, node) -> None:
    def codes(topic: str) -> list[int]:
        with node.peer() as peer:
            created = Topic.create(peer, topic)
            return [created.produce(bytes(each)).error_code for each in (valid, invalid)]

    valid = batch_of(b"order", codec=Codec.ZSTD)
    invalid = bytearray(valid[:HEADER_BYTES].ljust(len(valid), b"\0"))
    rewrite_crc(invalid)
    old.serve(node)
    assert codes("unchecked") == [ErrorCode.NONE, ErrorCode.NONE]
    new.serve(node)
    assert [each == ErrorCode.NONE for each in codes("checked")] == [True, False]
