"""Guided scenes about data loss: acks, min.insync.replicas and unclean leader election.

The scenes block links only between nodes other than the controller, so no broker gets fenced as a
result.
"""

from typing import Final

from minikafka.console.what_if.clients import Letter
from minikafka.console.what_if.script import Scene, Step, Steps, brokers, listed
from minikafka.console.what_if.stage import Stage


async def _until_answered(stage: Stage, letters: list[Letter]) -> None:
    await stage.until("the producer knows", lambda: all(s.state != "waiting" for s in letters))


async def _until_out_of_sync(stage: Stage, follower: int) -> None:
    await stage.until("the ISR shrinks", lambda: follower not in stage.partition().isr)


async def _acks(stage: Stage) -> Steps:
    leader, *followers = stage.others[:3]
    clients, links = stage.clients, [(leader, follower) for follower in followers]
    await stage.create_topic([[leader, *followers]], min_in_sync=len(followers))
    hasty, careful = await clients.producer(1), await clients.producer("all")
    await _until_answered(stage, clients.send(hasty, 1, "A"))
    await _until_answered(stage, clients.send(careful, "all", "B"))
    yield Step(
        "Two producers",
        f"""One producer sends with acks=1, the other with acks=all. Each has written a record to
        the leader, broker {leader}, and while all is well they fare alike. Next they send more,
        and the leader dies before its followers have fetched it.""",
        "Send, then kill the leader",
    )

    for link in links:
        await stage.damage.hold(*link)
    await _until_answered(stage, clients.send(hasty, 1, "C", "D"))
    waiting = clients.send(careful, "all", "E")
    await stage.until_log_end(5, leader)
    before = await stage.still()
    await stage.harm(leader, "kill")
    await stage.until("another leads", lambda: stage.partition().leader in followers)
    await stage.damage.heal(*links)
    await _until_answered(stage, waiting)
    yield Step(
        "The moment before",
        """The leader alone has C, D and E; none of them is committed. With acks=1, C and D are
        acknowledged all the same, and their producer has forgotten them. The other producer still
        waits for E, and keeps it.""",
        "See what is left",
        before,
    )
    lost = await stage.mark_lost()
    yield Step(
        f"Lost: {listed(lost)}",
        f"""Broker {stage.partition().leader} leads now, and never got them. The producer with
        acks=all sent E again, and it took offset 2, which was C's. Nobody sends
        {listed(lost)} again, and nobody was told: we only know because we have read the log.""",
        f"Start broker {leader} again",
    )
    await stage.bring_back(leader)
    await stage.until_log_end(3, leader)
    yield Step(
        "The last copy goes",
        f"""Broker {leader} still had {listed(lost)} on its disk. But a follower must be like its
        leader, so it has truncated its log to where the two agree, and fetched E. Use
        acks=all for whatever you cannot send again.""",
    )


async def _min_isr(stage: Stage) -> Steps:
    # Only one voter is stopped, so that the quorum keeps its majority.
    leader, clients = stage.controller, stage.clients
    followers = [*[node for node in stage.others if node not in stage.voters][:1], stage.others[0]]
    await stage.create_topic([[leader, *followers]], min_in_sync=2)
    hasty, careful = await clients.producer(1), await clients.producer("all")
    impatient = await clients.producer("all", delivery_timeout_ms=2500)
    await clients.read_letters()
    await _until_answered(stage, clients.send(careful, "all", "A"))
    told = Step(
        "All in sync",
        """acks=all waits for the ISR, and the ISR shrinks when followers die. If the leader is left
        alone in it, "all" means one copy. This topic forbids that with min.insync.replicas=2.""",
    )
    for follower in followers:
        yield told._replace(next=f"Stop broker {follower} and send")
        await stage.harm(follower, "stop")
        await _until_out_of_sync(stage, follower)
        if len(stage.partition().isr) > 1:
            await _until_answered(stage, clients.send(careful, "all", "B"))
            told = Step("Two are enough", "Two replicas are in sync, so B is committed as before.")
    await _until_answered(stage, clients.send(impatient, "all", "X"))
    (accepted,) = clients.send(hasty, 1, "Y")
    await _until_answered(stage, [accepted])
    yield Step(
        "Refused",
        """The leader is alone. It refused X with NOT_ENOUGH_REPLICAS, again and again, until the
        producer gave up: an error now, in the place of a loss later. Y, sent with acks=1, was
        taken and acknowledged. But the high watermark stands still, so no consumer gets it.""",
        f"Start {brokers(followers)} again",
    )
    for follower in followers:
        await stage.bring_back(follower)
    await _until_answered(stage, clients.send(careful, "all", "Z"))
    await stage.until("the consumer has all", lambda: accepted.is_read)
    yield Step(
        "Writing again",
        """The ISR is large enough again. Y is committed and read, and Z is taken. Three replicas
        with min.insync.replicas=2 let one broker be down, and never rest on a single copy.""",
    )


