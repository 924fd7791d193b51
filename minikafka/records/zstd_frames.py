"""Computes an upper bound for the decompressed size of a zstd stream (RFC 8878).

The decompressor needs an output buffer that is large enough, but a frame does not have to declare
its content size. The block headers give a bound without decompressing anything. Run-length blocks
and raw blocks state their size, and a compressed block expands to at most 128 KiB.
"""

from struct import Struct
from struct import error as StructError

from minikafka.protocol.types import Buffer
from minikafka.records.errors import CorruptRecordError

_MAGIC = 0xFD2FB528
_SKIPPABLE_MAGIC = 0x184D2A50
_SKIPPABLE_MASK = 0xFFFFFFF0
_SINGLE_SEGMENT = 0x20
_CHECKSUM = 0x04
_CHECKSUM_BYTES = 4
_DICTIONARY_BYTES = (0, 1, 2, 4)
_CONTENT_SIZE_BYTES = (0, 2, 4, 8)
_LARGEST_BLOCK_BYTES = 128 * 1024
_RAW, _REPEATED = 0, 1
_UINT32 = Struct("<I")


def largest_content(data: Buffer) -> int:
    """Return an upper bound for the decompressed size of all frames in `data`, in bytes.

    Raises `CorruptRecordError` if `data` is not a sequence of complete frames.
    """
    total = at = 0
    try:
        while at < len(data):
            (magic,) = _UINT32.unpack_from(data, at)
            at += _UINT32.size
            if magic == _MAGIC:
                size, at = _frame(data, at)
                total += size
            elif magic & _SKIPPABLE_MASK == _SKIPPABLE_MAGIC:
                at += _UINT32.size + _UINT32.unpack_from(data, at)[0]
            else:
                raise CorruptRecordError("zstd: unknown frame type")
    except IndexError, StructError:
        raise CorruptRecordError("zstd: the frame is truncated") from None
    if at > len(data):
        raise CorruptRecordError("zstd: the frame is truncated")
    return total


def _frame(data: Buffer, at: int) -> tuple[int, int]:
    """Examine the zstd frame whose header starts at position `at`.

    Return an upper bound for the frame's decompressed size, and the position at which the frame
    ends.
    """
    descriptor = data[at]
    at += 1
    single_segment = bool(descriptor & _SINGLE_SEGMENT)
    at += 0 if single_segment else 1
    at += _DICTIONARY_BYTES[descriptor & 3]
    at += _CONTENT_SIZE_BYTES[descriptor >> 6] or int(single_segment)
    size = 0
    last = False
    while not last:
        block = data[at] | data[at + 1] << 8 | data[at + 2] << 16
        at += 3
        last = bool(block & 1)
        kind, length = block >> 1 & 3, block >> 3
        if kind == _RAW:
            size += length
            at += length
        elif kind == _REPEATED:
            size += length
            at += 1
        else:
            size += _LARGEST_BLOCK_BYTES
            at += length
    if descriptor & _CHECKSUM:
        at += _CHECKSUM_BYTES
    return size, at
