"""Runs the commands of docs/operating/README.md in a shell, exactly as the page shows them."""

import re

import pytest
from harness.hosts.machines import assert_orders, block, machines, verify_unit, write_orders
from harness.third_party import apache


async def test_monitoring_a_node() -> None:
    with machines(1) as (machine,):
        machine.set_up()
        await write_orders(machine, b"first")
        said = machine.run(block("Monitor"))
        assert "No problems were found." in said
        assert "billing" in said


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

        await write_orders(first, b"three")
        first.run("systemctl stop minikafka")
        await write_orders(others[0], b"two")
        await assert_orders(others[0], b"alone", b"three", b"two")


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
