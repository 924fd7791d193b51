"""Compares the LZ4 codec with the reference library, through which kafka-python also uses LZ4.

That library can need a C compiler, so only `make foreign` installs it.
"""

from random import Random

import lz4.frame
import pytest
from cluster.wire.test_python_clients import assert_stored_and_read_by_all, each_client
from harness.brokers.broker import RunningBroker
from harness.third_party.clients import Client
from unit.records.test_compression import CONTENTS, LARGE, SMALL, flipped

from minikafka.records.compression import Codec, compress, decompress
from minikafka.records.errors import CorruptRecordError, DecompressionLimitError

ALL_FLAGS = {"content_checksum": True, "block_checksum": True, "store_size": True}


def frame(content: bytes, **options: object) -> bytes:
    return lz4.frame.compress(content, block_linked=False, **options)


@CONTENTS
@pytest.mark.parametrize(
    "options",
    [{}, {"block_size": lz4.frame.BLOCKSIZE_MAX4MB, **ALL_FLAGS}, {"compression_level": 12}],
    ids=["plain", "all flags", "high compression"],
)
def test_its_frames_are_read_up_to_the_limit(options: dict[str, object], content: bytes) -> None:
    framed = frame(content, **options)
    assert decompress(Codec.LZ4, memoryview(framed), len(content)) == content
    with pytest.raises(DecompressionLimitError):
        decompress(Codec.LZ4, framed, len(content) - 1)


@CONTENTS
def test_a_wrong_block_checksum_is_rejected(content: bytes) -> None:
    with pytest.raises(CorruptRecordError) as caught:
        decompress(Codec.LZ4, flipped(frame(content, block_checksum=True), -5), 1 << 30)
    assert not isinstance(caught.value, DecompressionLimitError)


def test_a_block_with_the_highest_ratio_fits_its_buffer() -> None:
    content = bytes(4 << 20)
    framed = frame(content, block_size=lz4.frame.BLOCKSIZE_MAX4MB)
    assert decompress(Codec.LZ4, framed, len(content)) == content


@pytest.mark.parametrize("level", [None, 1, 3, 9, 17])
def test_it_reads_our_frames(level: int | None) -> None:
    for content in (b"", SMALL, LARGE, Random(1).randbytes(150_000)):
        assert lz4.frame.decompress(compress(Codec.LZ4, content, level)) == content


@each_client
def test_every_python_client_reads_the_lz4_of_each(broker: RunningBroker, client: Client) -> None:
    assert_stored_and_read_by_all(broker, client, "lz4")
