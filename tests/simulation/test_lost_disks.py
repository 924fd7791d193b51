"""Voters that lose their disks, and what a node says when it cannot start.

More seeds: `python -m minikafka.sim --workload disks --nodes any --seeds 1000`.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable

import pytest

from minikafka.quorum.committed import COMMITTED_FILE
from minikafka.sim.cluster.lost_disks import MISHAPS, run_lost_disks
from minikafka.sim.cluster.metadata_checker import DIRECTORY
from minikafka.sim.cluster.topologies import TOPOLOGIES, make_nodes
from minikafka.sim.loop import simulation
from minikafka.sim.node import BrokerNode


@pytest.mark.usefixtures("quiet")
@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("mishap", MISHAPS)
def test_no_metadata_is_given_up(mishap: str, seed: int) -> None:
    assert run_lost_disks(seed, faults=[mishap]).violations == []


@pytest.mark.usefixtures("quiet")
def test_running_brokers_that_have_registered_with_an_empty_controller() -> None:
    """Its snapshot then has their directories."""
    assert run_lost_disks(66).violations == []


def play(topology: str, scenario: Callable[[list[BrokerNode]], Awaitable[None]]) -> None:
    with simulation("lost disks") as loop:
        nodes = make_nodes(loop, TOPOLOGIES[topology], {}, dynamic_voters=False)

        async def run() -> None:
            await scenario(nodes)

        loop.run_until_complete(run())


def test_a_start_says_whom_it_waits_for(caplog: pytest.LogCaptureFixture) -> None:
    async def scenario(nodes: list[BrokerNode]) -> None:
        nodes[0].start()
        await asyncio.sleep(30)
        assert not nodes[0].is_serving
        nodes[1].start()
        await asyncio.sleep(5)
        assert nodes[0].is_serving

    caplog.set_level(logging.INFO)
    play("3", scenario)
    warnings = [line for line in caplog.messages if line.startswith("waiting for a leader")]
    assert len(warnings) == 2
    assert "2 of the 3 voters: node 2 at b2:9093 (" in warnings[0]
    assert "node 3 at b3:9093 (" in warnings[0]
    assert any("leads the quorum, after" in line for line in caplog.messages)


def test_a_sole_voter_does_not_cut_damaged_metadata() -> None:
    segment = f"{DIRECTORY}/{0:020d}.log"

    async def starts_on(node: BrokerNode, files: dict[str, bytes]) -> bool:
        node.replace_files(files)
        node.start()
        await asyncio.sleep(2)
        is_serving = node.is_serving
        node.crash(power=False)
        return is_serving

    async def scenario(nodes: list[BrokerNode]) -> None:
        (node,) = nodes
        assert await starts_on(node, node.copy_files())
        files = node.copy_files()
        damaged = files | {segment: files[segment][:150] + b"!" + files[segment][151:]}
        assert not await starts_on(node, damaged)
        assert f"remove {COMMITTED_FILE}" in str(node.failure)
        assert node.copy_files()[segment] == damaged[segment]
        del damaged[f"{DIRECTORY}/{COMMITTED_FILE}"]
        assert await starts_on(node, damaged)
        copied_while_written = files | {segment: files[segment][:-5]}
        assert await starts_on(node, copied_while_written)

    play("1", scenario)
