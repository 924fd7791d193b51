"""Sets up, backs up and restores one node with the commands of docs/operating/README.md.

`make operating` runs the page's other commands.
"""

import pytest
from harness.hosts.machines import assert_orders, block, machines, write_orders

pytestmark = pytest.mark.own_broker


@pytest.mark.slow
async def test_node_run_by_systemd_is_backed_up_and_restored() -> None:
    with machines(1) as (machine,):
        machine.set_up()
        await write_orders(machine, b"saved")
        machine.run(block("Back up and restore", 0))
        await write_orders(machine, b"lost")
        machine.run(block("Back up and restore", 1))
        await assert_orders(machine, b"saved")
        assert (machine.root / "var/lib/minikafka/data/meta.properties").owner() == machine.user
