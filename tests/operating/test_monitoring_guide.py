"""Follows docs/operating/metrics.md and docs/operating/durability.md on one node."""

from harness.guides import blocks
from harness.hosts.machines import UNTIL_HEALTHY, machines
from harness.hosts.terminal import Terminal

from minikafka_client import Admin, ResourceType, TopicPartition


async def test_a_node_is_monitored_and_flushes_every_record() -> None:
    with machines(1) as (machine,), Terminal(machine) as terminal:
        machine.set_up()
        machine.run("seq 53 | minikafka produce orders")
        async with Admin(machine.bootstrap) as admin:
            await admin.alter_group_offsets("billing", {TopicPartition("orders", 0): 1})
        terminal.follow("operating/metrics.md")
        (recipe,) = blocks("operating/durability.md", "Surviving a power failure")
        with machine.properties.open("a") as settings:
            settings.write(recipe.text + "\n")
        machine.run(f"systemctl restart minikafka\n{UNTIL_HEALTHY}")
        async with Admin(machine.bootstrap) as admin:
            configs = await admin.describe_configs(ResourceType.TOPIC, "__consumer_offsets")
        assert configs["flush.messages"].value == "1"
