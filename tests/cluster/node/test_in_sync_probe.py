"""Tests that /readyz/in-sync fails for as long as stopping another node could lose records."""

import shutil

from harness.brokers.broker import free_port
from harness.brokers.cluster import RunningCluster
from harness.brokers.metrics import get
from harness.tools.advice import EAGER_CHECK, RECORD_COUNT, flip_bit
from harness.waiting import eventually

from minikafka_client import Admin, Producer, ResourceType

SEGMENT = f"orders-0/{0:020d}.log"
RATE = "follower.replication.throttled.rate"


async def test_probe_waits_for_an_empty_disk_for_a_repair_and_for_the_quorum(tmp_path):
    cluster = RunningCluster(tmp_path, settings=EAGER_CHECK | {"replica.fetch.max.bytes": "1000"})
    ports = {node: free_port() for node in cluster.nodes}
    for node, port in ports.items():
        node.configure(cluster.node_settings | {"minikafka.metrics.port": str(port)})
    *others, last = cluster.nodes

    def probe(node, path="/readyz/in-sync"):
        return get(f"127.0.0.1:{ports[node]}", path)

    async def responds(node, text):
        response = await eventually(
            lambda: probe(node), lambda found: found[1].startswith(text), tolerate=ConnectionError
        )
        assert response[0] == (200 if text == "ok" else 503)
        assert probe(node, "/readyz")[0] == 200

    with cluster:
        configs = {"segment.bytes": str(1 << 20), "follower.replication.throttled.replicas": "*"}
        cluster.create_topic("orders", assignment=[[0, 1, 2]], configs=configs)
        async with Admin(others[0].bootstrap) as admin, Producer(others[0].bootstrap) as producer:

            async def restart_throttled(change, text):
                await admin.alter_configs(ResourceType.BROKER, "", {RATE: 1000})
                last.stop()
                change()
                last.start()
                await responds(last, text)
                await responds(others[0], "ok")
                await admin.alter_configs(ResourceType.BROKER, "", {RATE: None})
                await responds(last, "ok")
                assert (last.log_dir / SEGMENT).read_bytes() == intact

            def replace_disk():
                shutil.rmtree(last.log_dir)
                last.format_for(cluster.cluster_id, None)

            for _ in range(RECORD_COUNT):
                await producer.send("orders", bytes(100_000))
            intact = (others[0].log_dir / SEGMENT).read_bytes()
            await restart_throttled(replace_disk, "not in the ISR of 1 partition (orders-0)")
            await restart_throttled(
                lambda: flip_bit(last.log_dir / SEGMENT, 150_000), "waiting for an intact copy"
            )
        for node in others:
            node.kill()
        await responds(last, "waiting for a leader of the quorum")
