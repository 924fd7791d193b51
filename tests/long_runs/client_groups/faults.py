"""The faults of a round. One hits a member of every group, while another hits a node."""

import random
import signal
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from harness.brokers.cluster_node import Node
from harness.third_party.copiers import SESSION_MS

from long_runs.client_groups.run import Run

PAUSE_S = 1.3 * SESSION_MS / 1000
"""This exceeds the sessions of members and of brokers."""
DOWN_S = 3


def _join_or_leave(run: Run) -> None:
    for member in run.members["c"]:
        member.is_wanted = not member.is_wanted
        member.send(signal.SIGTERM)


def _kill_member(run: Run) -> None:
    for member in run.members["a"]:
        member.send(signal.SIGKILL)


def _pause_member(run: Run) -> None:
    for member in run.members["b"]:
        member.send(signal.SIGSTOP)
    run.wait(PAUSE_S)
    for member in run.members["b"]:
        member.send(signal.SIGCONT)


def _kill_node(node: Node) -> None:
    node.kill()
    time.sleep(DOWN_S)


def _restart_node(node: Node) -> None:
    assert node.stop() == 0, node.output_tail()


def _pause_node(node: Node) -> None:
    node.pause()
    time.sleep(PAUSE_S)
    node.resume()


MEMBER_FAULTS: dict[str, Callable[[Run], None]] = {
    "joins or leaves": _join_or_leave,
    "is killed": _kill_member,
    "is paused": _pause_member,
}
NODE_FAULTS: dict[str, Callable[[Node], None]] = {
    "is killed": _kill_node,
    "is restarted": _restart_node,
    "is paused": _pause_node,
}


class Round(NamedTuple):
    member_fault: str
    node_fault: str
    node_id: int
    delay_s: float

    def __str__(self) -> str:
        node = f"node {self.node_id} {self.node_fault}"
        return f"a member {self.member_fault}, and {node} {self.delay_s:.1f} s later"

    def play(self, run: Run) -> None:
        """Cause both faults, and return when the cluster is whole again."""

        def disturb_node() -> None:
            time.sleep(self.delay_s)
            NODE_FAULTS[self.node_fault](run.cluster[self.node_id])
            run.cluster.start()
            run.cluster.wait_in_sync(*run.topics, "__consumer_offsets")

        with ThreadPoolExecutor(1) as thread:
            disturbing = thread.submit(disturb_node)
            MEMBER_FAULTS[self.member_fault](run)
            run.until(disturbing.done)
            disturbing.result()


def rounds(seed: int) -> Iterator[Round]:
    """Yield rounds without end. Every three of them have each fault and each node once."""
    chance = random.Random(seed)
    while True:
        members, nodes = chance.sample([*MEMBER_FAULTS], 3), chance.sample([*NODE_FAULTS], 3)
        for faults in zip(members, nodes, chance.sample(range(3), 3), strict=True):
            yield Round(*faults, chance.uniform(0, PAUSE_S))
