"""Step-by-step demonstrations of data loss for the console. They cover acks, min.insync.replicas
and unclean leader election.

The demonstrations block network links only between nodes other than the controller, so a blocked
link never causes a broker to be fenced.
"""

from typing import Final

from minikafka.console.what_if.script import Scene, Step, Steps, brokers, listed, why_elected
from minikafka.console.what_if.stage import Stage


async def _until_out_of_sync(stage: Stage, follower: int) -> None:
    await stage.until("the ISR shrinks", lambda: follower not in stage.partition().isr)


async def _acks(stage: Stage) -> Steps:
    leader, *followers = stage.others[:3]
    clients, links = stage.clients, [(leader, follower) for follower in followers]
    await stage.create_topic([[leader, *followers]], min_in_sync=len(followers))
    acks_one, acks_all = await clients.producer(1), await clients.producer("all")
    await stage.until_answered(clients.send(acks_one, 1, "A"))
    await stage.until_answered(clients.send(acks_all, "all", "B"))
    yield Step(
        "Two producers",
        "One producer sends with acks=1 and the other with acks=all. Each has written a record "
        f"to the leader, broker {leader}. As long as nothing fails, the result is the same for "
        "both. Next, they will send more records, and the leader will die before its followers "
        "have fetched them.",
        "Send, then kill the leader",
    )

    for link in links:
        await stage.faults.block_link(*link)
    await stage.until_answered(clients.send(acks_one, 1, "C", "D"))
    waiting = clients.send(acks_all, "all", "E")
    await stage.until_log_end(5, leader)
    before = await stage.still()
    await stage.inject_fault(leader, "kill")
    await stage.until("another broker is the leader", lambda: stage.partition().leader in followers)
    await stage.faults.heal(*links)
    await stage.until_answered(waiting)
    yield Step(
        "Just before the leader died",
        "Only the leader has C, D and E, so none of them is committed. C and D were sent with "
        "acks=1, so they are acknowledged anyway, and their producer has discarded them. The "
        "other producer is still waiting for an acknowledgement of E and keeps that record.",
        "Show which records survived",
        before,
    )
    lost = await stage.mark_lost()
    yield Step(
        f"Lost: {listed(lost)}",
        f"{why_elected(stage.partition())} This new leader never received C, D and E. "
        "The producer with acks=all resent E, which got offset 2, the former offset of "
        f"C. No producer will resend {listed(lost)}, and no error was reported. We only know "
        "about the loss because we read the log.",
        f"Restart broker {leader}",
    )
    await stage.restore(leader)
    await stage.until_log_end(3, leader)
    yield Step(
        "The last copy is deleted",
        f"Broker {leader} still had {listed(lost)} on its disk. But a follower's log must match "
        "the leader's, so the broker truncated its log to the point where both agree and then "
        "fetched E. Use acks=all for any record that you cannot afford to lose.",
    )


def _stoppable(stage: Stage) -> list[int]:
    """Return up to two brokers that can stop together while the quorum keeps its majority."""
    return [*[node for node in stage.others if node not in stage.voters][:1], stage.others[0]]


async def _min_isr(stage: Stage) -> Steps:
    leader, followers, clients = stage.controller, _stoppable(stage), stage.clients
    await stage.create_topic([[leader, *followers]], min_in_sync=2)
    acks_one, acks_all = await clients.producer(1), await clients.producer("all")
    impatient = await clients.producer("all", delivery_timeout_ms=2500)
    await clients.start_reader()
    await stage.until_answered(clients.send(acks_all, "all", "A"))
    step = Step(
        "All replicas are in sync",
        "With acks=all, the leader waits for the replicas in the ISR, and the ISR shrinks when "
        'followers fail. If only the leader is left, "all" means a single copy. This topic '
        "prevents that with min.insync.replicas=2.",
    )
    for follower in followers:
        yield step._replace(next=f"Stop broker {follower} and send a record")
        await stage.inject_fault(follower, "stop")
        await _until_out_of_sync(stage, follower)
        if len(stage.partition().isr) > 1:
            await stage.until_answered(clients.send(acks_all, "all", "B"))
            step = Step(
                "Two replicas are enough", "Two replicas are in sync, so B is committed as before."
            )
    await stage.until_answered(clients.send(impatient, "all", "X"))
    (accepted,) = clients.send(acks_one, 1, "Y")
    await stage.until_answered([accepted])
    yield Step(
        "The leader rejects writes",
        "Only the leader is left in the ISR. It rejected X with NOT_ENOUGH_REPLICAS on every "
        "retry until the producer gave up. The application gets an error now instead of losing "
        "data later. Y was sent with acks=1, so it was accepted and acknowledged. But the high "
        "watermark does not advance, so no consumer can read Y.",
        f"Restart {brokers(followers)}",
    )
    for follower in followers:
        await stage.restore(follower)
    await stage.until_answered(clients.send(acks_all, "all", "Z"))
    await stage.until("the consumer has read all records", lambda: accepted.is_read)
    yield Step(
        "Writes succeed again",
        "The ISR is large enough again. Y is committed and has been read, and Z was accepted. "
        "With three replicas and min.insync.replicas=2, one broker can be down, and a committed "
        "record never depends on a single copy.",
    )


