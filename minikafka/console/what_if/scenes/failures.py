"""Guided scenes in which a broker, the controller or a node of the user's choice fails under
load.
"""

from typing import Final

from minikafka.console.what_if.script import Scene, Step, Steps, listed
from minikafka.console.what_if.stage import Stage

_PARTITIONS: Final = 4


async def _start_load(stage: Stage, partition_count: int) -> None:
    await stage.spread_topic(partition_count)
    await stage.clients.start_load(partition_count)
    await _until_flowing(stage)


async def _until_flowing(stage: Stage) -> None:
    load = stage.clients.load
    assert load is not None, "it has been started"
    sent = load.acknowledged + load.waiting + 2 * _PARTITIONS
    await stage.until("records flow", lambda: min(load.acknowledged, load.read) >= sent)


def _partitions(numbers: list[int]) -> str:
    return f"partition{'s' if len(numbers) > 1 else ''} {listed(numbers)}"


async def _broker_dies(stage: Stage) -> Steps:
    await _start_load(stage, _PARTITIONS)
    victim, numbers = stage.others[0], range(_PARTITIONS)
    (led,) = [number for number in numbers if stage.partition(number).leader == victim]
    held = [number for number in numbers if victim in stage.partition(number).replicas]
    yield Step(
        "Twelve replicas on four brokers",
        f"""Four partitions have three replicas each, so each broker holds three and leads one.
        Broker {victim} leads partition {led}, and is a follower of
        {_partitions([each for each in held if each != led])}. A producer writes to all of them with
        acks=all, and a consumer reads.""",
        f"Kill broker {victim}",
    )
    await stage.harm(victim, "kill")
    await stage.until("another leads", lambda: stage.partition(led).leader not in (victim, -1))
    await _until_flowing(stage)
    yield Step(
        "One new leader, three smaller ISRs",
        f"""The controller has fenced broker {victim} and taken it out of the ISR of
        {_partitions(held)}. Only partition {led} needed a new leader: broker
        {stage.partition(led).leader}, which was in sync and so has every committed record. Its
        leader epoch has grown. The producer sent again what was not acknowledged, and goes on.
        Kafka makes no new replica in the place of a dead one.""",
        f"Start broker {victim} again",
    )
    await stage.bring_back(victim)
    await stage.until("it is in sync", lambda: all(victim in stage.partition(n).isr for n in held))
    yield Step(
        "Back, as a follower",
        f"""Broker {victim} has fetched what it missed and is in all three ISRs again. But it leads
        nothing, while broker {stage.partition(led).leader} leads two partitions. By default Kafka
        evens that out within five minutes.""",
        "Elect the preferred leader now",
    )
    await stage.elect()
    await stage.until("it leads", lambda: stage.partition(led).leader == victim)
    yield Step(
        "As it was",
        f"""Broker {victim} leads partition {led} again, in yet another leader epoch. With three
        replicas, any one broker can die without the loss of an acknowledged record.""",
    )


async def _controller_dies(stage: Stage) -> Steps:
    await _start_load(stage, 3)
    old = stage.controller
    yield Step(
        "One decides, a majority remembers",
        f"""Brokers {listed(stage.voters)} are also the voters of the quorum, and have elected
        broker {old} as the controller. Its decisions count once a majority has stored them.
        Records do not pass through it: producers and consumers talk to the leaders.""",
        "Kill the controller",
    )
    await stage.harm(old, "kill")
    await stage.until(
        "another is elected", lambda: stage.seen.quorum and old not in stage.seen.live
    )
    quorum = stage.seen.quorum
    assert quorum is not None, "it was waited for"
    await _until_flowing(stage)
    yield Step(
        f"Broker {quorum.leader_id} has taken over",
        f"""The two other voters are a majority, and elected broker {quorum.leader_id}. It already
        had the metadata, so there was nothing to load. It fenced broker {old} and gave its
        partitions new leaders; the other leaders never stopped. If a second voter died now, there
        would be no majority, and no dead leader could be replaced.""",
        f"Start broker {old} again",
    )
    await stage.bring_back(old)
    await stage.until("it is back", lambda: old in stage.seen.live)
    yield Step(
        "Back, as a voter",
        f"""Broker {old} has learned that there was a later election, and copies the metadata from
        the new controller. It does not get its office back: any voter is as good as another.""",
    )


async def _free_play(stage: Stage) -> Steps:
    await _start_load(stage, 3)
    yield Step(
        "Your turn",
        """A small load is running. Use the buttons above, one at a time or several, and watch what
        happens. Pausing takes longer to be noticed than killing.""",
    )


BROKER_DIES: Final = Scene(
    "broker-dies",
    "A broker dies",
    "Four brokers, four partitions, three copies of each. Who takes over, and what stays undone?",
    "leader-balance",
    _broker_dies,
    brokers=4,
)
CONTROLLER_DIES: Final = Scene(
    "controller-dies",
    "The controller dies",
    "The server that replaces dead servers is gone itself. See the others elect a new one.",
    "quorum",
    _controller_dies,
)
FREE_PLAY: Final = Scene(
    "free-play",
    "Free play",
    "Stop, kill, pause or cut off any broker while a small load runs.",
    "failures",
    _free_play,
    brokers=1,
)
