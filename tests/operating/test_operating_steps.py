"""Runs the commands of docs/operating/README.md as the page shows them."""

from harness.hosts.machines import machines, verify_unit, write_orders
from harness.hosts.terminal import Terminal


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
