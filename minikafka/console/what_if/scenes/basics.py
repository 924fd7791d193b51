"""The console's first scenes, for readers who are new to Kafka: keys, committed offsets and
retention. They use one replica per partition and inject no faults.
"""

import asyncio
from typing import Final

from minikafka.console.what_if.clients import TOMBSTONE
from minikafka.console.what_if.script import Scene, Step, Steps, listed
from minikafka.console.what_if.stage import Stage

_AGE_S: Final = 60
"""How much older the first records of the retention scene are than the others."""


def _key(label: str) -> str:
    return label.partition(":")[0]


async def _keys(stage: Stage) -> Steps:
    clients = stage.clients
    await stage.create_topic([[node] for node in (stage.nodes * 3)[:3]], min_in_sync=1)
    yield Step(
        "One topic, three partitions",
        "Each box above is a broker, which is a real process on your machine. We created a topic "
        "with three partitions. Each row of cells is the log of one partition, and all are still "
        "empty. A producer will now send the orders of three customers, with the customer's name "
        "as the key.",
        "Send one order per customer",
    )
    producer = await clients.producer("all")
    sent = await clients.write(producer, "ann:1", "bob:1", "joe:1")
    homes = {_key(label): partition for label, partition in sent.items()}
    yield Step(
        "The key chooses the partition",
        "The cell ann:1 is the first order of the customer ann. The producer computed a number (a "
        "hash) from each key, divided it by the number of partitions, and used the remainder: "
        f"{listed([f'{key} went to partition {number}' for key, number in homes.items()])}. Each "
        "partition counts its own offsets, so all three records have offset 0.",
        "Send more orders",
    )
    sent |= await clients.write(producer, "ann:2", "eva:1", "joe:2", "bob:2", "ann:3")
    yield Step(
        "The same key, the same partition",
        f"Every order of ann is in partition {homes['ann']}, in the order in which it was sent. "
        f"The new customer eva shares partition {sent['eva:1']} with bob, because a partition "
        "holds many keys. Partitions therefore do not always fill evenly.",
        "Read the whole topic",
    )
    received = await clients.read(await clients.consumer("reader"), len(sent))
    yield Step(
        "Order is kept only within a partition",
        f"The producer sent {listed(list(sent))}. A consumer received {listed(received)}. Each "
        "customer's orders arrived in sequence, but there is no order between partitions.",
        "Add a partition and send again",
    )
    await stage.grow_topic(4)
    # A new producer sees the new partition at once. A running one would need a few minutes.
    later = await clients.write(await clients.producer("all"), "ann:4", "bob:3", "joe:3")
    moves = [
        f"{_key(label)} moved from partition {homes[_key(label)]} to {number}"
        for label, number in later.items()
        if number != homes[_key(label)]
    ]
    yield Step(
        "Adding a partition moves keys",
        f"The producer now divides each hash by four instead of three, so {listed(moves)}. Their "
        "earlier orders stay where they are. A consumer could now read bob:3 before bob:1.",
    )


async def _offsets(stage: Stage) -> Steps:
    clients = stage.clients
    await stage.create_topic([[stage.controller]], min_in_sync=1)
    producer = await clients.producer("all")
    await clients.write(producer, *"ABCDE")
    yield Step(
        "Five records are waiting",
        "The partition holds the records A to E at offsets 0 to 4, so its log end is 5. A broker "
        "does not keep track of who has read what. Each group has to record its own progress.",
        "Process three records",
    )
    consumer = await clients.consumer("first", "billing", auto_commit_ms=None)
    processed = await clients.read(consumer, 3)
    await consumer.commit()
    committed = await stage.show_offsets()
    yield Step(
        "The consumer commits its offset",
        f"A consumer processed {listed(processed)}, and then committed offset {committed} for its "
        "group. That is the offset of D, the next record to process. The triangle marks it. Two "
        "records remain, so the lag is 2.",
        "Send three more records",
    )
    await clients.write(producer, *"FGH")
    yield Step(
        "The lag grows",
        f"The log end has moved to 8, while the committed offset is still {committed}. The lag is "
        "now 5. It grows whenever producers write faster than the group processes.",
        "Process two more, then fail",
    )
    repeated = await clients.read(consumer, 2)
    await consumer.close()
    committed = await stage.show_offsets()
    yield Step(
        "Processed, but not recorded",
        f"The consumer processed {listed(repeated)}, but it stopped before it could commit its "
        f"offset. The broker knows nothing about that work. The committed offset is still "
        f"{committed}, and the lag is still 5.",
        "Start a new consumer",
    )
    consumer = await clients.consumer("second", "billing", auto_commit_ms=None)
    processed = await clients.read(consumer, 5)
    await consumer.commit()
    committed = await stage.show_offsets()
    yield Step(
        f"{listed(repeated)} are processed twice",
        f"The new consumer started at the group's committed offset and processed "
        f"{listed(processed)}. It then committed offset {committed}, so the lag is 0. All records "
        "are still in the log, because reading removes nothing.",
    )


