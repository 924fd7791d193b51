"""Runs the commands of docs/operating/README.md and migrating.md as the pages show them."""

from harness.documents import shell_blocks
from harness.hosts.machines import assert_orders, machines, verify_unit, write_orders
from harness.hosts.terminal import Terminal
from harness.third_party import apache


async def test_checking_a_node() -> None:
    with machines(1) as (machine,), Terminal(machine) as terminal:
        machine.set_up()
        await write_orders(machine, b"first")
        terminal.follow("operating/README.md", "Check the node")
        assert "billing" in machine.run("minikafka groups lag")
        assert "orders" in machine.run("minikafka topics sizes")


def test_systemd_accepts_the_unit() -> None:
    with machines(1) as (machine,):
        machine.set_up()
        verify_unit(machine.unit)


async def test_a_node_becomes_apache_kafka_and_comes_back() -> None:
    apache.install()
    with machines(1, as_ourselves=True) as (machine,):  # Only this user can read the jars.
        machine.set_up()
        kafka = apache.command("kafka.Kafka", [], apache.TOOL_FLAGS)
        machine.add_program("/opt/kafka/bin/kafka-server-start.sh", kafka)
        await write_orders(machine, b"ours")
        machine.run(*shell_blocks("operating/migrating.md", "Switch a node to Apache Kafka"))
        verify_unit(machine.unit)
        assert "java" in machine.run("cat /proc/$(cat /etc/systemd/system/minikafka.pid)/comm")
        await write_orders(machine, b"theirs")
        machine.run("minikafka doctor /etc/minikafka/server.properties")
        machine.run(*shell_blocks("operating/migrating.md", "Switch back"))
        await write_orders(machine, b"again")
        await assert_orders(machine, b"ours", b"theirs", b"again")
