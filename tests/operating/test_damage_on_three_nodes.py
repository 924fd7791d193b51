"""Follows the doctor's advice on three nodes with damaged replicas, and restores one node."""

import shutil
from functools import partial
from pathlib import Path

from harness.brokers.cluster import RunningCluster
from harness.tools.advice import (
    EAGER_CHECK,
    RECORD_COUNT,
    fill,
    flip_bit,
    follow_advice,
    readable_offsets,
)
from harness.tools.examinations import codes, examine, found, until_found

from minikafka_client import Admin, NewTopic

FIRST = f"orders-0/{0:020d}.log"
NO_HANDOVER = {"controlled.shutdown.enable": "false"}
"""The last nodes to stop have no quorum to which they could hand over their partitions."""


async def test_lossy_repair_of_one_node_heals_the_others(tmp_path: Path) -> None:
    with RunningCluster(tmp_path, settings=EAGER_CHECK | NO_HANDOVER) as cluster:
        await fill(cluster.bootstrap, 3)
        # A running node would not read an intact log again until the next day.
        for node in cluster.nodes:
            node.stop()
        for node in cluster.nodes:
            flip_bit(node.log_dir / FIRST, 150_000)
        cluster.start()
        consult = partial(examine, cluster.bootstrap)
        report = await until_found(consult, "no-intact-copy")
        assert codes(report) == ["no-intact-copy"]
        finding = found(report, "no-intact-copy")
        (chosen,) = (each for each in cluster.nodes if str(each.log_dir) in finding.remedy)
        chosen.stop()
        follow_advice(finding)
        cluster.start()
        await until_found(consult)
        assert await readable_offsets(cluster.bootstrap) == [0, *range(2, RECORD_COUNT)]
        for node in cluster.others(chosen):
            assert "repaired this replica" in node.output_file.read_text()


async def test_restored_node_catches_up_if_it_starts_last(tmp_path: Path) -> None:
    with RunningCluster(tmp_path, settings=NO_HANDOVER) as cluster:
        restored, *intact = cluster.nodes
        restored.stop()
        backup = shutil.copytree(restored.log_dir, tmp_path / "backup")
        cluster.start()
        await fill(cluster.bootstrap, 3)
        intact[0].stop()
        async with Admin(intact[1].bootstrap) as admin:  # One intact node lacks this metadata.
            # The controller could choose the stopped node, which it may not have fenced yet.
            await admin.create_topic(NewTopic("later", assignments={0: [intact[1].node_id]}))
        restored.stop()
        intact[1].stop()
        shutil.rmtree(restored.log_dir)
        shutil.copytree(backup, restored.log_dir)

        for node in intact:
            node.spawn()
        cluster.wait_unfenced(among=intact)
        cluster.start()
        await until_found(partial(examine, cluster.bootstrap))
        assert await readable_offsets(cluster.bootstrap) == list(range(RECORD_COUNT))
