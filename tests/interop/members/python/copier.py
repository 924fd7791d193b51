"""The exactly-once copier of go/copier.go, written with confluent-kafka in a KIP-848 group.

It handles errors only as librdkafka's manual prescribes, and never replaces its producer.
"""

import sys
from collections.abc import Callable
from itertools import count

from confluent_kafka import Consumer, KafkaException, Message, Producer, TopicPartition
from member import say


def retried(call: Callable[..., object], *arguments: object) -> None:
    while True:
        try:
            call(*arguments)
            return
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


class Copier:
    def __init__(self, given: dict[str, str]) -> None:
        self.topic, self.output = given["topic"], given["output"]
        where = {"bootstrap.servers": given["bootstrap"]}
        self.producer = Producer(where | {"transactional.id": given["client"]})
        retried(self.producer.init_transactions)
        group = {
            "group.id": given["client"],
            "group.protocol": "consumer",
            "isolation.level": "read_committed",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
        }
        self.consumer = Consumer(where | group)
        self.consumer.subscribe([self.topic])

    def run(self) -> None:
        for number in count(1):
            batch = [each for each in self.consumer.consume(500, 0.1) if not each.error()]
            if not batch:
                continue
            try:
                self.write(batch)
                if number % 10:
                    retried(self.producer.commit_transaction)
                    continue
                self.producer.flush()
            except KafkaException as error:
                if not error.args[0].txn_requires_abort():
                    raise
                say("refused", message=str(error))
            self.abort(batch)

    def write(self, batch: list[Message]) -> None:
        self.producer.begin_transaction()
        for each in batch:
            self.producer.produce(self.output, each.value().upper(), partition=each.partition())
        following = {each.partition(): each.offset() + 1 for each in batch}
        offsets = [
            TopicPartition(self.topic, *topic_partition) for topic_partition in following.items()
        ]
        group = self.consumer.consumer_group_metadata()
        retried(self.producer.send_offsets_to_transaction, offsets, group)

    def abort(self, batch: list[Message]) -> None:
        """Abort the transaction, and seek back to read its input again."""
        retried(self.producer.abort_transaction)
        first = {each.partition(): each.offset() for each in reversed(batch)}
        for topic_partition in first.items():
            self.consumer.seek(TopicPartition(self.topic, *topic_partition))


if __name__ == "__main__":
    Copier(dict(argument.split("=", 1) for argument in sys.argv[1:])).run()
