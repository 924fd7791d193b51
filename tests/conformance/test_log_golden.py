"""minikafka opens and serves log directories that Apache Kafka 4.3 wrote."""

import json
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from struct import iter_unpack
from typing import Any

import pytest
from conformance.recordings import golden_logs
from unit.log.making import largest_timestamp

from minikafka.records.batch import has_valid_crc, read_header
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.directories.partition_directories import METADATA_TOPIC
from minikafka.server.log.formats.checkpoints import (
    LEADER_EPOCHS,
    decode_leader_epochs,
    decode_offsets,
    with_checksum,
)
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.producers.snapshots import decode_snapshot, encode_snapshot
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.topic import TopicSettings

GOLDEN = golden_logs()
WALL_MS = 1_795_375_800_000
"""A time shortly after Kafka was stopped."""

pytestmark = pytest.mark.usefixtures("abandoned_files")

NAMES = sorted(path.name for path in (GOLDEN / "data").iterdir() if path.is_dir())
WITH_PRODUCER_SNAPSHOTS = [
    name
    for name in NAMES
    if any(GOLDEN.glob(f"data/{name}/*.snapshot")) and not name.startswith(METADATA_TOPIC)
]


def golden_batches() -> dict[str, list[dict[str, Any]]]:
    found: dict[str, list[dict[str, Any]]] = {}
    for line in (GOLDEN / "batches.jsonl").read_text().splitlines():
        batch = json.loads(line)
        if batch["file"].endswith(".log"):
            found.setdefault(batch["file"].split("/")[0], []).append(batch)
    return found


BATCHES = golden_batches()


def files_below(directory: Path) -> list[str]:
    return [str(p.relative_to(directory)) for p in directory.rglob("*") if p.is_file()]


def dump(name: str, pattern: str) -> list[tuple[int, ...]]:
    """Return the numbers that `pattern` matches in the output of Kafka's dump tool."""
    text = (GOLDEN / "dump" / f"{name}.dump.txt").read_text()
    return [tuple(map(int, found)) for found in re.findall(pattern, text)]


@pytest.fixture
def data(tmp_path: Path) -> Path:
    """A writable copy of Kafka's log directory."""
    return shutil.copytree(GOLDEN / "data", tmp_path / "data", copy_function=shutil.copyfile)


def open_golden(data: Path, name: str, *, clean: bool = True) -> PartitionLog:
    topic, _, partition = name.rpartition("-")
    starts = decode_offsets((data / "log-start-offset-checkpoint").read_bytes())
    return PartitionLog.open(
        LocalDisk(),
        str(data / name),
        topic=topic,
        partition=int(partition),
        settings=TopicSettings.resolve({}, BrokerSettings.parse(BROKER)),
        wall_ms=WALL_MS,
        clean=clean and topic != METADATA_TOPIC,
        producer_expiration_ms=86_400_000,
        log_start_offset=starts.get((topic, int(partition)), 0),
        gaps_allowed=topic == "g-compact",
    )


BROKER = {
    "node.id": "1",
    "process.roles": "broker,controller",
    "controller.quorum.voters": "1@127.0.0.1:9093",
    "controller.listener.names": "CONTROLLER",
    "listeners": "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093",
}


def served(log: PartitionLog) -> Iterator[tuple[int, int, bytes]]:
    """Fetch each batch, and yield its segment's base offset, its position and its bytes."""
    offset = log.log_start_offset
    while True:
        read = log.read(offset, 0, max_offset=log.log_end_offset, min_one_batch=True)
        if read.region is None:
            return
        batch = read.region.read(0, read.size)
        read.region.release()
        yield log.segments.at(offset).base_offset, read.region.position, batch
        offset = read_header(batch).next_offset


@pytest.mark.parametrize("clean", [True, False], ids=["clean", "recovered"])
@pytest.mark.parametrize("name", NAMES)
def test_every_batch_is_served_as_kafka_stored_it(data: Path, name: str, clean: bool) -> None:
    log = open_golden(data, name, clean=clean)
    start = log.log_start_offset
    expected = [
        (
            int(batch["file"].split("/")[1][:20]),
            batch["position"],
            batch["sizeInBytes"],
            batch["baseOffset"],
            batch["lastOffset"],
            batch["partitionLeaderEpoch"],
            batch["crc"],
            batch["maxTimestamp"],
            (batch["producerId"], batch["producerEpoch"]),
            (batch["baseSequence"], batch["lastSequence"]),
            batch["isTransactional"],
            batch["isControl"],
            len(batch["records"]),
        )
        for batch in BATCHES.get(name, [])
        if batch["lastOffset"] >= start
    ]
    found = []
    for base, position, batch in served(log):
        header = read_header(batch)
        assert has_valid_crc(batch)
        found.append(
            (
                base,
                position,
                len(batch),
                header.base_offset,
                header.last_offset,
                header.partition_leader_epoch,
                header.crc,
                header.max_timestamp,
                (header.producer_id, header.producer_epoch),
                (header.base_sequence, header.last_sequence),
                header.is_transactional,
                header.is_control,
                header.record_count,
            )
        )
    assert found == expected
    if expected:
        assert log.log_end_offset == expected[-1][4] + 1
        assert largest_timestamp(log) == max(batch["maxTimestamp"] for batch in BATCHES[name])


