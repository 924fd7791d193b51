"""Produces served together get the answers, and leave the files, of one after the other."""

import asyncio
from errno import ENOSPC
from itertools import product
from pathlib import Path
from random import Random

import pytest
from unit.api.both_ways import NOW_MS, Wire, frame_of
from unit.api.test_fetch_both_ways import request as fetch_request
from unit.api.test_produce_both_ways import ORDERS, Coordinator, answer_of, request

from minikafka.api.produce.burst import ProduceBursts
from minikafka.metadata.replay import replay_record
from minikafka.network.exchange import complete_exchange
from minikafka.protocol.records.metadata.partition_change_record import PartitionChangeRecord
from minikafka.records.batch import assign_offsets
from minikafka.records.builder import build_batch
from minikafka.runtime.clock import WallClock
from minikafka.runtime.local_file import LocalFile


def send_together(way, requests):
    """As a connection does with pipelined requests, each (request, version, client id)."""
    wires = [Wire(asked, version) for asked, version, _ in requests]
    frames = [frame_of(*each, number) for number, each in enumerate(requests)]
    at = 0
    while at < len(frames):
        answers = way.bursts.serve(frames[at:])
        for wire, answer in zip(wires[at:], answers, strict=False):
            complete_exchange(wire, answer)
        if not answers:
            way.dispatcher.serve(wires[at], frames[at])
        at += len(answers) or 1
    return wires


def random_burst(draw, sequences):
    """Mostly valid requests that are like each other; each kind of exception now and then."""

    def rarely(*unusual, usual):
        return draw.choice(unusual) if draw.random() < 0.03 else usual

    usual_version, acks = draw.choice([7, 12, 13]), draw.choice([1, -1])
    for _ in range(draw.randint(2, 9)):
        index, producer, header = draw.choice([0, 1, 1, 1]), draw.choice([-1, 7, 8]), {}
        time_ms = NOW_MS + rarely(10**5, 10**8, usual=draw.randrange(50))
        records = [
            (time_ms, None, bytes(draw.randrange(draw.choice([100, 5000]))), ())
        ] * draw.choice([1, 2, 12])
        if producer >= 0:
            header = {
                "producer_id": producer,
                "producer_epoch": rarely(0, usual=1),
                "base_sequence": max(0, sequences[index, producer] + rarely(-1, 1, usual=0)),
                "transactional": rarely(False, usual=producer == 8),
            }
            sequences[index, producer] += len(records)
        batch = build_batch(records, **header)
        version = rarely(3, 9, usual=usual_version)
        asked = request(
            version,
            rarely("__consumer_offsets", "nothing", usual="orders"),
            index,
            rarely(batch[:-1] + b"\7", batch[:70], batch * 2, usual=batch),
            acks=rarely(0, 2, usual=acks),
            transactional_id="t",
        )
        yield asked, version, rarely("__admin_client", None, usual="x")


def next_sequences(cluster):
    sequences = {(index, producer): 0 for index in (0, 1) for producer in (7, 8)}
    for index in (0, 1):
        entries = cluster.replicas.partition("orders", index).log.producers.entries
        sequences |= {(index, key): entry.last_sequence + 1 for key, entry in entries.items()}
    return sequences


def files_of(cluster):
    root = Path(cluster.replicas.directory)
    for partition in cluster.replicas.partitions.values():
        partition.log.close()
    return {path.relative_to(root): path.read_bytes() for path in root.glob("*/*")}


@pytest.fixture
def writes(monkeypatch):
    """How many buffers each write to a file had."""
    counts, append = [], LocalFile.append

    def counting(file, buffers):
        counts.append(len(buffers))
        return append(file, buffers)

    monkeypatch.setattr(LocalFile, "append", counting)
    return counts


