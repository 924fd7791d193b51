"""A fetch with an implicit session gets the same response as a fetch without one (ADR 49)."""

import asyncio
from random import Random
from uuid import UUID

import pytest
from harness.replicated import PORT, TOPIC, run_scenario

from minikafka.channel.connector import open_channel
from minikafka.protocol.acls import AclOperation, PatternType, PermissionType, ResourceType
from minikafka.protocol.messages import fetch
from minikafka.protocol.records.metadata import access_control_entry_record as acl
from minikafka.protocol.records.metadata import remove_access_control_entry_record as removal
from minikafka.protocol.records.metadata.remove_topic_record import RemoveTopicRecord
from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER

PARTITIONS = [(topic, index) for topic in (TOPIC, "other") for index in range(8)]
ACLS = {"authorizer_class_name": STANDARD_AUTHORIZER, "super_users": "User:root"}


def acl_record(number, name, kind, operation, permission):
    return acl.AccessControlEntryRecord(
        id=UUID(int=number),
        resource_type=kind,
        resource_name=name,
        pattern_type=PatternType.LITERAL,
        principal="User:*",
        host="*",
        operation=operation,
        permission_type=permission,
    )


async def change_something(world, random, denied):
    index, choice = random.randrange(8), random.randrange(8)
    leader = world.image.partition(TOPIC, index).leader
    if choice < 5:
        await world.produce(leader, b"x" * random.randrange(200), index=index)
    elif choice == 5:
        world.change(index, leader=3 - leader)
    elif choice == 6 and (other := world.image.topics.get("other")):
        world.commit(RemoveTopicRecord(topic_id=other.topic_id))
    elif choice == 6:
        world.create(1, topic="other", partitions=8)
    elif denied:
        world.commit(removal.RemoveAccessControlEntryRecord(id=denied.pop().id))
    else:
        name, kind = random.choice([TOPIC, "other"]), ResourceType.TOPIC
        denied.append(acl_record(9, name, kind, AclOperation.READ, PermissionType.DENY))
        world.commit(*denied)


def random_request(world, random, version, ids):
    topics = []
    for name, index in random.sample(PARTITIONS, random.choice([14, 16, 16])):
        log = world.nodes[1].replicas.find(name, ids[name], index)
        offset = (log.high_watermark if log else 0) + random.choice([0] * 60 + [-1, 5])
        if not topics or topics[-1].topic != name:
            topics.append(fetch.FetchTopic(topic=name, topic_id=ids[name]))
        topics[-1].partitions.append(
            fetch.FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=500)
        )
    limits = {"max_wait_ms": random.choice([0, 3000]), "max_bytes": random.choice([100, 9999])}
    return {"topics": topics, "min_bytes": 1, "isolation_level": version % 2, **limits}


@pytest.mark.parametrize("version", [7, 11, 12, 13, 16, 17])
def test_responses_equal_those_without_a_session(version):
    async def client(world):
        random, denied = Random(version), []
        ids = {name: topic.topic_id for name, topic in world.image.topics.items()}
        channels = [await open_channel("b1", PORT, client_id="c", timeout_s=10) for _ in "ab"]
        for _ in range(40):
            fields = random_request(world, random, version, ids)
            # A request that closes a session, here an unknown one, is never packed.
            requests = [fetch.FetchRequest(session_id=each, **fields) for each in (0, 1)]
            both = asyncio.gather(
                *(
                    channel.call_version(request, fetch.FetchResponse, version, 60)
                    for channel, request in zip(channels, requests, strict=True)
                )
            )
            await asyncio.sleep(0.1)
            await change_something(world, random, denied)
            fast, plain = await both
            assert fast == plain
            await asyncio.sleep(1.5)
        replicas = list(world.nodes[1].replicas)
        assert any(each.watchers for each in replicas), "the session outlives its requests"
        channels[0].close()
        await world.until(lambda: not any(each.watchers for each in replicas))

    async def scenario(world):
        allow = AclOperation.ALL, PermissionType.ALLOW
        world.commit(acl_record(1, "*", ResourceType.TOPIC, *allow))
        world.commit(acl_record(2, "*", ResourceType.CLUSTER, *allow))
        for node_id in (1, 2):
            await world.nodes[node_id].start()
        world.create(1, 2, partitions=8)
        world.create(1, topic="other", partitions=8)
        await asyncio.sleep(1)
        await world.on("client", lambda: client(world))

    run_scenario(scenario, version, **ACLS)
