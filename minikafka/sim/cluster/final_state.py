"""The content of the cluster after the last fault, read by a new client."""

import asyncio
from typing import Final

from minikafka.protocol.types import TopicPartition
from minikafka.sim.cluster.client_history import Place
from minikafka.sim.cluster.clients import API_TIMEOUT_MS
from minikafka.sim.contents import read_to_the_ends
from minikafka_client import Admin
from minikafka_client.errors import ClientError

_RETRY_DELAY_S: Final = 0.3


async def read_all(bootstrap: str, topic: str) -> dict[Place, bytes]:
    """The values of a topic."""
    found = await read_to_the_ends(bootstrap, topic, API_TIMEOUT_MS)
    return {Place(topic, *at): value for at, value in found.items()}


async def offsets_of(bootstrap: str, group: str) -> dict[TopicPartition, int]:
    """The committed offsets of a group; retries until it succeeds."""
    while True:
        try:
            async with Admin(bootstrap, api_timeout_ms=API_TIMEOUT_MS) as admin:
                told = await admin.list_group_offsets(group)
                return {(place.topic, place.partition): at for place, at in told.items()}
        except ClientError:
            await asyncio.sleep(_RETRY_DELAY_S)
