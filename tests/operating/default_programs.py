"""The SDK's programs for `test_default_promises.py`, which pass no option that affects safety.

`produce` and `consume` take the same arguments as the commands, so that one test runs both. This
file runs in a plain installation, and can import nothing else of the tests.
"""

import os
import signal
import sys
import time
from argparse import ArgumentParser
from contextlib import suppress

from minikafka_client.blocking import Consumer, Producer, ShareConsumer

BOOTSTRAP = os.environ.get("MINIKAFKA_BOOTSTRAP_SERVER", "localhost:9092")
AUTO_COMMIT_S = 5


def show(value):
    os.write(1, value + b"\n")


def produce(topic, method="post"):
    with Producer(BOOTSTRAP) as producer:
        for line in sys.stdin.buffer:
            getattr(producer, method)(topic, line.strip())


def consume(topic, *words):
    parser = ArgumentParser()
    parser.add_argument("-e", dest="until", action="store_const", const="end")
    parser.add_argument("-c", dest="count", type=int)
    parser.add_argument("-g", dest="group")
    parser.add_argument("--share")
    given = parser.parse_args(words)
    if given.share:
        consumer = ShareConsumer(BOOTSTRAP, topic, group=given.share)
    else:
        consumer = Consumer(BOOTSTRAP, topic, group=given.group, until=given.until)
    with consumer:
        for count, record in enumerate(consumer, 1):
            show(record.value)
            if count == given.count:
                consumer.stop()


def transact(topic):
    """Write each line in a transaction, which the next line ends with `commit` or `abort`."""
    with Producer(BOOTSTRAP, transactional_id="shop") as producer:
        for line in sys.stdin.buffer:
            with suppress(InterruptedError), producer.transaction() as transaction:
                transaction.send(topic, line.strip())
                show(b"open")
                if sys.stdin.buffer.readline() != b"commit\n":
                    raise InterruptedError


def acknowledge(topic):
    """Print each line once it is acknowledged."""
    with Producer(BOOTSTRAP) as producer:
        for line in sys.stdin.buffer:
            producer.send(topic, line.strip())
            show(line.strip())


def crash_in_group(topic, group, fatal):
    """Die while working on the record `fatal`, after the consumer has had time to commit."""
    with Consumer(BOOTSTRAP, topic, group=group) as consumer:
        for record in consumer:
            show(record.value)
            if record.value == fatal.encode():
                time.sleep(AUTO_COMMIT_S + 1)
                signal.raise_signal(signal.SIGKILL)


def crash_in_queue(topic, group):
    with ShareConsumer(BOOTSTRAP, topic, group=group) as consumer:
        for job in consumer:
            show(job.value)
            signal.raise_signal(signal.SIGKILL)


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
