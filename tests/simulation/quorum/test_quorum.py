"""Scripted cases of the metadata quorum in a simulated cluster."""

import asyncio

import pytest
from harness.quorum.quorum_process import values
from simulation.quorum.quorum_scripts import (
    KEYS,
    OBSERVER_ID,
    SHORT_LOGS,
    raft,
    run_script,
    until,
    write_during_faults,
)

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumRequestPartitionData,
    DescribeQuorumRequestTopicData,
)
from minikafka.protocol.topic_names import METADATA_TOPIC
from minikafka.server.raft_runtime.description import describe_quorum

pytestmark = pytest.mark.usefixtures("quiet")


async def acknowledge(script, count: int):
    """Write `count` values and wait until all are acknowledged."""
    wanted = len(script.acknowledged) + count
    script.write(count)
    await until("all acknowledgements", lambda: len(script.acknowledged) == wanted)


def image_values(node) -> dict[str, str]:
    return values(raft(node).image)


def other_than(script, *excluded):
    return next(node for node in script.voters if node not in excluded)


def test_three_voters_elect_a_leader_and_replicate_to_an_observer():
    async def scenario(script):
        script.start()
        leader = await script.elect()
        await acknowledge(script, 20)
        await script.settle()
        assert len(script.cluster.metadata.leaders) == 1
        for node in script.nodes:
            assert raft(node).leader_id == leader.settings.node_id
            assert raft(node).leader_endpoint() == (leader.host, 9093)

    run_script(scenario, has_observer=True)


def test_a_cold_start_and_the_loss_of_a_leader_take_less_than_a_second():
    async def scenario(script):
        script.start()
        leader = await script.elect()
        assert script.loop.time() < 1
        await acknowledge(script, 1)
        lost_at = script.loop.time()
        leader.crash(power=False)
        successor = await script.elect()
        assert script.loop.time() - lost_at < 1
        await acknowledge(script, 1)
        assert image_values(successor) == {"key-1": "value-1", "key-2": "value-2"}

    for seed in range(5):
        run_script(scenario, seed=seed)


def test_stopping_leader_hands_over_immediately():
    async def scenario(script):
        script.start()
        leader = await script.elect()
        await acknowledge(script, 3)
        asked_at = script.loop.time()
        leader.stop()
        await until("the leader to stop", leader.down.is_set)
        assert script.leader() is not None, "the leader stopped before it had a successor"
        assert script.loop.time() - asked_at < 0.3

    run_script(scenario)


def test_isolated_leader_fails_pending_writes_and_rolls_back_its_controller():
    async def scenario(script):
        network = script.loop.network
        script.start()
        old = await script.elect()
        await acknowledge(script, 2)
        others = [node for node in script.nodes if node is not old]
        for other in others:
            network.cut(old.machine.name, other.machine.name)
        controller = old.broker.controller
        write = script.write_on(old, "lost", "never")
        await until("the write", lambda: "lost" in values(controller.image))
        await until("the write to fail", write.done)
        assert write.result() == ErrorCode.NOT_CONTROLLER
        assert values(controller.image) == image_values(old) == image_values(others[0])
        await until("a new leader", lambda: script.leader() in others)
        await acknowledge(script, 2)
        for other in others:
            network.heal(old.machine.name, other.machine.name)
        await script.settle()
        assert "lost" not in image_values(old)
        assert "lost" not in values(controller.image)

    run_script(scenario)


def test_lagging_nodes_load_a_snapshot_and_publish_the_changes():
    async def scenario(script):
        network = script.loop.network
        script.start()
        leader = await script.elect()
        await acknowledge(script, 2)
        away = other_than(script, leader)
        observer = script.observer
        await script.settle()
        for node in (away, observer):
            for other in script.nodes:
                if other not in (away, observer):
                    network.cut(node.machine.name, other.machine.name)
        for _ in range(8):
            await acknowledge(script, 10)
        await until(
            "the leader's log start to pass the lagging nodes",
            lambda: raft(leader)._log.log_start_offset > raft(away).image.offset,
        )
        deltas = {away: [], observer: []}
        for node, published in deltas.items():
            raft(node).on_publish(lambda image, delta, to=published: to.append(delta))
        for node in (away, observer):
            for other in script.nodes:
                if other not in (away, observer):
                    network.heal(node.machine.name, other.machine.name)
        await script.settle()
        assert image_values(away) == image_values(observer) == image_values(leader)
        for node in (away, observer):
            changed = {name for delta in deltas[node] for _, name in delta.changed_configs}
            assert changed >= {f"key-{number}" for number in range(KEYS)}

    run_script(scenario, SHORT_LOGS, has_observer=True)


def test_state_survives_a_power_loss_on_all_nodes():
    async def scenario(script):
        script.start()
        await script.elect()
        await acknowledge(script, 30)
        before = values(script.cluster.metadata.image)
        assert len(before) == KEYS
        for node in script.nodes:
            node.crash(power=True)
        script.start()
        await script.elect()
        await until(
            "all nodes", lambda: all(raft(n) and raft(n).has_caught_up() for n in script.nodes)
        )
        assert [image_values(node) for node in script.nodes] == [before] * len(script.nodes)
        await script.settle()
        for node in script.nodes:
            assert raft(node).leader_epoch >= 2

    run_script(scenario)


def test_the_leader_describes_voters_and_observers():
    async def scenario(script):
        script.start()
        leader = await script.elect()
        await acknowledge(script, 3)
        await script.settle()
        await asyncio.sleep(0.6)
        away = other_than(script, leader)
        away.crash(power=True)
        await acknowledge(script, 1)
        await asyncio.sleep(0.6)
        found = describe(script, leader)
        end_offset = found.high_watermark
        wall_ms = leader.machine.wall_ms()
        assert [voter.replica_id for voter in found.current_voters] == [11, 12, 13]
        for voter in found.current_voters:
            if voter.replica_id == away.settings.node_id:
                assert 0 < voter.log_end_offset < end_offset
                assert wall_ms - 2000 < voter.last_fetch_timestamp < wall_ms - 500
            else:
                assert voter.log_end_offset == end_offset
                assert wall_ms - 600 < voter.last_fetch_timestamp <= wall_ms
                assert wall_ms - 600 < voter.last_caught_up_timestamp <= wall_ms
        (observer,) = found.observers
        assert (observer.replica_id, observer.log_end_offset) == (OBSERVER_ID, end_offset)
        assert observer.replica_directory_id.int

    run_script(scenario, has_observer=True)


def describe(script, leader):
    partition = DescribeQuorumRequestPartitionData(partition_index=0)
    topic = DescribeQuorumRequestTopicData(topic_name=METADATA_TOPIC, partitions=[partition])
    quorum = raft(leader)
    response = describe_quorum(
        DescribeQuorumRequest(topics=[topic]),
        2,
        node=quorum.node,
        image=quorum.image,
        log_end_offset=quorum.log_end_offset,
        wall_ms=leader.machine.wall_ms(),
        now_ms=int(script.loop.time() * 1000),
    )
    return response.topics[0].partitions[0]


@pytest.mark.parametrize("seed", range(5))
def test_invariants_hold_under_random_faults(seed: int):
    assert run_script(write_during_faults, seed=seed, has_observer=True).acknowledged


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8, 13))
def test_invariants_hold_under_random_faults_with_frequent_snapshots(seed: int):
    assert run_script(write_during_faults, SHORT_LOGS, seed=seed, has_observer=True).acknowledged
