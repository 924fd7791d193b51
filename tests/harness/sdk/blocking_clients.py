"""A topic and a group for the tests of the blocking clients."""

from itertools import takewhile
from typing import Any
from uuid import uuid4

from minikafka_client import ConsumerRecord, NewTopic, TopicPartition
from minikafka_client.blocking import Admin, Consumer, Producer


class Stage:
    """A topic, by default a new one, and a group of the same name."""

    def __init__(self, bootstrap: str, topic: str | None = None, partitions: int = 1) -> None:
        self.bootstrap, self.topic = bootstrap, topic or f"blocking-{uuid4().hex[:12]}"
        self.partition = TopicPartition(self.topic, 0)
        if topic is None:
            with Admin(bootstrap) as admin:
                admin.create_topic(NewTopic(self.topic, partitions))

    def fill(self, count: int, batch_size: int = 1000, partition: int = 0) -> None:
        values = [b"%d" % number for number in range(count)]
        with Producer(self.bootstrap) as producer:
            for at in range(0, count, batch_size):
                producer.send_many(self.topic, values[at : at + batch_size], partition=partition)

    def member(self, **options: Any) -> Consumer[Any, Any]:
        return Consumer(self.bootstrap, self.topic, group=self.topic, start="earliest", **options)

    def committed(self) -> int | None:
        with Consumer(self.bootstrap, group=self.topic) as consumer:
            return consumer.committed([self.partition]).get(self.partition)

    def records(self) -> list[ConsumerRecord[Any, Any]]:
        """Return the committed records of a topic with one partition."""
        with Producer(self.bootstrap) as producer:
            end = producer.send(self.topic, None).offset
        options: dict[str, Any] = {"start": "earliest", "isolation_level": "read_committed"}
        with Consumer(self.bootstrap, self.topic, **options) as consumer:
            found = takewhile(lambda record: record.offset < end, consumer)
            return [record for record in found if record.value is not None]
