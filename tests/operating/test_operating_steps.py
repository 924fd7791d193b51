"""Runs the commands of docs/operating/README.md in a shell, exactly as the page shows them."""

import re
import shutil
import subprocess

import pytest
from harness.brokers.broker import PROJECT
from harness.hosts.machines import assert_orders, block, machines, verify_unit, write_orders
from harness.third_party import apache

from minikafka_client import Admin, NewTopic, TopicPartition

EARLIER_RELEASE = "be63304"
UNTIL_HEALTHY = "until minikafka cluster health; do sleep 1; done"


async def test_monitoring_a_node_and_changing_its_disks() -> None:
    with machines(1) as (machine,):
        machine.set_up()
        await write_orders(machine, b"first")
        said = machine.run(block("Monitor"))
        assert "No problems were found." in said
        assert "billing" in said
        machine.run(block("Add or replace a disk", 0))
        async with Admin(machine.bootstrap) as admin:
            await admin.create_topic(NewTopic("later", 1))
        assert (machine.root / "mnt/disk2/minikafka/later-0").is_dir()
        machine.run(block("Add or replace a disk", 1))
        shutil.rmtree(machine.root / "var/lib/minikafka/data")
        await assert_orders(machine, b"first")


def test_systemd_accepts_the_unit() -> None:
    with machines(1) as (machine,):
        machine.set_up()
        verify_unit(machine.unit)


@pytest.mark.parametrize("quorum", ["bootstrap.servers=", "voters=1@"])
async def test_one_node_grows_to_three_that_survive_losing_the_first(quorum: str) -> None:
    heading = "From one node to three"
    with machines(3) as (first, *others):
        first.borrow_software()
        first.run(block("Install", 1).replace("bootstrap.servers=", quorum) + block("Install", 2))
        await write_orders(first, b"alone")
        if quorum.startswith("voters"):
            first.run(block(heading, 0))
        for machine in others:
            machine.set_up()
            machine.run(block(heading, 1))
        for machine in (first, *others):
            machine.run(block(heading, 2))
        assert "No problems were found.\n" in first.run(block(heading, 3))
        configs = first.run("minikafka configs describe topic __transaction_state")
        assert re.search(r"^min\.insync\.replicas +2 ", configs, re.MULTILINE)

        others[0].run(block("Back up and restore", 0) + UNTIL_HEALTHY)
        await write_orders(first, b"three")
        others[0].run(block("Back up and restore", 1) + UNTIL_HEALTHY)
        first.run("systemctl stop minikafka")
        await write_orders(others[0], b"two")
        await assert_orders(others[0], b"alone", b"three", b"two")


async def test_whole_cluster_is_backed_up_and_restored() -> None:
    heading = "From one node to three"
    with machines(3) as (first, *others):
        for machine in (first, *others):
            machine.set_up()
        for machine in others:
            machine.run(block(heading, 1))
        for machine in (first, *others):
            machine.run(block(heading, 2))
        await write_orders(first, b"saved")
        for number in (0, 1):
            stop, *copying, start = block("Back up and restore", number).splitlines()
            for machine in (first, *others):
                machine.run(stop)
            for machine in (first, *others):
                machine.run("\n".join(copying))
            # The start command returns only once a majority of the voters is running.
            for machine in others:
                machine.run(f"{start} > /dev/null 2>&1 &")
            first.run(f"{start}\n{UNTIL_HEALTHY}")
            await assert_orders(first, b"saved")
            await write_orders(first, b"later")


def installing(revision: str, script: str) -> str:
    commit = subprocess.check_output(["git", "rev-parse", revision], cwd=PROJECT, text=True).strip()
    return re.sub(r"(?m)^release=\w+$", f"release={commit}", script)


async def test_an_earlier_release_is_installed_and_upgraded() -> None:
    with machines(1) as (machine,):
        (machine.root / "minikafka").symlink_to(PROJECT)
        machine.run(installing(EARLIER_RELEASE, block("Install", 0)) + block("Install", 1))
        machine.run(block("Install", 2).replace("Type=notify", "Type=exec"))
        machine.run("seq 2 | minikafka produce orders")
        async with Admin(machine.bootstrap) as admin:
            await admin.alter_group_offsets("billing", {TopicPartition("orders", 0): 1})
        machine.run(installing("HEAD", block("Upgrade")))
        machine.run(block("Install", 2).replace("enable --now", "restart"))
        assert "disabled" in machine.run("minikafka doctor")
        page = (PROJECT / "docs/operating/upgrading.md").read_text()
        machine.run(re.findall(r"^(minikafka cluster features .*)", page, re.MULTILINE)[0])
        await write_orders(machine, b"3")
        await assert_orders(machine, b"1", b"2", b"3")
        assert "disabled" not in machine.run("minikafka doctor")


async def test_a_node_becomes_apache_kafka_and_comes_back() -> None:
    apache.install()
    with machines(1, as_ourselves=True) as (machine,):  # Only this user can read the jars.
        machine.set_up()
        kafka = apache.command("kafka.Kafka", [], apache.TOOL_FLAGS)
        machine.add_program("/opt/kafka/bin/kafka-server-start.sh", kafka)
        await write_orders(machine, b"ours")
        machine.run(block("Migrate to Apache Kafka and back", 0))
        verify_unit(machine.unit)
        assert "java" in machine.run("cat /proc/$(cat /etc/systemd/system/minikafka.pid)/comm")
        await write_orders(machine, b"theirs")
        machine.run("minikafka doctor /etc/minikafka/server.properties")
        machine.run(block("Migrate to Apache Kafka and back", 1))
        await write_orders(machine, b"again")
        await assert_orders(machine, b"ours", b"theirs", b"again")
