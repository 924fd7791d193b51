"""A consumer without a group keeps its position in a topic that an ACL hides from its pattern."""

import asyncio

import pytest
from simulation.sdk_world import simulated

from minikafka_client import Acl, AclOperation, AclResourceType, Admin, Consumer, NewTopic, Producer

pytestmark = pytest.mark.usefixtures("quiet")

AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}


@pytest.mark.parametrize(
    ("start", "meanwhile", "expected"),
    [
        ("latest", None, [b"buffered", b"new"]),
        ("earliest", None, [b"buffered", b"new"]),
        ("latest", "recreate", [b"new"]),
        ("earliest", "unsubscribe", [b"read", b"buffered", b"new"]),
        ("earliest", "assign", [b"read", b"buffered", b"new"]),
        ("latest", "keep working", [b"read", b"buffered", b"new"]),
    ],
)
@simulated(1, AUTHORIZER)
async def test_a_pattern_continues_in_a_topic_that_was_hidden(world, start, meanwhile, expected):
    async def allow(principal):
        await admin.create_acls([Acl(AclResourceType.TOPIC, "t", principal, AclOperation.ALL)])

    async with Admin(world.bootstrap) as admin, Producer(world.bootstrap) as producer:
        await admin.create_topic(NewTopic("t", 1))
        async with Consumer(world.bootstrap, pattern="t", start=start) as consumer:
            await producer.send_many("t", [b"read", b"buffered"])
            assert (await anext(aiter(consumer))).value == b"read"
            if meanwhile != "keep working":  # The next read finishes the record.
                consumer.pause()
                assert not await consumer.poll(timeout_ms=0)
            await allow("User:other")
            await asyncio.sleep(12)
            assert not consumer.assignment
            if meanwhile == "unsubscribe":
                await consumer.unsubscribe()
                await consumer.subscribe(pattern="t")
            await allow("User:*")
            if meanwhile == "assign":
                consumer.assign([])
                await consumer.end_offsets([("t", 0)])  # This also looks up the id of the topic.
                consumer.assign([("t", 0)])
            if meanwhile == "recreate":
                await admin.delete_topic("t")
                await admin.create_topic(NewTopic("t", 1))
            await producer.send("t", b"new")
            assert [each.value async for each in consumer.records(10_000)] == expected
