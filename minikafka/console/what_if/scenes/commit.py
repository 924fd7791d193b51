"""A guided scene that follows one record from the producer until it is committed."""

from typing import Final

from minikafka.console.what_if.script import Scene, Step, Steps
from minikafka.console.what_if.stage import Stage


async def _play(stage: Stage) -> Steps:
    leader, *followers = stage.others[:3]
    clients = stage.clients
    yield Step(
        "Where records live",
        """Each box above is a broker, a real process on your machine. We will send a single
        record to this cluster and follow it, from the producer to a consumer.""",
        "Make a place for it",
    )
    await stage.create_topic([[leader, *followers]], min_in_sync=2)
    producer = await clients.producer("all")
    await clients.read_letters()
    yield Step(
        "One partition, several copies",
        f"""We made a topic with one partition. Each row of cells is one replica of it, still empty.
        The top one, on broker {leader}, is the leader. The rest is there in case that broker
        breaks.""",
        "Send the record",
    )

    # A follower that is blocked for several seconds leaves the ISR. So run all steps now and keep
    # snapshots to show later.
    for follower in followers:
        await stage.damage.hold(leader, follower)
    (letter,) = clients.send(producer, "all", "hello")
    await stage.until_log_end(1, leader)
    appended, copied = await stage.still(), []
    for follower in followers[:-1]:
        await stage.damage.heal((leader, follower))
        await stage.until_log_end(1, follower)
        copied.append(await stage.still())
    await stage.damage.heal((leader, followers[-1]))
    await stage.until("it is acknowledged", lambda: letter.state != "waiting" and letter.is_read)

    yield Step(
        "The leader writes it down",
        f"""The striped cell is the record, at offset 0; the leader's log end has moved to 1. Only
        broker {leader} has it, so it would be gone if that one died now. The producer waits for
        an answer. This moment is over in a millisecond, so we held it for a picture.""",
        "Let a follower copy it",
        appended,
    )
    for follower, still in zip(followers, copied, strict=False):
        yield Step(
            "One follower has it",
            f"""Broker {follower} has fetched the record. Two copies are not enough: broker
            {followers[-1]} is in the ISR too, and lacks it. So the record is not committed, and the
            high watermark, the upright line, stays before it. The consumer gets nothing yet.""",
            "Let the last one copy it",
            still,
        )
    yield Step(
        "Committed",
        """Every replica in the ISR has the record, so the leader has moved the high watermark past
        it, and the cells are solid. Only now was the producer acknowledged, as it asked for with
        acks=all, and only now could the consumer read it. Whichever of these brokers dies next, the
        record stays.""",
    )


COMMIT: Final = Scene(
    "commit",
    "A record's way to its commit",
    "Follow one message, step by step, until it is safe. Start here: it assumes nothing.",
    "replication",
    _play,
    prologue="",
)
