"""Tests how the producer copes with a replaced cluster, and how it shares its process."""

import asyncio
import os
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count, pairwise
from uuid import UUID

import pytest
from harness.protocol.scripted import TOPIC

from minikafka.channel.backoff import Backoff
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.messages.init_producer_id import InitProducerIdResponse
from minikafka.runtime.clock import WALL_TIME_NS
from minikafka.runtime.system import unacknowledged_bytes
from minikafka.runtime.tasks import let_loop_poll
from minikafka_client import ClientError, Producer


@pytest.mark.parametrize("changed", ["cluster", "topic"])
async def test_a_replaced_cluster_does_not_mistake_records_for_duplicates(scripted, changed):
    ids, leader = {"cluster": 1, "topic": 1}, scripted.nodes[0]

    def metadata(request):
        response = scripted.answer(leader, request)
        response.cluster_id = str(ids["cluster"])
        response.topics[0].topic_id = UUID(int=ids["topic"])
        return response

    for node in scripted.nodes:
        node.answers[ApiKey.METADATA] = metadata
    # The long backoff keeps the background refresh from noticing the replacement first.
    options = {"retry_backoff_ms": 20_000, "retry_backoff_max_ms": 20_000}
    async with Producer(scripted.bootstrap, **options) as producer:
        await producer.send(TOPIC, b"old")
        ids[changed] = 2
        scripted.expected[7, 0] = 2  # Another producer has written two records under our id.
        for node in scripted.nodes:
            node.answers[ApiKey.INIT_PRODUCER_ID] = lambda _: InitProducerIdResponse(producer_id=8)
        cluster = producer._pipeline.cluster
        cluster.backoff = lambda: Backoff(cluster.random, 1, 1)  # The refresh has its own.
        cluster.connected(0).close()
        await producer.send(TOPIC, b"new")
    assert scripted.stored == [b"old", b"new"]


async def test_every_send_from_another_thread_is_refused(scripted):
    async with Producer(scripted.bootstrap) as producer:
        await producer.send(TOPIC, b"1")
        producer.post(TOPIC, b"2")
        with ThreadPoolExecutor() as pool, pytest.raises(ClientError, match="from threads"):
            pool.submit(producer.post, TOPIC, b"3").result()
    assert scripted.stored == [b"1", b"2"]


@pytest.mark.skipif(not hasattr(os, "fork"), reason="Windows cannot fork")
@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
async def test_a_send_just_after_a_fork_is_refused(scripted):
    async with Producer(scripted.bootstrap) as producer:
        await producer.send(TOPIC, b"1")
        producer.post(TOPIC, b"2")
        if not (child := os.fork()):
            try:
                producer.post(TOPIC, b"3")
            finally:
                os._exit(0 if isinstance(sys.exception(), ClientError) else 1)
        assert await asyncio.to_thread(os.waitpid, child, 0) == (child, 0)


async def test_other_tasks_run_between_batches_that_are_slow_to_compress(scripted):
    # Each reading of the clock takes a second.
    token = WALL_TIME_NS.set(count(10**18, 10**9).__next__)
    try:
        async with Producer(scripted.bootstrap, compression="gzip", batch_bytes=1) as producer:
            await producer.send(TOPIC, b"")
            totals = [producer.metrics()["request-total"]]
            for _ in range(10):
                producer.post(TOPIC, b"")
            while len(scripted.stored) < 11:
                await let_loop_poll()
                totals.append(producer.metrics()["request-total"])
    finally:
        WALL_TIME_NS.reset(token)
    assert max(after - before for before, after in pairwise(totals)) == 1


@pytest.mark.skipif(sys.platform == "win32", reason="Windows does not report the send buffer")
def test_the_kernel_reports_bytes_that_the_peer_has_not_taken():
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection(server.getsockname()) as client,
    ):
        assert unacknowledged_bytes(client) == 0
        client.setblocking(False)
        with suppress(BlockingIOError):
            while True:
                client.send(bytes(1 << 20))
        assert unacknowledged_bytes(client) > 0
