"""Runs the single-node Raft transcripts in this directory.

Lines that start with `>` are commands, and the other lines are the expected output.

    > node 1 voters=1 [kraft=1]   create a node with an empty disk
    > start                       start the node
    > append N                    append a batch of N records
    > flushed END [epoch=E]       report that an fsync has covered the log up to END
    > crash [keep=END] [forget]   kill and recreate the node; `keep` truncates the log, and
                                  `forget` deletes the quorum-state file

The output lists the effects in execution order, followed by the node's state.
"""

from pathlib import Path
from uuid import UUID

import pytest
from harness.transcripts import assert_transcript_matches

from minikafka.server.raft_core.effects import Committed, ControlBatch, Effects, Elected
from minikafka.server.raft_core.election_state import ElectionState
from minikafka.server.raft_core.events import AppendRequested, Event, Flushed, Started
from minikafka.server.raft_core.node import RaftNode
from minikafka.server.raft_core.voters import Voter, VoterSet, VoterSetHistory

CONTROL = {2: "LeaderChange", 5: "KRaftVersion", 6: "KRaftVoters"}
TRANSCRIPTS = sorted(Path(__file__).parent.glob("*.txt"))


class Stage:
    """Runs one transcript's commands against a single node with an in-memory log."""

    def __init__(self) -> None:
        self.epochs: list[int] = []  # The epoch of each record in the log.
        self.quorum_state = ElectionState()
        self.lines: list[str] = []
        self.node: RaftNode

    log_start_offset = 0
    latest_snapshot = None

    @property
    def log_end_offset(self) -> int:
        return len(self.epochs)

    def end_offset_for_epoch(self, epoch: int) -> tuple[int, int]:
        below = [known for known in self.epochs if known <= epoch]
        return (below[-1], len(below)) if below else (-1, 0)

    @property
    def last_epoch(self) -> int:
        return self.epochs[-1] if self.epochs else 0

    def play(self, command: str) -> list[str]:
        self.lines = []
        name, *words = command.split()
        options = dict(word.partition("=")[::2] for word in words)
        positional = [word for word in words if "=" not in word]
        if name == "node":
            self.node_id = int(positional[0])
            self.voters = VoterSet([Voter(int(n)) for n in options["voters"].split(",")])
            self.kraft_version = int(options.get("kraft", 0))
            self._boot()
        elif name == "start":
            self._step(Started())
        elif name == "append":
            self._step(AppendRequested(b"", int(positional[0])))
        elif name == "flushed":
            epoch = int(options.get("epoch", self.node.epoch))
            self._step(Flushed(epoch, int(positional[0])))
        elif name == "crash":
            del self.epochs[int(options.get("keep", self.log_end_offset)) :]
            if "forget" in positional:
                self.quorum_state = ElectionState()
            self._boot()
        else:
            raise AssertionError(f"no command {name}")
        return self.lines

    def _boot(self) -> None:
        self.node = RaftNode(
            node_id=self.node_id,
            directory_id=UUID(int=500),
            voter_set_history=VoterSetHistory(self.voters, self.kraft_version),
            election_state=self.quorum_state,
            log=self,
            random=lambda: 0.5,
        )
        self._tell_state()

    def _step(self, event: Event) -> None:
        self._carry_out(self.node.step(event, 0))
        self._tell_state()

    def _carry_out(self, effects: Effects) -> None:
        tell = self.lines.append
        if effects.persist is not None:
            state = effects.persist.election_state
            if state is not None:
                self.quorum_state = state
                tell(f"write quorum-state: epoch {state.epoch} leader {state.leader_id}")
            for batch in effects.persist.batches:
                first, last = batch.base_offset, batch.base_offset + batch.record_count - 1
                what = f"{batch.record_count} records"
                if isinstance(batch, ControlBatch):
                    what = " ".join(CONTROL[kind] for kind, _ in batch.records)
                tell(f"write {first}-{last} epoch {batch.epoch}: {what}")
                self.epochs += [batch.epoch] * batch.record_count
        for item in effects.apply:
            if isinstance(item, Committed):
                tell(f"committed: all below {item.high_watermark}")
            elif isinstance(item, Elected):
                tell(f"elected: epoch {item.epoch} from {item.epoch_start_offset}")
            else:
                tell(f"deposed: epoch {item.epoch}")

    def _tell_state(self) -> None:
        node = self.node
        state_name = type(node.state).__name__.removesuffix("State")
        self.lines.append(f"= {state_name} epoch {node.epoch} high watermark {node.high_watermark}")


@pytest.mark.parametrize("path", TRANSCRIPTS, ids=lambda path: path.stem)
def test_transcript(path: Path) -> None:
    assert_transcript_matches(Stage(), path)


def test_there_are_transcripts() -> None:
    assert len(TRANSCRIPTS) >= 3