@pytest.mark.parametrize(
    "config",
    [
        ("segment.ms", "40"),
        ("segment.index.bytes", "120"),
        ("segment.bytes", "1048576"),
        ("message.timestamp.type", "LogAppendTime"),
        ("compression.type", "lz4"),
        ("flush.messages", "30"),
        ("min.insync.replicas", "2"),
    ],
)
async def test_answers_and_files_are_those_of_single_requests(both, config, writes, monkeypatch):
    monkeypatch.setattr(WallClock, "now_ms", lambda clock: NOW_MS)
    both.do(lambda cluster: cluster.add_topic("__consumer_offsets", 2))
    both.do(lambda cluster: cluster.configure("orders", *config))
    for way in (both.single, both.general):
        way.cluster.services.transaction_verification.verifier = Coordinator
    draw = Random(config[0])
    for number in range(120):
        if number % 20 == 19:  # a new leader epoch, with or without a follower to wait for
            isr = [1, 2] if number % 40 == 19 else [1]
            change = PartitionChangeRecord(topic_id=ORDERS, partition_id=1, leader=1, isr=isr)
            both.do(lambda cluster, change=change: cluster.replay(change))
        requests = list(random_burst(draw, next_sequences(both.general.cluster)))
        together, alone = (send_together(way, requests) for way in (both.single, both.general))
        both.do(lambda cluster: cluster.services.purgatory.expire_all())
        assert [(w.data, w.closed) for w in together] == [(w.data, w.closed) for w in alone]
    assert files_of(both.single.cluster) == files_of(both.general.cluster)
    shared = sum(count > 1 for count in writes)
    if config[1] in ("LogAppendTime", "lz4"):  # batches that are rewritten go one by one
        assert shared == 0
    else:
        assert shared > 10


async def test_the_checkpoint_learns_a_leader_epoch_that_a_burst_begins(both):
    cluster, requests = both.single.cluster, [(request(12), 12, "x")] * 3
    send_together(both.single, requests)
    replay_record(cluster.image, PartitionChangeRecord(topic_id=ORDERS, partition_id=1, leader=1))
    cluster.replicas.partition("orders", 1).apply(cluster.image.partition("orders", 1))
    send_together(both.single, requests)
    checkpoint = cluster.replicas.directory / "orders-1/leader-epoch-checkpoint"
    assert checkpoint.read_text().splitlines()[2:] == ["0 0", "1 3"]


async def test_a_former_leader_refuses_a_burst(both):
    cluster, requests = both.single.cluster, [(request(12), 12, "x")] * 3
    send_together(both.single, requests)
    partition = cluster.replicas.partition("orders", 1)
    cluster.replay(PartitionChangeRecord(topic_id=ORDERS, partition_id=1, leader=2, isr=[1, 2]))
    fetched = bytearray(build_batch([(NOW_MS, None, b"of the new leader", ())]))
    assign_offsets(fetched, 3, partition.leader_epoch)
    partition.log.append_replicated(fetched, NOW_MS)
    wires = send_together(both.single, requests)
    assert partition.log.log_end_offset == 4
    assert [answer_of(wire.response).error_code for wire in wires] == [6] * 3


async def test_a_burst_wakes_a_waiting_fetch(both):
    requests = [(request(12), 12, "x")] * 3
    send_together(both.single, requests)
    waiting = both.single.send(fetch_request(12, fetch_offset=3, max_wait_ms=60_000), 12, "x", Wire)
    assert waiting.data is None
    send_together(both.single, requests)
    await asyncio.sleep(0)
    assert waiting.response.responses[0].partitions[0].high_watermark == 6


async def test_a_failed_write_refuses_all_and_uses_no_offset_or_sequence(both, writes, monkeypatch):
    def send(*sequences):
        batches = [{"producer_id": 7, "producer_epoch": 0, "base_sequence": n} for n in sequences]
        wires = send_together(both.single, [(request(12, batch=b), 12, "x") for b in batches])
        return [(a.error_code, a.base_offset) for a in (answer_of(w.response) for w in wires)]

    def fail(file, buffers):
        raise OSError(ENOSPC, "no room")

    assert send(0) == [(0, 0)]
    with monkeypatch.context() as patch:
        patch.setattr(LocalFile, "append", fail)
        assert send(1, 2, 3) == [(56, -1)] * 3
    assert len(both.single.cluster.replicas.failed) == 1
    assert send(1, 2, 3) == [(0, 1), (0, 2), (0, 3)]
    assert writes[-1] == 3


