"""Runs nodes with much stored state under a memory limit. A node that is killed fails the run."""

from collections.abc import Iterator

from harness.protocol.peer import Peer

from long_runs.small_host import journal, logs, states
from long_runs.small_host.node import PATIENCE_S, Node, running, say

LIMIT_MIB = 128
FULL_ENTRIES = (1 << 30) // 4096
"""The index entries of a full segment, with the default `segment.bytes` and index interval."""
_KEYS = 1_000_000


def _report(node: Node, event: str) -> None:
    say(f"{event}: {node.own_mib:.0f} MiB, after a peak of at most {node.peak_mib:.0f} MiB")


def _wrong_ends(peer: Peer, expected: int) -> Iterator[str]:
    for index in range(states.PARTITIONS):
        if (end_offset := peer.end_offset(states.TOPIC, index)) != expected:
            yield f"Partition {index} ends at the wrong offset {end_offset}."


def run_full_node() -> Iterator[str]:
    """Serve full segments, 100,000 offsets and a million compacted keys, and survive a crash."""
    groups = range(100_000 // states.PARTITIONS)
    with running(LIMIT_MIB) as node:
        logs.create_old_topic(node, FULL_ENTRIES)
        _report(node, f"Started with {states.PARTITIONS} full active segments")
        with node.connect() as peer:
            states.commit_offsets(peer, groups)
            logs.write_keys(peer, _KEYS)
            _report(node, "Stored 100,000 offsets and a million keys")
            logs.start_compaction(peer)
            written_count = logs.replay_beside_load(peer, FULL_ENTRIES)
            _report(node, "Served a replay beside a load")
            logs.wait_for_compaction(peer)
            _report(node, "Compacted")
            written_count += logs.write_to_each(peer)
        node.restart_after_kill()
        with node.connect() as peer:
            states.check_offsets(peer, groups)
            _report(node, "Restarted after kill -9")
            logs.check_keys(peer, _KEYS)
            written_count += logs.write_to_each(peer)
            yield from _wrong_ends(peer, FULL_ENTRIES + written_count)


def run_many_offsets() -> Iterator[str]:
    """Restart with 300,000 offsets, after a graceful shutdown and after a crash."""
    groups = range(300_000 // states.PARTITIONS)
    with running(LIMIT_MIB) as node:
        with node.connect() as peer:
            peer.create_topic(states.TOPIC, states.PARTITIONS)
            states.commit_offsets(peer, groups)
        _report(node, "Stored 300,000 offsets")
        for end, event in ((node.stop, "a shutdown"), (node.kill, "kill -9")):
            end()
            node.start()
            with node.connect() as peer:
                states.check_offsets(peer, groups)
            _report(node, f"Restarted after {event}")
    yield from ()


def run_full_journal() -> Iterator[str]:
    """Start after a power failure that has left every record only in the journal."""
    with running(LIMIT_MIB) as node:
        with node.connect() as peer:
            peer.create_topic(states.TOPIC, states.PARTITIONS)
            topic_id = peer.describe_topic(states.TOPIC).topic_id
        node.kill()
        record_count = journal.write_full_files(node, topic_id)
        node.start(PATIENCE_S)
        with node.connect() as peer:
            written_count = logs.replay_beside_load(peer, record_count)
            _report(node, f"Restored {record_count * states.PARTITIONS:,} entries of the journal")
            yield from _wrong_ends(peer, record_count + written_count)


def run_growth() -> Iterator[str]:
    """Print the memory after a replay and a load, with one and ten times the stored bytes."""
    sizes_mib = []
    for entry_count in (FULL_ENTRIES // 10, FULL_ENTRIES):
        with running(LIMIT_MIB) as node:
            logs.create_old_topic(node, entry_count)
            with node.connect() as peer:
                logs.replay_beside_load(peer, entry_count)
            sizes_mib.append(node.own_mib)
    small, large = sizes_mib
    say(
        f"Ten times the stored bytes: {large:.1f} MiB for {small:.1f}, or {large / small:.2f} times"
    )
    yield from ()
