"""What operators do to a running cluster and its clients.

The actions are scheduled like faults, so they overlap with faults and `--shrink` removes them.
"""

import asyncio
from contextlib import closing, suppress
from typing import Final

from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages import alter_replica_log_dirs as log_dirs
from minikafka.server.metadata.features import TRANSACTION_VERSION
from minikafka.sim.cluster.parameters import Random, between, pick
from minikafka.sim.combined import storage_faults
from minikafka.sim.combined.ledger import MAIN, SECOND
from minikafka.sim.combined.world import World
from minikafka.sim.transactions.client import Call, ProtocolClient
from minikafka_client import Admin, ResourceType
from minikafka_client.fetched import TopicPartition

BRANCHES: Final = ("voter removed", "voter added")
_MAX_ADDED_PARTITIONS: Final = 2
_RESTART_TIMEOUT_S: Final = 2.0


async def downgrade_transactions(world: World) -> None:
    async with world.admin() as admin:
        await admin.update_features({TRANSACTION_VERSION: 1}, downgrade=True)


async def change_policy(world: World, random: Random) -> None:
    topic = pick(random, world.topics)
    policy = pick(random, ("delete", "compact", "compact,delete"))
    world.log_event(f"topic {topic} gets the policy {policy}")
    async with world.admin() as admin:
        await admin.alter_configs(ResourceType.TOPIC, topic, {"cleanup.policy": policy})


async def change_min_isr(world: World, random: Random) -> None:
    """Change min.insync.replicas for one topic, or for the whole cluster."""
    topic, value = pick(random, ("", *world.topics)), pick(random, ("1", "2", "3"))
    world.log_event(f"{topic or 'the cluster'} gets min.insync.replicas={value}")
    kind = ResourceType.TOPIC if topic else ResourceType.BROKER
    async with world.admin() as admin:
        await admin.alter_configs(kind, topic, {"min.insync.replicas": value})


async def delete_records(world: World, random: Random) -> None:
    # The request has no topic id, so it could reach a later topic with the same name.
    topics = [MAIN] if "recreate topic" in world.parts else world.topics
    where, _ = world.any_partition(random, topics)
    log = world.log_of(where)
    end = world.cluster.partitions.log(log.key).end_offset
    offset = min(end, int(1.5 * random() * end))
    log.deletion_asked = max(log.deletion_asked, offset)
    async with world.admin() as admin:
        await admin.delete_records({where: offset})
    world.log_event(f"{log.name} is deleted below offset {offset}")
    world.findings.reach("records deleted")
    # The leader does not wait for a fenced replica. That replica undoes the deletion if it is
    # elected uncleanly, or if it is eligible and the leader does not report that, as in Kafka.
    partition = world.image.topics[where.topic].partitions[where.partition]
    may_be_undone = world.emulates_kafka or "unclean elections" in world.parts
    if not may_be_undone or {*partition.isr} == {*partition.replicas}:
        log.deletion_confirmed = max(log.deletion_confirmed, offset)


async def add_partition(world: World, random: Random) -> None:
    limit = world.partition_count + _MAX_ADDED_PARTITIONS
    count = min(limit, len(world.image.topics[MAIN].partitions) + 1)
    async with world.admin() as admin:
        await admin.create_partitions(MAIN, count)
    world.findings.reach("partitions added")


async def recreate_topic(world: World, random: Random) -> None:
    try:
        async with world.admin() as admin:
            await admin.delete_topic(SECOND)
    finally:
        await world.create_topic(SECOND)


async def reassign(world: World, random: Random) -> None:
    where, _ = world.any_partition(random)
    replicas = sorted(world.brokers, key=lambda _: random())[: pick(random, (2, 3))]
    async with world.admin() as admin:
        await admin.alter_partition_reassignments({where: replicas})
        if random() < 0.3:
            await admin.alter_partition_reassignments({where: None})


async def cancel_reassignment(world: World, random: Random) -> None:
    """Start to replace a replica, and cancel that at about the time when the new one catches up."""
    where, partition = world.any_partition(random)
    outside = [each for each in world.brokers if each not in partition.replicas]
    newcomer = pick(random, outside or world.brokers)
    others = [each for each in partition.replicas if each != newcomer]
    async with world.admin() as admin:
        if not outside:
            await admin.alter_partition_reassignments({where: others})
        await admin.alter_partition_reassignments({where: [newcomer, *others[1:]]})
        await asyncio.sleep(between(random, 0.001, 0.1))
        await admin.alter_partition_reassignments({where: None})


