"""Tests which compressed batches a node refuses, and what it logs about any refused batch."""

import time
import zlib
from functools import partial

import pytest
import zstandard
from harness.brokers.broker import RunningBroker, Software
from harness.protocol.peer import Peer, Topic
from unit.records.raw import batch, gzip, record
from unit.records.test_compression import linked_lz4_frame

from minikafka.protocol.errors import ErrorCode
from minikafka.records.batch import CONTROL_BIT
from minikafka.records.compression import Codec, compress

UNKNOWN, INVALID = ErrorCode.UNKNOWN_SERVER_ERROR, ErrorCode.INVALID_RECORD
TWO = [record(index, value=bytes(50_000)) for index in range(2)]


def recent(codec, records=TWO, compressor=None):
    """Build a batch that is dated a minute ahead, so that it stays recent on a slow machine."""
    compressor = compressor or partial(compress, codec)
    timestamp = int(time.time() * 1000) + 60_000
    return batch(records, compress=compressor, attributes=codec, base_timestamp=timestamp)


def zstd_with_window(window_log, body):
    stream = zstandard.ZstdCompressor().compressobj()
    frame = stream.compress(body) + stream.flush()
    return frame[:5] + bytes([window_log - 10 << 3]) + frame[6:]


REFUSED = {
    "linked lz4": (UNKNOWN, Codec.LZ4, TWO, linked_lz4_frame),
    "unterminated lz4": (UNKNOWN, Codec.LZ4, TWO, lambda body: compress(Codec.LZ4, body)[:-4]),
    "zlib as gzip": (UNKNOWN, Codec.GZIP, TWO, zlib.compress),
    "zstd window of 256 MiB": (UNKNOWN, Codec.ZSTD, TWO, partial(zstd_with_window, 28)),
    "unset offset deltas": (INVALID, Codec.SNAPPY, [record(), record()]),
    "hidden future": (ErrorCode.INVALID_TIMESTAMP, Codec.GZIP, [record(), record(1, delta=10**8)]),
    "surplus bytes": (INVALID, Codec.GZIP, TWO, lambda body: gzip(body + b"\0")),
}


@pytest.mark.parametrize("case", REFUSED)
def test_invalid_batch_gets_kafkas_error(make_topic, case):
    code, *arguments = REFUSED[case]
    topic = make_topic()
    assert topic.produce(recent(*arguments)).error_code == code
    assert topic.produce(recent(Codec.ZSTD, TWO, partial(zstd_with_window, 27))).base_offset == 0


def produce_to_new_node(directory, batches, settings=None, configs=None):
    """Return the error code of each batch, and the node's warnings about validation."""
    with RunningBroker(directory, settings, Software.MINIKAFKA) as node:
        with Peer(node.host, node.port) as peer:
            topic = Topic.create(peer, "t", 1, configs or {})
            codes = [topic.produce(each).error_code for each in batches]
        node.stop()
    lines = node.output_file.read_text().splitlines()
    return codes, [line for line in lines if line.endswith("(minikafka.validation)")]


def test_refusals_are_logged_at_a_limited_rate(tmp_path):
    batches = [recent(Codec.LZ4, TWO, linked_lz4_frame)] * 100 + [batch(attributes=Codec.GZIP)]
    _, lines = produce_to_new_node(tmp_path, batches)
    assert "t-0" in lines[0]
    assert "linked blocks" in lines[0]
    assert "minikafka.trust.compressed.batches=true would store" in lines[0]
    (of_old_batch,) = (line for line in lines if "gzip" in line)
    assert "minikafka.trust.compressed.batches=true does not apply" in of_old_batch
    assert len(lines) < 25


def test_each_refused_header_is_logged_once_without_the_advice_to_trust(tmp_path):
    now_ms = int(time.time() * 1000) + 60_000
    zipped = partial(batch, compress=gzip, attributes=Codec.GZIP, base_timestamp=now_ms)
    causes = {
        "2 records, but the last offset delta 0": batch(TWO, last_offset_delta=0),
        "2 records, but the last offset delta 5": zipped(TWO, last_offset_delta=5),
        "no records": batch(count=0, last_offset_delta=-1),
        "base offset is 7": zipped(base_offset=7),
        "CRC": zipped(crc=1),
        "codec id 6": batch(attributes=6),
        "control batch": batch(attributes=CONTROL_BIT),
        "no sequence number": zipped(producer_id=1),
        "no complete batch": batch()[:-1],
        "before version 2": batch(magic=1),
        "several for one partition": batch() * 2,
        "shorter than a batch's header": batch(length=20)[:32],
        "Invalid magic": batch() + batch(magic=9),
    }
    codes, lines = produce_to_new_node(tmp_path, causes.values())
    assert all(codes)
    for cause, line in zip(causes, lines, strict=True):
        assert cause in line
        assert "t-0 from client peer" in line
        assert "trust" not in line


def test_a_batch_that_cannot_be_converted_is_logged(tmp_path):
    causes = {
        "no epoch": batch(producer_id=1, base_sequence=0),
        "negative timestamp": batch(base_timestamp=-5),
    }
    configs = {"compression.type": "gzip"}
    codes, lines = produce_to_new_node(tmp_path, causes.values(), configs=configs)
    assert codes == [UNKNOWN, UNKNOWN]
    for cause, line in zip(causes, lines, strict=True):
        assert cause in line


def test_setting_stores_invalid_batches(tmp_path):
    batches = [recent(*arguments) for _, *arguments in REFUSED.values()]
    settings = {"minikafka.trust.compressed.batches": "true"}
    assert produce_to_new_node(tmp_path, batches, settings) == ([0] * len(batches), [])


def with_reserved_flag(body):
    data = gzip(body)
    return data[:3] + b"\x20" + data[4:]


def with_truncated_frame(codec, body):
    return (compress(codec, body) * 2)[:-9]


def with_wrong_content_size(body):
    header_for_200_000_bytes = bytes.fromhex("04 22 4d 18 68 40 40 0d 03 00 00 00 00 00 bd")
    return header_for_200_000_bytes + compress(Codec.LZ4, body)[7:]


def test_setting_stores_the_framings_that_only_kafka_accepts(tmp_path):
    framings = [
        (Codec.GZIP, with_reserved_flag),
        (Codec.GZIP, partial(with_truncated_frame, Codec.GZIP)),
        (Codec.ZSTD, partial(with_truncated_frame, Codec.ZSTD)),
        (Codec.LZ4, with_wrong_content_size),
        (Codec.LZ4, lambda body: compress(Codec.LZ4, body)[:-1] + b"\x80"),
    ]
    for trusts, code in ("false", UNKNOWN), ("true", ErrorCode.NONE):
        batches = [recent(codec, TWO, framing) for codec, framing in framings]
        settings = {"minikafka.trust.compressed.batches": trusts}
        assert produce_to_new_node(tmp_path / trusts, batches, settings)[0] == [code] * len(batches)


def test_only_an_oversized_batch_is_unchecked_and_that_is_logged_once(tmp_path):
    batches = [*map(recent, Codec), recent(Codec.GZIP, [record(value=bytes(8 << 20))])] * 3
    codes, (warning,) = produce_to_new_node(tmp_path, batches)
    assert not any(codes)
    assert "more than 8388608 bytes" in warning
