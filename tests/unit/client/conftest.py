"""Provides a scripted cluster for testing how clients handle failing brokers."""

from collections.abc import AsyncIterator

import pytest
from harness.protocol.scripted import ScriptedCluster


@pytest.fixture
async def scripted() -> AsyncIterator[ScriptedCluster]:
    cluster = ScriptedCluster()
    for node in cluster.nodes:
        await node.start()
    yield cluster
    for node in cluster.nodes:
        await node.stop()
