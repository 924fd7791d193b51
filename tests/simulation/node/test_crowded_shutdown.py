"""A graceful shutdown stores the requests that wait only because their topic is crowded."""

import asyncio

from simulation.full_nodes import run_only

from minikafka.runtime.slices import Turns
from minikafka_client import Consumer, Producer, TopicPartition


def test_unacknowledged_record_in_a_crowd_survives_a_shutdown(monkeypatch):
    async def scenario(cluster, *_):
        node = cluster.nodes[1]
        with monkeypatch.context() as crowd:
            crowd.setattr(Turns, "is_crowded", lambda *_: True)
            crowd.setattr(Turns, "_pause", lambda turns: turns._loop.call_later(2, turns._run))
            async with Producer(cluster.bootstrap, acks=0) as producer:
                await producer.send("t", b"queued", partition=0)
                await asyncio.sleep(0.1)
                node.stop()
                await node.down.wait()
        node.start()
        async with Consumer(cluster.bootstrap, auto_offset_reset="earliest") as reader:
            reader.assign([TopicPartition("t", 0)])
            records = aiter(reader)
            async with asyncio.timeout(10):
                assert [(await anext(records)).value for _ in range(2)] == [b"v", b"queued"]

    run_only(scenario, {"min.insync.replicas": "1"}, topology="1")
