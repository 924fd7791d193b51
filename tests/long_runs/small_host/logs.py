"""Prepares, writes and reads the topics of a node with much stored data."""

import os
import struct
from collections.abc import Iterator

from harness.protocol.peer import NOW_MS, Peer
from harness.waiting import wait_until

from long_runs.small_host.node import PATIENCE_S, Node
from long_runs.small_host.states import PARTITIONS, TOPIC, append, call_all, send_all
from minikafka.protocol.messages import incremental_alter_configs as configs
from minikafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from minikafka.records.batch import walk
from minikafka.records.builder import build_batch
from minikafka.records.record import Record, decode_records
from minikafka.server.log.formats import checkpoints
from minikafka.server.log.producers.snapshots import encode_snapshot

_KEYED_TOPIC = "keyed"
_KEYED_SEGMENT_BYTES = 4 << 20
_KEYS_PER_BATCH = 10_000
_TOPIC_RESOURCE = 2
_OLD_MS = NOW_MS - 3_600_000
_LOAD_RECORDS = 10


def old_batch(offset: int) -> bytes:
    return build_batch([(_OLD_MS + offset, None, b"v", ())], base_offset=offset, leader_epoch=0)


def create_old_topic(node: Node, entry_count: int) -> None:
    """Restart the node with a topic whose active segments each have `entry_count` batches.

    Every batch has an index entry, so a batch of 69 bytes stands in for 4 KiB of records.
    """
    with node.connect() as peer:
        peer.create_topic(TOPIC, PARTITIONS, {"index.interval.bytes": "0"})
    node.stop()
    indexed, batch_bytes = range(1, entry_count), len(old_batch(0))
    files = {
        f"{0:020}.log": b"".join(map(old_batch, range(entry_count))),
        f"{0:020}.index": b"".join(struct.pack(">ii", n, n * batch_bytes) for n in indexed),
        f"{0:020}.timeindex": b"".join(struct.pack(">qi", _OLD_MS + n, n) for n in indexed),
        f"{entry_count:020}.snapshot": encode_snapshot([]),
        checkpoints.LEADER_EPOCHS: checkpoints.encode_leader_epochs([(0, 0)]),
    }
    for index in range(PARTITIONS):
        for name, content in files.items():
            (node.log_dir / f"{TOPIC}-{index}" / name).write_bytes(content)
    offsets = {(TOPIC, index): entry_count for index in range(PARTITIONS)}
    for name in (checkpoints.RECOVERY_POINTS, checkpoints.HIGH_WATERMARKS):
        content = checkpoints.offsets_template(offsets) % tuple(offsets.values())
        (node.log_dir / name).write_bytes(content)
    (node.log_dir / ".kafka_cleanshutdown").touch()
    os.sync()
    node.start(PATIENCE_S)


def _fetch(peer: Peer, topic: str, offsets: dict[int, int]) -> dict[int, bytes]:
    """Fetch from the given offset of each partition, with a consumer's default limits."""
    partitions = [
        FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=1 << 20)
        for index, offset in offsets.items()
    ]
    request = FetchRequest(
        min_bytes=1,
        max_wait_ms=500,
        max_bytes=50 << 20,
        topics=[FetchTopic(topic=topic, partitions=partitions)],
    )
    (response,) = call_all(peer, [request], 12)
    found = (each for topic in response.responses for each in topic.partitions)
    return {each.partition_index: bytes(each.records) for each in found if each.records}


def write_to_each(peer: Peer) -> int:
    """Append 10 kB to each partition of the old topic, and return the number of records in each."""
    batch = build_batch([(NOW_MS, None, bytes(1000), ())] * _LOAD_RECORDS)
    append(peer, TOPIC, [dict.fromkeys(range(PARTITIONS), batch)])
    return _LOAD_RECORDS


def replay_beside_load(peer: Peer, entry_count: int) -> int:
    """Read all old batches, and write between the fetches. Return the records written to each."""
    positions, written_count = dict.fromkeys(range(PARTITIONS), 0), 0
    batch_bytes = len(old_batch(0))
    while positions:
        written_count += write_to_each(peer)
        for index, data in _fetch(peer, TOPIC, positions).items():
            offset = positions.pop(index)  # The partition moves to the end of the next request.
            assert data.startswith(old_batch(offset)), "a fetch has returned the wrong batch"
            if (offset := offset + len(data) // batch_bytes) < entry_count:
                positions[index] = offset
    return written_count


def write_keys(peer: Peer, count: int) -> None:
    """Write `count` keys, of which a tenth has an older value, and then seal their segments."""
    peer.create_topic(_KEYED_TOPIC, 1, {"segment.bytes": str(_KEYED_SEGMENT_BYTES)})
    for value, numbers in ((b"old", range(9, count, 10)), (b"new", range(count))):
        for start in range(0, len(numbers), _KEYS_PER_BATCH):
            keys = (b"%036d" % number for number in numbers[start : start + _KEYS_PER_BATCH])
            batch = build_batch([(NOW_MS, key, value, ()) for key in keys])
            append(peer, _KEYED_TOPIC, [{0: batch}])
    filler = build_batch([(NOW_MS, b"filler", bytes(_KEYED_SEGMENT_BYTES // 8), ())])
    append(peer, _KEYED_TOPIC, [{0: filler}] * 9)


def start_compaction(peer: Peer) -> None:
    """Make the keyed topic a compacted one, so that the cleaner meets all of its keys at once."""
    resource = configs.AlterConfigsResource(
        resource_type=_TOPIC_RESOURCE,
        resource_name=_KEYED_TOPIC,
        configs=[configs.AlterableConfig(name="cleanup.policy", value="compact")],
    )
    send_all(peer, [configs.IncrementalAlterConfigsRequest(resources=[resource])], 1)


def _keyed_records(peer: Peer) -> Iterator[Record]:
    offset, end_offset = 0, peer.end_offset(_KEYED_TOPIC)
    while offset < end_offset:
        data = _fetch(peer, _KEYED_TOPIC, {0: offset}).get(0, b"")
        for position, header in walk(data):
            yield from decode_records(data[position : position + header.size_bytes])
            offset = header.next_offset


def wait_for_compaction(peer: Peer) -> None:
    wait_until(
        lambda: next(_keyed_records(peer)).value == b"new",
        what="the removal of all old values",
        timeout_s=PATIENCE_S,
        interval_s=1,
    )


def check_keys(peer: Peer, count: int) -> None:
    keys = [record.key for record in _keyed_records(peer) if record.key != b"filler"]
    assert keys == [b"%036d" % number for number in range(count)], "compaction has lost keys"
