"""`consume` waits for transactions and treats a share group's configs as the SDK does."""

import pytest
from simulation.sdk.share_workers.test_group_defaults import stored
from simulation.tools.exports import consume, fill, on_one_broker, stop_after
from simulation.tools.test_export_transactions import abandon_transaction

from minikafka.cli.exits import ToolError
from minikafka.protocol.apis import ApiKey
from minikafka.server.dispatch.dispatcher import Dispatcher
from minikafka_client import Admin, ResourceType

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


async def config_requests(world, monkeypatch):
    """Let the group start at the beginning, and return a list of the later requests for configs."""
    async with Admin(world.bootstrap) as admin:
        await admin.alter_configs(ResourceType.GROUP, "g", {"share.auto.offset.reset": "earliest"})
    handle, seen = Dispatcher.handle, []

    def note(dispatcher, api, context, request):
        if "CONFIGS" in ApiKey(api.key).name:
            seen.append(request)
        handle(dispatcher, api, context, request)

    monkeypatch.setattr(Dispatcher, "handle", note)
    return seen


@pytest.mark.parametrize("start", ["stored", "beginning"])
@on_one_broker
async def test_a_stored_start_reads_no_config_to_explain_a_blocked_read(
    world, reader, monkeypatch, start
):
    await abandon_transaction(world, 900_000)
    seen = await config_requests(world, monkeypatch)
    with pytest.raises(ToolError, match="t-0 at offset 1 for 75 s") as raised:
        await consume(world, f"-e --share g -o {start}")
    assert reader.numbers == [0]
    assert ("read_uncommitted" in str(raised.value)) == (not seen) == (start == "stored")


@on_one_broker
async def test_a_stored_start_reads_past_an_open_transaction_if_its_group_does(
    world, reader, monkeypatch
):
    await abandon_transaction(world, 900_000)
    async with Admin(world.bootstrap) as admin:
        configs = {"share.isolation.level": "read_uncommitted"}
        await admin.alter_configs(ResourceType.GROUP, "g", configs)
    seen = await config_requests(world, monkeypatch)
    assert await consume(world, "-e --share g -o stored") == 0
    assert (reader.numbers, seen) == ([0, 9, 1, 2], [])


@pytest.mark.parametrize("start", ["stored", "beginning"])
@on_one_broker
async def test_a_stored_start_reads_no_config_to_warn_of_a_last_delivery(
    world, reader, monkeypatch, capfd, start
):
    await fill(world, numbers=[0])
    seen = await config_requests(world, monkeypatch)
    reader.is_paused = True
    for _ in range(2):
        await stop_after(world, f"-e --share g -o {start}", 10)
    has_warned = "this may have been the last delivery" in capfd.readouterr().err
    assert has_warned == (not seen) == (start == "stored")
