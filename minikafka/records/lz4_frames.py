"""Reads and writes the framing of lz4 data (LZ4 Frame Format 1.6), without the compression itself.

The decompressor needs an output buffer that is large enough, but a frame does not have to declare
its content size. The block headers give a bound without decompressing anything.
"""

from collections.abc import Callable
from struct import Struct

from minikafka.protocol.types import Buffer
from minikafka.records.errors import CorruptRecordError

_MAGIC = b"\x04\x22\x4d\x18"
_HEADER = _MAGIC + b"\x60\x40\x82"
"""The header that Kafka writes: independent blocks of 64 KiB, and the checksum of these flags."""
_BLOCK_BYTES = 64 << 10
_INDEPENDENT_BLOCKS, _BLOCK_CHECKSUMS, _CONTENT_SIZE, _CONTENT_CHECKSUM = 0x20, 0x10, 0x08, 0x04
_RESERVED_OR_DICTIONARY = 0x03
_UNCOMPRESSED = 1 << 31
_EXPANSION_MAX = 255
_UINT32 = Struct("<I")


def write_frame(data: Buffer, compress_block: Callable[[Buffer], bytes]) -> bytes:
    view = memoryview(data)
    parts: list[Buffer] = [_HEADER]
    for start in range(0, len(view), _BLOCK_BYTES):
        block = view[start : start + _BLOCK_BYTES]
        if len(compressed := compress_block(block)) < len(block):
            parts += (_UINT32.pack(len(compressed)), compressed)
        else:
            parts += (_UINT32.pack(len(block) | _UNCOMPRESSED), block)
    return b"".join((*parts, _UINT32.pack(0)))


def measure_frame(data: Buffer) -> tuple[int, int]:
    """Return an upper bound for the decompressed size of the first frame, and the frame's size.

    Raises `CorruptRecordError` if `data` does not start with a complete frame that Kafka supports.
    """
    if len(data) < len(_HEADER) or data[:4] != _MAGIC:
        raise CorruptRecordError("lz4: the data does not start with a frame header")
    flags, block_max_bytes = data[4], 256 << 2 * (data[5] >> 4 & 7)
    if not flags & _INDEPENDENT_BLOCKS or flags & _RESERVED_OR_DICTIONARY:
        raise CorruptRecordError(
            "lz4: linked blocks, dictionaries and reserved flags are not supported"
        )
    largest, at = 0, len(_HEADER) + (8 if flags & _CONTENT_SIZE else 0)
    while at + 4 <= len(data) and (block := _UINT32.unpack_from(data, at)[0]):
        size = block & ~_UNCOMPRESSED
        largest += size if block & _UNCOMPRESSED else min(block_max_bytes, size * _EXPANSION_MAX)
        at += 4 + size + (4 if flags & _BLOCK_CHECKSUMS else 0)
    at += 8 if flags & _CONTENT_CHECKSUM else 4
    if at > len(data):
        raise CorruptRecordError("lz4: the frame is truncated")
    return largest, at
