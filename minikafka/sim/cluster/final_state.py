"""Reads the final content of the cluster with a new client, after the last fault."""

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
    """Return the values of all records in a topic, keyed by position."""
    found = await read_to_the_ends(bootstrap, topic, API_TIMEOUT_MS)
    return {Place(topic, *at): value for at, value in found.items()}


async def offsets_of(bootstrap: str, group: str) -> dict[TopicPartition, int]:
    """Return the committed offsets of a group, retrying until the request succeeds."""
    while True:
        try:
            async with Admin(bootstrap, api_timeout_ms=API_TIMEOUT_MS) as admin:
                told = await admin.list_group_offsets(group)
                return {(place.topic, place.partition): at for place, at in told.items()}
        except ClientError:
            await asyncio.sleep(_RETRY_DELAY_S)
