"""Records the messages of a leader election and of a commit in the controller quorum."""

import asyncio
from collections.abc import Iterator
from typing import Final

from minikafka.experiments.answer import TRANSCRIPT, Answer, Claim, SequenceDiagram
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.simulated_cluster import (
    SimulatedCluster,
    Transcript,
    observing,
    simulate,
)
from minikafka.experiments.table import Figure, Row, Table
from minikafka.protocol.messages.begin_quorum_epoch import BeginQuorumEpochRequest
from minikafka.protocol.messages.fetch import FetchRequest
from minikafka.protocol.messages.vote import VoteRequest, VoteResponse
from minikafka.server.raft_core.effects import Committed, Effects, Elected
from minikafka.server.raft_core.events import Event, Flushed, RequestReceived, ResponseReceived
from minikafka.server.raft_core.node import RaftNode

_NO_IDLE_RECORDS: Final = {"metadata.max.idle.interval.ms": "0"}


@measurement(Environment.SIMULATION, TRANSCRIPT)
def election(options: Options) -> Iterator[Row]:
    """This measurement lists the messages of a leader election in the controller quorum.

    The quorum has three controllers, and its leader loses power. Each message is listed at the time
    of its arrival, so messages to the dead controller do not appear.
    """
    yield from simulate(_elect, topology="3+3", settings=_NO_IDLE_RECORDS)


async def _elect(cluster: SimulatedCluster) -> list[Row]:
    await asyncio.sleep(2)
    log, old = Transcript(cluster), cluster.active_controller()
    log.add(cluster.host(old), "", "leader loses power")
    cluster.nodes[old].crash(power=True)

    def stepped(effects: Effects, node: RaftNode, event: Event, _now_ms: int) -> None:
        host = cluster.host(node.node_id)
        if message := _election_message(event):
            log.add(cluster.host(message[0]), host, message[1])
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


@measurement(Environment.SIMULATION, TRANSCRIPT)
def commit(options: Options) -> Iterator[Row]:
    """This measurement lists the messages with which the controllers commit a metadata change.

    A topic is created on a healthy quorum. The link to one follower has a latency of 5 ms, and a
    flush takes about 1 ms. Fetch requests that carry no new information are omitted.
    """
    yield from simulate(_commit, topology="3+3", settings=_NO_IDLE_RECORDS)


async def _commit(cluster: SimulatedCluster) -> list[Row]:
    await asyncio.sleep(2)
    log, leader = Transcript(cluster), cluster.host(cluster.active_controller())
    distant = next(host for host in map(cluster.host, cluster.controller_ids) if host != leader)
    cluster.loop.network.link(leader, distant).latency_s = 0.005
    flushed: set[int] = set()

    def stepped(effects: Effects, node: RaftNode, event: Event, _now_ms: int) -> None:
        if node.node_id not in cluster.controller_ids:
            return
        host = cluster.host(node.node_id)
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
                log.add(cluster.host(follower), host, f"Fetch from {offset}")
        if any(isinstance(each, Committed) for each in effects.apply):
            log.add(host, "", "commits" if host == leader else "learns of the commit")

    with observing(RaftNode, "step", stepped):
        await cluster.create_topic()
    return log.rows


def explain(election: Table, commit: Table) -> Answer:
    asked, leads = _moments(election, "pre-vote"), _moments(election, "leads")
    granted = _moments(election, "granted")
    committed_ms = _moments(commit, "commits")[0]
    copies = sum(moment <= committed_ms for moment in _moments(commit, "flushed"))
    return Answer(
        summary="""The controllers store the metadata in a Raft log. A majority of them elects the
            leader of that log, and a record is committed once a majority has written it to
            disk.""",
        finding=f"""After {asked[0]} ms without a leader, one follower becomes a candidate and asks
            whether the other follower would vote for it. A controller that still considers the
            leader alive refuses this pre-vote (KIP-996), so a single controller with a bad
            connection cannot depose a healthy leader. Once the pre-vote is granted, the candidate
            increments the epoch and requests real votes. A controller votes only once per epoch,
            and only for a candidate whose log is at least as recent as its own. The candidate needs
            two of the three votes, including its own, and becomes the leader {leads[0]} ms after
            the old leader failed.""",
        advice=f"""Followers pull records with Fetch requests (KIP-595) and flush them to disk. They
            acknowledge the records by fetching from the next offset. The leader commits the new
            topic after {committed_ms} ms, when {copies} of 3 controllers have it on disk, and does
            not wait for the follower with the slower link. Any two majorities have a controller in
            common, so every future leader has every committed record. Brokers replicate the same
            log without voting, and this log replaces ZooKeeper (KIP-500).

            Run three controllers to tolerate one failure, or five to tolerate two.""",
        charts=[
            SequenceDiagram("Leader election among three controllers", election),
            SequenceDiagram("Committing a metadata change", commit),
        ],
        claims=[
            Claim("Exactly one leader is elected", len(leads) == 1),
            Claim(
                "The new leader wins a pre-vote and a vote before it takes over",
                sum(ms <= leads[0] for ms in granted) >= 2,
            ),
            Claim(
                "A commit waits for a majority of the controllers, but not for all of them. At "
                "the time of the commit, {} controllers had the record on disk",
                copies,
                2,
                2,
            ),
        ],
    )


def _moments(transcript: Table, prefix: str) -> list[Figure]:
    return [Figure(row["ms"]) for row in transcript.rows if str(row["message"]).startswith(prefix)]


EXPERIMENT: Final = Experiment(
    name="quorum",
    question="How do the controllers agree on metadata without ZooKeeper?",
    expectation="""Two of three controllers should be enough to elect a leader and to commit a
        record.""",
    measurements=(election, commit),
    explain=explain,
    quick_s=1,
    full_s=1,
)
