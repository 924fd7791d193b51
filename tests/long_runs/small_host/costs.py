"""Measures the manual's table of what each kind of state adds to a node's memory."""

import resource
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial

from harness.protocol.peer import NOW_MS, Peer

from long_runs.small_host import states
from long_runs.small_host.node import Node, running, say
from minikafka.records.builder import build_batch


def _add_partitions(peer: Peer, numbers: range) -> None:
    batches = dict.fromkeys(range(states.PARTITIONS), build_batch([(NOW_MS, None, b"v", ())]))
    for number in numbers:
        peer.create_topic(f"topic-{number}", states.PARTITIONS)
        states.append(peer, f"topic-{number}", [batches])


def _add_connections(node: Node, stack: ExitStack, numbers: range) -> None:
    for _ in numbers:
        stack.enter_context(node.connect()).api_versions()


_STATES: dict[str, tuple[states.Action, int, int]] = {
    "A partition": (_add_partitions, 20, states.PARTITIONS),
    "A committed offset": (states.commit_offsets, 1000, states.PARTITIONS),
    "A group with one offset": (partial(states.commit_offsets, partition_count=1), 20_000, 1),
    "A producer in one partition": (states.add_producers, 300, states.PARTITIONS),
    "A transactional id": (states.add_transactional_ids, 20_000, 1),
}
"""How to add each kind of state, how many times, and how many items each time adds."""


def run() -> Iterator[str]:
    """Print the table. No figure counts as a failure."""
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    for name, (add, count, items_each) in _STATES.items():
        with running() as node, node.connect() as peer:
            peer.create_topic(states.TOPIC, states.PARTITIONS)
            say(f"{name}: {_cost_bytes(node, partial(add, peer), count) / items_each:.0f} bytes")
    with running() as node, ExitStack() as stack:
        say(f"An idle node: {node.own_mib:.0f} MiB")
        cost_bytes = _cost_bytes(node, partial(_add_connections, node, stack), 2000)
        say(f"An idle connection: {cost_bytes:.0f} bytes")
    yield from ()


def _cost_bytes(node: Node, add: Callable[[range], None], count: int) -> float:
    """Add `count` items twice, and measure the second time, when free memory has been used up."""
    add(range(count))
    before_mib = node.own_mib
    add(range(count, 2 * count))
    return (node.own_mib - before_mib) * 2**20 / count
