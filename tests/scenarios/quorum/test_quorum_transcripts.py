"""Runs the transcripts in this directory, which show the state changes in a Raft quorum.

    > nodes N [seed=S]      create static voters 0 … N-1 with empty disks
    > nodes N voters=V      create N nodes, of which the first V are dynamic voters
    > add ID, > remove ID   ask the leader to add or remove a voter
    > start IDS             start these nodes, or all nodes if no ids are given
    > run MS                advance time
    > append N              append N batches of one record on the leader
    > kill ID               kill a node; the id `leader` means the current leader
    > power ID              cut a node's power, which loses its unflushed data
    > cut IDS               disconnect these nodes from the network
    > heal                  reconnect all nodes
    > resign                make the leader resign

Each command is followed by the resulting events and their times. A final line in brackets shows the
leader and each node's log end offset.
"""

from pathlib import Path

import pytest
from harness.quorum.raft_cluster import RaftCluster
from harness.transcripts import assert_transcript_matches

TRANSCRIPTS = sorted(Path(__file__).parent.glob("*.txt"))


class Stage:
    """Runs one transcript's commands against a simulated quorum."""

    cluster: RaftCluster

    def play(self, command: str) -> list[str]:
        name, *words = command.split()
        options = dict(word.split("=") for word in words if "=" in word)
        words = [word for word in words if "=" not in word]
        if name == "nodes":
            voters = int(options["voters"]) if "voters" in options else None
            seed = int(options.get("seed", 0))
            self.cluster = RaftCluster(seed, int(words[0]), voters=voters)
            return []
        cluster = self.cluster
        cluster.events.clear()
        getattr(self, f"_{name}")(words)
        return [*cluster.events, self._summary()]

    def _ids(self, words: list[str]) -> list[int]:
        leader = self.cluster.leader()
        known = "" if leader is None else str(leader.node_id)
        return [int(word.replace("leader", known)) for word in words]

    def _start(self, words: list[str]) -> None:
        chosen = self._ids(words) or range(len(self.cluster.members))
        for node_id in chosen:
            self.cluster.members[node_id].start()

    def _run(self, words: list[str]) -> None:
        self.cluster.run(self.cluster.now_ms + int(words[0]))

    def _append(self, words: list[str]) -> None:
        for number in range(int(words[0])):
            assert self.cluster.append(b"record %d" % number), "nobody leads"

    def _kill(self, words: list[str]) -> None:
        for node_id in self._ids(words):
            self.cluster.crash(node_id, power=False)

    def _power(self, words: list[str]) -> None:
        for node_id in self._ids(words):
            self.cluster.crash(node_id, power=True)

    def _cut(self, words: list[str]) -> None:
        self.cluster.isolate(self._ids(words))

    def _heal(self, words: list[str]) -> None:
        self.cluster.heal()

    def _add(self, words: list[str]) -> None:
        self.cluster.change_voters(self.cluster.add_request(int(words[0])))

    def _remove(self, words: list[str]) -> None:
        (node_id,) = self._ids(words)
        self.cluster.change_voters(self.cluster.remove_request(node_id))

    def _resign(self, words: list[str]) -> None:
        self.cluster.resign()

    def _summary(self) -> str:
        leader = self.cluster.leader()
        ends = ", ".join(
            f"{member.node_id} to {member.log.log_end_offset}{'' if member.alive else ' (down)'}"
            for member in self.cluster.members
        )
        voters = ""
        if self.cluster.dynamic and leader is not None:
            voters = f" of {' '.join(map(str, leader.node.voters.ids))}"
        return f"[{'nobody' if leader is None else leader.node_id} leads{voters}; logs: {ends}]"


@pytest.mark.parametrize("path", TRANSCRIPTS, ids=lambda path: path.stem)
def test_transcript(path: Path) -> None:
    assert_transcript_matches(Stage(), path)


def test_there_are_transcripts() -> None:
    assert len(TRANSCRIPTS) >= 4
