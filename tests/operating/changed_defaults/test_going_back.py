"""Returns to 0.14.0 after a crash, and with and without the steps of the upgrade guide."""

import shutil
from pathlib import Path

import pytest
from harness.brokers.cluster_node import Node
from harness.documents import shell_blocks
from harness.waiting import wait_until
from operating.changed_defaults.conditions import (
    EAGER_COMPACTION,
    FREQUENT_CHECKS,
    abandon_groups,
    groups,
    values,
    wait_for_compaction,
)
from operating.changed_defaults.releases import Release
from operating.changed_defaults.rows import tries
from operating.old_records import DAY_MS, first_offset, import_old_record, wait_for_retention

from minikafka.server.log.directories.journal import JOURNAL_FOLDER
from minikafka_client import NewTopic

BOTH = [b"before", b"after"]


def crash(old: Release, new: Release, node: Node, *, loses_power: bool) -> None:
    """Write a record on each release, and kill the new one before it flushes the partition."""
    old.serve(node)
    old.run("echo before | minikafka produce orders")
    node.kill()
    new.serve(node)
    (segment,) = node.log_dir.glob("orders-0/*.log")
    flushed = segment.read_bytes()
    new.run("echo after | minikafka produce orders")
    node.kill()
    if loses_power:
        segment.write_bytes(flushed)


@tries("Whoever goes back")
@pytest.mark.parametrize("loses_power", [False, True], ids=["killed", "power failure"])
@pytest.mark.parametrize("can_start", [False, True], ids=["folder moved", "stopped cleanly"])
def test_after_a_crash(row, loses_power, can_start, old, new, node, tmp_path: Path) -> None:
    crash(old, new, node, loses_power=loses_power)
    assert row.is_seen_in(old.refusal(node))
    if can_start:
        new.serve(node)
    else:
        (recipe,) = shell_blocks("operating/durability.md", "The journal")
        recipe = recipe.replace("/var/lib/minikafka/data", str(node.log_dir))
        old.run(recipe.replace("/var/backups", str(tmp_path)))
    old.serve(node)
    assert values(node.bootstrap, "orders") == (BOTH[:1] if loses_power and not can_start else BOTH)


@tries("A volume snapshot")
def test_snapshots(row, old, new, node, tmp_path: Path) -> None:
    def folders_with(release: Release) -> set[str]:
        release.serve(node, {"log.dirs": str(tmp_path / "listed")})
        release.run("echo order | minikafka produce orders")
        return {each.name for each in (tmp_path / "listed").iterdir() if each.is_dir()}

    crash(old, new, node, loses_power=True)  # A snapshot has only what has reached the disk.
    for name, left_out, expected in (("whole", (), BOTH), ("part", [JOURNAL_FOLDER], BOTH[:1])):
        shutil.copytree(node.log_dir, tmp_path / name, ignore=shutil.ignore_patterns(*left_out))
        new.serve(node, {"log.dirs": str(tmp_path / name)})
        assert values(node.bootstrap, "orders") == expected
    assert folders_with(old) ^ folders_with(new) == {JOURNAL_FOLDER}


@pytest.mark.parametrize("is_prepared", [False, True], ids=["steps skipped", "steps taken"])
def test_imports_offsets_and_records_without_a_key(is_prepared: bool, old, new, node) -> None:
    abandon_groups(old, node, ["weekly"], NewTopic("news"), {})
    new.serve(node, FREQUENT_CHECKS)
    new.run(f"""
        minikafka topics create imports -c retention.ms={14 * DAY_MS}
        echo keyless | minikafka produce prices
        minikafka configs alter topic prices {
        " ".join(f"--set {key}={value}" for key, value in EAGER_COMPACTION.items())
    }
    """)
    import_old_record(node.bootstrap, "imports")
    wait_for_compaction(node, "prices")
    wait_for_retention(node.bootstrap)
    assert (first_offset(node.bootstrap, "imports"), groups(node)) == (0, {"weekly"})
    assert b"keyless" in values(node.bootstrap, "prices")
    if is_prepared:
        new.run(f"""
            minikafka configs alter topic imports --set retention.ms={60 * DAY_MS}
            minikafka consume prices -e | minikafka produce saved
        """)
        node.configure(FREQUENT_CHECKS | {"offsets.retention.minutes": str(30 * 24 * 60)})

    old.serve(node)
    wait_for_compaction(node, "prices")
    wait_for_retention(node.bootstrap)
    assert b"keyless" not in values(node.bootstrap, "prices")
    if is_prepared:
        assert (first_offset(node.bootstrap, "imports"), groups(node)) == (0, {"weekly"})
        assert b"keyless" in values(node.bootstrap, "saved")
    else:
        assert first_offset(node.bootstrap, "imports") == 1
        wait_until(lambda: not groups(node))
