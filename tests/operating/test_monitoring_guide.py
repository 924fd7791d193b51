"""Follows docs/operating/metrics.md and docs/operating/durability.md on one node."""

from harness.hosts.machines import machines
from harness.hosts.terminal import Terminal

from minikafka_client import Admin, ResourceType, TopicPartition


async def test_a_node_is_monitored_and_flushes_every_record() -> None:
    with machines(1) as (machine,), Terminal(machine) as terminal:
        machine.set_up()
        machine.run("seq 53 | minikafka produce orders")
        async with Admin(machine.bootstrap) as admin:
            await admin.alter_group_offsets("billing", {TopicPartition("orders", 0): 1})
        terminal.follow("operating/metrics.md")
        machine.run("minikafka topics create clicks")
        terminal.follow("operating/durability.md", "Flushing less often")
        async with Admin(machine.bootstrap) as admin:
            for topic, count in (("__consumer_offsets", 1), ("clicks", 2**63 - 1)):
                configs = await admin.describe_configs(ResourceType.TOPIC, topic)
                assert configs["flush.messages"].value == str(count)
