"""Probes for the share group settings that a partition's leader reads."""

from harness.protocol.share_worker import ACCEPT, REJECT, SETTINGS, Queue
from harness.waiting import eventually

from minikafka.protocol.errors import ErrorCode
from minikafka_client import Admin, BrokerError, ResourceType
from setting_effects.probe import probe


@probe(
    {
        "group.share.record.lock.duration.ms": 2000,
        "group.share.delivery.count.limit": 2,
        "group.share.partition.max.record.locks": 100,
        "group.share.max.share.sessions": 1,
    },
    given=SETTINGS | {"group.share.max.size": 1},
)
async def share_partitions(cluster):
    async with Queue(f"{cluster.nodes[1].host}:{cluster.nodes[1].port}", cluster.name) as queue:
        await queue.create()
        await queue.put(100, 1)
        worker, other = await queue.worker(), await queue.worker()
        assert await worker.take() == [(0, 99, 1)]
        assert worker.response.acquisition_lock_timeout_ms == 2000
        assert await worker.acknowledge((1, 99, ACCEPT)) == ErrorCode.NONE
        assert (await worker.take(), await worker.take()) == ([(0, 0, 2)], [(100, 100, 1)])
        with cluster.takes(0.25):
            await other.fetch()
        assert other.response.error_code == ErrorCode.SHARE_SESSION_LIMIT_REACHED


@probe(
    {
        "errors.deadletterqueue.auto.create.topics.enable": "true",
        "errors.deadletterqueue.topic.name.prefix": "dead.",
    },
    given=SETTINGS,
)
async def dead_letter_topics(cluster):
    bootstrap, topic = f"{cluster.nodes[1].host}:{cluster.nodes[1].port}", f"dead.{cluster.name}"
    async with Queue(bootstrap, cluster.name) as queue, Admin(bootstrap) as admin:
        named = {"errors.deadletterqueue.topic.name": topic}
        try:
            await admin.alter_configs(ResourceType.GROUP, queue.name, named)
        except BrokerError as error:
            if error.code != ErrorCode.INVALID_CONFIG:
                raise
            raise AssertionError("the broker refuses the topic's name") from error
        await queue.create()
        await queue.put(1)
        worker = await queue.worker()
        await worker.take()
        assert await worker.acknowledge((0, 0, REJECT)) == ErrorCode.NONE
        await eventually(queue.finished)
        assert topic in await admin.list_topics()
