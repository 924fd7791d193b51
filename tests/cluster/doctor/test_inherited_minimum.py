"""Follows the doctor's remedy for a cluster that has kept `min.insync.replicas=1`."""

import json
import re

import pytest
from harness.brokers.cluster import RunningCluster
from harness.guides import Reader
from harness.tools.examinations import examine, examine_at_home, found, until_found
from harness.waiting import eventually

from minikafka_client import Admin, NewTopic, Producer, ResourceType

pytestmark = pytest.mark.own_broker

KEY = "min.insync.replicas"
AFTERWARDS = {"three": "2", "two-a": "1", "two-b": "1", "chosen": "1"}


async def minimums(admin):
    return {
        name: (await admin.describe_configs(ResourceType.TOPIC, name))[KEY].value
        for name in AFTERWARDS
    }


async def test_the_remedy_protects_three_replicas_and_stops_no_topic(tmp_path):
    cluster = RunningCluster(tmp_path)
    del cluster.node_settings[KEY]
    for node in cluster.nodes:
        node.configure(cluster.node_settings)
    with cluster, Reader(tmp_path, cluster.bootstrap) as me:
        async with Admin(cluster.bootstrap) as admin:
            await admin.alter_configs(ResourceType.BROKER, "", {KEY: "1"})
            for name, factor in {"three": 3, "two-a": 2, "two-b": 2, "one": 1}.items():
                await admin.create_topic(NewTopic(name, 3, factor))
            await admin.create_topic(NewTopic("chosen", 1, 3, configs={KEY: 1}))
            report = await until_found(lambda: examine(cluster.bootstrap), "min-isr-inherited")
            assert found(report, "min-isr-inherited").subjects == ("three",)
            found(await examine_at_home(cluster[0]), "min-isr-inherited")
            for value in "12":  # A node's file can show a choice before the node has restarted.
                at_home = await examine_at_home(cluster[0], overrides=[f"{KEY}={value}"])
                assert "min-isr-inherited" not in str(at_home)

            printed = json.loads("".join(me.run("minikafka doctor --json --timeout 30", status=1)))
            (remedy,) = (
                e["remedy"] for e in printed["findings"] if e["code"] == "min-isr-inherited"
            )
            for command in re.findall("`(.*?)`", remedy):
                me.run(command)
            await until_found(lambda: examine(cluster.bootstrap))
            await eventually(lambda: minimums(admin), lambda seen: seen == AFTERWARDS)
        async with Producer(cluster.bootstrap) as producer:
            await producer.send("one", b"x")
            cluster.nodes[-1].stop()
            for name in "three", "two-a", "two-b":
                for partition in range(3):
                    await producer.send(name, b"x", partition=partition)
