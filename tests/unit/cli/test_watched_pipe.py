"""Tests which records the writer of `consume` counts as delivered while it watches a real pipe."""

import asyncio
import os
import sys
import weakref
from types import SimpleNamespace

import pytest

from minikafka.cli.terminal import record_writer
from minikafka.cli.terminal.record_writer import RecordWriter
from minikafka_client import FetchedBatch, TopicPartition

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux reports a pipe's size")

A, B = TopicPartition("t", 0), TopicPartition("t", 1)


class Batch(FetchedBatch):
    def __init__(self, partition, *offsets):
        self.topic, self.partition = partition
        self.first_offset, self.next_offset = offsets[0], offsets[-1] + 1
        self._data, self._records = b"", [SimpleNamespace(offset=each) for each in offsets]


@pytest.fixture
def pipe(monkeypatch):
    ends = os.pipe()
    with open(ends[0], "rb", buffering=0) as source, open(ends[1], "wb") as sink:
        monkeypatch.setattr(record_writer, "sys", SimpleNamespace(stdout=sink))
        yield source


@pytest.fixture
def writer(pipe):
    return RecordWriter(b"\n", watches_pipe=True)


async def write(writer, partition, *offsets):
    """Write a line of three bytes for each offset, and return a weak reference to their batch."""
    writer.add([b"%02d" % each for each in offsets], batch := Batch(partition, *offsets))
    await writer.flush()
    return weakref.ref(batch)


async def test_a_record_is_delivered_once_its_last_byte_is_read(pipe, writer):
    async with writer:
        await write(writer, A, 5, 6)
        await write(writer, B, 10, 14)
        seen = []
        for size in (2, 1, 3, 3, 3):
            pipe.read(size)
            seen.append(writer.undelivered())
    assert seen == [{A: 5, B: 10}, {A: 6, B: 10}, {B: 10}, {B: 14}, {}]


async def test_offsets_that_start_again_hold_back_the_commit(pipe, writer):
    async with writer:
        await write(writer, A, 50)
        await write(writer, A, 0, 1)
        assert writer.undelivered() == {A: 0}
        pipe.close()


async def test_the_batches_of_the_records_in_the_pipe_are_dropped(pipe, writer):
    async with writer:
        with_gaps, whole = await write(writer, A, 1, 3), await write(writer, A, 4, 5)
        assert with_gaps() is None
        assert (writer.undelivered(), whole()) == ({A: 1}, None)
        pipe.close()


async def test_a_revocation_trusts_only_a_live_reader_with_those_partitions(pipe, writer):
    async with writer:
        await write(writer, A, 0, 1)
        await write(writer, B, 7)
        writer.add([b"02"], Batch(A, 2))
        assert writer.undelivered([A]) == {A: 2, B: 7}
        await writer.flush()
        pipe.close()
        assert writer.undelivered([A]) == {A: 0, B: 7}


@pytest.mark.parametrize(("size", "left"), [(6, {}), (3, {A: 1})])
async def test_the_end_waits_for_the_reader_or_its_exit(pipe, writer, size, left):
    async with writer:
        await write(writer, A, 0, 1)
        asyncio.get_running_loop().call_soon(pipe.read, size)
        asyncio.get_running_loop().call_soon(pipe.close)
    assert writer.undelivered() == left


async def test_a_reader_is_trusted_only_once_it_makes_no_progress(pipe, writer, monkeypatch):
    async def read_a_line(_):
        lines.append(pipe.read(3) if len(lines) < 2 else None)

    lines = []
    monkeypatch.setattr(record_writer, "_STALLED_S", 0)
    with monkeypatch.context() as patch:
        patch.setattr(asyncio, "sleep", read_a_line)
        async with writer:
            await write(writer, A, 0, 1, 2, 3)
    assert (lines[:3], writer.undelivered()) == ([b"00\n", b"01\n", None], {})


async def test_a_large_record_that_is_cut_does_not_hide_the_one_before(pipe, writer):
    def read_first_record():
        with open(pipe.fileno(), "rb", closefd=False) as buffered:
            buffered.read(200_002)
        pipe.close()

    reading = asyncio.ensure_future(asyncio.to_thread(read_first_record))
    writer.add([bytes(200_000), bytes(900_000)], Batch(A, 0, 1))
    with pytest.raises(BrokenPipeError):
        async with writer:
            await writer.flush()
    await reading
    assert writer.undelivered() == {A: 1}
