"""Runs the commands of docs/operating/disks.md, and compares their output with the page."""

import re
import shutil
import signal
from contextlib import suppress

from harness.documents import shell_blocks
from harness.hosts import systemctl
from harness.hosts.machines import (
    UNTIL_HEALTHY,
    assert_no_problems,
    assert_orders,
    machines,
    start_cluster,
    write_orders,
)
from harness.hosts.small_disk import small_disk
from harness.hosts.terminal import Terminal

from minikafka_client import Admin, ClientError, NewTopic, Producer

PAGE = "operating/disks.md"
DISKS = ("disk2", "larger")


async def test_the_doctor_names_the_topic_that_fills_a_disk() -> None:
    with machines(1) as (machine,), small_disk(machine.root / "var/lib/minikafka", 64 << 20):
        machine.set_up()
        async with Producer(machine.bootstrap, delivery_timeout_ms=5000) as producer:
            await producer.send("orders", b"first")
            with suppress(ClientError):
                while True:
                    await producer.send("events", bytes(500_000))
        with Terminal(machine) as terminal:
            terminal.expect_report(PAGE, "A full disk")


async def test_a_disk_is_added_and_a_working_disk_is_replaced() -> None:
    adding, replacing = shell_blocks(PAGE, "Add or replace a disk")
    with machines(1) as (machine,):
        machine.set_up()
        await write_orders(machine, b"first")
        machine.run(adding)
        async with Admin(machine.bootstrap) as admin:
            await admin.create_topic(NewTopic("later", 1))
        assert (machine.root / "mnt/disk2/minikafka/later-0").is_dir()
        machine.run(replacing)
        shutil.rmtree(machine.root / "var/lib/minikafka/data.moved")
        required = re.findall("RequiresMountsFor=(.*)", machine.unit.read_text())
        assert sorted(required) == [f"{machine.root}/mnt/{disk}/minikafka" for disk in DISKS]
        await assert_orders(machine, b"first")


async def test_a_failed_or_repeated_replacement_loses_nothing() -> None:
    _, replacing = shell_blocks(PAGE, "Add or replace a disk")
    with machines(1) as (machine,):
        machine.set_up()
        await write_orders(machine, b"first")
        # A terminal continues after a command that has failed.
        machine.run(f"set +e\ncp() {{ false; }}\n{replacing}true")
        assert systemctl.running_units(machine.unit.parent) == []
        assert "mnt/larger" not in machine.properties.read_text()

        shutil.rmtree(machine.root / "mnt/larger/minikafka")
        machine.run(replacing)
        assert "mnt/larger/minikafka" in machine.run("minikafka cluster log-dirs")
        await write_orders(machine, b"second")
        machine.run(f"set +e\n{replacing}true")
        await assert_orders(machine, b"first", b"second")


async def test_node_votes_again_after_its_only_disk_is_replaced() -> None:
    with machines(3) as nodes, Terminal(nodes[2]) as terminal:
        first, _, third = nodes
        start_cluster(nodes)
        await write_orders(first, b"before")
        systemctl.stop(third.unit, signal.SIGKILL)
        shutil.rmtree(third.root / "var/lib/minikafka")
        terminal.follow(PAGE, "The node's only disk")
        assert_no_problems(third)

        # Without the first node, the quorum and every write depend on the repaired node.
        first.run("systemctl stop minikafka")
        third.run(f"minikafka topics create later -r 2 -b {third.bootstrap}")
        await write_orders(third, b"after")
        await assert_orders(third, b"before", b"after")


async def test_second_disk_is_replaced() -> None:
    with machines(3) as nodes:
        first, second, _ = nodes
        start_cluster(nodes)
        second.run(shell_blocks(PAGE, "Add or replace a disk")[0] + UNTIL_HEALTHY)
        await write_orders(first, b"before")
        disk = second.root / "mnt/disk2/minikafka"
        second.run("systemctl stop minikafka")
        shutil.rmtree(disk)
        (script,) = shell_blocks(PAGE, "Replacing a failed disk")
        second.run(script.replace("chown -R minikafka", f"chown -R {second.user}"))
        assert list(disk.glob("__transaction_state-*"))
        assert_no_problems(second)
        await assert_orders(second, b"before")


def test_partition_without_another_replica_starts_again_empty() -> None:
    with machines(3) as nodes, Terminal(nodes[2]) as terminal:
        first, _, third = nodes
        start_cluster(nodes)
        first.run("minikafka topics create clicks -p 1 -r 1\nseq 3 | minikafka produce clicks")
        first.run("minikafka partitions reassign clicks --brokers 3 --execute")
        third.run("systemctl stop minikafka")
        shutil.rmtree(third.root / "var/lib/minikafka")
        terminal.follow(PAGE, "The node's only disk", skip=("until",))
        terminal.follow(PAGE, "Partitions that had no other replica")
        first.run(f"{UNTIL_HEALTHY}\necho new | minikafka produce clicks")
        assert first.run("minikafka consume clicks -e -f '%o %s'") == "0 new"
