"""A fetch that is refused for all of its partitions leaves no session behind."""

import pytest
from simulation.security.rights.stage import acl, creating, simulated

from minikafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from minikafka.server.security.authorizer.permissions import Permission


def fetching(topic, indexes, **session):
    topics = [FetchTopic(topic=topic, partitions=[FetchPartition(partition=n) for n in indexes])]
    return FetchRequest(max_bytes=1000, topics=topics, **session)


def sessions_of(stage):
    return stage.nodes["b1"].broker._server._services.fetch_sessions


@pytest.mark.parametrize("epoch", [0, -1], ids=["explicit", "implicit"])
@simulated()
async def test_unauthorized_fetch_opens_no_session(stage, epoch):
    await stage.operate(creating("t"))
    alice, sessions = await stage.connect("alice"), sessions_of(stage)
    request = fetching("t", range(20), session_epoch=epoch)
    assert not (await alice.ask(request, 12)).session_id
    assert len(sessions) + sessions.implicit.weight == 0
    await stage.grant(acl("alice", Permission.READ_TOPIC, "t"))
    await alice.ask(request, 12)
    assert len(sessions) + sessions.implicit.weight > 0


@simulated()
async def test_only_a_small_session_may_wait_for_unknown_partitions(stage):
    client = await stage.connect()
    session_id = (await client.ask(fetching("new", range(100), session_epoch=0), 12)).session_id
    assert session_id
    grown = await client.ask(fetching("new", [100], session_id=session_id, session_epoch=1), 12)
    assert (grown.session_id, len(grown.responses[0].partitions)) == (0, 101)
    assert not sessions_of(stage).partition_count
