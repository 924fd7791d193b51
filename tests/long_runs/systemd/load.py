"""An application that writes to `orders` without a pause, and accounts for every record."""

import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

from harness.guides import Command
from harness.waiting import wait_until

from long_runs.systemd.machines import TIMEOUT_S, Machine

PARTITION_COUNT = 6
_PROGRAM = f"""
import asyncio, itertools, pathlib, sys
from minikafka_client import Producer, load_config

async def write(producer, partition):
    for number in itertools.count():
        if pathlib.Path("stop").exists():
            return
        stored = await producer.send("orders", b"%d" % number, partition=partition)
        print(partition, stored.offset, number, flush=True)
        await asyncio.sleep(0.05)

async def main():
    config = load_config(sys.argv[1])
    async with Producer(config, delivery_timeout_ms={TIMEOUT_S}_000) as producer:
        await asyncio.gather(*(write(producer, each) for each in range({PARTITION_COUNT})))

asyncio.run(main())
"""


@contextmanager
def under_load(laptop: Machine, properties: str) -> Iterator[Command]:
    """Write with the settings in the file `properties` during the block.

    Then find each acknowledged record at its offset, and no other new record.
    """
    reading = rf"minikafka consume orders -e -f '%p %o %s\n' -F {properties} 2> read.log"
    earlier = laptop.run(reading).splitlines()
    laptop.write("load.py", _PROGRAM)
    load = laptop.reader.start(f"/opt/minikafka/bin/python load.py {properties} 2> load.log")
    try:
        assert_writes_continue(load)
        yield load
        assert_writes_continue(load)
        laptop.run("touch stop")
        assert load.wait() == 0
    finally:
        sys.stdout.write(f"The application's log:\n{laptop.run('cat load.log')}\n")
    assert sorted(laptop.run(reading).splitlines()) == sorted(earlier + load.lines)
    laptop.run("rm stop")


def assert_writes_continue(load: Command) -> None:
    def written() -> Counter[str]:
        assert load.process.poll() is None, "the application has failed"
        return Counter(line.partition(" ")[0] for line in load.lines)

    before = written()
    wait_until(
        lambda: written() - before,
        lambda new: all(new[str(each)] >= 10 for each in range(PARTITION_COUNT)),
        timeout_s=TIMEOUT_S,
        interval_s=0.2,
    )
