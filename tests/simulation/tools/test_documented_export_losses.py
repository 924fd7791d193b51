"""Causes the losses of guarantees.md that an export can suffer, and follows each remedy."""

import asyncio

import pytest
from harness.promises import shows
from simulation.tools.exports import consume, fill, on_one_broker, send

from minikafka_client import Producer

pytestmark = pytest.mark.usefixtures("quiet")


@shows(
    "An export with `read_committed`",
    "If it warns, repeat it after the transaction has ended or timed out.",
)
@on_one_broker
async def test_a_stopped_producers_transaction_ends_exports_until_it_times_out(
    world, reader, capfd
):
    async def begin():
        producer = Producer(world.bootstrap, transactional_id="p")
        await producer.start()
        await producer.begin_transaction()
        await producer.send("t", b"9")

    await fill(world, numbers=[])
    machine = asyncio.get_running_loop().machine("writer")
    await machine.start(begin)
    machine.crash(power=False)
    await send(world, [0, 1])
    line = "-e --isolation read_committed"
    assert (await consume(world, line), reader.numbers) == (0, [])
    assert "open transaction" in capfd.readouterr().err
    await asyncio.sleep(75)
    assert (await consume(world, line), reader.numbers) == (0, [0, 1])
    assert capfd.readouterr().err == ""
