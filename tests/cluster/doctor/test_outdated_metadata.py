"""The doctor predicts that the only voter refuses older metadata, and names the way forward."""

import asyncio
import re
import shutil
import subprocess

import pytest
from harness.brokers.broker import BrokerDied, RunningBroker
from harness.tools.examinations import codes, examine_at_home

from minikafka_client.blocking import Producer

pytestmark = pytest.mark.own_broker


async def test_the_refusal_is_predicted_and_its_command_starts_the_node(tmp_path):
    with RunningBroker(tmp_path / "a node") as node:
        with Producer(node.bootstrap) as producer:
            producer.send("orders", b"first")
        node.stop()
        shutil.copytree(metadata := node.log_dir / "__cluster_metadata-0", tmp_path / "backup")
        node.start()
        node.kill()
        assert codes(await examine_at_home(node)) == ["not-running"]
        shutil.rmtree(metadata)
        shutil.copytree(tmp_path / "backup", metadata)
        (finding,) = (await examine_at_home(node)).findings
        assert finding.code == "metadata-outdated"
        with pytest.raises(BrokerDied, match=re.escape(finding.remedy)):
            node.start()
        node.kill()
        override = re.findall("`(.*?)`", finding.remedy)[-1]
        await asyncio.to_thread(subprocess.run, ["sh", "-c", override], check=True)
        assert codes(await examine_at_home(node)) == ["not-running"]
        node.start()