@pytest.mark.parametrize("version", [7, 12])
async def test_a_burst_ends_before_a_request_that_is_cut_short(both, version):
    asked = request(version), version, "x"
    send_together(both.single, [asked] * 3)
    for size in range(1, len(frame_of(*asked))):
        frames = [frame_of(*asked), frame_of(*asked)[:size], frame_of(*asked)]
        assert len(both.single.bursts.serve(frames)) == 1


@pytest.mark.parametrize("has_shape", [False, True])
@pytest.mark.parametrize("version", [7, 12, 13])
async def test_a_request_that_differs_in_one_bit_is_not_taken_for_the_one_before(
    both, version, has_shape
):
    asked = request(version), version, "x"
    send_together(both.single, [asked])
    templates = both.single.cluster.services.request_templates
    send_together(both.single, [asked] * 2)
    shape = templates.shape
    assert shape is not None
    for at, bit in product(range(len(frame_of(*asked))), range(8)):
        second, alone = frame_of(*asked), frame_of(*asked)
        second[at] ^= 1 << bit
        alone[at] ^= 1 << bit
        templates.shape = shape if has_shape else None
        served = len(both.single.bursts.serve([frame_of(*asked), second]))
        templates.by_head.clear()
        templates.shape = None
        assert served == 1 + len(ProduceBursts(templates).serve([alone])), (at, bit)


@pytest.mark.parametrize("version", [7, 12, 13])
async def test_requests_of_one_shape_get_their_own_answers(both, version):
    for index, values in enumerate(["abc", "de", "fgh", "ij", "klm", "no"]):
        batches = [build_batch([(NOW_MS, None, value.encode(), ())]) for value in values]
        requests = [(request(version, "orders", index // 3, b), version, "x") for b in batches]
        together = send_together(both.single, requests)
        alone = send_together(both.general, requests)
        assert [wire.data for wire in together] == [wire.data for wire in alone]
    assert files_of(both.single.cluster) == files_of(both.general.cluster)


@pytest.mark.parametrize("tags_at", [-1, -2, -3])
async def test_tagged_fields_are_left_to_the_decoder(both, tags_at):
    send_together(both.single, [asked := (request(12), 12, "x")])
    frames = [frame_of(*asked), frame_of(*asked)]
    frames[1][tags_at] = 1
    assert len(both.single.bursts.serve(frames)) == 1


async def test_heads_of_different_lengths_in_one_burst(both):
    requests = [(request(12, transactional_id="t" * n), 12, "x" * (5 - n)) for n in (1, 2)]
    requests += [(request(12), 12, client_id) for client_id in ("x", "longer", None, "x")]
    wires = send_together(both.single, requests * 3)
    assert [answer_of(wire.response).base_offset for wire in wires] == list(range(18))


async def test_bursts_go_on_after_a_head_that_is_longer_than_the_next_request(both, writes):
    send_together(both.single, [(request(12), 12, "x" * 400)] * 3)
    send_together(both.single, [(request(12), 12, "x")] * 5)
    assert writes[-1] == 4


async def test_heads_that_are_long_or_of_a_retired_partition_are_not_kept(both):
    heads = both.single.cluster.services.request_templates.by_head
    for client_id in ("x", "x" * 30_000):
        send_together(both.single, [(request(12), 12, client_id)] * 3)
    assert len(heads) == 1
    replicas = both.single.cluster.replicas
    replicas.partitions.pop(("orders", 1)).retire()
    assert both.single.bursts.serve([frame_of(request(12), 12, "x")]) == []
    replicas.on_retired()
    assert not heads
    assert both.single.cluster.services.request_templates.shape is None
