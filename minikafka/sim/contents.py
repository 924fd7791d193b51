"""Reads the whole content of a topic with a new consumer."""

import asyncio
from typing import Final

from minikafka.sim.errors import SimulationError
from minikafka_client import Consumer
from minikafka_client.errors import ClientError, CorruptData

_RETRY_DELAY_S: Final = 0.3


async def read_to_the_ends(
    bootstrap: str, topic: str, patience_ms: float
) -> dict[tuple[int, int], bytes]:
    """Return all values of a topic by (partition, offset), retrying until the read succeeds.

    Raises `SimulationError` if a batch is corrupt.
    """
    while True:
        try:
            return await _read(bootstrap, topic, patience_ms)
        except CorruptData as error:
            raise SimulationError(f"topic {topic} contains a corrupt batch: {error}") from error
        except ClientError:
            await asyncio.sleep(_RETRY_DELAY_S)


async def _read(bootstrap: str, topic: str, patience_ms: float) -> dict[tuple[int, int], bytes]:
    found: dict[tuple[int, int], bytes] = {}
    async with Consumer(bootstrap, start="earliest", api_timeout_ms=patience_ms) as consumer:
        places = [(topic, number) for number in await consumer.partitions(topic)]
        ends = await consumer.end_offsets(places)
        starts = await consumer.beginning_offsets(places)
        left = [place for place in ends if ends[place] > starts[place]]
        consumer.assign(places)
        while left:
            batch = await consumer.next_batch(timeout_ms=patience_ms)
            if batch is None:
                raise ClientError(
                    "Fetch returned no records below the offset that ListOffsets returned"
                )
            for record in batch.records():
                found[record.partition, record.offset] = record.value or b""
            left = [place for place in left if await consumer.position(place) < ends[place]]
    return found
