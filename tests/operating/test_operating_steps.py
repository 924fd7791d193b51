"""Runs the commands of docs/operating/README.md, and the profilers of doctor.md, as shown."""

import os
import re

import pytest
from harness.documents import shell_blocks
from harness.hosts.machines import machines, verify_unit, write_orders
from harness.hosts.terminal import Terminal
from harness.project_files import ROOT


async def test_checking_a_node() -> None:
    with machines(1) as (machine,), Terminal(machine) as terminal:
        machine.set_up()
        await write_orders(machine, b"first")
        terminal.follow("operating/README.md", "Check the node")
        assert "billing" in machine.run("minikafka groups lag")
        assert "orders" in machine.run("minikafka topics sizes")


@pytest.mark.skipif(os.geteuid() != 0, reason="reading another process's memory can need root")
async def test_profiling_a_running_node() -> None:
    (block,) = shell_blocks("operating/doctor.md", "Profile a busy node")
    with machines(1) as (machine,):
        machine.set_up()
        load = "seq 999999999 | minikafka produce busy > load.log 2>&1 &\ntrap 'kill $!' EXIT\n"
        output = machine.run(load + block.replace("--duration=10", "--duration=3"))
        profile, _, tasks = output.partition("└── (T)")
        own_files = {each.name for each in (ROOT / "minikafka/server").rglob("*.py")}
        assert own_files & set(re.findall(r"(\w+\.py):\d+", profile)), profile
        assert "minikafka/server/" in tasks
        await write_orders(machine, b"afterwards")


def test_systemd_accepts_the_unit() -> None:
    with machines(1) as (machine,):
        machine.set_up()
        verify_unit(machine.unit)
