"""Step-by-step demonstrations for the console in which a broker, the controller or a node of the
user's choice fails under load.
"""

from typing import Final

from minikafka.console.what_if.script import Scene, Step, Steps, listed, why_elected
from minikafka.console.what_if.stage import Stage

_PARTITIONS: Final = 4


async def _start_load(stage: Stage, partition_count: int) -> None:
    await stage.spread_topic(partition_count)
    await stage.clients.start_load(partition_count)
    await _until_flowing(stage)


async def _until_flowing(stage: Stage) -> None:
    load = stage.clients.load
    assert load is not None, "the workload must have been started"
    sent = load.acknowledged + load.waiting + 2 * _PARTITIONS
    await stage.until(
        "records are written and read", lambda: min(load.acknowledged, load.read) >= sent
    )


def _partitions(numbers: list[int]) -> str:
    return f"partition{'s' if len(numbers) > 1 else ''} {listed(numbers)}"


async def _broker_dies(stage: Stage) -> Steps:
    await _start_load(stage, _PARTITIONS)
    victim, numbers = stage.others[0], range(_PARTITIONS)
    (led,) = [number for number in numbers if stage.partition(number).leader == victim]
    held = [number for number in numbers if victim in stage.partition(number).replicas]
    yield Step(
        "Twelve replicas on four brokers",
        "Four partitions have three replicas each, so each broker holds three replicas and leads "
        f"one partition. Broker {victim} leads partition {led} and is a follower for "
        f"{_partitions([each for each in held if each != led])}. A producer writes to all "
        "partitions with acks=all, and a consumer reads them.",
        f"Kill broker {victim}",
    )
    await stage.inject_fault(victim, "kill")
    await stage.until(
        "another broker is the leader", lambda: stage.partition(led).leader not in (victim, -1)
    )
    await _until_flowing(stage)
    yield Step(
        "One new leader, three smaller ISRs",
        f"The controller has fenced broker {victim} and removed it from the ISR of "
        f"{_partitions(held)}. Only partition {led} needed a new leader, and its leader epoch has "
        f"increased. {why_elected(stage.partition(led))} Any replica in the ISR would do, since "
        "each has every committed record. The producer resent the records that were not "
        "acknowledged and continues to write. Kafka does not create new replicas to replace "
        "those of a dead broker.",
        f"Restart broker {victim}",
    )
    await stage.restore(victim)
    await stage.until(
        "the broker is in sync", lambda: all(victim in stage.partition(n).isr for n in held)
    )
    yield Step(
        "The broker returns as a follower",
        f"Broker {victim} has fetched the records that it missed and is back in all three ISRs. "
        f"However, it leads no partition, while broker {stage.partition(led).leader} leads two. "
        "By default, Kafka corrects this imbalance within five minutes.",
        "Elect the preferred leader now",
    )
    await stage.elect()
    await stage.until(
        "the preferred leader is elected", lambda: stage.partition(led).leader == victim
    )
    yield Step(
        "The leaders are balanced again",
        f"Broker {victim} leads partition {led} again, with a new leader epoch. The controller "
        "chose it because it is the first in the list of replicas and is back in the ISR. With "
        "three replicas, any one broker can fail without losing an acknowledged record.",
    )


async def _controller_dies(stage: Stage) -> Steps:
    await _start_load(stage, 3)
    await stage.until("there is a controller", lambda: stage.seen.quorum)
    first = stage.seen.quorum
    assert first is not None, "the wait above ends only when there is a quorum"
    old = first.leader_id
    yield Step(
        "The controller decides, and the quorum stores its decisions",
        f"Brokers {listed(stage.voters)} are also the voters of the quorum, and they have elected "
        f"broker {old} as the controller, in quorum epoch {first.leader_epoch}. The "
        "controller's decisions take effect once a majority "
        "of the voters has stored them. Records do not pass through the controller, because "
        "producers and consumers connect directly to the leaders.",
        "Kill the controller",
    )
    await stage.inject_fault(old, "kill")
    await stage.until(
        "another controller is elected", lambda: stage.seen.quorum and old not in stage.seen.live
    )
    quorum = stage.seen.quorum
    assert quorum is not None, "the wait above ends only when there is a quorum"
    await _until_flowing(stage)
    yield Step(
        f"Broker {quorum.leader_id} has taken over",
        f"The two remaining voters form a majority and have elected broker {quorum.leader_id}, "
        f"which raised the quorum epoch from {first.leader_epoch} to {quorum.leader_epoch}. A "
        "voter votes once per epoch, for the first candidate that asks and whose metadata is at "
        "least as recent as its own. The new controller therefore had every earlier decision. It "
        f"fenced broker {old}, and gave each partition that this broker led to the first replica "
        "in its list that is running and in the ISR. The other "
        "leaders kept working throughout. If a second voter failed now, there would be no "
        "majority, and failed leaders could not be replaced.",
        f"Restart broker {old}",
    )
    await stage.restore(old)
    await stage.until("the broker is unfenced", lambda: old in stage.seen.live)
    yield Step(
        "The old controller returns as a voter",
        f"Broker {old} has seen the higher quorum epoch and now copies the metadata from the "
        "new controller. It does not become the controller again, because any voter can do that "
        "job equally well.",
    )


async def _free_play(stage: Stage) -> Steps:
    await _start_load(stage, 3)
    yield Step(
        "Your turn",
        "A small workload is running. Use the buttons above to inject one or more faults, and "
        "watch what happens. The cluster takes longer to notice a paused broker than a killed "
        "one.",
    )


BROKER_DIES: Final = Scene(
    "broker-dies",
    "A broker dies",
    "Four brokers store four partitions with three copies each. When one broker dies, which "
    "broker takes over, and what does Kafka not repair?",
    "leader-balance",
    _broker_dies,
    lambda _: 4,
    (
        "When a broker fails, the controller moves its leaderships to replicas in the ISR. Writes "
        "to those partitions pause until then, and clients find the new leaders on their own.",
        "Kafka does not replace the missing replicas, so the partitions have one copy fewer until "
        "the broker returns. It returns as a follower, and leads again only after the preferred "
        "leaders are elected.",
    ),
    brokers=4,
)
CONTROLLER_DIES: Final = Scene(
    "controller-dies",
    "The controller dies",
    "The server that replaces failed servers fails too. Watch the others elect a successor.",
    "quorum",
    _controller_dies,
    lambda _: 3,
    (
        "The metadata is a log that every voter copies. A majority of the voters elects the "
        "controller, and a change takes effect once a majority has stored it. Any two majorities "
        "share a voter, so a new controller knows every earlier decision.",
        "Three voters tolerate one failure, and five tolerate two. Without a majority, no leader "
        "can be replaced and no topic can be changed.",
    ),
    answer_links={"quorum": "See the votes of an election, message by message"},
)
FREE_PLAY: Final = Scene(
    "free-play",
    "Free play",
    "Stop, kill, pause or cut off any broker while a small workload is running.",
    "failures",
    _free_play,
    lambda _: 1,
    (
        "When a leader fails, writes to its partitions pause until the controller notices. When "
        "the controller fails, only changes to the metadata pause. A leader that is cut off may "
        "still accept records, but it cannot commit them.",
    ),
    brokers=1,
)