async def _unclean(stage: Stage) -> Steps:
    (leader, follower), clients = stage.others[:2], stage.clients
    await stage.create_topic([[leader, follower]], min_in_sync=1)
    producer = await clients.producer("all")
    await stage.until_answered(clients.send(producer, "all", "A", "B"))
    yield Step(
        "Two replicas in sync",
        "Both replicas have A and B. This topic has min.insync.replicas=1, which is Kafka's "
        "default, so the leader can commit records alone once its follower has left the ISR. "
        "That takes a few seconds.",
        "Block the follower and send more records",
    )
    await stage.faults.block_link(leader, follower)
    await stage.until_answered(clients.send(producer, "all", "C", "D", "E"))
    yield Step(
        "The leader continues alone",
        f"Broker {follower} could not fetch and was removed from the ISR. C, D and E were then "
        "committed and acknowledged with acks=all, although only one broker has them.",
        "Kill the leader",
    )
    await stage.inject_fault(leader, "kill")
    await stage.until("there is no leader", lambda: stage.partition().leader < 0)
    await stage.faults.heal((leader, follower))
    yield Step(
        "The partition has no leader",
        f"Broker {follower} is running, but it is not in the ISR, so the controller will not make "
        f"it the leader. No client can write or read. You can wait for broker {leader} and lose "
        "nothing, or you can request an unclean election.",
        "Run an unclean election",
    )
    await stage.elect(lost=[leader])
    await stage.until("the follower is the leader", lambda: stage.partition().leader == follower)
    await stage.until_answered(clients.send(await clients.producer("all"), "all", "F"))
    lost = await stage.mark_lost()
    yield Step(
        f"Available again, without {listed(lost)}",
        f"The controller chose broker {follower}, because it is the only replica that is running. "
        "Its log is now authoritative. The high watermark "
        f"has moved back, and the new record F has offset {clients.tracked_records['F'].offset}, "
        f"the former offset of C. {listed(lost)} are lost although they were committed.",
        f"Restart broker {leader}",
    )
    await stage.restore(leader)
    await stage.until_log_end(3, leader)
    yield Step(
        "The loss is permanent",
        f"Broker {leader} came back with the lost records. It used the leader epoch to find where "
        "its log differs from the leader's, and truncated the log there. This is why Kafka runs "
        "an unclean election only if you enable or request one.",
    )


ACKS: Final = Scene(
    "acks",
    "acks=1 can lose records that acks=all keeps",
    "Two programs write messages, one for speed and one for safety. Then the server that "
    "received the messages dies.",
    "acks",
    _acks,
    lambda _: 4,
    (
        "With acks=1, an acknowledgement means only that the leader has the record. If the leader "
        "fails before a follower has fetched it, the record is lost and nobody is told. This "
        "cluster emulates Kafka. By default, minikafka first waits a second for the followers.",
        "With acks=all, the producer keeps each record until it is committed, and resends it to "
        "the new leader. That costs one round trip to the followers. Combine it with three "
        "replicas and min.insync.replicas=2.",
    ),
)
MIN_ISR: Final = Scene(
    "min-isr",
    "Too few copies",
    "When min.insync.replicas is not met, Kafka rejects a message instead of storing only one "
    "copy.",
    "usual-values",
    _min_isr,
    lambda stage: 2 + len(_stoppable(stage)),
    (
        "The leader always waits for the whole ISR. min.insync.replicas only sets how small the "
        "ISR may become before the leader stops committing records.",
        "Three replicas with min.insync.replicas=2 is the smallest setup that keeps working when "
        "one broker fails and still stores every committed record twice. If the minimum equals "
        "the number of replicas, every restart of a broker stops writes with acks=all.",
    ),
)
UNCLEAN: Final = Scene(
    "unclean-election",
    "An unclean election",
    "The only complete copy is offline. Do you wait for it, or continue and lose messages that "
    "were reported as safe?",
    "failures",
    _unclean,
    lambda _: 5,
    (
        "When no replica of the ISR is running, you must choose between availability and "
        "durability. Waiting loses nothing, but the partition stays offline. An unclean election "
        "brings it back at once and discards the records that the new leader lacks.",
        "With three replicas and min.insync.replicas=2, every committed record is on at least two "
        "brokers, so a single failure never forces this choice.",
    ),
)