@pytest.mark.parametrize("name", NAMES)
def test_clean_and_recovered_logs_agree_and_leave_the_records_alone(data: Path, name: str) -> None:
    clean = open_golden(data, name)
    epochs = clean.leader_epochs.entries()
    end, start = clean.log_end_offset, clean.log_start_offset
    clean.close()
    before = {path.name: path.read_bytes() for path in (data / name).glob("*.log")}
    (data / name / "leader-epoch-checkpoint").unlink()
    recovered = open_golden(data, name, clean=False)
    assert (recovered.log_start_offset, recovered.log_end_offset) == (start, end)
    if end > start:
        found = recovered.leader_epochs.entries()
        if name == "g-compact-0":  # Compaction removed the first batches of its epoch.
            assert [epoch for epoch, _ in found] == [epoch for epoch, _ in epochs]
        else:
            assert found == epochs
    recovered.close()
    assert {path.name: path.read_bytes() for path in (data / name).glob("*.log")} == before


@pytest.mark.parametrize("name", NAMES)
def test_index_entries_point_to_the_positions_in_kafkas_dump(data: Path, name: str) -> None:
    ends = {
        (int(batch["file"].split("/")[1][:20]), batch["position"]): batch["lastOffset"]
        for batch in BATCHES.get(name, [])
    }
    log = open_golden(data, name)
    for path in sorted((GOLDEN / "data" / name).glob("*.index")):
        base = int(path.stem)
        for relative, position in iter_unpack(">ii", path.read_bytes()):
            assert ends[base, position] == base + relative
            if base + relative >= log.log_start_offset:
                read = log.read(base + relative, 1 << 20, max_offset=2**62, min_one_batch=True)
                assert read.region is not None
                found = log.segments.at(base + relative).base_offset, read.region.position
                assert found == (base, position)
                read.region.release()


def test_a_dense_index_is_rebuilt_byte_by_byte(data: Path) -> None:
    directory = data / "g-segments-0"
    kept = {path.name: path.read_bytes() for path in directory.iterdir()}
    for path in directory.glob("*.*index"):
        path.unlink()
    log = open_golden(data, "g-segments-0", clean=False)
    log.close()
    # Kafka's topic had index.interval.bytes=1. This log has 4096, and batches of 600 bytes.
    assert (directory / f"{0:020d}.index").read_bytes() == b""
    shutil.rmtree(directory)
    directory.mkdir()
    settings = TopicSettings.resolve({}, BrokerSettings.parse(BROKER))
    settings.index_interval_bytes = 1
    again = PartitionLog.open(
        LocalDisk(),
        str(directory),
        topic="g-segments",
        partition=0,
        settings=settings,
        wall_ms=WALL_MS,
        clean=True,
        producer_expiration_ms=10**15,
    )
    again.append_replicated(kept[f"{0:020d}.log"], WALL_MS)
    again.roll(WALL_MS)
    again.append_replicated(kept[f"{60:020d}.log"], WALL_MS)
    again.close()
    del kept["partition.metadata"]
    kept[".segments-0-2"] = b""
    # Kafka became leader again before it stopped, and recorded an epoch that has no batches. The
    # rebuilt checkpoint lacks that epoch.
    assert kept[LEADER_EPOCHS] == b"0\n2\n0 0\n2 85\n"
    kept[LEADER_EPOCHS] = b"0\n1\n0 0\n"
    assert {path.name: path.read_bytes() for path in directory.iterdir()} == kept


