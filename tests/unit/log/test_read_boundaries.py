"""Tests where a log read ends, and that `read_recent` agrees with `read`."""

from itertools import accumulate
from pathlib import Path
from random import Random

import pytest
from unit.log.making import NOW_MS, append, batch, open_log

from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.reading.requests import NoBatches, ReadRequest


def log_of(directory: Path, sizes: list[int]) -> tuple[PartitionLog, list[int]]:
    """Create a log with one two-record batch per size. Return it and the batches' end positions."""
    log = open_log(directory, segment_bytes=1 << 18)
    made = [batch(2, size=size // 2, timestamp=NOW_MS) for size in sizes]
    for one in made:
        append(log, one)
    return log, list(accumulate(map(len, made)))


def read(log: PartitionLog, offset: int, limit: int, bound: int, min_bytes: int) -> bytes:
    found = run_to_completion(log.reader.locate(ReadRequest(offset, limit, bound, True, min_bytes)))
    if isinstance(found, NoBatches):
        return b""
    region = found.region()
    data = region.read(0, found.size)
    region.release()
    return data


def test_partial_large_batch_is_omitted_from_a_read(tmp_path: Path) -> None:
    log, ends = log_of(tmp_path / "t-0", [16_000] * 8)
    for first in range(3):
        start = ends[first - 1] if first else 0
        data = read(log, 2 * first, 1 << 16, 16, 1)
        assert len(data) == ends[first + 3] - start


def test_partial_batch_is_kept_to_satisfy_min_bytes(tmp_path: Path) -> None:
    log, ends = log_of(tmp_path / "t-0", [16_000] * 8)
    assert len(read(log, 2, 1 << 16, 16, 1 << 16)) == 1 << 16
    assert len(read(log, 2, 1 << 16, 16, ends[3])) == ends[4] - ends[0]


@pytest.mark.parametrize("seed", range(5))
def test_read_recent_returns_the_same_data_as_read(tmp_path: Path, seed: int) -> None:
    """The two reads must agree while the log grows, rolls, and is truncated at both ends."""
    random = Random(seed)
    log, _ = log_of(tmp_path / "t-0", [100])
    found_count = 0
    for _ in range(300):
        append(log, batch(2, size=random.choice((25, 25, 500, 4500)), timestamp=NOW_MS))
        if random.random() < 0.03:
            log.truncate_to(max(log.log_start_offset, log.log_end_offset - random.randrange(9)))
        if random.random() < 0.02:
            log.advance_log_start(max(0, log.log_end_offset - random.randrange(9)))
        for _ in range(10):
            offset = log.log_end_offset - random.randrange(-1, 40)
            bound = log.log_end_offset - random.choice((0, random.randrange(10)))
            limit = random.randrange(1, 40_000)
            if (data := log.read_recent(offset, bound, limit, limit)) is not None:
                found_count += 1
                assert data == read(log, offset, limit, bound, 0)
    assert found_count > 100


def test_a_recent_batch_that_is_damaged_on_disk_is_not_served(tmp_path: Path) -> None:
    log, ends = log_of(tmp_path / "t-0", [100] * 8)
    assert len(log.read_recent(14, 16, 1 << 16, 1 << 16)) == ends[7] - ends[6]
    with (tmp_path / "t-0" / "00000000000000000000.log").open("r+b") as file:
        file.seek(ends[6] + 16)
        file.write(b"\7")
    assert log.read_recent(14, 16, 1 << 16, 1 << 16) is None


def test_wrong_index_entry_is_not_trusted(tmp_path: Path) -> None:
    log, _ = log_of(tmp_path / "t-0", [16_000] * 8)
    log.close()
    path = tmp_path / "t-0" / "00000000000000000000.index"
    entries = bytearray(path.read_bytes())
    entries[15] += 16  # the position of the second entry
    path.write_bytes(entries)
    log = open_log(tmp_path / "t-0", segment_bytes=1 << 18, clean=True)
    assert len(read(log, 4, 1 << 16, 16, 1)) > 16_000
