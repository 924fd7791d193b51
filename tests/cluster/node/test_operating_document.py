"""Sets up, backs up and restores one node with the commands of the operating guides.

`make operating` runs their other commands.
"""

import pytest
from harness.documents import shell_blocks
from harness.hosts.machines import assert_orders, machines, write_orders

pytestmark = pytest.mark.own_broker


@pytest.mark.slow
async def test_node_run_by_systemd_is_backed_up_and_restored() -> None:
    saving, restoring = shell_blocks("operating/backups.md", "Back up and restore")
    with machines(1) as (machine,):
        machine.set_up()
        await write_orders(machine, b"saved")
        machine.run(saving)
        await write_orders(machine, b"lost")
        machine.run(restoring)
        await assert_orders(machine, b"saved")
        assert (machine.root / "var/lib/minikafka/data/meta.properties").owner() == machine.user
        assert (machine.root / "var/backups/minikafka.tar.gz").stat().st_mode & 0o077 == 0
