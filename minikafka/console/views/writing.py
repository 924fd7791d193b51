"""Request handlers that produce a new record or resend an existing one."""

from __future__ import annotations

from typing import Final

from minikafka.console.arguments import INT32_MAX, Arguments, Json, RequestError, long
from minikafka.console.views.records import named_entry
from minikafka.console.watching.session import Session
from minikafka.records.record import Record
from minikafka_client import Producer

_WIDTHS: Final = {"int32": 4, "int64": 8}
_DELIVERY_TIMEOUT_MS: Final = 15_000


async def write(session: Session, arguments: Arguments) -> Json:
    """Produce a record that the user entered in the console, and return its partition and offset.

    The arguments `keyAs` and `valueAs` specify how to encode the key and the value. Headers are
    `name=value` lines.
    """
    headers = tuple((name, value.encode()) for name, value in arguments.pairs("headers"))
    record = Record(-1, -1, _bytes(arguments, "key"), _bytes(arguments, "value"), headers)
    partition = arguments.number_or("partition", None, most=INT32_MAX)
    return await _send(session, arguments.text("name"), partition, record)


async def resend(session: Session, arguments: Arguments) -> Json:
    """Produce a copy of an existing record's key, value and headers to the topic named by the `to`
    argument.

    A copy to the same topic goes to the same partition. Raises RequestError for a transaction
    marker.
    """
    entry, topic = await named_entry(session, arguments), arguments.text("to")
    if entry.kind == "marker":
        raise RequestError(
            "A transaction marker cannot be resent, because only the coordinator writes markers."
        )
    partition = entry.topic_partition.partition if topic == entry.topic_partition.topic else None
    return await _send(session, topic, partition, entry.record)


def _bytes(arguments: Arguments, name: str) -> bytes | None:
    kind = arguments.choice(f"{name}As", ("text", "hex", "null", *_WIDTHS), "text")
    if kind == "null":
        return None
    if width := _WIDTHS.get(kind):
        limit = 1 << 8 * width - 1
        return arguments.number(name, -limit, limit - 1).to_bytes(width, signed=True)
    text = arguments.text(name)
    try:
        return bytes.fromhex(text) if kind == "hex" else text.encode()
    except ValueError:
        raise RequestError(
            f"The {name} is not valid hex. Enter pairs of hex digits, such as 00 ff."
        ) from None


async def _send(session: Session, topic: str, partition: int | None, record: Record) -> Json:
    partitions = (await session.topology()).topic(topic).partitions
    if partition is not None and partition not in partitions:
        raise RequestError(f"The topic {topic} only has partitions 0 to {len(partitions) - 1}.")
    producer: Producer = Producer(
        session.options.bootstrap, delivery_timeout_ms=_DELIVERY_TIMEOUT_MS, **session.connection()
    )
    async with producer:
        sent = await producer.send(
            topic, record.value, key=record.key, headers=record.headers, partition=partition
        )
    return {"partition": sent.partition, "offset": long(sent.offset)}
