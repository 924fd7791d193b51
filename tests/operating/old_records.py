"""Imports old records, and waits until a node has applied its retention to them."""

import time
from secrets import token_hex

from harness.waiting import wait_until

from minikafka_client import EARLIEST, NewTopic, TopicPartition
from minikafka_client.blocking import Admin, Producer

DAY_MS = 86_400_000


def import_old_record(bootstrap: str, topic: str) -> None:
    month_ago_ms = int(time.time() * 1000) - 30 * DAY_MS
    with Producer(bootstrap) as producer:
        producer.send(topic, b"imported", timestamp_ms=month_ago_ms)


def first_offset(bootstrap: str, topic: str) -> int:
    with Admin(bootstrap) as admin:
        (found,) = admin.list_offsets({TopicPartition(topic, 0): EARLIEST}).values()
    return found.offset


def wait_for_retention(bootstrap: str, topic: str | None = None) -> None:
    """Wait until the leader of `topic`, or the only node, has run a whole check for old records."""
    brief = f"brief-{token_hex(4)}"
    with Admin(bootstrap) as admin:
        placed = {0: [admin.describe_topic(topic).partitions[0].leader]} if topic else {}
        admin.create_topic(NewTopic(brief, assignments=placed, configs={"retention.ms": "1000"}))
        for offset in range(2):
            import_old_record(bootstrap, brief)
            wait_until(lambda: first_offset(bootstrap, brief), offset.__lt__)
        admin.delete_topic(brief)
