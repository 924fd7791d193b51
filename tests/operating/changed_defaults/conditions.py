"""Gives a node of any release a slow disk, a past or an unusable dead-letter topic."""

import time
from collections.abc import Callable
from pathlib import Path
from textwrap import dedent

from harness.brokers.cluster_node import Node
from harness.waiting import wait_until
from operating.changed_defaults.releases import Release

from minikafka.server.log.directories.journal import JOURNAL_FOLDER
from minikafka_client import EARLIEST, NewTopic, TopicPartition
from minikafka_client.blocking import Admin, Producer

DAY_MS = 86_400_000
FREQUENT_CHECKS = {
    "log.initial.task.delay.ms": "0",
    "log.retention.check.interval.ms": "100",
    "offsets.retention.check.interval.ms": "100",
    "log.cleaner.backoff.ms": "100",
    "share.coordinator.state.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
}


def _customize(node: Node, code: str) -> None:
    (node.directory / "sitecustomize.py").write_text(dedent(code))
    node.launcher = ["env", f"PYTHONPATH={node.directory}", "PYTHONDONTWRITEBYTECODE=1"]


def slow_disk(node: Node, flush_s: float) -> Callable[[], int]:
    """Delay each flush of the records in `orders`, and return a function that counts those.

    A flush of the journal counts too, so the node must get no other records meanwhile.
    """
    (flushes := Path(node.directory, "flushes")).touch()
    code = f"""
        import os, time

        def slow(flush):
            def call(fd):
                path = os.readlink(f"/proc/self/fd/{{fd}}")
                if "/orders-0/" in path and path.endswith(".log") or "/{JOURNAL_FOLDER}/" in path:
                    time.sleep({flush_s})
                    with open("{flushes}", "a") as file:
                        file.write(".")
                flush(fd)
            return call

        os.fsync, os.fdatasync = slow(os.fsync), slow(os.fdatasync)
    """
    _customize(node, code)
    return lambda: flushes.stat().st_size


def flushes_each_record(node: Node, count: Callable[[], int]) -> bool:
    with Producer(node.bootstrap) as producer:
        producer.send("orders", b"first")
        before = count()
        for _ in range(10):
            producer.send("orders", b"next")
    return count() - before >= 10


def import_old_records(node: Node, topic: str, value: bytes = b"imported") -> None:
    month_ago_ms = int(time.time() * 1000) - 30 * DAY_MS
    with Producer(node.bootstrap) as producer:
        producer.send(topic, value, timestamp_ms=month_ago_ms)


def first_offset(node: Node, topic: str) -> int:
    with Admin(node.bootstrap) as admin:
        (found,) = admin.list_offsets({TopicPartition(topic, 0): EARLIEST}).values()
    return found.offset


def wait_for_retention(node: Node) -> None:
    """Wait until a whole check for expired records has run."""
    with Admin(node.bootstrap) as admin:
        admin.create_topic(NewTopic("brief", configs={"retention.ms": "1000"}), if_not_exists=True)
    for _ in range(2):
        before = first_offset(node, "brief")
        import_old_records(node, "brief")
        wait_until(lambda: first_offset(node, "brief"), before.__lt__)


def groups_with_offsets(node: Node) -> set[str]:
    with Admin(node.bootstrap) as admin:
        return {each for each in ("archive", "news") if admin.list_group_offsets(each)}


def abandon_groups(release: Release, node: Node, settings: dict[str, str]) -> None:
    """Let two groups commit eight days ago. Only the topic of `archive` keeps its records."""
    past = f"import time\nnow = time.time_ns\ntime.time_ns = lambda: now() - {8 * DAY_MS}_000_000"
    _customize(node, past)
    release.serve(node, settings)
    with Admin(node.bootstrap) as admin:
        for name, configs in (("archive", {"retention.ms": "-1"}), ("news", {})):
            admin.create_topic(NewTopic(name, configs=configs), if_not_exists=True)
            admin.alter_group_offsets(name, {TopicPartition(name, 0): 0})
        import_old_records(node, "news")
        admin.delete_records({TopicPartition("news", 0): -1})
    node.launcher = []


def reject_a_job(release: Release, group: str) -> None:
    """Reject a job in a new share group, whose dead-letter topic does not exist."""
    release.run(f"""
        echo job | minikafka produce {group}
        minikafka configs alter group {group} --set errors.deadletterqueue.topic.name=dlq.{group}
    """)
    release.python(f"""
        with ShareConsumer(BOOTSTRAP, "{group}", group="{group}", start="earliest") as worker:
            worker.reject(next(iter(worker)))
    """)


def create_dead_letter_topic(release: Release, group: str) -> None:
    """Create the topic, and wait for the dead letter."""
    release.run(f"""
        minikafka topics create dlq.{group} -c errors.deadletterqueue.group.enable=true
        minikafka consume dlq.{group} -c 1
    """)
