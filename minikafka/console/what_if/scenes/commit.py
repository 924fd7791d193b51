"""A step-by-step demonstration for the console that follows one record from the producer until it
is committed.
"""

from typing import Final

from minikafka.console.what_if.script import Scene, Step, Steps
from minikafka.console.what_if.stage import Stage


async def _play(stage: Stage) -> Steps:
    leader, *followers = stage.others[:3]
    clients = stage.clients
    yield Step(
        "Where records are stored",
        "Each box above is a broker, which is a real process on your machine. We will send a "
        "single record to this cluster and follow it from the producer to a consumer.",
        "Create a topic",
    )
    await stage.create_topic([[leader, *followers]], min_in_sync=2)
    producer = await clients.producer("all")
    await clients.start_reader()
    yield Step(
        "One partition, several copies",
        "We created a topic with one partition. Each row of cells is one replica of that "
        f"partition, and all are still empty. The top replica, on broker {leader}, is the leader. "
        "The other copies can take over if that broker fails.",
        "Send the record",
    )

    # A follower that is blocked for several seconds leaves the ISR. So run all steps now and keep
    # snapshots to show later.
    for follower in followers:
        await stage.faults.block_link(leader, follower)
    (tracked,) = clients.send(producer, "all", "hello")
    await stage.until_log_end(1, leader)
    appended, copied = await stage.still(), []
    for follower in followers[:-1]:
        await stage.faults.heal((leader, follower))
        await stage.until_log_end(1, follower)
        copied.append(await stage.still())
    await stage.faults.heal((leader, followers[-1]))
    await stage.until(
        "the record is acknowledged", lambda: tracked.state != "waiting" and tracked.is_read
    )

    yield Step(
        "The leader stores the record",
        "The striped cell is the record, at offset 0. The leader's log end has moved to 1. Only "
        f"broker {leader} has the record, so it would be lost if that broker failed now. The "
        "producer is still waiting for a response. This state lasts only a millisecond, so you "
        "are looking at a snapshot.",
        "Let a follower copy the record",
        appended,
    )
    for follower, still in zip(followers, copied, strict=False):
        yield Step(
            "One follower has the record",
            f"Broker {follower} has fetched the record. Two copies are not enough, because broker "
            f"{followers[-1]} is also in the ISR and does not have the record yet. The record is "
            "therefore not committed, and the high watermark (the vertical line) stays in front "
            "of it. The consumer cannot read it yet.",
            "Let the last follower copy the record",
            still,
        )
    yield Step(
        "The record is committed",
        "Every replica in the ISR has the record, so the leader has moved the high watermark "
        "past it and the cells are solid. Only now did the producer receive its acknowledgement, "
        "as it requested with acks=all, and only now could the consumer read the record. The "
        "record will survive the failure of any one of these brokers.",
    )


COMMIT: Final = Scene(
    "commit",
    "How a record is committed",
    "Follow one message, step by step, until it is safely stored.",
    "replication",
    _play,
    lambda stage: 2 + len(stage.others[:3]),
    (
        "A record is committed when every replica in the ISR has it. Consumers see only committed "
        "records, so they never act on a record that a failure of the leader could take back.",
        "This safety has a price. Each replica needs its own disk space and network traffic, and "
        "a producer with acks=all waits for the slowest follower in the ISR.",
    ),
    prologue="",
)
