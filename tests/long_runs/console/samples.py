"""Sample data for the console's daily tasks: lag, lost records, dead letters and schemas."""

import asyncio
import json

from minikafka.testing import Cluster, connect
from minikafka_client import Admin, Producer, ResourceType, ShareConsumer, TopicPartition
from minikafka_client.schema_registry import Schema, SchemaRegistry

ID = {"name": "id", "type": "long"}
CURRENCY = {"name": "currency", "type": "string", "default": "EUR"}


def invoice_schema(*fields: object) -> str:
    return json.dumps({"type": "record", "name": "Invoice", "fields": fields})


def dead_letter_headers(topic: str, offset: int, cause: str) -> list[tuple[str, bytes]]:
    """Return the headers that a service adds to a record that has failed in partition 0."""
    facts = {"topic": topic, "partition": 0, "offset": offset, "group": "archive", "attempts": 3}
    facts["error.class"], _, facts["error.message"] = cause.partition(": ")
    return [(f"dead-letter.{name}", str(value).encode()) for name, value in facts.items()]


def fill(cluster: Cluster) -> None:
    """Add invoices, a stopped group that has lost some of them, dead letters and two schemas."""
    limits = {"retention.ms": 259_200_000, "retention.bytes": 1 << 30}
    cluster.create_topic("invoices", 2, config=limits)
    cluster.create_topic("invoices.dead", 1, config={"retention.ms": -1})
    first, second = TopicPartition("invoices", 0), TopicPartition("invoices", 1)
    with (
        connect(Producer, cluster.bootstrap) as producer,
        connect(Admin, cluster.bootstrap) as admin,
    ):
        producer.send_many("invoices", [b'{"id":1}'] * 1200, partition=0)
        producer.send_many("invoices", [b'{"id":2}'] * 900, partition=1)
        for offset, cause in enumerate(("KeyError: 'vat'", "TimeoutError", "KeyError: 'iban'")):
            headers = dead_letter_headers("invoices", 700 + offset, cause)
            producer.send("invoices.dead", b'{"id":1}', key=b"invoice-%d" % offset, headers=headers)
        admin.alter_group_offsets("archive", {first: 100, second: 50})
        admin.alter_group_offsets("accounting", {first: 1200, second: 895})
        admin.delete_records({first: 400})

    async def register(url: str) -> None:
        async with SchemaRegistry(url) as registry:
            for fields in ((ID,), (ID, CURRENCY)):
                await registry.register("invoices-value", Schema(invoice_schema(*fields)))
            await registry.register("invoices-key", Schema('{"type": "string"}', "JSON"))

    asyncio.run(register(cluster.start_registry()))


def reject_videos(cluster: Cluster) -> None:
    """Have a share group reject three videos, for which the broker writes dead letters."""
    cluster.create_topic("videos", 1)
    cluster.create_topic("dlq.videos", 1, config={"errors.deadletterqueue.group.enable": "true"})
    asyncio.run(reject_all_videos(cluster.bootstrap))


async def reject_all_videos(bootstrap: str) -> None:
    async with Admin(bootstrap) as admin, Producer(bootstrap) as producer:
        configs = {"errors.deadletterqueue.topic.name": "dlq.videos"}
        await admin.alter_configs(ResourceType.GROUP, "renderers", configs)
        for name in (b"intro", b"talk", b"outro"):
            await producer.send("videos", name, headers={"codec": b"av1"})
    consumer = ShareConsumer(bootstrap, "videos", group="renderers", start="earliest")
    async with consumer:
        async for record in consumer.records():
            consumer.reject(record)
            if record.offset == 2:
                break
