"""`consume` waits for transactions and treats a share group's configs as the SDK does."""

import pytest
from simulation.sdk.share_workers.test_group_defaults import stored
from simulation.tools.exports import consume, fill, on_one_broker
from simulation.tools.test_export_transactions import abandon_transaction

from minikafka.cli.exits import ToolError

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.parametrize("line", ["-e", "-e --share g"])
@on_one_broker
async def test_an_export_waits_75_seconds_for_a_transaction(world, reader, line):
    await abandon_transaction(world, 900_000)
    with pytest.raises(ToolError, match="t-0 at offset 1 for 75 s"):
        await consume(world, line)
    assert reader.numbers == [0]


@on_one_broker
async def test_a_stored_start_leaves_a_share_groups_configs_alone(world, reader):
    await fill(world, numbers=[0])
    assert await consume(world, "-e --share g -o stored") == 0
    assert (reader.numbers, await stored(world)) == ([], {})