@pytest.mark.parametrize("name", WITH_PRODUCER_SNAPSHOTS)
def test_producer_state_is_what_the_newest_snapshot_says(data: Path, name: str) -> None:
    snapshots = sorted((data / name).glob("*.snapshot"))
    content = snapshots[-1].read_bytes()
    entries = decode_snapshot(content)
    assert encode_snapshot(entries) == content
    log = open_golden(data, name)
    assert int(snapshots[-1].stem) == log.log_end_offset
    pattern = (
        r"producerId: (\d+) producerEpoch: (\d+) coordinatorEpoch: (-?\d+) .*lastTimestamp: (\d+)"
    )
    told = dump(name, pattern)
    expected = {(e.producer_id, e.epoch, e.coordinator_epoch, e.last_timestamp) for e in entries}
    assert expected <= set(told)
    assert {(e.producer_id, e.epoch, e.last_offset) for e in log.producers.entries.values()} <= {
        (e.producer_id, e.epoch, e.last_offset) for e in entries
    }
    # Replaying the batches gives the same state, as far as compaction has kept them.
    for path in snapshots:
        path.unlink(missing_ok=True)
    replayed = open_golden(data, name).producers.entries
    for entry in entries:
        found = replayed[entry.producer_id]
        assert (found.epoch, found.last_sequence, found.last_offset) == (
            entry.epoch,
            entry.last_sequence,
            entry.last_offset,
        )
        assert found.transaction_first_offset == entry.transaction_first_offset
        assert found.last_timestamp == entry.last_timestamp
        assert found.coordinator_epoch == entry.coordinator_epoch


@pytest.mark.parametrize("clean", [True, False], ids=["clean", "recovered"])
@pytest.mark.parametrize("name", ["g-txn-0", "g-compact-0"])
def test_aborted_transactions_are_those_of_the_dump(data: Path, name: str, clean: bool) -> None:
    pattern = (
        r"version: 0 producerId: (\d+) firstOffset: (\d+) lastOffset: (\d+)"
        r" lastStableOffset: (\d+)"
    )
    told = sorted(set(dump(name, pattern)))
    assert told
    log = open_golden(data, name, clean=clean)
    assert sorted(log.reader.aborted_transactions(0, log.log_end_offset)) == told


def test_an_open_transaction_holds_the_stable_offset(data: Path) -> None:
    for clean in (True, False):
        log = open_golden(data, "g-txn-0", clean=clean)
        assert log.last_stable_offset(log.log_end_offset) == 53
        assert log.log_end_offset == 54


def test_aborted_transactions_overlap_what_is_read(data: Path) -> None:
    log = open_golden(data, "g-txn-0")
    assert log.reader.aborted_transactions(0, 10) == [(11, 1, 15, 0), (10, 17, 32, 18)][:1]
    assert log.reader.aborted_transactions(16, 54) == [(10, 17, 32, 18)]
    assert log.reader.aborted_transactions(33, 54) == []


async def test_directory_is_unchanged_by_opening_and_closing(data: Path) -> None:
    directory = LogDirectory.open(LocalDisk(), str(data), node_id=1)
    assert directory.was_clean
    assert directory.previous_broker_epoch == 117
    assert directory.meta.cluster_id == "Nj5GKOPgT4q9kBth5aocGg"
    found = directory.scan(WALL_MS)
    assert [f"{f.topic}-{f.partition}" for f in found] == [
        name for name in NAMES if not name.startswith(METADATA_TOPIC)
    ]
    settings = TopicSettings.resolve({}, BrokerSettings.parse(BROKER))
    for one in found:
        assert one.topic_id is not None
        log = directory.open_log(
            one.topic,
            one.partition,
            settings=settings,
            wall_ms=WALL_MS,
            producer_expiration_ms=86_400_000,
        )
        # Every replica becomes leader again. An epoch without batches is recorded at the log end.
        checkpoint = (GOLDEN / "data" / f"{one.topic}-{one.partition}" / LEADER_EPOCHS).read_bytes()
        log.assign_leader_epoch(decode_leader_epochs(checkpoint)[-1][0])
    watermarks = directory.checkpoints.high_watermarks
    assert {key: log.log_end_offset for key, log in directory.logs.items()} == watermarks
    await directory.close(clean=True, broker_epoch=117, high_watermarks=watermarks)
    added = set(files_below(data)) - set(files_below(GOLDEN / "data"))
    assert {name for name in added if "/.segments-" not in name} == {".lock"}
    for name in NAMES:
        for path in sorted((GOLDEN / "data" / name).iterdir()):
            if path.suffix == ".snapshot" and not (data / name / path.name).exists():
                continue  # Kafka also removes old snapshots that are not at a segment's base.
            assert (data / name / path.name).read_bytes() == path.read_bytes(), path
    name = ".kafka_cleanshutdown"
    assert (data / name).read_bytes() == (GOLDEN / "data" / name).read_bytes()
    name = "log-start-offset-checkpoint"
    assert (data / name).read_bytes() == with_checksum((GOLDEN / "data" / name).read_bytes())
    for name in ("recovery-point-offset-checkpoint", "replication-offset-checkpoint"):
        theirs = decode_offsets((GOLDEN / "data" / name).read_bytes())
        assert decode_offsets((data / name).read_bytes()) == theirs
