"""A Raft node for tests that play the other nodes, and so choose each message that it receives."""

from collections.abc import Sequence
from typing import Any
from uuid import UUID

from minikafka.protocol.messages.fetch import FetchRequest
from minikafka.protocol.messages.vote import VoteRequest
from minikafka.server.raft_core.effects import Effects, Request
from minikafka.server.raft_core.election_messages import begin_quorum_epoch_request, vote_response
from minikafka.server.raft_core.election_state import ElectionState
from minikafka.server.raft_core.events import (
    Event,
    Flushed,
    RequestReceived,
    ResponseReceived,
    Started,
    TimerFired,
)
from minikafka.server.raft_core.leader_and_epoch import LeaderAndEpoch
from minikafka.server.raft_core.node import RaftNode
from minikafka.server.raft_core.voters import Voter, VoterSet, VoterSetHistory


def key(node_id: int) -> tuple[int, UUID]:
    return node_id, UUID(int=500 + node_id)


def voters(*node_ids: int) -> VoterSet:
    return VoterSet(Voter(*key(node_id)) for node_id in node_ids)


class EpochLog:
    """A `ReplicatedLog` that has only the epoch of the record at each offset."""

    def __init__(self, epochs: Sequence[int]) -> None:
        self.epochs = list(epochs)
        self.log_start_offset = 0
        self.latest_snapshot: tuple[int, int] | None = None

    @property
    def log_end_offset(self) -> int:
        return len(self.epochs)

    @property
    def last_epoch(self) -> int:
        return self.epochs[-1] if self.epochs else 0

    def end_offset_for_epoch(self, epoch: int) -> tuple[int, int]:
        end_offset = sum(each <= epoch for each in self.epochs)
        if end_offset < max(self.log_start_offset, 1):
            return -1, self.log_start_offset
        return self.epochs[end_offset - 1], end_offset


class DrivenNode:
    """Node 1, by default one of three voters in epoch 3, with four flushed records.

    `stored` is the content of the quorum-state file, and `requests` has all requests so far.
    """

    def __init__(
        self,
        epochs: Sequence[int] = (1, 1, 3, 3),
        stored: ElectionState | None = None,
        voter_ids: Sequence[int] = (1, 2, 3),
        history: VoterSetHistory | None = None,
        **options: Any,
    ) -> None:
        self.log = EpochLog(epochs)
        self.stored = stored or ElectionState(3)
        self.now_ms = 0
        self.requests: list[Request] = []
        self.node = RaftNode(
            node_id=1,
            directory_id=key(1)[1],
            voter_set_history=history or VoterSetHistory(voters(*voter_ids), 0),
            election_state=self.stored,
            log=self.log,
            random=lambda: 0.5,
            **options,
        )
        self.step(Started())
        self.flush()

    @property
    def role(self) -> tuple[str, int]:
        """The name of the node's state, such as "Follower", and its epoch."""
        return type(self.node.state).__name__.removesuffix("State"), self.node.epoch

    def step(self, event: Event) -> Effects:
        effects = self.node.step(event, self.now_ms)
        if (persist := effects.persist) is not None:
            self.stored = persist.election_state or self.stored
            self.log.epochs = self.log.epochs[: persist.truncate_to]
            for batch in persist.batches:
                self.log.epochs += [batch.epoch] * batch.record_count
        self.requests += [sent for sent in effects.send if isinstance(sent, Request)]
        return effects

    def flush(self) -> None:
        self.step(Flushed(self.node.epoch, self.log.log_end_offset))

    def wait(self, ms: int) -> Effects:
        self.now_ms += ms
        return self.step(TimerFired())

    def time_out(self) -> None:
        self.wait(self.node.state.deadline_ms - self.now_ms)

    def ask(self, request: Any) -> Any:
        """Send a request to the node. Return its response's partition, or None if it waits."""
        token = object()
        for sent in self.step(RequestReceived(token, request)).send:
            if getattr(sent, "token", None) is token:
                is_fetch = isinstance(request, FetchRequest)
                return (sent.message.responses if is_fetch else sent.message.topics)[0].partitions[
                    0
                ]
        return None

    def last(self, kind: type) -> Request:
        """Return the last request of a kind that the node has sent."""
        return [sent for sent in self.requests if isinstance(sent.message, kind)][-1]

    def answer(self, sent: Request, response: Any, node_id: int | None = None) -> Effects:
        return self.step(ResponseReceived(node_id or sent.node_id, sent.message, response))

    def receive_vote(self, node_id: int, granted: bool = True, sent: Request | None = None) -> None:
        """Answer `sent`, which is by default the last request for a vote or a pre-vote."""
        sent = sent or self.last(VoteRequest)
        epoch = sent.message.topics[0].partitions[0].replica_epoch
        self.answer(sent, vote_response(LeaderAndEpoch(-1, epoch), granted=granted), node_id)

    def announce(self, leader_id: int, epoch: int) -> Any:
        leader = LeaderAndEpoch(leader_id, epoch)
        return self.ask(begin_quorum_epoch_request(None, leader, key(1), ()))

    def become(self, role: str) -> DrivenNode:
        """Take a new node to a role. It follows node 2 in epoch 3, or runs for epoch 4."""
        if role == "Follower":
            self.announce(2, 3)
        elif role != "Unattached":
            self.time_out()
            while self.role[0] != role:
                self.receive_vote(2)
        return self
