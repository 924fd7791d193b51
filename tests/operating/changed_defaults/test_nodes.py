"""Tries the rows about a node's start on 0.14.0 and on this version, and follows their advice."""

import shutil
from pathlib import Path

import pytest
from harness.brokers.broker import free_port_for_up, new_id
from operating.changed_defaults.conditions import (
    OWN_MOUNTS,
    replace_container,
    values,
)
from operating.changed_defaults.rows import tries
from operating.old_records import DAY_MS

from minikafka_client import ResourceType
from minikafka_client.blocking import Admin


def topics(node) -> set[str]:
    with Admin(node.bootstrap) as admin:
        return set(admin.list_topics())


@tries("A node with a mistaken key")
def test_mistaken_retention(row, old, new, node) -> None:
    def retention_days(release, settings: dict[str, str]) -> float:
        release.serve(node, settings)
        release.run("echo order | minikafka produce orders")
        with Admin(node.bootstrap) as admin:
            configs = admin.describe_configs(ResourceType.TOPIC, "orders")
        return int(configs["retention.ms"].value) / DAY_MS

    assert retention_days(old, {"log.retention.days": "30"}) == 7
    assert "log.retention.days" in new.refusal(node)
    assert retention_days(new, {"log.retention.days": "7"}) == 7
    for release in (old, new):
        assert retention_days(release, {"log.retention.ms": str(30 * DAY_MS)}) == 30


@tries("A new container that leaves its volume unused")
def test_unused_volume(row, old, new, node, tmp_path: Path) -> None:
    def keeps_a_topic(release, mount_point: str, log_dirs: str) -> bool:
        replace_container(node, volume, mount_point, log_dirs)
        release.serve(node)
        release.run("echo order | minikafka produce orders")
        replace_container(node, volume, mount_point, log_dirs)
        release.serve(node)
        return "orders" in topics(node)

    volume = tmp_path / "volume"
    assert not keeps_a_topic(old, "/bitnami/kafka", "/tmp/kafka-logs")
    assert "is not used" in new.serve(node)  # This container has run, so the node only warns.
    replace_container(node, volume, "/bitnami/kafka", "/tmp/kafka-logs")
    assert row.is_seen_in(new.refusal(node))
    assert keeps_a_topic(new, "/bitnami/kafka", "/bitnami/kafka/data")
    volume = tmp_path / "another"
    assert keeps_a_topic(new, "/tmp/kafka-logs", "/tmp/kafka-logs")


@tries("A new container with a volume at")
@pytest.mark.parametrize("mount_point", ["/var/lib/kafka", "/kafka"])
def test_volume_beside_the_data(row, mount_point: str, old, new, node, tmp_path: Path) -> None:
    def topics_in_a_new_container(release, log_dirs: str = "") -> set[str]:
        replace_container(node, tmp_path / "volume", mount_point, log_dirs)
        release.serve(node)
        return topics(node)

    for release, kept in ((old, set()), (new, {"orders"})):
        assert topics_in_a_new_container(release) == set()
        release.run("echo order | minikafka produce orders")
        assert topics_in_a_new_container(release) == kept
    assert topics_in_a_new_container(old) == set()
    assert topics_in_a_new_container(old, f"{mount_point}/kafka-logs") == {"orders"}
    assert values(node.bootstrap, "orders") == [b"order"]


@tries("A single node whose metadata log")
@pytest.mark.parametrize("pattern", ["*", "*.log"], ids=["restored", "cut"])
def test_outdated_metadata(row, pattern: str, old, new, node, tmp_path: Path) -> None:
    def outdate(release) -> None:
        """Take a backup, create a topic in the next run, and restore only the metadata."""
        for folder in (node.log_dir, backup):
            shutil.rmtree(folder, ignore_errors=True)
        release.serve(node)
        release.run("echo order | minikafka produce orders")
        release.install_on(node)
        shutil.copytree(node.log_dir, backup)
        release.serve(node)
        release.run("echo later | minikafka produce later")
        release.install_on(node)
        for file in backup.glob(f"__cluster_metadata-0/{pattern}"):
            shutil.copy(file, node.log_dir / file.relative_to(backup))

    def assert_serves_the_backup(release) -> None:
        release.serve(node)
        assert (topics(node), values(node.bootstrap, "orders")) == ({"orders"}, [b"order"])
        release.install_on(node)

    backup = tmp_path / "backup"
    outdate(old)
    assert_serves_the_backup(old)
    outdate(new)
    assert row.advises("broker-epoch") in new.refusal(node)
    (node.log_dir / "broker-epoch").unlink()
    assert_serves_the_backup(new)
    shutil.rmtree(node.log_dir)
    backup.rename(node.log_dir)
    assert_serves_the_backup(new)


@tries("A new cluster below a mount point")
@pytest.mark.parametrize("command", ["cluster id", "no file", "up"])
def test_missing_mount(row, command: str, old, new, node, tmp_path: Path) -> None:
    def start(release, flags: str = "", first: str = ""):
        shutil.rmtree(disk, ignore_errors=True)
        disk.mkdir()
        return release.start(f"""
            exec {OWN_MOUNTS} -c '
                mount --bind fstab /etc/fstab
                {first}
                exec {commands[command]} {flags}'
        """)

    def assert_starts(release, flags: str = "", first: str = "") -> None:
        started = start(release, flags, first)
        release.run(f"until minikafka cluster health -b 127.0.0.1:{port}; do sleep 0.5; done")
        assert started.stop() == 0

    disk = tmp_path / "disk"
    port = free_port_for_up() if command == "up" else node.port
    node.configure({"log.dirs": f"{disk}/data"})
    overrides = " ".join(f"--override {line}" for line in node.properties_file.read_text().split())
    commands = {
        "cluster id": f"minikafka-broker {node.properties_file} --cluster-id {new_id()}",
        "no file": f"minikafka-broker {overrides}",
        "up": f"minikafka up --brokers 1 --port {port} --data {disk}/data",
    }
    (tmp_path / "fstab").write_text(f"/dev/sdb1 {disk} ext4 defaults,nofail 0 2\n")
    assert_starts(old)
    refused = start(new)
    assert refused.wait() != 0
    assert f"lists the mount point {disk}" in " ".join(refused.lines)
    assert list(disk.glob("**/meta.properties")) == []
    assert_starts(new, first=f"mount -t tmpfs disk {disk}")
    assert_starts(new, f"--override {row.advises('minikafka.cluster.creation.enable=true')}")
    (tmp_path / "fstab").write_text("")
    assert_starts(new)