async def _retention(stage: Stage) -> Steps:
    clients, now_s = stage.clients, asyncio.get_running_loop().time
    await stage.create_topic([[stage.controller]], min_in_sync=1)
    await stage.configure({"retention.ms": -1, "segment.ms": 1000, "min.cleanable.dirty.ratio": 0})
    producer = await clients.producer("all")
    old = ["ann:1", "bob:1"]
    await stage.backdate(producer, _AGE_S, *old)
    yield Step(
        "A log only grows",
        "This topic stores the points of each customer. The cell ann:1 is a record with the key "
        "ann and the value 1. Reading does not remove records, so something else must keep the "
        "disk from filling up. To save you the wait, these records carry a timestamp from a "
        "minute ago.",
        "Send new records",
    )
    written_at_s = now_s()
    await clients.write(producer, "ann:2", "eva:1", "ann:3", "eva:2", "bob:2")
    yield Step(
        "Old and new records",
        f"{listed(old)} are at least a minute older than the other five records. The broker has "
        "closed their segment and started a new one. By default, it does that after a week or a "
        "gigabyte, and the retention is a week.",
        "Shorten the retention",
    )
    # The limit lies between the two ages, however long the reader has taken.
    retention_s = round(now_s() - written_at_s + _AGE_S * 0.9)
    await stage.configure({"retention.ms": retention_s * 1000})
    await stage.until_removed(*old)
    await stage.configure({"retention.ms": -1})
    yield Step(
        "Retention deletes the oldest segments",
        f"With a retention of {retention_s} seconds, the broker deleted {listed(old)}. It did not "
        "check whether any consumer had read them. The log now starts at offset 2, and the other "
        "records keep their offsets.",
        "Switch to compaction",
    )
    await stage.configure({"cleanup.policy": "compact"})
    await stage.until_removed("ann:2", "eva:1")
    yield Step(
        "Compaction keeps the last record of each key",
        "With cleanup.policy=compact, age no longer matters. The broker removed ann:2 and eva:1, "
        "because newer records have the same keys. A consumer skips the gaps and still learns "
        "every customer's current points.",
        "Delete the customer eva",
    )
    await clients.write(producer, f"eva:{TOMBSTONE}")
    await stage.until_removed("eva:2")
    yield Step(
        "A tombstone deletes a key",
        f"The producer sent the tombstone eva:{TOMBSTONE}, and compaction removed eva:2. The "
        "tombstone itself stays for a day by default, so that consumers learn about the deletion.",
    )


KEYS: Final = Scene(
    "keys",
    "Keys and partitions",
    "Where does a message go, and in which order is it read? Start here if you are new to Kafka.",
    "hot-keys",
    _keys,
    lambda _: 5,
    (
        "Partitions let several brokers and consumers share the work of one topic. The price is "
        "that Kafka keeps records in order only within a partition.",
        "Give the same key to records that must stay in order. Records without a key are spread "
        "over all partitions. Choose the number of partitions early, because adding partitions "
        "sends some keys to a different partition, and partitions cannot be removed.",
    ),
    brokers=1,
    prologue="",
)
OFFSETS: Final = Scene(
    "offsets",
    "Committed offsets and lag",
    "How does a program remember what it has read, and what happens when it fails halfway?",
    None,
    _offsets,
    lambda _: 5,
    (
        "The committed offset is all that Kafka knows about a group's progress. Every group has "
        "its own, so several groups can read the same records independently.",
        "A consumer that commits its offset after processing loses nothing, but may process a "
        "record twice. This is called at-least-once delivery, so make repeated processing "
        "harmless. Watch the lag: if it keeps growing, the group is too slow or has stopped.",
    ),
    brokers=1,
    prologue="",
)
RETENTION: Final = Scene(
    "retention",
    "Retention and compaction",
    "Reading a message does not remove it. When does Kafka delete messages, and which ones?",
    None,
    _retention,
    lambda _: 5,
    (
        "Use retention for events that lose their value with age. Make it longer than any outage "
        "of your consumers, because records that are deleted unread are lost to them.",
        "Use compaction for the current state of each key. It runs in the background and skips "
        "the newest segment, so consumers must still expect several records per key. Neither "
        "method ever changes or reuses an offset.",
    ),
    brokers=1,
    prologue="",
)
