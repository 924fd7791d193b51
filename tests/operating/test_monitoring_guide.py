"""Follows docs/operating/metrics.md and docs/operating/durability.md on one node."""

from harness.hosts.machines import machines
from harness.hosts.terminal import Terminal

from minikafka_client import Admin, TopicPartition


async def test_a_node_is_monitored_and_flushes_every_record() -> None:
    with machines(1) as (machine,), Terminal(machine) as terminal:
        machine.set_up()
        machine.run("seq 53 | minikafka produce orders")
        async with Admin(machine.bootstrap) as admin:
            await admin.alter_group_offsets("billing", {TopicPartition("orders", 0): 1})
        terminal.follow("operating/metrics.md")
        terminal.follow("operating/durability.md")
