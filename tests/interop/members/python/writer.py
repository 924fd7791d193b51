"""A producer of numbered records, run by `long_runs.cluster_kills.writer.Writer`.

The arguments are `library`, `bootstrap`, `topic`, `partitions`, `rate` (records per second) and
optionally `request_timeout_ms`. To log in, add `security`, `ca`, `mechanism`, `user` and
`password`. The program produces idempotently with acks=all until it reads a line on standard input,
and then waits for all acknowledgements. It reports these events:

- `progress`: the number of acknowledged records in total and in the slowest partition, every tenth
  of a second.
- `gap`: a partition had no acknowledgement for more than a tenth of a second.
- `failure`: a record could not be delivered.
- `totals`: the numbers of sent and acknowledged records per partition, at the end.
"""

import asyncio
import sys
import threading
import time
from collections import Counter
from typing import Any

from member import say, sdk_security

DELIVERY_TIMEOUT_S = 300
_TICK_S = 0.02
_REPORT_INTERVAL_S = 0.1
_GAP_S = 0.1
_PADDING = b" " + b"." * 100
_LIBRDKAFKA_KEYS = {
    "bootstrap": "bootstrap.servers",
    "security": "security.protocol",
    "ca": "ssl.ca.location",
    "mechanism": "sasl.mechanism",
    "user": "sasl.username",
    "password": "sasl.password",
}


class Tally:
    """Counts the sent and the acknowledged records of each partition."""

    def __init__(self, partitions: int) -> None:
        self.sent = [0] * partitions
        self.acked: Counter[int] = Counter()
        self._reported_at = time.monotonic()
        self._last_acks = [self._reported_at] * partitions

    def next(self) -> tuple[int, bytes]:
        """Return the partition and the value of the next record."""
        partition = self.sent.index(min(self.sent))
        value = b"%d" % self.sent[partition] + _PADDING
        self.sent[partition] += 1
        return partition, value

    def acknowledged(self, partition: int) -> None:
        now = time.monotonic()
        waited_s = now - self._last_acks[partition]
        if waited_s > _GAP_S:
            say("gap", ms=round(waited_s * 1000))
        self._last_acks[partition] = now
        self.acked[partition] += 1

    def failed(self, why: object) -> None:
        say("failure", message=str(why))

    def report_progress(self) -> None:
        now = time.monotonic()
        if now - self._reported_at >= _REPORT_INTERVAL_S:
            self._reported_at = now
            least = min(self.acked[partition] for partition in range(len(self.sent)))
            say("progress", acked=self.acked.total(), least=least)

    def report_totals(self) -> None:
        counts = [self.acked[partition] for partition in range(len(self.sent))]
        say("totals", acked=counts, sent=self.sent)


def run_confluent(
    given: dict[str, str], tally: Tally, rate: int, timeout_ms: int, stopped: threading.Event
) -> None:
    import confluent_kafka

    topic = given["topic"]
    timeouts = ("socket.timeout.ms", "socket.connection.setup.timeout.ms") if timeout_ms else ()
    producer = confluent_kafka.Producer(
        {
            **dict.fromkeys(timeouts, timeout_ms),
            **{key: given[name] for name, key in _LIBRDKAFKA_KEYS.items() if name in given},
            "enable.idempotence": True,
            "acks": "all",
            "linger.ms": 5,
            "message.timeout.ms": DELIVERY_TIMEOUT_S * 1000,
        }
    )

    def delivered(error: Any, message: Any) -> None:
        if error is None:
            tally.acknowledged(message.partition())
        else:
            tally.failed(error)

    started = time.monotonic()
    while not stopped.is_set():
        due = int((time.monotonic() - started) * rate)
        while sum(tally.sent) < due and len(producer) < 90_000:
            partition, value = tally.next()
            producer.produce(topic, value, b"confluent", partition=partition, on_delivery=delivered)
        producer.poll(_TICK_S)
        tally.report_progress()
    if producer.flush(DELIVERY_TIMEOUT_S):
        tally.failed("not all were acknowledged")


async def run_sdk(
    given: dict[str, str], tally: Tally, rate: int, timeout_ms: int, stopped: threading.Event
) -> None:
    from minikafka_client import Producer
    from minikafka_client.errors import ClientError

    bootstrap, topic = given["bootstrap"], given["topic"]
    # With a queue per partition, a stalled partition does not hide the progress of the others.
    pending: list[asyncio.Queue[Any]] = [asyncio.Queue() for _ in tally.sent]

    async def collect(partition: int) -> None:
        while True:
            handle = await pending[partition].get()
            try:
                await handle
                tally.acknowledged(partition)
            except ClientError as error:
                tally.failed(error)
            pending[partition].task_done()

    options = sdk_security(given) | ({"request_timeout_ms": timeout_ms} if timeout_ms else {})
    async with Producer(
        bootstrap, delivery_timeout_ms=DELIVERY_TIMEOUT_S * 1000, linger_ms=5, **options
    ) as producer:
        collecting = [asyncio.create_task(collect(index)) for index in range(len(pending))]
        started = time.monotonic()
        while not stopped.is_set():
            due = int((time.monotonic() - started) * rate)
            while sum(tally.sent) < due and sum(each.qsize() for each in pending) < 90_000:
                await producer.ready()
                partition, value = tally.next()
                handle = producer.send(topic, value, key=b"sdk", partition=partition)
                pending[partition].put_nowait(handle)
            await asyncio.sleep(_TICK_S)
            tally.report_progress()
        await producer.flush()
        for queue, task in zip(pending, collecting, strict=True):
            await queue.join()
            task.cancel()


def main() -> None:
    given = dict(argument.split("=", 1) for argument in sys.argv[1:])
    rate, timeout_ms = int(given["rate"]), int(given.get("request_timeout_ms", 0))
    stopped = threading.Event()

    def listen() -> None:
        sys.stdin.readline()
        stopped.set()

    threading.Thread(target=listen, daemon=True).start()
    tally = Tally(int(given["partitions"]))
    if given["library"] == "confluent":
        run_confluent(given, tally, rate, timeout_ms, stopped)
    else:
        asyncio.run(run_sdk(given, tally, rate, timeout_ms, stopped))
    tally.report_totals()


if __name__ == "__main__":
    main()
