"""Gives a node of any release a slow disk, a past, or the mounts of a container."""

import sys
from collections.abc import Callable, Iterable
from functools import partial
from itertools import batched
from pathlib import Path
from secrets import token_hex
from textwrap import dedent

from harness.brokers.broker import Software
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node
from harness.waiting import wait_until
from operating.changed_defaults.releases import Release
from operating.old_records import DAY_MS

from minikafka.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from minikafka.server.log.directories.journal import JOURNAL_FOLDER
from minikafka_client import NewTopic
from minikafka_client.blocking import Admin, Consumer, Producer

OWN_MOUNTS = "unshare --mount --map-root-user bash -e"
FREQUENT_CHECKS = {
    "log.initial.task.delay.ms": "0",
    "log.retention.check.interval.ms": "100",
    "offsets.retention.check.interval.ms": "100",
    "log.cleaner.backoff.ms": "100",
    "share.coordinator.state.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
}
EAGER_COMPACTION = {
    "cleanup.policy": "compact",
    "segment.ms": "1",
    "min.cleanable.dirty.ratio": "0",
}


def setting(line: str) -> dict[str, str]:
    return dict([line.split("=", 1)])


def three_nodes(directory: Path, settings: dict[str, str] | None = None) -> RunningCluster:
    return RunningCluster(directory, settings=settings, software=Software.MINIKAFKA)


def values(bootstrap: str, topic: str) -> list[bytes]:
    with Consumer(bootstrap, topic, until="end") as consumer:
        return [each.value for each in consumer]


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


def wait_for_compaction(node: Node, topic: str) -> None:
    """Wait until the cleaner has passed all present records of a topic with `EAGER_COMPACTION`."""

    def write(value: bytes) -> None:
        with Producer(node.bootstrap) as producer:
            producer.send(topic, value, key=b"filler")

    def is_removed() -> bool:
        write(b"filler")  # This also rolls the segment.
        return b"replaced" not in values(node.bootstrap, topic)

    write(b"replaced")
    wait_until(is_removed)


def groups(node: Node) -> set[str]:
    with Admin(node.bootstrap) as admin:
        return {each.group_id for each in admin.list_groups()}


def abandon_groups(
    release: Release, node: Node, names: Iterable[str], topic: NewTopic, settings: dict[str, str]
) -> None:
    """Create a topic, and let groups commit the start of each of its partitions eight days ago."""
    past = f"import time\nnow = time.time_ns\ntime.time_ns = lambda: now() - {8 * DAY_MS}_000_000"
    _customize(node, past)
    release.serve(node, settings)
    node.launcher = []
    with Admin(node.bootstrap) as admin:
        admin.create_topic(topic)
        described = admin.describe_topic(topic.name)
        admin.list_group_offsets("any")  # This creates the coordinators' topic.
    starts = [OffsetCommitRequestPartition(partition_index=n) for n in described.partitions]
    topics = [OffsetCommitRequestTopic(name=topic.name, partitions=starts)]

    def commit(some: Iterable[str]) -> bool:
        with node.peer(60) as peer:
            for name in some:
                peer.send(OffsetCommitRequest(group_id=name, topics=topics), 8)
            return not any(peer.receive().topics[0].partitions[0].error_code for _ in some)

    for some in batched(names, 100, strict=False):
        wait_until(partial(commit, some))


def replace_container(node: Node, volume: Path, mount_point: str, log_dirs: str = "") -> None:
    """Let the node's next start have the variable and the mounts of a new container of the image.

    Apart from `volume`, that container sees only the system, Python and the test's own files.
    """
    own = node.directory / token_hex(32)  # Docker names an anonymous volume like this.
    shared = ("/usr", "/bin", "/lib", "/lib64", "/etc", "/dev", "/proc", sys.base_prefix)
    mounts = {
        **{each: each for each in (*shared, node.directory.parents[1]) if Path(each).exists()},
        own / "shm": "/dev/shm",
        volume: mount_point,
        own / "_data": "/var/lib/kafka/data",
    }
    script = "".join(
        f"mkdir -p {source} {own}/root{point}; mount --rbind {source} {own}/root{point}\n"
        for source, point in mounts.items()
    )
    script += f'MINIKAFKA_IMAGE=1 exec unshare --root={own}/root "$@"'
    node.launcher = [*OWN_MOUNTS.split(), "-c", script, "container"]
    node.configure({"log.dirs": log_dirs})
    node.properties_file.write_text(node.properties_file.read_text().replace("log.dirs=\n", ""))
