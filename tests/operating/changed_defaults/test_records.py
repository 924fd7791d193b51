"""Tries the rows about stored records, offsets and queues on 0.14.0 and on this version."""

import os
import shutil
import time
from pathlib import Path

import pytest
from harness.brokers.broker import wait_for_output
from harness.protocol.peer import Topic, batch_of
from harness.third_party import node as node_js
from harness.third_party.queue_workers import QUICK_GROUPS, QueueWorker, begin_at_earliest
from harness.waiting import wait_until
from operating.changed_defaults.conditions import (
    EAGER_COMPACTION,
    FREQUENT_CHECKS,
    abandon_groups,
    groups,
    setting,
    wait_for_compaction,
)
from operating.changed_defaults.rows import tries
from operating.old_records import DAY_MS, first_offset, import_old_record, wait_for_retention

from minikafka.protocol.errors import ErrorCode
from minikafka.records.batch import HEADER_BYTES, rewrite_crc
from minikafka_client import BrokerError, NewTopic, ResourceType, TopicPartition
from minikafka_client.blocking import Admin, Consumer, Producer

KAFKAJS = """
    const { Kafka, CompressionTypes, logLevel } = require("kafkajs");
    const [topic, codec, type] = process.argv.slice(2);
    const brokers = [process.env.MINIKAFKA_BOOTSTRAP_SERVER];
    const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING }).producer();
    const value = type == "Buffer" ? Buffer.from("order") : new TextEncoder().encode("order");
    const send = { topic, compression: CompressionTypes[codec], messages: [{ value }] };
    producer.connect().then(() => producer.send(send))
        .then(() => console.log("stored"), error => console.log(error.type))
        .finally(() => producer.disconnect());
"""


@tries("An uncompacted topic that gets records with old")
def test_lower_retention(row, old, new, node) -> None:
    for release, topic, first in ((old, "freed", 1), (new, "kept", 0)):
        release.serve(node, FREQUENT_CHECKS)
        import_old_record(node.bootstrap, topic)
        release.run(f"minikafka configs alter topic {topic} --set retention.ms={DAY_MS}")
        wait_for_retention(node.bootstrap)
        assert first_offset(node.bootstrap, topic) == first
    new.run(f"minikafka {row.advises('topics delete-records')} kept --before=-1d --yes")
    assert first_offset(node.bootstrap, "kept") == 1
    limit = f"{row.advises('message.timestamp.before.max.ms')}={DAY_MS}"
    new.run(f"minikafka topics create limited -c {limit}")
    with pytest.raises(BrokerError, match="INVALID_TIMESTAMP"):
        import_old_record(node.bootstrap, "limited")


@tries("An uncompacted topic that gets records with old")
def test_restoring_without_the_times_of_files(row, old, new, node, tmp_path: Path) -> None:
    def first_after_restoring(release, copy) -> int:
        release.install_on(node)
        shutil.rmtree(node.log_dir)
        shutil.copytree(backup, node.log_dir, copy_function=copy)
        release.serve(node, FREQUENT_CHECKS)
        wait_for_retention(node.bootstrap)
        return first_offset(node.bootstrap, "orders")

    old.serve(node)
    old.run(f"minikafka topics create orders -c retention.ms={14 * DAY_MS}")
    import_old_record(node.bootstrap, "orders")
    old.install_on(node)
    backup, month_ago = shutil.copytree(node.log_dir, tmp_path / "backup"), time.time() - 2_592_000
    for file in backup.glob("orders-0/*"):
        os.utime(file, (month_ago, month_ago))
    assert first_after_restoring(old, shutil.copy) == 1
    assert first_after_restoring(new, shutil.copy) == 0
    assert first_after_restoring(new, shutil.copy2) == 1


@tries("A copy or a mirror")
def test_records_without_a_key(row, old, new, node) -> None:
    def copy(release, source: str, between: str = "cat", status: int = 0) -> str:
        script = f"minikafka consume {source} -e --json | {between} | minikafka produce copy --json"
        return release.run(f"{script} --copy", status)

    def make_compacted(release, topic: str) -> None:
        release.serve(node, FREQUENT_CHECKS)
        release.run(f"echo keyless | minikafka produce {topic}")
        with Admin(node.bootstrap) as admin:
            admin.create_topic(NewTopic("copy", configs=EAGER_COMPACTION), if_not_exists=True)
            admin.alter_configs(ResourceType.TOPIC, topic, EAGER_COMPACTION)
        wait_for_compaction(node, topic)

    make_compacted(old, "earlier")
    copy(old, "earlier")
    make_compacted(new, "prices")
    assert "key" in copy(new, "prices", status=1)
    copy(new, "prices", """grep -v '"key": null'""")
    new.run("minikafka configs alter topic prices --set retention.ms=1")
    wait_for_compaction(node, "prices")
    copy(new, "prices")


