"""Tests how the commands that print records treat open and aborted transactions."""

import asyncio

import pytest
from simulation.sdk_world import simulated
from simulation.tools.exports import SCRIPT, consume, fill, on_one_broker, send, stop_after

from minikafka.cli.exits import ToolError
from minikafka.runtime.clock import WallClock
from minikafka.scripts import console_consumer
from minikafka_client import Producer

pytestmark = pytest.mark.usefixtures("quiet")

EXPORTS = ["-e", "-e -g g", "-e -o stored -X group.id=g"]


async def abandon_transaction(world, timeout_ms):
    """Write 0, then 9 in the transaction of a producer that crashes, and then 1 and 2."""

    async def begin():
        options = {"transactional_id": "p", "transaction_timeout_ms": timeout_ms}
        producer = Producer(world.bootstrap, **options)
        await producer.start()
        await producer.begin_transaction()
        await producer.send("t", b"9")

    await fill(world, numbers=[0])
    machine = asyncio.get_running_loop().machine("writer")
    await machine.start(begin)
    machine.crash(power=False)
    await send(world, [1, 2])


@pytest.mark.parametrize("line", EXPORTS)
@simulated(3)
async def test_an_export_waits_for_an_open_transaction(world, reader, capfd, line):
    await abandon_transaction(world, 30_000)
    assert (await consume(world, line), reader.numbers) == (0, [0, 1, 2])
    message = "minikafka consume: t-0: waiting for the open transaction at offset 1\n"
    assert capfd.readouterr().err == message


@pytest.mark.parametrize("line", EXPORTS)
@on_one_broker
async def test_an_export_gives_up_and_commits_what_it_has_printed(world, reader, line):
    await abandon_transaction(world, 40_000)
    with pytest.raises(ToolError, match=r"t-0 at offset 1 for 5 s; raise default\.api\.timeout"):
        await consume(world, f"{line} -X default.api.timeout.ms=5000")
    assert reader.numbers == [0]
    assert await consume(world, line) == 0
    assert reader.numbers == ([0, 0, 1, 2] if line == "-e" else [0, 1, 2])


@pytest.mark.parametrize("line", ["-e --isolation read_uncommitted", SCRIPT])
@on_one_broker
async def test_kafkas_script_and_read_uncommitted_do_not_wait(world, reader, line):
    await abandon_transaction(world, 900_000)
    assert (await consume(world, line), reader.numbers) == (0, [0, 9, 1, 2])


@pytest.mark.parametrize(
    ("line", "numbers"),
    [("", [0, 3]), ("-o -2", [3]), ("--isolation read_uncommitted", [0, 1, 3])],
)
@on_one_broker
async def test_key_finds_no_aborted_record(world, reader, line, numbers):
    await fill(world, numbers=[])
    async with Producer(world.bootstrap, transactional_id="p") as producer:
        for number, key in enumerate([b"a", b"a", b"b", b"a"]):
            await producer.begin_transaction()
            await producer.send("t", b"%d" % number, key=key)
            await (producer.abort_transaction if number == 1 else producer.commit_transaction)()
    await asyncio.sleep(1)  # The last marker follows the commit's response.
    assert (await consume(world, f"-e --key a {line}"), reader.numbers) == (0, numbers)


@pytest.mark.parametrize("reset", ["", "--command-property auto.offset.reset=none"])
@on_one_broker
async def test_kafkas_script_starts_a_new_group_at_the_end(world, reader, reset):
    await abandon_transaction(world, 900_000)
    line = f"--topic t --group g --timeout-ms 9000 --bootstrap-server {world.bootstrap} {reset}"
    tail = asyncio.ensure_future(console_consumer._run(console_consumer.SYNTAX.parse(line.split())))
    await asyncio.sleep(5)
    await send(world, [3])
    assert (await tail, reader.numbers) == (0, [3])


@pytest.mark.parametrize(
    ("start", "numbers"), [("end", [1, 2, 3]), ("-1", [0, 1, 2, 3]), ("s@{now}", [3])]
)
@on_one_broker
async def test_a_tail_starts_beside_an_open_transaction(world, reader, start, numbers):
    await abandon_transaction(world, 30_000)
    await asyncio.sleep(1)
    line = "-o " + start.format(now=WallClock().now_ms())
    tail = asyncio.ensure_future(stop_after(world, line, 50))
    await asyncio.sleep(5)
    await send(world, [3])
    assert (await tail, reader.numbers) == (None, numbers)
