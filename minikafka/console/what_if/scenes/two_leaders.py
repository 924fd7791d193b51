"""A step-by-step demonstration for the console in which a network split leaves a partition with
two leaders.
"""

from typing import Final

from minikafka.console.what_if.clients import PATIENT
from minikafka.console.what_if.script import Scene, Step, Steps, listed, why_elected
from minikafka.console.what_if.stage import Stage

_STRANDED: Final = "stranded-producer"
"""The client id of the producers that end up on the old leader's side of the split."""


async def _play(stage: Stage) -> Steps:
    old, clients = stage.others[-1], stage.clients
    followers = [node for node in stage.nodes if node != old][:2]
    await stage.create_topic([[old, *followers]], min_in_sync=2)
    acks_one = await clients.producer(1, client_id=_STRANDED, **PATIENT)
    acks_all = await clients.producer("all", client_id=_STRANDED, **PATIENT)
    await stage.until_answered(clients.send(acks_one, 1, "A"))
    await stage.until_answered(clients.send(acks_all, "all", "B"))
    first = stage.partition().leader_epoch
    yield Step(
        "One leader",
        f"Broker {old} leads the partition in leader epoch {first}. One producer has sent A with "
        "acks=1, and another has sent B with acks=all. All three replicas have both records. Next, "
        f"the network will split: broker {old} and both producers will be on one side, and the "
        "other brokers and the controller on the other.",
        f"Cut off broker {old}",
        await stage.still(2, 2, 2),
    )

    links = [(_STRANDED, node) for node in stage.nodes if node != old]
    for link in links:
        await stage.faults.block_client(*link)
    await stage.inject_fault(old, "cut")
    await stage.until("another broker is the leader", lambda: stage.partition().leader in followers)
    elected = stage.partition()
    new = elected.leader
    yield Step(
        "Two leaders",
        f"The controller no longer heard from broker {old}, so it fenced that broker, removed it "
        f"from the ISR and started leader epoch {elected.leader_epoch}. {why_elected(elected)} "
        f"This news cannot reach broker {old}, which is still running and still acts as the leader "
        f"of epoch {first}.",
        "Send to the old leader",
        await stage.still(2, 2, 2),
    )
    await stage.until_answered(clients.send(acks_one, 1, "C", old_leader=old))
    (kept,) = clients.send(acks_all, "all", "D", old_leader=old)
    yield Step(
        "The old leader accepts records, but cannot commit them",
        f"Both producers still write to broker {old}. It acknowledged C at once, as acks=1 asks. "
        "To commit a record, it needs its followers to fetch it, and they no longer do. It cannot "
        "remove them from the ISR either, because only the controller can change the ISR. So its "
        "high watermark stays at 2, and D, which was sent with acks=all, is not acknowledged. The "
        "producer keeps D and waits.",
        "Send to the new leader",
        await stage.still(4, 2, 2),
    )
    informed = await clients.producer("all", stage.addresses[new])
    await stage.until_answered(clients.send(informed, "all", "E"))
    yield Step(
        "Only the new leader can commit",
        f"On the other side, a third producer has sent E to broker {new} with acks=all. The "
        "remaining follower fetched E, so it is committed and acknowledged. The logs now "
        f"disagree: offset 2 holds C on broker {old}, and E on broker {new}. No consumer can see "
        "this conflict, because C is not committed.",
        "Heal the network",
        await stage.still(4, 3, 3),
    )
    await stage.faults.heal(*links)
    await stage.restore(old)
    await stage.until_answered([kept])
    await stage.until_log_end(4, old, *followers)
    lost = await stage.mark_lost()
    yield Step(
        f"The old leader truncates: {listed(lost)} is lost, but D is not",
        f"Broker {old} has learned of leader epoch {elected.leader_epoch}. The higher epoch wins, "
        f"so it became a follower, truncated C and D, and fetched from broker {new}. D was never "
        "acknowledged, so its producer still had it and resent it to the new leader, where it got "
        f"offset {kept.offset}. C was acknowledged, so its producer had discarded it.",
    )


TWO_LEADERS: Final = Scene(
    "two-leaders",
    "Two leaders",
    "The network splits, and two servers both believe that they are in charge. Whose messages "
    "survive?",
    "failures",
    _play,
    lambda _: 5,
    (
        "Two brokers can act as the leader, but only the one with the higher leader epoch can "
        "commit. The old one would need a fetch from every replica in its ISR. That includes the "
        "new leader, which no longer fetches from it.",
        "With acks=all, an acknowledged record is on every replica in the ISR, so the new leader "
        "has it. The producer resends any other record, or reports an error. With acks=1, the old "
        "leader acknowledges records that it will later truncate. This cluster emulates Kafka. By "
        "default, minikafka stops that after half a session.",
    ),
)
