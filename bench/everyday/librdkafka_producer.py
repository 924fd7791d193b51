"""A producer with librdkafka's defaults. Usage: `librdkafka_producer.py BOOTSTRAP TOPIC RECORDS`.

The program sends keyed random values as fast as it can, and prints the lines that
`rounds.run_program` expects. After "begin", it waits until its stdin is closed.
"""

import json
import math
import sys
from itertools import cycle, islice
from random import Random

from confluent_kafka import KafkaError, Message, Producer

# These values match franz/producers.go.
_KEY_COUNT = 50_000
_VALUE_COUNT = 4096
_MEDIAN_VALUE_BYTES = 300
_MAX_VALUE_BYTES = 4000
_SIZE_DEVIATION = 0.6

_FIRST_RECORDS = 100
_TIMEOUT_S = 60


def _value(random: Random) -> bytes:
    size = random.lognormvariate(math.log(_MEDIAN_VALUE_BYTES), _SIZE_DEVIATION)
    return random.randbytes(min(_MAX_VALUE_BYTES, round(size)))


def _exit_on_error(error: KafkaError | None, _message: Message) -> None:
    if error is not None:
        sys.exit(f"a record could not be delivered: {error}")


def _send(
    producer: Producer, topic: str, keys: list[bytes], values: list[bytes], count: int
) -> None:
    """Send `count` records and wait until all are acknowledged."""
    for key, value in islice(zip(cycle(keys), cycle(values)), count):
        while True:
            try:
                producer.produce(topic, value, key)
                break
            except BufferError:
                producer.poll(0.001)
    if producer.flush(_TIMEOUT_S):
        sys.exit(f"timed out after {_TIMEOUT_S} s waiting for the last acknowledgements")


def main(bootstrap: str, topic: str, count: int) -> None:
    """Send a few records to establish the connections, then send `count` measured records."""
    random = Random(0)
    keys = [b"account-%d" % random.randrange(_KEY_COUNT) for _ in range(_KEY_COUNT)]
    values = [_value(random) for _ in range(_VALUE_COUNT)]
    # Report only errors, because a Python callback per acknowledgement would slow the producer.
    reports = {"on_delivery": _exit_on_error, "delivery.report.only.error": True}
    producer = Producer({"bootstrap.servers": bootstrap, **reports})
    _send(producer, topic, keys, values, _FIRST_RECORDS)
    print("begin", flush=True)
    sys.stdin.read()  # A short round could otherwise end before the measurement starts.
    _send(producer, topic, keys, values, count)
    print("end", flush=True)
    print(json.dumps({"acknowledged": _FIRST_RECORDS + count, "measured": count}), flush=True)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]))
