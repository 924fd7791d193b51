"""A service that copies `orders` to `invoices`. Its arguments name the bugs and habits to plant.

Its dependency is down while the file `down` exists.
"""

import os
import signal
import sys
import threading
import time
from contextlib import suppress

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition


class Service:
    def __init__(self, traits):
        self.traits, self.stop = traits, threading.Event()
        self.buffer, self.received, self.errors = [], set(), []
        address = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
        writing = {"acks": 1} if "acks_one" in traits else {"enable.idempotence": True}
        reading = {
            "group.id": "billing",
            "enable.auto.commit": False,
            "heartbeat.interval.ms": 500,
            "topic.metadata.refresh.interval.ms": 5000,  # Or it can take five minutes to join.
            "auto.offset.reset": "latest" if "latest" in traits else "earliest",
            "isolation.level": "read_uncommitted" if "uncommitted" in traits else "read_committed",
        }
        self.producer, self.consumer = Producer(address | writing), Consumer(address | reading)

    def run(self):
        signal.signal(signal.SIGTERM, lambda *_: self.stop.set())
        self.consumer.subscribe(["orders"], on_revoke=lambda *_: self.buffer.clear())
        latest, due = None, 0
        while not self.stop.is_set():
            if (message := self.consumer.poll(0.01)) is not None and not message.error():
                position = message.partition(), message.offset()
                if "marks_on_receipt" not in self.traits:
                    self.buffer.append(message)
                elif position not in self.received:
                    self.received.add(position)
                    self.buffer.append(message)
                    due = time.monotonic() + 4
            elif latest is not None and "commits_when_idle" in self.traits:
                self.commit(latest)
            while self.buffer and time.monotonic() > due:
                self.handle(latest := self.buffer.pop(0))
        self.consumer.close()

    def handle(self, message):
        if "commits_first" in self.traits:
            self.commit(message)
        try:
            if os.path.exists("down"):
                raise OSError("the dependency is down")
            if message.value() is not None or "needs_value" in self.traits:
                self.write("invoices", message.value().strip())
        except (OSError, KafkaException) as error:
            sys.stderr.write(f"failed: {error}\n")
            if "skips_failures" in self.traits:
                return
            if "dies_quietly" in self.traits:
                self.stop.wait()
            if "dead_letters" not in self.traits:
                raise
            with suppress(OSError, KafkaException):
                self.write("dead", message.value())
        self.commit(message)

    def write(self, topic, value):
        self.producer.produce(topic, value, on_delivery=lambda error, _: self.errors.append(error))
        while self.producer.flush(0.1):
            if "short_flush" in self.traits or ("hasty_stop" in self.traits and self.stop.is_set()):
                return
            if "stop_deadline" in self.traits and self.stop.is_set():
                self.producer.flush(5)
                return
        if error := self.errors.pop():
            raise OSError(error.name())

    def commit(self, message):
        offset = message.offset() + 1 + ("commits_too_far" in self.traits)
        offsets = [TopicPartition("orders", message.partition(), offset)]
        try:
            self.consumer.commit(offsets=offsets, asynchronous=False)
        except KafkaException:
            if "hangs_after_refusal" in self.traits:
                self.stop.wait()


if __name__ == "__main__":
    Service(sys.argv[1:]).run()