async def _prefer_a_follower(
    world: World, admin: Admin, random: Random
) -> tuple[TopicPartition, list[int]]:
    where, partition = world.any_partition(random)
    replicas = sorted(partition.replicas, key=lambda each: (each == partition.leader, random()))
    await admin.alter_partition_reassignments({where: replicas})
    return where, replicas


async def move_leader(world: World, random: Random) -> None:
    async with world.admin() as admin:
        where, _ = await _prefer_a_follower(world, admin, random)
        await admin.elect_leaders([where])


async def depose(world: World, random: Random) -> None:
    """Elect a leader that no follower can reach, and kill it, so that it has to truncate."""
    async with world.admin() as admin:
        where, replicas = await _prefer_a_follower(world, admin, random)
        leader, *followers = (world.cluster.nodes[each] for each in replicas)
        links = [(leader.machine.name, each.machine.name) for each in followers]
        world.log_event(f"{leader.machine.name} is cut off as the next leader of {where}")
        for link in links:
            world.loop.network.cut(*link, both=True, lose=True)
        try:
            await admin.elect_leaders([where])
            await asyncio.sleep(0.2 + 0.4 * random())
            leader.crash(power=False)
        finally:
            for link in links:
                world.loop.network.heal(*link, both=True)


async def move_log(world: World, random: Random) -> None:
    """Move a replica to its broker's other log directory."""
    (name, index), partition = world.any_partition(random)
    node = world.cluster.nodes[node_id := pick(random, partition.replicas)]
    current = node.partition_dir(f"{name}-{index}")
    path = next(each for each in node.log_dirs if not current.startswith(each))
    world.log_event(f"{node.machine.name} moves {current} to {path}")
    topic = log_dirs.AlterReplicaLogDirTopic(name=name, partitions=[index])
    request = log_dirs.AlterReplicaLogDirsRequest(
        dirs=[log_dirs.AlterReplicaLogDir(path=path, topics=[topic])]
    )
    with closing(ProtocolClient(world.cluster, "operator")) as client, suppress(KafkaError):
        await client.call_at(node_id, Call(None, request, 2, lambda _: 0))


async def fail_move(world: World, random: Random) -> None:
    """Move a replica to a log directory in which a write to the copy fails."""
    await asyncio.gather(
        storage_faults.aim(storage_faults.copy_write, storage_faults.failed_append, world, random),
        move_log(world, random),
    )


async def change_voters(world: World, random: Random) -> None:
    """Remove a voter from the quorum, and add it again."""
    async with world.admin() as admin:
        voters = (await admin.describe_quorum()).voters
        if len(voters) > 2:
            voter = pick(random, voters)
            node = world.cluster.nodes[voter.replica_id]
            if not (advertised := node.settings.advertised_controller_listeners()):
                return  # The node runs without the controller role.
            world.log_event(f"{node.machine.name} is removed from the voters")
            await admin.remove_raft_voter(voter.replica_id, voter.directory_id)
            world.findings.reach("voter removed")
            await asyncio.sleep(0.001 + random())
            listeners = {each.name: (each.host, each.port) for each in advertised}
            await admin.add_raft_voter(voter.replica_id, voter.directory_id, listeners)
            world.findings.reach("voter added")


async def rolling_restart(world: World, random: Random) -> None:
    """Restart the nodes in turn. The operator does not wait long for one that a fault delays."""
    for node in sorted(world.cluster.nodes.values(), key=lambda _: random()):
        node.stop()
        with suppress(TimeoutError):
            async with asyncio.timeout(_RESTART_TIMEOUT_S):
                await node.down.wait()
                while not node.is_serving:  # noqa: ASYNC110 -- no event signals a start
                    await asyncio.sleep(0.05)


async def kill_client(world: World, random: Random) -> None:
    name = pick(random, list(world.restarts))
    world.log_event(f"{name} is killed")
    world.restarts[name]()


async def pause_client(world: World, random: Random) -> None:
    """Suspend a client, often for longer than its session and its transaction may last."""
    name = pick(random, list(world.restarts))
    world.log_event(f"{name} is suspended")
    machine = world.loop.machine(name)
    process = machine.process
    machine.pause()
    await asyncio.sleep(0.001 + 3.5 * random())
    if machine.process is process:
        machine.resume()