@tries("kafkajs with compression")
def test_offset_deltas_that_are_all_zero(row, old, new, node) -> None:
    def code(topic: str) -> int:
        with node.peer() as peer:
            return Topic.create(peer, topic).produce(bytes(batch)).error_code

    batch = bytearray(batch_of(b"first", b"again"))
    # The delta follows the second record's length, attributes and timestamp.
    batch[(HEADER_BYTES + len(batch)) // 2 + 3] = 0
    rewrite_crc(batch)
    old.serve(node)
    assert code("stored") == ErrorCode.NONE
    stored = old.run("minikafka consume stored -e")
    new.serve(node)
    assert code("refused") == ErrorCode.INVALID_RECORD
    wait_for_output(node, "offset delta")
    assert old.run("minikafka consume stored -e") == stored


@tries("kafkajs with compression")
def test_kafkajs(row, old, new, node, tmp_path: Path) -> None:
    def send(release, codec: str, kind: str) -> str:
        variables = f"NODE_PATH={node_js.MODULES} NODE_NO_WARNINGS=1"
        return release.run(f"{variables} node send.cjs orders {codec} {kind}")

    node_js.install()
    (tmp_path / "send.cjs").write_text(KAFKAJS)
    for release, compressed in ((old, "stored"), (new, "INVALID_RECORD")):
        release.serve(node)
        assert send(release, "GZIP", row.advises("Buffer")) == "stored"
        assert send(release, "GZIP", "Uint8Array") == compressed
        assert send(release, "None", "Uint8Array") == "INVALID_RECORD"
    wait_for_output(node, "length")


@tries("An abandoned group")
def test_abandoned_groups(row, old, new, node) -> None:
    abandon_groups(old, node, ["expired"], NewTopic("earlier"), {})
    old.serve(node, FREQUENT_CHECKS)
    wait_until(lambda: not groups(node))
    abandon_groups(old, node, ["kept"], NewTopic("quiet"), {})
    abandon_groups(old, node, ["passed"], NewTopic("busy"), {})
    new.serve(node, FREQUENT_CHECKS)
    new.run("echo order | minikafka produce busy; minikafka topics delete-records busy --yes")
    assert wait_until(lambda: groups(node), lambda found: "passed" not in found) == {"kept"}
    new.run("minikafka groups delete kept --yes")
    assert groups(node) == set()


@tries("A group that stops for over a week")
def test_offset_before_the_log_start(row, old, new, node) -> None:
    def resume(release, settings: dict[str, str]) -> str:
        release.serve(node, FREQUENT_CHECKS | settings)
        for _ in range(3):  # A check looks up the log's start for the next one.
            wait_for_retention(node.bootstrap)
        return release.python("""
            options = dict(group="monthly", on_out_of_range="error", auto_commit_ms=None)
            try:
                with Consumer(BOOTSTRAP, "archive", until="end", **options) as consumer:
                    print([each.offset for each in consumer])
            except OffsetOutOfRange:
                print("gap")
        """).strip()

    topic = NewTopic("archive", configs={"retention.ms": str(90 * DAY_MS)})
    abandon_groups(old, node, ["monthly"], topic, {})
    old.serve(node)
    with Producer(node.bootstrap) as producer, Admin(node.bootstrap) as admin:
        for value in (b"deleted", b"kept"):
            producer.send("archive", value)
        admin.delete_records({TopicPartition("archive", 0): 1})
    new.install_on(node)
    # A consumer that joins the group renews its offset, so each case needs the original state.
    shutil.copytree(node.log_dir, copy := node.log_dir.with_name("copy"))
    assert resume(new, {}) == "[1]"
    for release, settings in (
        (old, {}),
        (new, {row.advises("offsets.retention.minutes"): "43200"}),
    ):
        release.install_on(node)
        shutil.rmtree(node.log_dir)
        shutil.copytree(copy, node.log_dir)
        assert resume(release, settings) == "gap"


@tries("A node with a memory limit")
def test_stopped_groups_on_a_small_node(row, old, new, node) -> None:
    def kept(release, settings: dict[str, str]) -> set[str]:
        release.serve(node, small | FREQUENT_CHECKS | settings)
        for _ in range(3):  # A check ranks the groups for the one after the next.
            wait_for_retention(node.bootstrap)
        return wait_until(lambda: groups(node), tolerate=BrokerError)

    small = {"minikafka.memory.limit.bytes": str(512 << 20), "offsets.topic.num.partitions": "50"}
    names = {f"job-{n}" for n in range(3000)}
    abandon_groups(old, node, names, NewTopic("archive", 12, configs={"retention.ms": "-1"}), small)
    assert kept(old, {}) == names
    assert kept(new, {row.advises("offsets.retention.minutes"): str(30 * 24 * 60)}) == names
    kept(new, {})
    wait_until(lambda: groups(node) < names)
    wait_until(lambda: row.is_seen_in(node.output_file.read_text()))


@tries("A share group that has not stored")
def test_open_transaction_in_a_queue(row, old, new, node) -> None:
    def jobs(group: str, configs: dict[str, str]) -> tuple[set[str], set[str]]:
        """Return the jobs that a worker gets during a transaction, and those after its abort."""
        with Admin(node.bootstrap) as admin:
            admin.create_topic(NewTopic(group))
            if configs:
                admin.alter_configs(ResourceType.GROUP, group, configs)
        begin_at_earliest(node.bootstrap, group)
        with (
            Producer(node.bootstrap) as plain,
            Producer(node.bootstrap, transactional_id="shop") as shop,
        ):
            plain.send(group, b"earlier")
            shop.begin_transaction()
            shop.send(group, b"aborted")
            plain.send(group, b"later")
            with QueueWorker("confluent-kafka", node.bootstrap, group, group) as worker:
                worker.wait_until(lambda: worker.answered)  # One fetch gets all that is visible.
                during = set(worker.finished)
                shop.abort_transaction()
                worker.wait_until(lambda: "later" in worker.finished)
                return during, worker.finished - during

    everything = {"earlier", "aborted", "later"}, set()
    old.serve(node, FREQUENT_CHECKS | QUICK_GROUPS)
    assert jobs("old", {}) == everything
    uncommitted = setting(row.advises("share.isolation.level=read_uncommitted"))
    assert jobs("prepared", uncommitted) == everything
    new.serve(node)
    assert jobs("new", {}) == ({"earlier"}, {"later"})
    assert jobs("chosen", uncommitted) == everything
    old.serve(node)  # The upgrade guide has this step for going back.
    assert jobs("back", {"share.isolation.level": "read_committed"}) == ({"earlier"}, {"later"})


@tries("A reader of the dead letters")
def test_headers_of_dead_letters(row, old, new, node) -> None:
    def header_names(release, group: str) -> list[str]:
        release.serve(node, FREQUENT_CHECKS)
        release.run(f"""
            echo job | minikafka produce {group} -H trace=1
            minikafka topics create dlq.{group} -c errors.deadletterqueue.group.enable=true
            minikafka configs alter group {group} \\
                --set errors.deadletterqueue.topic.name=dlq.{group} \\
                --set errors.deadletterqueue.copy.record.enable=true
        """)
        release.python(f"""
            with ShareConsumer(BOOTSTRAP, "{group}", group="{group}", start="earliest") as worker:
                worker.reject(next(iter(worker)))
        """)
        with Consumer(node.bootstrap, f"dlq.{group}", start="earliest") as reader:
            return [name for name, _ in next(iter(reader)).headers]

    own = header_names(old, "old")
    assert (len(own), header_names(new, "new")) == (6, ["trace", *own])


@tries("A script that names a group's dead-letter topic")
def test_naming_a_dead_letter_topic(row, old, new, node) -> None:
    def name(release, group: str, topic: str, status: int = 0) -> str:
        config = f"'errors.deadletterqueue.topic.name={topic}'"
        return release.run(f"minikafka configs alter group {group} --set {config}", status)

    mistakes = ("dlq.plain", "unprefixed", "dlq.in valid")
    old.serve(node)
    old.run("minikafka topics create dlq.plain")
    for number, topic in enumerate(mistakes):
        name(old, f"stored-{number}", topic)
    new.serve(node)
    for number, topic in enumerate(mistakes):
        assert "INVALID_CONFIG" in name(new, "jobs", topic, status=1)
        new.run(f"minikafka configs alter group stored-{number} --set share.delivery.count.limit=3")
        assert topic in new.run(f"minikafka configs describe group stored-{number}")
    name(new, "jobs", "dlq.missing")
    enabled = row.advises("errors.deadletterqueue.group.enable=true")
    new.run(f"minikafka configs alter topic dlq.plain --set {enabled}")
    name(new, "jobs", "dlq.plain")
