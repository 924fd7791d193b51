"""Appends do not notify a session whose client has stopped fetching, and it misses no record."""

import asyncio

import pytest
from harness.brokers.replicated import TOPIC
from simulation.replication.test_implicit_fetch_sessions import (
    BY_NAME,
    PARTITIONS,
    connect,
    request_for,
    with_topics,
)

from minikafka.protocol.messages.fetch import FetchResponse
from minikafka.server.replication.fetch.fetched_partitions import UNREAD_CHANGES_MAX


@pytest.mark.parametrize("is_implicit", [False, True])
def test_idle_session_stops_watching_until_its_client_returns(is_implicit):
    async def client(world):
        channel, partition = await connect(), world.nodes[1].partition()
        session = {} if is_implicit else {"session_epoch": 0}

        async def fetch(offset, *, is_unchanged=False, max_wait_ms=0):
            named = [] if is_unchanged and session else PARTITIONS
            request = request_for(named, {(TOPIC, 0): offset}, max_wait_ms=max_wait_ms, **session)
            response = await channel.call_version(request, FetchResponse, BY_NAME, 10)
            if session:
                session["session_id"] = response.session_id
                session["session_epoch"] += 1
            return b"".join(p.records or b"" for t in response.responses for p in t.partitions)

        assert not await fetch(0)
        assert partition.watchers
        for number in range(UNREAD_CHANGES_MAX):
            await world.produce(1, b"record %d" % number)
        assert not partition.watchers
        assert b"record 0" in await fetch(0, is_unchanged=True)
        waiting = asyncio.ensure_future(fetch(UNREAD_CHANGES_MAX, max_wait_ms=60_000))
        await asyncio.sleep(1)
        await world.produce(1, b"later")
        assert b"later" in await waiting

    with_topics(client)
