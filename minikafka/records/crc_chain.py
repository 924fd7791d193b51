"""Checks the CRCs of many consecutive batches with one call of the checksum function.

For a small batch, that call and the slice that it needs cost thirty times as much as the checksum.

Any data that is followed by its own CRC leaves the algorithm in one and the same state, from which
the bytes `RESTART` lead to the initial state. A *link* is a batch's CRC followed by these bytes,
and has the size of the header fields that no CRC covers. In a copy of the batches, the caller
overwrites those fields of each batch with the link of the previous one. The checksum of that
*chain* then equals the CRC of the last batch. A wrong batch disturbs all that follows, so the chain
is as reliable as the CRC of one batch of its size, but it does not show which batch is wrong.
"""

from struct import Struct

from minikafka.records.batch import ATTRIBUTES_AT
from minikafka.records.crc import crc32c

RESTART = bytes(13) + bytes.fromhex("42380d41")

write_link = Struct("<I17s").pack_into
"""Takes the chain, a batch's position in it, the previous batch's CRC, and `RESTART`."""


def is_intact_chain(chain: bytearray, size: int, last_crc: int) -> bool:
    """Return whether a chain has `size` bytes of batches that all match their CRCs."""
    return size <= len(chain) and crc32c(memoryview(chain)[ATTRIBUTES_AT:size]) == last_crc
