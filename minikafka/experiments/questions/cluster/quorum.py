"""Records the messages of a leader election and of a commit in the controller quorum."""

import asyncio
from collections.abc import Iterator
from typing import Final

from minikafka.experiments.answer import TRANSCRIPT, Answer, Claim, Messages
from minikafka.experiments.experiment import Experiment, Options, Venue, measurement
from minikafka.experiments.lab.world import Transcript, World, observing, simulate
from minikafka.experiments.table import Figure, Row, Table
from minikafka.protocol.messages.begin_quorum_epoch import BeginQuorumEpochRequest
from minikafka.protocol.messages.fetch import FetchRequest
from minikafka.protocol.messages.vote import VoteRequest, VoteResponse
from minikafka.server.raft_core.effects import Committed, Effects, Elected
from minikafka.server.raft_core.events import Event, Flushed, RequestReceived, ResponseReceived
from minikafka.server.raft_core.node import RaftNode

_NO_IDLE_RECORDS: Final = {"metadata.max.idle.interval.ms": "0"}


@measurement(Venue.SIMULATION, TRANSCRIPT)
def election(options: Options) -> Iterator[Row]:
    """The leader of three controllers loses power. Messages appear when they arrive, so those to
    the dead node are missing."""
    yield from simulate(_elect, topology="3+3", settings=_NO_IDLE_RECORDS)


async def _elect(world: World) -> list[Row]:
    await asyncio.sleep(2)
    log, old = Transcript(world), world.active_controller()
    log.add(world.host(old), "", "leader loses power")
    world.nodes[old].crash(power=True)

    def stepped(effects: Effects, node: RaftNode, event: Event, _now_ms: int) -> None:
        host = world.host(node.node_id)
        if message := _election_message(event):
            log.add(world.host(message[0]), host, message[1])
        if any(isinstance(each, Elected) for each in effects.apply):
            log.add(host, "", f"leads epoch {node.epoch}")

    with observing(RaftNode, "step", stepped):
        await asyncio.sleep(6)
    return log.rows


def _election_message(event: Event) -> tuple[int, str] | None:
    match event:
        case RequestReceived(request=VoteRequest(topics=[topic])):
            vote = topic.partitions[0]
            kind = "pre-vote?" if vote.pre_vote else f"vote in epoch {vote.replica_epoch}?"
            return vote.replica_id, f"{kind} log end {vote.last_offset}"
        case ResponseReceived(response=VoteResponse(topics=[result])):
            return event.node_id, "granted" if result.partitions[0].vote_granted else "refused"
        case RequestReceived(request=BeginQuorumEpochRequest(topics=[begun])):
            return begun.partitions[0].leader_id, "BeginQuorumEpoch"
        case _:
            return None


@measurement(Venue.SIMULATION, TRANSCRIPT)
def commit(options: Options) -> Iterator[Row]:
    """A topic is created on a healthy quorum. One follower is 5 ms away, and a flush takes about
    1 ms. Fetches that bring no news are left out."""
    yield from simulate(_commit, topology="3+3", settings=_NO_IDLE_RECORDS)


async def _commit(world: World) -> list[Row]:
    await asyncio.sleep(2)
    log, leader = Transcript(world), world.host(world.active_controller())
    distant = next(host for host in map(world.host, world.controller_ids) if host != leader)
    world.loop.network.link(leader, distant).latency_s = 0.005
    flushed: set[int] = set()

    def stepped(effects: Effects, node: RaftNode, event: Event, _now_ms: int) -> None:
        if node.node_id not in world.controller_ids:
            return
        host = world.host(node.node_id)
        for batch in effects.persist.batches if effects.persist else ():
            records = f"records {batch.base_offset}–{batch.base_offset + batch.record_count - 1}"
            if host == leader:
                log.add(host, "", f"appends {records}")
            else:
                log.add(leader, host, records)
        if isinstance(event, Flushed):
            flushed.add(node.node_id)
            log.add(host, "", "flushed")
        elif isinstance(event, RequestReceived) and isinstance(event.request, FetchRequest):
            state = event.request.replica_state
            follower = -1 if state is None else state.replica_id
            if follower in flushed:
                flushed.remove(follower)
                offset = event.request.topics[0].partitions[0].fetch_offset
                log.add(world.host(follower), host, f"Fetch from {offset}")
        if any(isinstance(each, Committed) for each in effects.apply):
            log.add(host, "", "commits" if host == leader else "learns of the commit")

    with observing(RaftNode, "step", stepped):
        await world.create_topic()
    return log.rows


def explain(election: Table, commit: Table) -> Answer:
    """Build the answer from the election's timing and the number of copies at the commit."""
    asked, leads = _moments(election, "pre-vote"), _moments(election, "leads")
    granted = _moments(election, "granted")
    committed_ms = _moments(commit, "commits")[0]
    copies = sum(moment <= committed_ms for moment in _moments(commit, "flushed"))
    return Answer(
        summary="""The controllers keep the metadata in a Raft log. A majority elects its leader,
            and a record counts once a majority has it on disk.""",
        finding=f"""After {asked[0]} ms without the leader, a follower asks whether the other would
            vote for it. This pre-vote (KIP-996) is refused by a node that still trusts the leader,
            so a single confused node cannot depose it. Once it is granted, the candidate raises the
            epoch and asks for real votes. A node votes once per epoch, and only for a log at least
            as recent as its own. With two votes of three, its own included, there is a new leader
            at {leads[0]} ms.""",
        advice=f"""Followers pull records with Fetch (KIP-595), flush them, and acknowledge them by
            fetching from the next offset. The leader commits the new topic after {committed_ms} ms,
            when {copies} of 3 have it on disk, without waiting for the distant one. Any two
            majorities share a node, so every future leader has every committed record. Brokers
            follow the same log without voting, which is what replaces ZooKeeper (KIP-500). Run
            three controllers to survive one failure, or five to survive two.""",
        charts=[
            Messages("An election among three controllers", election),
            Messages("A commit", commit),
        ],
        claims=[
            Claim("One leader is elected", len(leads) == 1),
            Claim(
                "It first wins a pre-vote and a vote", sum(ms <= leads[0] for ms in granted) >= 2
            ),
            Claim("The commit waits for a majority and no more (copies)", copies, 2, 2),
        ],
    )


def _moments(transcript: Table, prefix: str) -> list[Figure]:
    return [Figure(row["ms"]) for row in transcript.rows if str(row["message"]).startswith(prefix)]


EXPERIMENT: Final = Experiment(
    name="quorum",
    question="How does the quorum agree without ZooKeeper?",
    expectation="Two of three controllers should be enough, both to elect and to commit.",
    measurements=(election, commit),
    explain=explain,
    quick_s=1,
    full_s=1,
)