async def _unclean(stage: Stage) -> Steps:
    (leader, follower), clients = stage.others[:2], stage.clients
    await stage.create_topic([[leader, follower]], min_in_sync=1)
    producer = await clients.producer("all")
    await _until_answered(stage, clients.send(producer, "all", "A", "B"))
    yield Step(
        "Two replicas in sync",
        """Both replicas have A and B. This topic has min.insync.replicas=1, Kafka's default, so the
        leader may commit alone once its follower has left the ISR. That takes a few seconds.""",
        "Hold the follower up, and send more",
    )
    await stage.damage.hold(leader, follower)
    await _until_answered(stage, clients.send(producer, "all", "C", "D", "E"))
    yield Step(
        "The leader goes on alone",
        f"""Broker {follower} could not fetch, and was taken out of the ISR. Then C, D and E were
        committed and acknowledged, with acks=all, on one single broker.""",
        "Kill the leader",
    )
    await stage.harm(leader, "kill")
    await stage.until("there is no leader", lambda: stage.partition().leader < 0)
    await stage.damage.heal((leader, follower))
    yield Step(
        "No leader",
        f"""Broker {follower} is alive, but it is not in the ISR, and the controller will not let it
        lead. Nobody can write or read. You can wait for broker {leader} and lose nothing, or ask
        for an unclean election.""",
        "Elect uncleanly",
    )
    await stage.elect(unclean=True)
    await stage.until("the follower leads", lambda: stage.partition().leader == follower)
    await _until_answered(stage, clients.send(await clients.producer("all"), "all", "F"))
    lost = await stage.mark_lost()
    yield Step(
        f"Available again, without {listed(lost)}",
        f"""Broker {follower} leads, and its log is the truth now. The high watermark has gone back,
        and the new record F has offset {clients.letters["F"].offset}, as C had. Although they
        were committed, {listed(lost)} are lost.""",
        f"Start broker {leader} again",
    )
    await stage.bring_back(leader)
    await stage.until_log_end(3, leader)
    yield Step(
        "For good",
        f"""Broker {leader} came back with the lost records, found by the leader epoch where its log
        differs, and truncated it. That is why Kafka holds no unclean election unless told to.""",
    )


ACKS: Final = Scene(
    "acks",
    "acks=1 loses what acks=all keeps",
    "Two programs write, one hasty and one careful. Then the server that took their messages dies.",
    "acks",
    _acks,
)
MIN_ISR: Final = Scene(
    "min-isr",
    "Too few copies",
    "min.insync.replicas is not met: Kafka would rather refuse a message than keep one copy of it.",
    "usual-values",
    _min_isr,
)
UNCLEAN: Final = Scene(
    "unclean-election",
    "An unclean election",
    "The only complete copy is gone. Wait for it, or go on and lose what was promised to be safe?",
    "failures",
    _unclean,
)
