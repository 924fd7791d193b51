"""The search for the last record of an idle partition, on a disk that fails."""

import asyncio

from simulation.damage_world import VALUES, run

from minikafka.server.log.reading.log_reader import LogReader
from minikafka.server.metrics.exposition import Exposition
from minikafka.server.metrics.series.log_tails import LogTails


def test_scrape_never_waits_for_the_disk_and_a_failed_read_is_repeated(monkeypatch):
    async def scenario(world, *_):
        tails = LogTails(world.replicas(world.partition.leader))
        was_read = asyncio.Event()

        def fail_slowly(*_):
            yield lambda: asyncio.sleep(5)
            was_read.set()
            raise OSError("the disk has timed out")

        def scrape():
            out = Exposition()
            assert not any(tails.write(out)), "the scrape waits"
            return b"".join(out.take_text()).decode()

        search = asyncio.create_task(tails.run())
        with monkeypatch.context() as fault:
            fault.setattr(LogReader, "skipped_batch_start", fail_slowly)
            await world.until(lambda: "topic=" not in scrape() and was_read.is_set())
        await world.until(lambda: f'topic="t",partition="0"}} {len(VALUES)}\n' in scrape())
        search.cancel()

    run(scenario)
