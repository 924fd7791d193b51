"""Enables eligible leader replicas as the doctor and the log advise, with a separate controller."""

import json
import re

import pytest
from harness.brokers.broker import wait_for_output
from harness.brokers.separate_controller import ELR, assert_elr_enabled, has_elr, separated_cluster
from harness.guides import Reader
from harness.tools.examinations import examine

pytestmark = pytest.mark.own_broker


async def test_the_doctors_steps_keep_the_brokers_minimum(tmp_path):
    with separated_cluster(tmp_path, "4.0") as cluster, Reader(tmp_path, cluster.bootstrap) as me:
        printed = me.run("minikafka doctor --json --timeout 30", status=0)
        remedies = {each["code"]: each["remedy"] for each in json.loads("".join(printed))["notes"]}
        assert not any(map(has_elr, cluster.nodes))
        for command in re.findall("`(.*?)`", remedies["eligible-leaders-off"]):
            me.run(command)
        await assert_elr_enabled(cluster, min_isr=2)
        assert "eligible-leaders-off" not in [
            each.code for each in (await examine(cluster.bootstrap)).notes
        ]


async def test_the_logged_steps_keep_the_brokers_minimum(tmp_path):
    with separated_cluster(tmp_path, "3.9") as cluster, Reader(tmp_path, cluster.bootstrap) as me:
        log = wait_for_output(cluster[1], "eligible leader replicas are disabled")
        (raising,) = re.findall(r"run: (minikafka .*) \(", log)
        assert ELR not in raising
        me.run(raising)
        storing, enabling = re.findall("`(minikafka .*?)`", log)
        me.run(storing, status=1)  # The placeholder is not a value.
        me.run(f"{storing.replace('=N', '=2')} && {enabling}")
        await assert_elr_enabled(cluster, min_isr=2)
