"""A service that writes `orders` to the store at `STORE`. Its arguments name its bugs."""

import os
import queue
import signal
import socket
import sys
import threading
import time
from contextlib import suppress

from confluent_kafka import OFFSET_END, Consumer, KafkaException, Producer

BROKERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
TRAITS, STOP = sys.argv[1:], threading.Event()


def ask(request):
    """Repeat a request until the store answers it. Raises InterruptedError after SIGTERM."""
    host, port = os.environ["STORE"].split(":")
    began = time.monotonic()
    while not STOP.is_set():
        try:
            with socket.create_connection((host, int(port)), 2) as store:
                store.sendall(request + b"\n")
                if answer := store.recv(16):
                    return answer
        except TimeoutError:
            if "skips_timeouts" in TRAITS:
                return b""
        except OSError as error:
            if "skips_refusals" in TRAITS and isinstance(error, ConnectionRefusedError):
                return b""
            if "gives_up" in TRAITS and time.monotonic() > began + 4:
                return b""
            if "skips_resets" in TRAITS:
                return b""
            if "exits_at_reset" in TRAITS:
                raise
            if "dies_quietly" in TRAITS:
                STOP.wait()
        STOP.wait(0.2)
    if "commits_at_stop" not in TRAITS:
        raise InterruptedError
    return b""


def store(value):
    if "CACHE" in os.environ:
        host, port = os.environ["CACHE"].split(":")
        with suppress(OSError):
            socket.create_connection((host, int(port))).close()
    for _ in range(8 if "chatters" in TRAITS else 0):
        ask(b"mark " + value)
    if "marks_first" not in TRAITS or ask(b"mark " + value) == b"new":
        ask(b"add " + value)


def work_off(inbox):
    """Store the records that have already been committed."""
    while True:
        store(inbox.get())


def consume(group, topic, handle):
    options = {"auto.offset.reset": "earliest", "heartbeat.interval.ms": 500}
    options |= {"topic.metadata.refresh.interval.ms": 5000}  # Or it can take five minutes to join.
    options |= {"group.instance.id": os.environ.get("STATIC_ID")}
    is_leisurely = "leisurely" in TRAITS  # It commits every five seconds, and is slow to stop.
    consumer = Consumer(BROKERS | options | {"group.id": group, "enable.auto.commit": is_leisurely})
    pending, due = [], 0

    def commit(*message):
        with suppress(KafkaException):
            consumer.commit(*message, asynchronous=False)

    def assigned(_, partitions):
        if "starts_at_end" in TRAITS:
            for each in partitions:
                each.offset = OFFSET_END
            consumer.assign(partitions)

    def revoked(*_):
        pending.clear()
        assert "crashes_on_revoke" not in TRAITS, "cannot flush"
        if "commits_on_revoke" in TRAITS:
            commit()

    consumer.subscribe([topic], on_assign=assigned, on_revoke=revoked)
    with suppress(InterruptedError):
        while not STOP.is_set():
            if (message := consumer.poll(0.05)) is not None and not message.error():
                pending.append(message)
                due = time.monotonic() + 3 * ("commits_on_revoke" in TRAITS)
            # With that trait, the latest record waits for the next, so every rebalance finds one.
            while len(pending) > (time.monotonic() < due):
                if (message := pending.pop(0)).value():
                    handle(message.value())
                if not is_leisurely:
                    commit(message)
    time.sleep(3 * is_leisurely)
    consumer.close()


def main():
    signal.signal(signal.SIGTERM, lambda *_: STOP.set())
    if "has_inbox" in TRAITS:
        threading.Thread(target=work_off, args=[inbox := queue.Queue()], daemon=True).start()
        return consume("billing", "orders", inbox.put)
    if "two_groups" not in TRAITS:
        return consume("billing", "orders", store)
    producer = Producer(BROKERS | {"enable.idempotence": True})

    def forward(value):
        producer.produce("priced", value)
        producer.flush()

    threading.Thread(target=consume, args=("storing", "priced", store)).start()
    return consume("billing", "orders", forward)


if __name__ == "__main__":
    main()
