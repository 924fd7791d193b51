"""Probes for the limits on connections and request sizes."""

import asyncio
from contextlib import ExitStack, closing

from minikafka.channel.errors import ChannelError
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataResponse
from setting_effects.probe import probe


async def is_answered(call):
    try:
        await call
    except ChannelError:
        return False
    return True


@probe({"socket.request.max.bytes": 5000, "connections.max.idle.ms": 3000})
async def large_requests_and_idle_connections(cluster):
    assert await is_answered(cluster.produce(bytes(4000)))
    assert not await is_answered(cluster.produce(bytes(5000)))
    with closing(await cluster.connect()) as channel:
        for idle_s, is_open in ((2, True), (7, False)):
            await asyncio.sleep(idle_s)
            call = channel.call(MetadataRequest(), MetadataResponse, 5)
            assert await is_answered(call) is is_open


async def twenty_connections_are_served(cluster, held_by_others=5):
    async def hold_another():
        held.enter_context(closing(await cluster.connect(timeout_s=3)))

    with ExitStack() as held:
        served = 0
        while served <= 20 and await is_answered(hold_another()):
            served += 1
    assert 20 - held_by_others <= served <= 20, served  # Nodes and the admin client hold some.


connections_in_all = probe({"max.connections": 20})(twenty_connections_are_served)
connections_per_address = probe({"max.connections.per.ip": 20})(twenty_connections_are_served)


@probe({"max.connection.creation.rate": 2})
async def connection_rate(cluster):
    with cluster.takes(3):
        for _ in range(32):
            await cluster.listed_brokers()
